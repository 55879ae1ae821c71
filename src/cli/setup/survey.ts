/** What a host has and lacks before Holdfast is set up on it. Changes nothing. */

import { spawnSync } from "node:child_process";
import { existsSync, readdirSync, statfsSync } from "node:fs";
import { createServer } from "node:net";
import { join } from "node:path";
import { nearestDirectory } from "../../adapters/adapters.ts";
import { describeUnreachable, ownAddresses, unreachableNames } from "../../agent/process/addresses.ts";
import { listenersOf } from "../../agent/process/listeners.ts";
import type { LocalEtcdMember } from "../../agent/process/local-etcd-member.ts";
import { membersIn } from "../../agent/units.ts";
import { formatAddress } from "../../core/config/decoding/units.ts";
import { withAdvice } from "../../core/model/diagnostic.ts";
import { requirementsOf } from "../../core/model/host-requirements.ts";
import { hostsOf } from "../../core/model/hosts.ts";
import type { Address, Topology } from "../../core/model/topology.ts";
import { findProgram } from "../../host/find-program.ts";
import { listenOnAll } from "../../host/network/listen.ts";
import { localHost } from "../../host/network/nat.ts";
import { findInaccessibleDirectory } from "../systemd-units.ts";
import { type HostOptions, isRoot } from "./host.ts";
import { findEtcd, findPackages, findPostgres, remedyFor } from "./programs.ts";
import { unreachableStoreProblem } from "./reachability.ts";
import { type ExistingInstallation, unmetOnThisHost } from "./requirements.ts";

export interface HostSurvey {
  readonly found: readonly string[];
  /** What must change before anything is set up; each is a sentence with its remedy. */
  readonly obstacles: readonly string[];
  /** The obstacle that names missing programs, or an empty string if none is missing. */
  readonly lacks: string;
  readonly clusters: readonly FoundCluster[];
  /**
   * The command that installs the missing programs. Null if none is missing, or the distribution is unknown.
   */
  readonly installer: readonly string[] | null;
}

/** A PostgreSQL cluster of the distribution. */
export interface FoundCluster {
  readonly name: string;
  readonly port: string;
  readonly dataDir: string;
  /** Whether the cluster was created by its package and never used. */
  readonly isEmpty: boolean;
}

/** systemd started this host. */
export const hasSystemd = () => existsSync("/run/systemd/system");

/**
 * `member` is the etcd member that is to run here. `isRunning`: Holdfast already runs here, and uses its
 * ports and its disk.
 */
export async function surveyHost(
  topology: Topology,
  hostName: string,
  member: LocalEtcdMember | null,
  { user, stateDir }: HostOptions,
  isRunning: boolean,
  existing: ExistingInstallation = {},
  hasCurrentLists = false,
): Promise<HostSurvey> {
  const hasData = membersIn(topology, hostName).length > 0;
  const data = existing.requirements ?? {};
  const majors = requirementsOf(topology, hostName, data, false).flatMap((one) =>
    one.kind === "postgres" ? [one.major] : [],
  );
  const programs = [
    ...(await Promise.all([...new Set(majors)].map((major) => findPostgres(major)))),
    ...(member === null ? [] : [findEtcd(existing.etcdVersion)]),
  ];
  const found = programs.filter((one) => typeof one === "string");
  const packages = findPackages(hasCurrentLists);
  const remedies = programs.filter((one) => typeof one !== "string").map((need) => remedyFor(need, packages));
  const obstacles = remedies.flatMap((one) =>
    one.kind === "manual" ? [`${one.because}: ${one.steps}`] : [],
  );
  const installable = remedies.filter((one) => one.kind === "install");
  const unmet = await unmetOnThisHost(topology, hostName, existing, member !== null);
  const wanted = installable.flatMap((one) => one.packages);
  // A host runs without etcdctl, so it is no obstacle. Other distributions have it in etcd's package.
  if (packages?.manager === "apt-get" && unmet.some(({ requirement }) => requirement.kind === "tool"))
    wanted.push("etcd-client");
  const installer = packages && wanted.length > 0 ? [packages.manager, "install", "-y", ...wanted] : null;
  const lacks =
    installer && installable.length > 0
      ? `${installable.map(({ because }) => because).join("; ")}: ${installer.join(" ")}, or add --install`
      : "";
  if (lacks !== "") obstacles.push(lacks);
  // A standby streams without them, and would fail its queries after a failover.
  const used = Object.values(data).flatMap(({ extensions }) => extensions);
  for (const one of unmet)
    if (remedies.length === 0 && one.requirement.kind === "extension" && used.includes(one.requirement.name))
      obstacles.push(withAdvice(one));
  const closed = isRoot() && user !== "root" ? findInaccessibleDirectory() : null;
  if (closed !== null)
    obstacles.push(
      `user ${user} cannot access ${closed}, where Node or Holdfast is: install both for all users, as root and outside of a home directory`,
    );
  const silent = member === null ? await unreachableStoreProblem(topology) : null;
  if (silent !== null) obstacles.push(silent);
  if (!isRunning) {
    obstacles.push(...(await findTaken(topology, hostName, member)));
    const neededMb = (hasData ? megabytes.postgres : 0) + (member === null ? 0 : megabytes.etcd);
    const { bavail, bsize } = statfsSync(nearestDirectory(stateDir) ?? "/");
    const freeMb = Math.floor((bavail * bsize) / 1e6);
    if (freeMb < neededMb)
      obstacles.push(
        `${stateDir} has ${freeMb} MB free, and needs ${neededMb} MB in addition to your data: free some space, or mount a disk there`,
      );
  }
  return { found, obstacles, lacks, clusters: hasData ? findClusters() : [], installer };
}

/**
 * The disk space for a new member: an empty cluster with its first WAL, and the two WAL files that etcd
 * reserves.
 */
const megabytes = { postgres: 100, etcd: 130 } as const;

async function findTaken(
  topology: Topology,
  hostName: string,
  member: LocalEtcdMember | null,
): Promise<readonly string[]> {
  const wanted = listenersOf(topology, hostName, member);
  const [hidden] = await unreachableNames(wanted.map(({ host }) => host));
  if (hidden) return [describeUnreachable(hidden)];
  const taken: string[] = [];
  for (const { process: who, ...address } of wanted) {
    const why = await whyUnusable(address);
    if (why === "EADDRNOTAVAIL") return [whyElsewhere(topology, hostName, address.host)];
    if (why !== "")
      taken.push(
        `${formatAddress(address)}, for ${who}, is in use: stop the process that listens on it ("ss -ltnp" shows it)${
          who === "etcd" ? ', or use the cluster that you have: "holdfast init --etcd URL"' : ""
        }`,
      );
  }
  return taken;
}

function whyElsewhere(topology: Topology, hostName: string, host: string): string {
  const own = ownAddresses();
  if (localHost(host) !== host)
    return `cannot listen on ${localHost(host)}: this host has ${own.join(", ") || "no address"}; correct --listen`;
  const here = hostsOf(topology).find(({ agent }) => own.includes(agent.host));
  return here === undefined
    ? `${host} is not an address of this host, which has ${own.join(", ") || "none"}: run this command on the host of ${hostName}, or give ${hostName} another address. Behind NAT, add --listen ${host}=${own[0] ?? "0.0.0.0"}`
    : `this command is for the host of ${hostName}, ${host}; this is the host of ${here.name}, ${here.agent.host}, which needs its own invitation`;
}

function whyUnusable(address: Address): Promise<string> {
  const server = createServer();
  return listenOnAll(server, address).then(
    () => new Promise((resolve) => server.close(() => resolve(""))),
    ({ code = "" }: NodeJS.ErrnoException) => code,
  );
}

/** On Debian and Ubuntu, which list them. */
export function findClusters(): readonly FoundCluster[] {
  if (findProgram("pg_lsclusters") === null) return [];
  // It fails if the data of one is away, such as on a disk that is not mounted.
  const { stdout } = spawnSync("pg_lsclusters", ["--no-header"], { encoding: "utf8" });
  return stdout.split("\n").flatMap((line) => {
    const [major, name, port = "", , , dataDir = ""] = line.trim().split(/\s+/);
    return major && name && existsSync(dataDir)
      ? [{ name: `${major}/${name}`, port, dataDir, isEmpty: isUnused(dataDir) }]
      : [];
  });
}

/** PostgreSQL numbers user objects from 16384 on: databases are directories, tables are files. */
export function isUnused(dataDir: string): boolean {
  const isUserOid = (name: string) => 16_384 <= Number.parseInt(name, 10);
  try {
    const databases = readdirSync(join(dataDir, "base"));
    return !databases.some(
      (name) => isUserOid(name) || readdirSync(join(dataDir, "base", name)).some(isUserOid),
    );
  } catch {
    // The directory belongs to another user, and may contain anything.
    return false;
  }
}
