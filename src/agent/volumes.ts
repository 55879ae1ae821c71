/**
 * Keeps a host from starting without a volume that holds its state. An empty mount point looks like a new host, which would clone the
 * database onto the root disk. So the file `volumes.json`, in the configuration directory, remembers what was mounted.
 */
import { existsSync, realpathSync, statSync } from "node:fs";
import { dirname, join } from "node:path";
import { setTimeout as sleep } from "node:timers/promises";
import { isDeepStrictEqual } from "node:util";
import type { Topology } from "../core/model/topology.ts";
import { replaceFile } from "../host/files/atomic-file.ts";
import { jsonIn, textIn } from "../host/files/best-effort.ts";
import { membersIn, walCopiesIn } from "./units.ts";

/** A file that only the agent, its member or etcd writes -> its volume. */
type Volumes = Readonly<Record<string, Volume>>;

interface Volume {
  /** The mount point. */
  readonly point: string;
  /** Of the file's directory. */
  readonly inode: number;
  /** Set if it holds only etcd's data. The host's other processes run without it, but no command may replace that data. */
  readonly isEtcdOnly?: true;
}

export const volumesFile = (configDir: string) => join(configDir, "volumes.json");
const readVolumes = (configDir: string) => jsonIn<Volumes>(volumesFile(configDir)) ?? {};

const inodeOf = (file: string) => (existsSync(file) ? statSync(dirname(file)).ino : 0);

export function mountPoints(): readonly string[] {
  return textIn("/proc/self/mountinfo")
    .split("\n")
    .flatMap((line) => line.split(" ")[4] ?? [])
    .map((path) =>
      path.replace(/\\(\d{3})/g, (_, octal: string) => String.fromCharCode(Number.parseInt(octal, 8))),
    );
}

/** Does nothing unless `configDir` belongs to one host, and no volume is missing. */
export function recordVolumes(
  configDir: string,
  stateDir: string,
  topology: Topology,
  host: string,
  mounted = mountPoints(),
): void {
  if (!existsSync(join(configDir, "region")) || missingVolumeProblem(configDir, mounted) !== null) return;
  const dataDirs = membersIn(topology, host).map(({ dataDir }) => dataDir);
  const files = [
    join(stateDir, "journal.jsonl"),
    ...dataDirs.map((dataDir) => `${dataDir}.holdfast/member.json`),
    ...walCopiesIn(topology, host).map(({ store, walCopy }) =>
      join(walCopy.folder, store.name, "state.json"),
    ),
  ];
  const pointOf = (file: string) => {
    let path = file;
    while (!existsSync(path)) path = dirname(path);
    path = realpathSync(path);
    while (path !== "/" && !mounted.includes(path)) path = dirname(path);
    return path;
  };
  // A data directory and its WAL may each be a mount point or a link. A clone replaces these files, so they stand for no other volume.
  for (const dataDir of dataDirs)
    for (const file of [join(dataDir, "PG_VERSION"), join(dataDir, "pg_wal", "archive_status")])
      if (!files.map(pointOf).includes(pointOf(file))) files.push(file);
  const etcdFile = join(stateDir, "etcd", "member", "wal");
  if (!files.map(pointOf).includes(pointOf(etcdFile))) files.push(etcdFile);
  const volumes = Object.fromEntries(
    files.flatMap((file) => {
      const point = pointOf(file);
      const volume: Volume = { point, inode: inodeOf(file), ...(file === etcdFile && { isEtcdOnly: true }) };
      return point === "/" ? [] : [[file, volume]];
    }),
  );
  if (!isDeepStrictEqual(volumes, readVolumes(configDir)))
    replaceFile(volumesFile(configDir), `${JSON.stringify(volumes, null, 2)}\n`, 0o644);
}

/** Returns null if each volume is mounted, even as a new disk, or its very files are there. An old copy below the mount point does not count. */
export function missingVolumeProblem(
  configDir: string,
  mounted = mountPoints(),
  { needsEtcd = true } = {},
): string | null {
  const [, volume] =
    Object.entries(readVolumes(configDir)).find(
      ([file, { point, inode, isEtcdOnly }]) =>
        (needsEtcd || !isEtcdOnly) &&
        !mounted.includes(point) &&
        (!existsSync(file) || (inode !== 0 && inodeOf(file) !== inode)),
    ) ?? [];
  return volume === undefined
    ? null
    : `the volume at ${volume.point} is not mounted: mount it, or a new disk in its place; to continue on the disk below it, delete ${volumesFile(configDir)}`;
}

export async function awaitVolumes(configDir: string): Promise<void> {
  for (let seconds = 0; ; seconds++) {
    const problem = missingVolumeProblem(configDir, mountPoints(), { needsEtcd: false });
    if (problem === null) return;
    if (seconds % 60 === 0) process.stderr.write(`waiting, because ${problem}\n`);
    await sleep(1000);
  }
}
