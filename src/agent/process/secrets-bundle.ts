/** The files of the secrets directory that a new host or pod gets, by its role. */
import { mkdirSync, readdirSync, statSync } from "node:fs";
import { dirname, isAbsolute, join, normalize, relative } from "node:path";
import { renewalKeyFor } from "../../adapters/adapters.ts";
import { hostNamed, hostOf } from "../../core/model/hosts.ts";
import type { HostName } from "../../core/model/id.ts";
import type { Topology } from "../../core/model/topology.ts";
import { managesZone } from "../../core/model/topology.ts";
import { replaceFile } from "../../host/files/atomic-file.ts";
import { readTextFile } from "../../host/files/text-file.ts";
import {
  databaseKeyFiles,
  deleteKeysMarkerFile,
  edgeFiles,
  hasPasswordsKey,
  identityFile,
  isRestricted,
  isWitness,
  managedEtcdFile,
  passwordsFile,
  passwordsKeyFile,
  pickFiles,
  renewalKeyFile,
  rolesFile,
  sealedPasswordsFile,
  sharedWithWitnesses,
  withheldPasswords,
} from "../../host/witness-secrets.ts";
import { filesNamedIn, textsIn } from "../prepared-edge.ts";
import { walCopiesIn } from "../units.ts";

/** `trust/agent-eu-west.pem`: each host makes its own. */
const ownOnly = /^trust\/(agent|edge|member|operator)-/;
/** Each host also creates its own etcd certificate, if Holdfast manages the CA. */
const ownOfEtcd = /^etcd-(cert|key)\.pem$/;
/** A bundle has the certificate and its key only for an external etcd. */
const etcdClientFiles = ["etcd-ca.pem", "etcd-cert.pem", "etcd-key.pem", "etcd-user.json"];
/** The Finder of macOS puts these binary files into any directory that an operator opens or copies. */
const finderFile = /(^|\/)\.(DS_Store$|_)/;
/** Files for which a mode other than 0600 is usual. */
const isPublic = (name: string) => /\.pub$|(authority|-ca|^etcd-cert)\.pem$/.test(name);

/** Returns the contents of the secrets directory by file name. */
export function readSecretsBundle(secretsDir: string): Readonly<Record<string, string>> {
  const names = readdirSync(secretsDir, { recursive: true, encoding: "utf8" });
  const isOwn = (name: string) =>
    ownOnly.test(name) ||
    finderFile.test(name) ||
    [renewalKeyFile, identityFile, deleteKeysMarkerFile].includes(name) ||
    (ownOfEtcd.test(name) && names.includes("etcd-ca.key")) ||
    name.endsWith(".tmp");
  const wanted = names.filter((name) => !isOwn(name) && statSync(join(secretsDir, name)).isFile());
  return Object.fromEntries(wanted.map((name) => [name, readTextFile(join(secretsDir, name))]));
}

/**
 * A host without an agent is an edge. `issueFirstCertificates` adds the certificates of a witness or an edge.
 * `installedDir`: where the hosts keep these files, and so where the topology's absolute paths point.
 */
export function readSecretsBundleFor(
  topology: Topology,
  host: HostName,
  secretsDir: string,
  installedDir = secretsDir,
): Readonly<Record<string, string>> {
  const all = readSecretsBundle(secretsDir);
  const hasAgent = hostNamed(topology, host) !== undefined;
  if (hasAgent && !isWitness(topology, host)) return all;
  const named = filesNamedFor(topology, host, [secretsDir, installedDir]);
  if (!hasAgent) {
    // An installation from before 0.4.0 has no renewal keys until it is restricted.
    const forRenewal = hasPasswordsKey(secretsDir) ? [] : ["trust/authority.key"];
    return { ...pickFiles(all, [...named, ...forRenewal]), ...readEdgeBundle(secretsDir, host) };
  }
  const passwords = all[passwordsFile] ?? "";
  const common = { ...pickFiles(all, [...named, ...etcdClientFiles]), ...sharedWithWitnesses(all) };
  if (isRestricted(secretsDir))
    return {
      ...common,
      [passwordsFile]: withheldPasswords(passwords, walCopiesIn(topology, host).length > 0),
      [renewalKeyFile]: renewalKeyFor(secretsDir, host),
      ...("etcd-ca.key" in all && { [managedEtcdFile]: "Holdfast runs this installation's etcd.\n" }),
    };
  const keys = databaseKeyFiles.filter((name) => name !== passwordsKeyFile);
  return {
    ...common,
    ...pickFiles(all, [...keys, "rotation.json", sealedPasswordsFile]),
    ...(hasPasswordsKey(secretsDir)
      ? { [passwordsFile]: withheldPasswords(passwords) }
      : pickFiles(all, [passwordsFile, rolesFile])),
  };
}

export function readEdgeBundle(secretsDir: string, requester: string): Readonly<Record<string, string>> {
  return {
    ...pickFiles(readSecretsBundle(secretsDir), edgeFiles),
    ...(hasPasswordsKey(secretsDir) && { [renewalKeyFile]: renewalKeyFor(secretsDir, requester) }),
  };
}

/** The operator's files that the topology tells this host's edges, notifiers and plans to read. */
function filesNamedFor(topology: Topology, host: string, directories: readonly string[]): readonly string[] {
  const edges = topology.edges.filter((edge) => hostOf(edge) === host);
  const zones = topology.dnsZones?.filter((zone) => edges.some(({ name }) => managesZone(zone, name)));
  const routers = topology.routers?.filter((router) => hostOf(router) === host);
  const ofAgent = hostNamed(topology, host) && [topology.notifiers, topology.plans, routers];
  const ofArchives = archiveFilesIn(topology, directories);
  const paths = textsIn([edges, zones, ofAgent], () => true).filter((text) => isAbsolute(text));
  return namesWithin(directories, paths).filter((name) => !ofArchives.includes(name));
}

/** The names of the archives' keys and credentials that lie in one of the directories. */
export function archiveFilesIn({ dataStores }: Topology, directories: readonly string[]): readonly string[] {
  return namesWithin(directories, filesNamedIn(dataStores.map(({ archive }) => archive)));
}

function namesWithin(directories: readonly string[], paths: readonly string[]): readonly string[] {
  return paths
    .flatMap((path) => directories.map((directory) => relative(directory, path)))
    .filter((name) => !name.startsWith(".."));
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
