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

/** What the configuration of the kept primary says. */
interface Made {
  readonly root: string;
  readonly port: number;
}

/** Where such a cluster is kept, or is to be kept; null: nowhere, and each test makes its own. */
export function keptPlaceOf({ members, binDir }: ClusterPlace): string | null {
  const folder = process.env[clustersFolder];
  if (folder === undefined || process.platform !== "linux") return null;
  return join(folder, [...binDir.split("/").slice(-3), ...members.map(({ name }) => name)].join("-"));
}

/** Stops the members in order, so that none has less than another, and keeps their data. */
export async function keepCluster(cluster: ClusterPlace, kept: string): Promise<void> {
  for (const { dataDir } of cluster.members) {
    const postmaster = findPostmasterByPidFile(treePathsOf(dataDir));
    if (postmaster) process.kill(postmaster.pid, "SIGINT");
    await until(() => findTree(treePathsOf(dataDir)).length === 0 || undefined, 20, within(30_000));
    // What PostgreSQL says is the subject of many tests.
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
    // Another file of the run was sooner.
    rmSync(making, { recursive: true });
  }
}

/** Puts a copy into the cluster's folder and starts the primary; its standbys can rejoin it. */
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

/** The last line of postmaster.pid says so. */
function isReady(dataDir: string): boolean {
  const file = join(dataDir, "postmaster.pid");
  return existsSync(file) && /^ready\s*$/m.test(readFileSync(file, "utf8"));
}

/** With its owners, and without a second set of blocks where the file system can do that. */
async function copy(from: string, to: string): Promise<void> {
  await promisify(execFile)("cp", ["-a", "--reflink=auto", from, to]);
}
