/** Keeps a witness's secrets directory at its allow list: requests what it needs, and deletes keys once a database host confirms that it has them. */
import { existsSync, rmSync } from "node:fs";
import { join } from "node:path";
import {
  leafFileOf,
  needsRenewal,
  requestsCertificates,
  type SecretsDirectory,
  trustDirectoryOf,
} from "../../../adapters/adapters.ts";
import type { HostSecrets } from "../../../core/model/secrets.ts";
import type { Topology } from "../../../core/model/topology.ts";
import { digest } from "../../../host/digest.ts";
import { namesIn, textIn } from "../../../host/files/best-effort.ts";
import { readTextIfAny } from "../../../host/files/text-file.ts";
import type { LiveTrust } from "../../../host/trust/live-trust.ts";
import {
  databaseKeyFiles,
  deleteKeysMarkerFile,
  hasPasswordsKey,
  isWitness,
  passwordsKeyFile,
  pickFiles,
  requestedFiles,
  rolesFile,
  sealedPasswordsFile,
} from "../../../host/witness-secrets.ts";
import type { Runtime } from "../../../runtime/runtime.ts";
import { walCopiesIn } from "../../units.ts";
import { archiveFilesIn, writeSecretsBundle } from "../secrets-bundle.ts";
import { certificatesOf } from "./entitlements.ts";
import { callDatabaseHost, renewByRequest } from "./requests.ts";

interface UpkeepParts {
  readonly host: string;
  readonly secrets: SecretsDirectory;
  readonly trust: LiveTrust;
  readonly topology: () => Topology;
  readonly haveAllJoined: () => boolean;
}

/** Also the pause after a renewal, since a host with a wrong clock finds every certificate due. */
const renewEveryMs = 5000;
const checkEveryMs = 1000;
const refreshEveryMs = 60_000;

export function startKeyUpkeep({ every, clock, log }: Runtime, parts: UpkeepParts): void {
  const { host, secrets, trust } = parts;
  const { directory } = secrets;
  every("requesting this host's certificates", renewEveryMs, async () => {
    if (!requestsCertificates(trustDirectoryOf(directory))) return;
    for (const wanted of certificatesOf(parts.topology(), host))
      if (needsRenewal(trustDirectoryOf(directory), wanted))
        await renewByRequest(parts.topology(), directory, wanted);
  });

  let last = { number: -1, at: 0 };
  every("requesting this host's secrets", checkEveryMs, async () => {
    const [topology, { credentials }, { number }] = [parts.topology(), trust, secrets];
    if (credentials === null) return;
    const request = () =>
      callDatabaseHost(topology, directory, credentials, async (client) => {
        const response = await client.hostSecrets(readTextIfAny(join(directory, "etcd-cert.pem")) ?? "");
        if (response.number < number) throw new Error(`it does not have secrets change ${number} yet`);
        return response;
      });
    if (secrets.needsPasswordsKey)
      return writeSecretsBundle(directory, pickFiles((await request()).files, [passwordsKeyFile]));
    if (!secrets.isRestricted || !isWitness(topology, host)) return;
    // It is about to get a member, or it is the first host and still has to admit the others.
    const keepsKeys = () =>
      hasPasswordsKey(directory) &&
      !(existsSync(join(directory, deleteKeysMarkerFile)) && parts.haveAllJoined());
    const replicates = walCopiesIn(topology, host).length > 0;
    const isCurrent =
      last.number === number &&
      clock.now() < last.at + refreshEveryMs &&
      replicates === (secrets.postgres.replicator !== "");
    if (isCurrent || keepsKeys()) return;
    const response = await request();
    if (keepsKeys()) return;
    const deleted = applyAllowList(topology, host, directory, response);
    if (deleted.length > 0)
      log("info", `deleted secrets that a witness does not need: ${deleted.join(", ")}`);
    await secrets.reload();
    last = { number, at: clock.now() };
  });
}

/** Returns the names of the deleted files. */
export function applyAllowList(
  topology: Topology,
  host: string,
  secretsDir: string,
  { files, withheld }: HostSecrets,
): readonly string[] {
  // Root owns some files, such as its operator certificate. The agent can delete those, but not read them.
  const read = (name: string) => textIn(join(secretsDir, name));
  const changed = [...requestedFiles, "etcd-ca.pem", "etcd-cert.pem"].filter(
    (name) => read(name) !== files[name],
  );
  writeSecretsBundle(secretsDir, pickFiles(files, changed));
  const own = certificatesOf(topology, host).map(({ identity }) => leafFileOf(identity));
  // Certificates of an external CA belong to the operator.
  const issued = "trust/authority.key" in withheld ? namesIn(trustDirectoryOf(secretsDir)) : [];
  const surplus = [
    // A different archive key may be the only one that decrypts some backups.
    ...archiveFilesIn(topology, [secretsDir]).filter((name) => withheld[name] === digest(read(name))),
    ...databaseKeyFiles.filter((name) => name in withheld),
    ...issued
      .filter((name) => /^(agent|edge|member|operator)-.*\.pem$/.test(name) && !own.includes(name))
      .map((name) => `trust/${name}`),
    rolesFile,
    sealedPasswordsFile,
  ].filter((name) => existsSync(join(secretsDir, name)));
  for (const name of [...surplus, deleteKeysMarkerFile]) rmSync(join(secretsDir, name), { force: true });
  return surplus;
}
