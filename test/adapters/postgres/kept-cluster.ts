/**
 * Cluster data that is cached for all tests of a run, because creating it takes initdb and two base backups,
 * three seconds of CPU. Each copy gets its own paths and ports, and is an ordinary cluster.
 */
import { execFile } from "node:child_process";
import { existsSync, mkdirSync, readFileSync, renameSync, rmSync, writeFileSync } from "node:fs";
import { basename, join } from "node:path";
import { promisify } from "node:util";
import { findOsUser } from "../../../src/adapters/postgres/server/os-user.ts";
import { findBinaries } from "../../../src/adapters/postgres/server/process/binaries.ts";
import { launch, treePathsOf } from "../../../src/adapters/postgres/server/process/postmaster.ts";
import {
  findPostmasterByPidFile,
  findTree,
} from "../../../src/adapters/postgres/server/process/process-tree.ts";
import { until } from "../../../src/adapters/postgres/until.ts";
import type { Member } from "../../../src/core/model/topology.ts";
import { within } from "../../contract/database.ts";
import { clustersFolder } from "../../runner/run-folder.ts";

export interface ClusterPlace {
  readonly root: string;
  /** The first is the primary. */
  readonly members: readonly Member[];
  readonly binDir: string;
}

/** The settings in the cached primary's configuration. */
interface Made {
  readonly root: string;
  readonly port: number;
}

/** The directory that caches such a cluster, or null if each test creates its own. */
export function keptPlaceOf({ members, binDir }: ClusterPlace): string | null {
  const folder = process.env[clustersFolder];
  if (folder === undefined || process.platform !== "linux") return null;
  return join(folder, [...binDir.split("/").slice(-3), ...members.map(({ name }) => name)].join("-"));
}

/** Stops the members in order, so that all have the same WAL, and caches their data. */
export async function keepCluster(cluster: ClusterPlace, kept: string): Promise<void> {
  for (const { dataDir } of cluster.members) {
    const postmaster = findPostmasterByPidFile(treePathsOf(dataDir));
    if (postmaster) process.kill(postmaster.pid, "SIGINT");
    await until(() => findTree(treePathsOf(dataDir)).length === 0 || undefined, 20, within(30_000));
    // Many tests check PostgreSQL's log.
    rmSync(join(`${dataDir}.holdfast`, "postgresql.log"));
  }
  const making = `${kept}.${process.pid}-${basename(cluster.root)}`;
  mkdirSync(making, { recursive: true, mode: 0o755 });
  await copy(cluster.root, join(making, "root"));
  const made: Made = { root: cluster.root, port: cluster.members[0]?.address.port ?? 0 };
  writeFileSync(join(making, "made.json"), JSON.stringify(made));
  try {
    renameSync(making, kept);
  } catch {
    // Another test file of this run cached it first.
    rmSync(making, { recursive: true });
  }
}

/** Copies the data into the cluster's directory and starts the primary, so that its standbys can rejoin. */
export async function takeCluster({ root, members, binDir }: ClusterPlace, kept: string): Promise<void> {
  const [primary] = members;
  if (!primary) throw new Error("a cluster has members");
  await copy(`${join(kept, "root")}/.`, root);
  const made: Made = JSON.parse(readFileSync(join(kept, "made.json"), "utf8"));
  const { dataDir, address } = primary;
  const conf = join(dataDir, "postgresql.conf");
  const text = readFileSync(conf, "utf8")
    .replace(/^# Line checksums .*\n/m, "")
    .replaceAll(made.root, root)
    .replace(`port = '${made.port}'`, `port = '${address.port}'`);
  writeFileSync(conf, text);
  const account = findOsUser(undefined);
  const stateDir = `${dataDir}.holdfast`;
  launch({
    binaries: await findBinaries({ binDir, account }),
    account,
    dataDir,
    logFile: join(stateDir, "postgresql.log"),
    socketDir: join(stateDir, "socket"),
    port: address.port,
  });
  await until(() => isReady(dataDir) || undefined, 20, within(30_000));
}

/** The last line of postmaster.pid has the server's state. */
function isReady(dataDir: string): boolean {
  const file = join(dataDir, "postmaster.pid");
  return existsSync(file) && /^ready\s*$/m.test(readFileSync(file, "utf8"));
}

/** Preserves the owners, and shares blocks where the file system supports reflinks. */
async function copy(from: string, to: string): Promise<void> {
  await promisify(execFile)("cp", ["-a", "--reflink=auto", from, to]);
}
