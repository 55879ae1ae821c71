/** Writes the two files that restrict PostgreSQL on a host: its allow list and its sandbox policy. Existing files stay as they are. */
import { existsSync, readdirSync, realpathSync, statSync } from "node:fs";
import { join } from "node:path";
import {
  hasSandbox,
  readAdoptedSettings,
  type SandboxPolicy,
  sandboxFileIn,
} from "../../adapters/adapters.ts";
import { allowListIn } from "../../agent/process/allow-list.ts";
import { hostOf } from "../../core/model/hosts.ts";
import type { Placed, Topology } from "../../core/model/topology.ts";
import { homeOf } from "../../host/accounts.ts";
import { replaceFile } from "../../host/files/atomic-file.ts";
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
  "PostgreSQL can read this host's secrets, because its sandbox needs Linux 5.19 with Landlock, Node 22.15 and the package koffi";

export function writeAllowList(configDir: string, more = ""): void {
  const file = allowListIn(configDir);
  if (!existsSync(file)) replaceFile(file, defaultAllowList + more, 0o644);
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

/** Writes nothing if the sandbox would break a setting, and returns those obstacles. */
export function writeSandboxPolicy(
  topology: Topology,
  hostName: string,
  { configDir, stateDir }: HostDirectories,
  alsoHidden: readonly string[] = [],
): readonly string[] {
  const file = sandboxFileIn(configDir);
  if (existsSync(file)) return [];
  const isLocal = (placed: Placed) => hostOf(placed) === hostName;
  const members = topology.dataStores.flatMap(({ members, settings }) =>
    members.filter(isLocal).map((member) => ({ ...member, settings })),
  );
  const proxies = [...topology.edges, ...(topology.routers ?? [])].filter(isLocal).map((one) => one.stateDir);
  const hidden = [filesIn(configDir).secrets, vaultDirectory, stateDir, ...alsoHidden];
  // In a container, /etc/holdfast is a link to `configDir`.
  const spellings = new Set([...hidden, "/etc/holdfast/secrets"]);
  const obstacles = members.flatMap(({ dataDir, settings }) =>
    Object.entries({ ...readAdoptedSettings(dataDir)?.settings, ...settings }).flatMap(([name, value]) => {
      const path = [...spellings].find((one) =>
        `${value}/`.replaceAll(`${dataDir}/`, "").includes(`${one}/`),
      );
      return path
        ? `the setting ${name} uses ${path}, which the sandbox hides: move those files elsewhere`
        : [];
    }),
  );
  if (obstacles.length > 0) return obstacles;
  const home = homeOf(process.getuid?.() || statSync(stateDir).uid);
  const memberStates = members.map(({ dataDir }) => `${dataDir}.holdfast`);
  const policy: SandboxPolicy = {
    hidden,
    // The account's cache has Holdfast's compiled code. Listing it also protects the other dot files, such as .ssh.
    readOnly: ["/etc", configDir, ...memberStates, ...proxies, ...(home ? [join(home, ".cache")] : [])],
    writable: members
      .flatMap(({ dataDir }) => linkedStorage(dataDir))
      .filter((path) => path.startsWith(`${realpathSync(stateDir)}/`)),
  };
  replaceFile(file, `${JSON.stringify(policy, null, 2)}\n`, 0o644);
  return [];
}

/** The WAL directory and tablespaces that an operator has placed outside a data directory. */
function linkedStorage(dataDir: string): readonly string[] {
  const links = join(dataDir, "pg_tblspc");
  if (!existsSync(links)) return [];
  return [join(dataDir, "pg_wal"), ...readdirSync(links).map((name) => join(links, name))]
    .flatMap((path) => (existsSync(path) ? realpathSync(path) : []))
    .filter((path) => ![`${dataDir}/`, `${dataDir}.holdfast/`].some((own) => path.startsWith(own)));
}
