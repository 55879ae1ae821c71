/**
 * Separate disks for members or regions, so that a lab can break them. Each is a file with ext4, mounted at
 * the place of the directory.
 *
 * - LABDISK-1. A temporary disk fault ends by itself, through a process that outlives the lab.
 * - LABDISK-2. Mounts below a lab's directory belong to that lab, and so do processes whose arguments name
 *   such a mount. The command that removes the directory finds them there, without any record.
 */

import { type ChildProcess, spawn } from "node:child_process";
import { once } from "node:events";
import { mkdirSync, readdirSync, statfsSync } from "node:fs";
import { join, sep } from "node:path";
import type { SpanMs } from "../../core/model/time.ts";
import { commandLineOf, textIn } from "../../host/files/best-effort.ts";
import { signalTo } from "../../host/signal.ts";
import { findTool, runTool, sleepSync, tryTool } from "./tool.ts";

/** Enough for PostgreSQL and a journal of ext4, and small enough to fill in a moment. */
const diskMb = 768;
/** Copying the whole disk takes a second, and half a minute on a machine with a load of 30. */
const repairTimeoutMs = 60_000;
/** Ample, because a freeze waits for writes in progress. */
const killedWithinMs = 30_000;

/**
 * `canBeSlow`: puts the file on a second disk of this kind, which can be frozen. Then the layer below the file system waits, and
 * not the writers themselves. It costs a second journal.
 */
export function makeDisk(mountPoint: string, canBeSlow = false, sizeMb = diskMb): void {
  const under = underOf(mountPoint);
  mkdirSync(mountPoint, { recursive: true });
  mkdirSync(under, { recursive: true });
  // Large enough for a copy of the disk in use.
  if (canBeSlow) mountNew(`${under}.img`, 3 * sizeMb, under);
  mountNew(join(under, "img"), sizeMb, mountPoint);
}

function mountNew(image: string, sizeMb: number, mountPoint: string): void {
  runTool("truncate", ["-s", `${sizeMb}M`, image]);
  runTool("mkfs.ext4", ["-q", "-F", "-m", "0", image]);
  // The kernel detaches the loop device at the unmount.
  runTool("mount", ["-o", "loop", image, mountPoint]);
}

/** Directory of the file that contains the disk. */
function underOf(mountPoint: string): string {
  return `${mountPoint}.under`;
}

/** Makes everything written so far survive a power cut. */
export function syncDisk(mountPoint: string): void {
  runTool("sync", ["-f", mountPoint]);
}

export type DiskFault =
  /** The disk is completely full. */
  | { readonly kind: "disk-full" }
  /** Writers wait, and cannot be killed meanwhile. */
  | { readonly kind: "disk-hang" }
  /** Operations take up to `upTo`, again and again. Only for a disk that was made with `canBeSlow`. */
  | { readonly kind: "disk-slow"; readonly upTo: SpanMs }
  /** Reads, writes and syncs fail with an I/O error. Unsynced data is lost. */
  | { readonly kind: "disk-fails" };

/** Which directories are on disks of their own: those of members, or everything of each region. */
export interface LabDisks {
  readonly of: "members" | "regions";
  readonly canBeSlow: boolean;
  /** By default, the disk is small enough to fill in a moment. */
  readonly sizeMb?: number;
}

/**
 * Returns null if the faults need no disk. A power cut hits everything that a region stores, so it needs one
 * disk per region.
 */
export function disksFor(faults: readonly { readonly fault: string }[]): LabDisks | null {
  const kinds = faults.map(({ fault }) => fault);
  const isPowerCut = kinds.includes("power-cut");
  if (!isPowerCut && !kinds.some(isDiskFault)) return null;
  return { of: isPowerCut ? "regions" : "members", canBeSlow: kinds.includes("disk-slow") };
}

export const diskFaults = ["disk-full", "disk-hang", "disk-slow", "disk-fails"] as const;

export function isDiskFault(name: string): name is DiskFault["kind"] {
  return diskFaults.some((known) => known === name);
}

export interface BrokenDisk {
  /** The state of the disk, for users. */
  readonly text: string;
  /** Ends the fault, early if necessary. Resolves when the disk works again. */
  end(signal: AbortSignal): Promise<void>;
}

/** Marks the processes that end faults, so that they can be found (LABDISK-2). */
const mark = "holdfast-disk-fault";
const ballast = "ballast";

/**
 * After a shutdown ext4 stays unusable while any of its files is open. So a copy of its data becomes a new disk, which is mounted
 * over it. Readers always find one of the two.
 */
const mountAnew = [
  'cp --sparse=always "$1.under/img" "$1.under/new"',
  'mv "$1.under/new" "$1.under/img"',
  'mount -o loop "$1.under/img" "$1"',
].join(" && ");

/** Commands that end a fault. $1: the mount point. */
const endings = {
  "disk-full": `rm -f "$1/${ballast}"`,
  "disk-hang": 'fsfreeze -u "$1"',
  "disk-fails": mountAnew,
} as const;

/**
 * Freezes and thaws the disk with FIFREEZE and FITHAW (linux/fs.h) on a descriptor, because a path may later belong to another
 * disk. One sync makes several writes: with a pause of 50 ms many of them met a second and a third freeze. Two alternatives were
 * measured. Freezing the disk itself also blocks PostgreSQL's log. With a limit of the kernel (blkio, two writes a second) one
 * fsync took 2.6 s, and 15 s during other writes.
 */
const slowly = `
my ($path, $left, $up_to) = @ARGV;
my $over = 0;
$SIG{TERM} = sub { $over = 1 };
open(my $disk, "<", $path) or die "cannot open $path: $!\\n";
sub rest {
  for (my $rest = shift; !$over && 0 < $rest; $rest -= 0.05) {
    select(undef, undef, undef, $rest < 0.05 ? $rest : 0.05);
  }
}
while (!$over && 0 < $left && (stat $path)[0] == (stat $disk)[0]) {
  my $is_frozen = ioctl($disk, 0xC0045877, 0);
  rest($left < $up_to ? $left : $up_to);
  ioctl($disk, 0xC0045878, 0) if $is_frozen;
  rest(0.2);
  $left -= $up_to + 0.2;
}
`;

/** EXT4_IOC_SHUTDOWN, EXT4_GOING_FLAGS_NOLOGFLUSH (fs/ext4/ext4.h). */
const shutDown = `
open(my $disk, "<", $ARGV[0]) or die "cannot open $ARGV[0]: $!\\n";
my $how = pack("L", 2);
ioctl($disk, 0x8004587d, $how) or die "cannot shut down $ARGV[0]: $!\\n";
`;

/** Takes effect before it returns, and lasts for `forMs` (LABDISK-1). */
export function breakDisk(mountPoint: string, fault: DiskFault, forMs: SpanMs): BrokenDisk {
  if (!isDisk(mountPoint)) throw new Error(`no disk is mounted at ${mountPoint}`);
  const child = lasting(mountPoint, fault, forMs);
  if (fault.kind === "disk-full") fill(mountPoint);
  if (fault.kind === "disk-hang") runTool("fsfreeze", ["-f", mountPoint]);
  if (fault.kind === "disk-fails") loseUnsynced(mountPoint);
  return {
    text: textOf(fault),
    end: (signal) => {
      child.kill("SIGTERM");
      return over(child, mountPoint, signal);
    },
  };
}

function textOf(fault: DiskFault): string {
  switch (fault.kind) {
    case "disk-full":
      return "is full";
    case "disk-hang":
      return "hangs";
    case "disk-slow":
      return `takes up to ${fault.upTo / 1000} s for each operation`;
    case "disk-fails":
      return "returns I/O errors, and data that was not synced is lost";
    default:
      return fault satisfies never;
  }
}

/** Starts the process that ends the fault after its time, or on SIGTERM. */
function lasting(mountPoint: string, fault: DiskFault, forMs: SpanMs): ChildProcess {
  const seconds = (forMs / 1000).toFixed(3);
  if (fault.kind === "disk-slow") {
    const under = underOf(mountPoint);
    if (!isDisk(under)) throw new Error(`the disk at ${mountPoint} does not support the fault disk-slow`);
    return fork("perl", ["-e", slowly, under, seconds, (fault.upTo / 1000).toFixed(3), mark]);
  }
  const script = `trap 'kill $!' TERM; sleep "$2" & wait $!; ${endings[fault.kind]}`;
  return fork("sh", ["-c", script, mark, mountPoint, seconds]);
}

/** Makes the disk fail until `restoreDisk`, and drops unsynced data. */
export function loseUnsynced(mountPoint: string): void {
  runTool("perl", ["-e", shutDown, mountPoint]);
}

/** Mounts the disk again with the data that is on it. */
export async function restoreDisk(mountPoint: string, signal: AbortSignal): Promise<void> {
  await over(fork("sh", ["-c", mountAnew, mark, mountPoint]), mountPoint, signal);
}

/** Ends all disk faults below `folder`. The disks work again a moment later. */
export function endDiskFaultsBelow(folder: string): void {
  for (const pid of faultsBelow(folder)) signalTo(pid, "SIGTERM");
}

/** Must run before writers are killed, because a process that waits for a disk cannot be killed. */
export function thawDisksBelow(folder: string): void {
  const mountPoints = disksBelow(folder);
  if (mountPoints.length === 0) return;
  const thawAll = (): void => {
    for (const mountPoint of mountPoints) tryTool("fsfreeze", ["-u", mountPoint]);
  };
  const until = performance.now() + killedWithinMs;
  for (;;) {
    const faults = faultsBelow(folder);
    // A process that is killed during a freeze still completes it before it dies. So only a thaw after its death is final.
    thawAll();
    if (faults.length === 0 || until < performance.now()) break;
    // Each process leads a group with a shell and its sleep.
    for (const pid of faults) signalTo(-pid, "SIGKILL");
    sleepSync(20);
  }
}

/** Thaws and unmounts all disks below `folder` (LABDISK-2). */
export function removeDisksBelow(folder: string): void {
  thawDisksBelow(folder);
  for (const mountPoint of disksBelow(folder).toReversed()) {
    const told = tryTool("umount", [mountPoint]);
    // A dying process may still use the disk. A lazy unmount hides it now and removes it with that process.
    if (told.kind === "failed") runTool("umount", ["-l", mountPoint]);
  }
}

function fill(mountPoint: string): void {
  const file = join(mountPoint, ballast);
  const { bavail, bsize } = statfsSync(mountPoint);
  const told = tryTool("fallocate", ["-l", String(bavail * bsize), file]);
  // The file system needs blocks for itself, so `fallocate` may fail after it has taken all space.
  if (told.kind === "failed" && 0 < statfsSync(mountPoint).bavail) throw new Error(told.because);
}

function fork(command: string, args: readonly string[]): ChildProcess {
  const path = findTool(command);
  if (path === null) throw new Error(`disk faults need ${command}, which is not installed`);
  const child = spawn(path, args, { stdio: "ignore", detached: true });
  child.on("error", () => undefined);
  child.unref();
  return child;
}

async function over(child: ChildProcess, mountPoint: string, signal: AbortSignal): Promise<void> {
  child.ref();
  if (child.exitCode === null && child.signalCode === null)
    await once(child, "exit", { signal: AbortSignal.any([signal, AbortSignal.timeout(repairTimeoutMs)]) });
  if (child.exitCode !== 0)
    throw new Error(
      `the disk at ${mountPoint} is still faulty: its repair ended with exit code ${child.exitCode}`,
    );
}

export function isDisk(folder: string): boolean {
  return mounted().includes(folder);
}

function disksBelow(folder: string): string[] {
  return mounted().filter((path) => path.startsWith(folder + sep));
}

function mounted(): string[] {
  const lines = textIn("/proc/mounts").split("\n");
  return lines.map((line) => line.split(" ")[1] ?? "");
}

function faultsBelow(folder: string): number[] {
  return readdirSync("/proc").flatMap((entry) => {
    const words = commandLineOf(entry);
    return words.includes(mark) && words.some((word) => word.startsWith(folder + sep)) ? [Number(entry)] : [];
  });
}
