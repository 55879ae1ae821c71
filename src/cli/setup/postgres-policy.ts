/** Writes the two files that restrict PostgreSQL on a host: its allow list and its sandbox policy. Existing files stay as they are. */
import { existsSync, readdirSync, realpathSync, rmSync, statSync } from "node:fs";
import { join } from "node:path";
import {
  hasSandbox,
  mergeUserSettings,
  predictSandboxConflicts,
  readAdoptedSettings,
  readSandboxPolicy,
  type SandboxPolicy,
  sandboxFileIn,
} from "../../adapters/adapters.ts";
import { allowListIn } from "../../agent/process/allow-list.ts";
import { hostOf } from "../../core/model/hosts.ts";
import type { HostLocation, Topology } from "../../core/model/topology.ts";
import { homeOf } from "../../host/accounts.ts";
import { replaceFile } from "../../host/files/atomic-file.ts";
import { moveSync } from "../../host/files/durable.ts";
import { vaultDirectory } from "../secrets-vault.ts";
import { filesIn, type HostDirectories } from "./host.ts";

/** Modules that come with PostgreSQL, and give no access to files, programs or the network. */
const defaultAllowList = `# What "holdfast config apply" may add to PostgreSQL on this host. A refused change prints the line that it needs.
library auto_explain
library pg_stat_statements
extension btree_gin
extension btree_gist
extension citext
extension hstore
extension pg_stat_statements
extension pg_trgm
extension pgcrypto
extension unaccent
extension uuid-ossp
`;

export const noSandboxWarning =
  "PostgreSQL can read this host's secrets, because its sandbox needs Linux 5.19 with Landlock, and the package koffi";

/** A file with this name has no effect. It holds the operator's edits until the host is hardened. */
export const inactivePathOf = (file: string) => `${file}.inactive`;

export const policyFilesIn = (configDir: string) => [allowListIn(configDir), sandboxFileIn(configDir)];

export function deactivatePolicies(configDir: string): void {
  for (const file of policyFilesIn(configDir).filter(existsSync)) moveSync(file, inactivePathOf(file));
}

export function writeAllowList(configDir: string, more = ""): void {
  const file = allowListIn(configDir);
  if (existsSync(file)) return;
  if (existsSync(inactivePathOf(file))) moveSync(inactivePathOf(file), file);
  else replaceFile(file, defaultAllowList + more, 0o644);
}

/** For each start of a container. `from` is its mounted directory. Returns warnings. */
export function restrictContainer(
  topology: Topology,
  hostName: string,
  host: HostDirectories & { readonly from: string },
): readonly string[] {
  try {
    writeAllowList(host.configDir, `topology ${filesIn(host.from).topology}\n`);
    // /run/secrets has the tokens of the pod's service account.
    const obstacles = writeSandboxPolicy(topology, hostName, host, [host.from, "/run/secrets/kubernetes.io"]);
    return hasSandbox()
      ? obstacles.map((text) => `PostgreSQL has no sandbox, because ${text}`)
      : [noSandboxWarning];
  } catch (error) {
    // A full volume must not prevent a restart.
    return [`PostgreSQL has no sandbox: ${(error as Error).message}`];
  }
}

/** If the sandbox would break a setting, leaves the policy inactive and returns those obstacles. */
export function writeSandboxPolicy(
  topology: Topology,
  hostName: string,
  { configDir, stateDir }: HostDirectories,
  alsoHidden: readonly string[] = [],
): readonly string[] {
  const file = sandboxFileIn(configDir);
  if (existsSync(file)) return [];
  const isLocal = (placed: HostLocation) => hostOf(placed) === hostName;
  const members = topology.dataStores.flatMap((store) =>
    store.members.filter(isLocal).map((member) => ({ ...member, settings: mergeUserSettings(store, {}) })),
  );
  const proxies = [...topology.edges, ...(topology.routers ?? [])].filter(isLocal).map((one) => one.stateDir);
  const home = homeOf(process.getuid?.() || statSync(stateDir).uid);
  const memberStates = members.map(({ dataDir }) => `${dataDir}.holdfast`);
  const storage = members
    .flatMap(({ dataDir }) => linkedStorage(dataDir))
    .filter((path) => [realpathSync(stateDir), ...memberStates].some((one) => path.startsWith(`${one}/`)));
  const edited = readSandboxPolicy(inactivePathOf(file));
  const list = (name: keyof SandboxPolicy, paths: readonly string[]) => [
    ...new Set([...paths, ...(edited?.[name] ?? [])]),
  ];
  const policy: SandboxPolicy = {
    hidden: list("hidden", [filesIn(configDir).secrets, vaultDirectory, stateDir, ...alsoHidden]),
    // The account's cache has Holdfast's compiled code. Listing it also protects the other dot files, such as .ssh.
    readOnly: list("readOnly", [
      "/etc",
      configDir,
      ...memberStates,
      ...proxies,
      ...(home ? [join(home, ".cache")] : []),
    ]),
    writable: list("writable", storage),
  };
  const conflicts = members.flatMap(({ dataDir, settings }) =>
    predictSandboxConflicts(policy, dataDir, { ...readAdoptedSettings(dataDir)?.settings, ...settings }),
  );
  replaceFile(
    conflicts.length > 0 ? inactivePathOf(file) : file,
    `${JSON.stringify(policy, null, 2)}\n`,
    0o644,
  );
  if (conflicts.length === 0) rmSync(inactivePathOf(file), { force: true });
  return conflicts.map(
    (text) =>
      `${text}: give those files their own directory, and add it to "writable" in ${inactivePathOf(file)}`,
  );
}

/** The WAL directory and tablespaces that an operator has placed outside a data directory. */
function linkedStorage(dataDir: string): readonly string[] {
  const links = join(dataDir, "pg_tblspc");
  if (!existsSync(links)) return [];
  return [join(dataDir, "pg_wal"), ...readdirSync(links).map((name) => join(links, name))]
    .flatMap((path) => (existsSync(path) ? realpathSync(path) : []))
    .filter(
      (path) => ![`${dataDir}/`, `${dataDir}.holdfast/tablespaces/`].some((own) => path.startsWith(own)),
    );
}
