/** `holdfast edge`: run the data plane of a region. */

import { stat } from "node:fs/promises";
import { dirname, join } from "node:path";
import type { Command } from "commander";
import {
  leafFileOf,
  leafValidityMs,
  needsRenewal,
  openCredentials,
  readCa,
  readEdgeSecrets,
  readTrust,
  requestsCertificates,
  trustDirectoryOf,
  trustFiles,
} from "../../adapters/adapters.ts";
import { shareWithEdge, sharingRefusal } from "../../agent/prepared-edge.ts";
import { edgeCertificate } from "../../agent/process/keys/entitlements.ts";
import { renewByRequest } from "../../agent/process/keys/requests.ts";
import { writeEdgeConfig } from "../../agent/units.ts";
import { awaitVolumes } from "../../agent/volumes.ts";
import { hostOf } from "../../core/model/hosts.ts";
import type { Topology } from "../../core/model/topology.ts";
import { execNode } from "../../host/exec.ts";
import { parseJson } from "../../host/files/json.ts";
import { readTextFile } from "../../host/files/text-file.ts";
import type { TrustTexts } from "../../host/trust/credentials.ts";
import { exit, fail } from "../exit.ts";
import { onHost, requireHost, secretsDir, stateDir } from "../host-options.ts";
import { edgeArguments } from "../systemd-units.ts";
import { effectiveTopology } from "../topology/effective-topology.ts";

interface Options {
  readonly topology: string;
  readonly region: string;
  readonly edge?: string;
  readonly clients?: string;
  readonly stateDir: string;
  readonly secretsDir: string;
}

export function register(program: Command): void {
  const edge = program
    .command("edge")
    .description("run the data plane: HTTP and TCP proxy, and the gates in front of PostgreSQL");
  configuring(edge.command("run"))
    .description("run one edge; it starts with the routing table on its disk, even if no agent runs")
    .action(async (options: Options) => execNode(edgeArguments(await configure(options, false))));
  configuring(edge.command("prepare"))
    .description("write the configuration for an edge that runs under its own account")
    .action(async (options: Options) => void (await configure(options, true)));
}

function configuring(command: Command): Command {
  return onHost(command)
    .requiredOption("--topology <file>", "topology file")
    .requiredOption("--region <name>", "region of this host")
    .option("--edge <name>", "name of the edge; needed if the region has several")
    .option(
      "--clients <file>",
      "JSON file with client settings: TLS, HTTP/2, access log, limits (docs/reference/edge.md). Default: plain HTTP/1.1, no log",
    )
    .addOption(
      stateDir("directory for its configuration; its routing tables are in the stateDir of the topology"),
    )
    .addOption(secretsDir("directory with token, keys and passwords"));
}

/** Resolves with the configuration's path. */
async function configure(options: Options, hasOwnAccount: boolean): Promise<string> {
  await awaitVolumes(dirname(options.topology));
  const { topology } = effectiveTopology(options.topology, options.stateDir);
  requireHost(topology, options.region, options.topology);
  try {
    const own = ownIn(topology, options);
    if (hasOwnAccount && own !== undefined) {
      if (process.getuid?.() === 0)
        throw new Error(
          "run this command as the owner of the secrets and with the edge's group, not as root",
        );
      const because = sharingRefusal(topology, own, [options.stateDir, options.secretsDir]);
      if (because !== null) throw new Error(because);
      shareWithEdge(options.stateDir, own.stateDir, process.getgid?.() ?? -1);
    }
    return writeEdgeConfig(
      { ...options, topology },
      {
        ...readEdgeSecrets(options.secretsDir),
        certificate: await firstCertificate(topology, options),
        certificateFiles: certificateFiles(topology, options),
      },
      options.edge ?? null,
      options.clients === undefined ? {} : readClients(options.clients),
      hasOwnAccount,
    );
  } catch (error) {
    fail(`cannot run the edge: ${(error as Error).message}`, exit.invalid);
  }
}

function ownIn(topology: Topology, { region, edge }: Options) {
  return topology.edges.find((one) => hostOf(one) === region && (edge === undefined || one.name === edge));
}

/**
 * Returns the files of an external CA, which are reloaded when they change. Returns undefined if an agent
 * delivers the next certificate.
 */
function certificateFiles(topology: Topology, options: Options): TrustTexts | undefined {
  const own = ownIn(topology, options);
  const directory = trustDirectoryOf(options.secretsDir);
  if (own === undefined || readTrust(directory).authorities === null || readCa(directory) !== null)
    return undefined;
  if (requestsCertificates(directory)) return undefined;
  const [authorities, revoked] = [trustFiles.authorities, trustFiles.revoked].map((name) =>
    join(directory, name),
  );
  const leaf = join(directory, leafFileOf({ role: "edge", name: own.name }));
  return { leaf, authorities: authorities as string, revoked: revoked as string };
}

/** Returns the certificate that the edge presents until its agent sends another. */
async function firstCertificate(topology: Topology, options: Options) {
  const { secretsDir } = options;
  const own = ownIn(topology, options);
  if (own === undefined) return undefined;
  const [certificateRequest, directory] = [edgeCertificate(topology, own), trustDirectoryOf(secretsDir)];
  // Agents renew the certificate of a running edge, but cannot reach one whose certificate has expired.
  const deliveredAt = await stat(join(own.stateDir, "certificate.json")).then(
    ({ mtimeMs }) => mtimeMs,
    () => 0,
  );
  if (
    requestsCertificates(directory) &&
    deliveredAt + (leafValidityMs * 2) / 3 < Date.now() &&
    needsRenewal(directory, certificateRequest)
  )
    await renewByRequest(topology, secretsDir, certificateRequest).catch((error: Error) =>
      process.stderr.write(`warning: cannot renew the certificate of ${own.name}: ${error.message}\n`),
    );
  return (await openCredentials(directory, certificateRequest))?.texts;
}

/** Reads a JSON object; the edge itself validates the fields. */
function readClients(path: string): object {
  const value = parseJson(readTextFile(path), path);
  if (typeof value === "object" && value !== null && !Array.isArray(value)) return value;
  throw new Error(`${path} must contain a JSON object, such as {"tls": {...}, "accessLog": {...}}`);
}
