/** `holdfast security tls`: list and issue the certificates for TLS between processes. */

import { join } from "node:path";
import type { Command } from "commander";
import {
  checkCertificates,
  issueLeaf,
  leafFileOf,
  readCa,
  readEdgeSecrets,
  requestsCertificates,
  trustDirectoryOf,
} from "../../adapters/adapters.ts";
import { edgeRequester } from "../../agent/process/keys/entitlements.ts";
import { readEdgeBundle } from "../../agent/process/secrets-bundle.ts";
import { replaceFile } from "../../host/files/atomic-file.ts";
import { agentCommand, type ConnectOptions } from "../connect.ts";
import { exit, exitWith, reportError } from "../exit.ts";
import { absolutePath, secretsDir } from "../host-options.ts";
import { rowLines } from "../output/rows.ts";
import { certificateEndpoints, describeCertificate, isCertificateHealthy } from "../process-certificates.ts";
import { revoke } from "../revoke.ts";
import { runningTopology } from "../topology/effective-topology.ts";
import { defaultFile } from "../topology/topology-file.ts";
import { change } from "./secrets.ts";

export function register(program: Command): void {
  const trust = program
    .command("tls")
    .description(
      "TLS between agents, edges, databases and this command line: show, introduce and renew certificates",
    );
  trust
    .command("status", { isDefault: true })
    .description(
      "ask each agent and edge for its certificate, and report those that have expired or expire soon",
    )
    .argument("[file]", "topology file", defaultFile)
    .option("--json", "print all certificates as JSON")
    .action(status);
  const step = (name: string, act: "rotate" | "retire", description: string) =>
    agentCommand(trust, name)
      .description(description)
      .option("--no-wait", "do not wait until all regions run the new topology")
      .action((options: ConnectOptions & { readonly wait: boolean }) => change(act, "authority", options));
  step(
    "upgrade",
    "rotate",
    "create a CA for an installation that uses plain text; its processes then switch to TLS automatically",
  );
  step(
    "rotate",
    "rotate",
    "replace the CA: all processes get new certificates, and those of the old one are accepted until you retire it",
  );
  trust
    .command("edge")
    .description(
      "create the secrets directory of a host that runs an edge and no agent: it contains no signing keys",
    )
    .argument("<name>", "edge, as the topology names it")
    .requiredOption("--out <dir>", "directory to write", absolutePath)
    .option("--topology <file>", "topology file", defaultFile)
    .addOption(secretsDir("secrets directory of a host with an agent"))
    .action(packEdge);
  step("retire", "retire", "refuse certificates of the old CA");
  agentCommand(trust, "revoke")
    .description("refuse a certificate everywhere before it expires, because its key may have leaked")
    .argument(
      "[process...]",
      'process whose current certificate is revoked, as "holdfast security tls" names it, such as "edge edge-west"',
    )
    .option(
      "--file <file>",
      "the certificate in this file, such as that of a database or of a lost host",
      absolutePath,
    )
    .option("--here", "revoke on this host only, while the control store is unavailable")
    .addOption(
      secretsDir("the secrets directory, for --here, and to find what remains valid of a secrets file"),
    )
    .option("--no-wait", "do not wait until all regions refuse the certificate")
    .action(revoke);
}

interface PackOptions {
  readonly out: string;
  readonly topology: string;
  readonly secretsDir: string;
}

async function packEdge(name: string, { out, topology: file, secretsDir }: PackOptions): Promise<void> {
  const { topology } = runningTopology(file);
  const edge = topology.edges.find((one) => one.name === name);
  if (!edge) return reportError(`${file} has no edge ${name}`, exit.invalid);
  const trust = trustDirectoryOf(secretsDir);
  const authority = readCa(trust);
  if (requestsCertificates(trust))
    return reportError(`${trust} has no CA key: run this command on a database host`, exit.refused);
  if (authority === null)
    return reportError(`${trust} has no CA: "holdfast security tls upgrade" makes one`, exit.invalid);
  const identity = { topology: topology.name, region: edge.region, role: "edge", name } as const;
  const { acmeAccount } = readEdgeSecrets(secretsDir);
  const { certificate, key } = await issueLeaf(authority, { identity, hosts: [edge.admin.host] });
  const files = {
    ...readEdgeBundle(secretsDir, edgeRequester(name)),
    ...(acmeAccount !== null && { "acme.key": acmeAccount }),
    [`trust/${leafFileOf(identity)}`]: key + certificate,
  };
  for (const [path, text] of Object.entries(files)) replaceFile(join(out, path), text);
  process.stdout.write(
    `${out} is the secrets directory for the host of ${name}: move it to that host, and pass it with --secrets-dir\n`,
  );
}

async function status(file: string, options: ConnectOptions): Promise<void> {
  const loaded = runningTopology(file, options);
  const found = await checkCertificates(certificateEndpoints(loaded.topology));
  if (options.json) process.stdout.write(`${JSON.stringify(found, null, 2)}\n`);
  else {
    const width = Math.max(...found.map(({ name }) => name.length));
    const lines = found.map((one) => ({
      mark: isCertificateHealthy(one) ? "✓" : "!",
      name: one.name.padEnd(width),
      text: describeCertificate(one),
    }));
    process.stdout.write(`${rowLines(lines).join("\n")}\n`);
  }
  if (found.every(({ state }) => state === "silent"))
    return reportError("no process answers", exit.unreachable);
  exitWith(found.every((one) => isCertificateHealthy(one)) ? exit.ok : exit.failed);
}
