/** Whether a host has a PostgreSQL and an etcd that Holdfast can use, and how it gets them if not. */
import { spawnSync } from "node:child_process";
import { discover } from "../../adapters/adapters.ts";
import { supportedMajors } from "../../core/model/database/postgres.ts";
import { findProgram } from "../../host/find-program.ts";

export type Program = "postgresql" | "etcd";
type Manager = "apt-get" | "dnf";

export interface Need {
  readonly program: Program;
  /** Versions that the host has. */
  readonly installed: readonly string[];
  /** The version of the etcd cluster that the host joins. */
  readonly cluster?: string | undefined;
  /** The major version of the PostgreSQL data that the host gets. */
  readonly major?: number | undefined;
}

export interface Packages {
  readonly manager: Manager;
  /** The version that it would install. Null if there is none, or there are no package lists yet. */
  readonly offered: (name: string) => string | null;
  /** The lists were just updated, so a package that they lack does not exist. */
  readonly hasCurrentLists?: boolean;
}

export type Remedy =
  | { readonly kind: "install"; readonly packages: readonly string[]; readonly because: string }
  | { readonly kind: "manual"; readonly because: string; readonly steps: string };

const oldestEtcdMinor = 4;
const titles = { postgresql: "PostgreSQL", etcd: "etcd" } as const;
const usualPackages = {
  "apt-get": { postgresql: ["postgresql"], etcd: ["etcd-server"] },
  dnf: { postgresql: ["postgresql-server", "postgresql-contrib"], etcd: ["etcd"] },
} as const;

/** A line about the usable program, or what the host needs. */
export async function findPostgres(major?: number): Promise<string | Need> {
  const { found, unsupported = [] } = await discover({
    account: { name: "", uid: -1, gid: -1, switches: false },
    major,
  });
  return found === null || found.origin === "embedded"
    ? { program: "postgresql", installed: unsupported, major }
    : `PostgreSQL ${found.version} in ${found.binDir}`;
}

export function findEtcd(cluster?: string): string | Need {
  const path = findProgram("etcd");
  if (path === null) return { program: "etcd", installed: [], cluster };
  const version = etcdVersionOf(path);
  if (version === undefined) return `etcd in ${path}`;
  const need = { program: "etcd", installed: [version], cluster } as const;
  return fits(need, version) ? `etcd ${version} in ${path}` : need;
}

export const etcdVersionOf = (path: string) => /^etcd Version: (\S+)/m.exec(outputOf(path, "--version"))?.[1];

/** Returns null if the distribution is not known. */
export function findPackages(hasCurrentLists: boolean): Packages | null {
  if (findProgram("apt-get") !== null)
    return {
      manager: "apt-get",
      hasCurrentLists,
      offered: (name) =>
        /Candidate: (?:\d+:)?(\d[\d.]*)/.exec(outputOf("apt-cache", "policy", name))?.[1] ?? null,
    };
  if (findProgram("dnf") === null) return null;
  const query = ["repoquery", "--quiet", "--cacheonly", "--latest-limit=1", "--queryformat=%{version}\n"];
  return {
    manager: "dnf",
    hasCurrentLists,
    offered: (name) => /^\d[\d.]*/.exec(outputOf("dnf", ...query, name))?.[0] ?? null,
  };
}

export function remedyFor(need: Need, packages: Packages | null): Remedy {
  const { program, installed, major } = need;
  const title = titles[program];
  const has =
    installed.length === 0
      ? `this host lacks ${title}${major ? ` ${major}, which the data needs` : ""}`
      : `this host has ${title} ${installed.join(" and ")}, and needs ${wantedBy(need)}`;
  if (packages === null) return { kind: "manual", because: has, steps: stepsFor(need, null) };
  const usual = usualPackages[packages.manager][program];
  const offered = packages.offered(usual[0]);
  // Without lists of packages, only an attempt tells. It is not repeated once it has brought a wrong version.
  if (offered === null ? installed.length === 0 && !packages.hasCurrentLists : fits(need, offered))
    return { kind: "install", packages: usual, because: has };
  // Debian's packages of several versions can be installed side by side.
  const versioned = program === "postgresql" && packages.manager === "apt-get" ? supportedMajors : [];
  const other = versioned
    .filter((one) => one === (major ?? one))
    .map((one) => `postgresql-${one}`)
    .findLast((name) => packages.offered(name) !== null);
  if (other !== undefined) return { kind: "install", packages: [other], because: has };
  const because =
    installed.length === 0
      ? `this host's distribution offers ${offered ? `${title} ${offered}` : `no ${title}`}, but Holdfast needs ${wantedBy(need)}`
      : has;
  return { kind: "manual", because, steps: stepsFor(need, packages.manager) };
}

const minorOf = (version: string) => Number(version.split(".")[1]);

/** An etcd member that is older than its cluster does not start, and etcd supports a difference of one minor version. */
function fits({ program, cluster, major }: Need, version: string): boolean {
  if (program === "postgresql")
    return (major ? [major] : supportedMajors).includes(Number.parseInt(version, 10));
  if (!version.startsWith("3.")) return false;
  return cluster === undefined
    ? oldestEtcdMinor <= minorOf(version)
    : [0, 1].includes(minorOf(version) - minorOf(cluster));
}

function wantedBy({ program, cluster, major }: Need): string {
  if (major) return `version ${major}, like the data`;
  if (program === "postgresql") return `version ${supportedMajors[0]} to ${supportedMajors.at(-1)}`;
  return cluster === undefined
    ? `version 3.${oldestEtcdMinor} or later`
    : `version 3.${minorOf(cluster)}, which the other hosts run`;
}

function stepsFor(need: Need, manager: Manager | null): string {
  if (need.program === "etcd")
    return `download ${wantedBy(need).split(",")[0]} from https://github.com/etcd-io/etcd/releases, and copy the programs etcd and etcdctl to /usr/local/bin, or to another directory that comes first in PATH`;
  const major = need.major ?? supportedMajors.at(-1);
  if (manager === "apt-get")
    return 'add PostgreSQL\'s own repository ("apt-get install -y postgresql-common && /usr/share/postgresql-common/pgdg/apt.postgresql.org.sh"), and add --install to this command';
  return manager === "dnf"
    ? `add PostgreSQL's own repository (https://www.postgresql.org/download/linux/redhat/), and run "dnf install -y postgresql${major}-server postgresql${major}-contrib"`
    : `install ${wantedBy(need)} (https://www.postgresql.org/download/), the same on every host`;
}

function outputOf(program: string, ...args: readonly string[]): string {
  const env = { ...process.env, LC_ALL: "C" };
  return spawnSync(program, args, { encoding: "utf8", env, timeout: 30_000 }).stdout ?? "";
}
