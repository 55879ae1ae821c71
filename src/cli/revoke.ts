/** `holdfast security tls revoke`: finds the certificate, and waits until every region refuses it. */
import { X509Certificate } from "node:crypto";
import { checkCertificates, revokeLocally } from "../adapters/adapters.ts";
import type { RevokedCertificate } from "../core/model/secrets.ts";
import { revokedAlready } from "../features/secrets/decisions.ts";
import { userName } from "../host/accounts.ts";
import { readTextFile } from "../host/files/text-file.ts";
import { certificatesIn } from "../host/trust/credentials.ts";
import { identityIn } from "../host/trust/identity.ts";
import { type ConnectOptions, connect } from "./connect.ts";
import { exit, fail, reportError } from "./exit.ts";
import { print } from "./output/print.ts";
import { certificateEndpoints } from "./process-certificates.ts";
import { awaitPropagation, connectToAll, requireSurvey } from "./secrets/propagation.ts";
import { numberOf } from "./secrets/survey.ts";
import { runningTopology } from "./topology/effective-topology.ts";
import { defaultFile } from "./topology/topology-file.ts";
import { remainsOf } from "./unattended/leaked-file.ts";
import { isSecretsFile, readSecretsFile, type SecretsFile } from "./unattended/secrets-file.ts";

interface RevokeOptions extends ConnectOptions {
  readonly file?: string;
  readonly here?: boolean;
  readonly secretsDir: string;
  readonly wait: boolean;
}

export async function revoke(words: readonly string[], options: RevokeOptions): Promise<void> {
  const name = words.join(" ");
  const { file } = options;
  if ((name === "") === (file === undefined))
    return reportError(
      'name a process, such as "edge edge-west", or a certificate with --file',
      exit.invalid,
    );
  if (options.here) return revokeOnThisHost(name, options);
  const connection = connect(options);
  const topologyFile = options.topology ?? connection.state?.topologyFile ?? defaultFile;
  const found = file === undefined ? await certificatePresentedBy(name, topologyFile) : certificateIn(file);
  const survey = await requireSurvey(connection);
  const secretsFile = secretsFileAt(file);
  const hasOneCa = survey.every(
    ({ view }) =>
      !view ||
      (view.secrets.some((one) => one.name === "authority") && !view.alsoBefore.includes("authority")),
  );
  const body = {
    act: "revoke" as const,
    name: "authority" as const,
    certificates: [found],
    ...(secretsFile && !hasOneCa && { isSecretsFile: true }),
    after: numberOf(survey),
    by: userName(),
  };
  const { because } = await connection.ask((client) => client.changeSecrets(body));
  const advice = adviceFor(secretsFile, options.secretsDir);
  if (because !== "")
    return reportError(
      `nothing changed: ${because}${because === revokedAlready ? advice : ""}`,
      exit.refused,
    );
  const what = `certificate ${found.serial} of ${found.process}`;
  if (options.wait) await awaitPropagation(connectToAll(options));
  print(
    `${what}${options.wait ? " is refused everywhere" : ": the regions refuse it within seconds"}${advice}`,
  );
}

const secretsFileAt = (file: string | undefined) =>
  file !== undefined && isSecretsFile(file) ? readSecretsFile(file) : null;

function adviceFor(secretsFile: SecretsFile | null, secretsDir: string): string {
  if (secretsFile === null) return "";
  const lines = remainsOf(secretsFile, secretsDir).map((one) => `  - ${one}`);
  return `\n\nThese remain valid until you replace them:\n${lines.join("\n")}`;
}

async function revokeOnThisHost(name: string, { file, topology, secretsDir }: RevokeOptions): Promise<void> {
  const found =
    file === undefined ? await certificatePresentedBy(name, topology ?? defaultFile) : certificateIn(file);
  const advice = adviceFor(secretsFileAt(file), secretsDir);
  const because = await revokeLocally(secretsDir, [found], Date.now());
  if (because !== "") return reportError(`nothing changed: ${because}`, exit.refused);
  process.stdout.write(
    `certificate ${found.serial} of ${found.process} is refused on this host and by its edges within seconds. Run the same command on the other hosts; when the control store answers again, the revocation reaches all regions.${advice}\n`,
  );
}

async function certificatePresentedBy(name: string, file: string): Promise<RevokedCertificate> {
  const { topology } = runningTopology(file);
  const endpoints = certificateEndpoints(topology);
  const endpoint = endpoints.find((one) => one.name === name);
  if (!endpoint) {
    const known = endpoints.map((one) => one.name).join(", ");
    fail(
      `${file} has no process "${name}"; it has ${known}; for any other certificate use --file`,
      exit.invalid,
    );
  }
  const [found] = await checkCertificates([endpoint]);
  if (found?.shows) return { serial: found.shows.serial, process: name };
  fail(
    `${name} shows no certificate (${found?.because || "it uses plain text"}): name the one to revoke with --file`,
    exit.unreachable,
  );
}

function certificateIn(file: string): RevokedCertificate {
  const [first] = certificatesIn(readTextFile(file));
  if (first === undefined) fail(`${file} contains no certificate`, exit.invalid);
  const certificate = new X509Certificate(first);
  const identity = identityIn(certificate);
  return {
    serial: certificate.serialNumber,
    process:
      identity === null ? certificate.subject.replaceAll("\n", ", ") : `${identity.role} ${identity.name}`,
  };
}
