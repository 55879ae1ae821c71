/** The files of the secrets folder that a new host needs: all but the certificates of this host's own processes. */
import { mkdirSync, readdirSync, statSync } from "node:fs";
import { dirname, join, normalize, relative } from "node:path";
import type { RegionName } from "../../../core/model/id.ts";
import type { Topology } from "../../../core/model/topology.ts";
import { replaceFile } from "../../../host/files/atomic-file.ts";
import { readTextFile } from "../../../host/files/text-file.ts";
import {
  hasPasswordsKey,
  isWitness,
  passwordsFile,
  passwordsKeyFile,
  rolesFile,
  withheldPasswords,
} from "../../../host/witness-secrets.ts";
import { filesNamedIn } from "../../prepared-edge.ts";

/** `trust/agent-eu-west.pem`: each host makes its own. */
const ownOnly = /^trust\/(agent|edge|member|operator)-/;
/** The same, if the authority that issues them is ours. */
const ownOfEtcd = /^etcd-(cert|key)\.pem$/;
/** Files for which a mode other than 0600 is usual. */
const isPublic = (name: string) => /\.pub$|(authority|-ca)\.pem$/.test(name);

/** Name in the secrets folder -> text. */
export function readSecretsBundle(secretsDir: string): Readonly<Record<string, string>> {
  const names = readdirSync(secretsDir, { recursive: true, encoding: "utf8" });
  const isOwn = (name: string) =>
    ownOnly.test(name) || (ownOfEtcd.test(name) && names.includes("etcd-ca.key")) || name.endsWith(".tmp");
  const wanted = names.filter((name) => !isOwn(name) && statSync(join(secretsDir, name)).isFile());
  return Object.fromEntries(wanted.map((name) => [name, readTextFile(join(secretsDir, name))]));
}

/**
 * For the host of `region`. A witness gets neither the passwords nor the keys and credentials of archives.
 * `installedDir`: where the hosts keep these files, and so where the topology's absolute paths point.
 */
export function readSecretsBundleFor(
  topology: Topology,
  region: RegionName,
  secretsDir: string,
  installedDir = secretsDir,
): Readonly<Record<string, string>> {
  const all = readSecretsBundle(secretsDir);
  if (!isWitness(topology, region)) return all;
  const ofArchives = filesNamedIn(topology.dataStores.map(({ archive }) => archive)).flatMap((path) =>
    [secretsDir, installedDir].map((directory) => relative(directory, path)),
  );
  const hides = hasPasswordsKey(secretsDir);
  const withheld = [...ofArchives, ...(hides ? [rolesFile, passwordsKeyFile] : [])];
  return {
    ...Object.fromEntries(Object.entries(all).filter(([name]) => !withheld.includes(name))),
    ...(hides && { [passwordsFile]: withheldPasswords(all[passwordsFile] ?? "") }),
  };
}

export function writeSecretsBundle(secretsDir: string, files: Readonly<Record<string, string>>): void {
  for (const [name, text] of Object.entries(files)) {
    const path = join(secretsDir, name);
    if (normalize(name) !== name || name.startsWith("..") || name.startsWith("/"))
      throw new Error(
        `the answer has a file ${JSON.stringify(name)}, which is outside of the secrets directory`,
      );
    mkdirSync(dirname(path), { recursive: true, mode: 0o700 });
    replaceFile(path, text, isPublic(name) ? 0o644 : 0o600);
  }
}
