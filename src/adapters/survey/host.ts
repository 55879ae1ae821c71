/** Measures how fast this host's disks sync a write, and checks for the system features that Holdfast uses. */
import {
  accessSync,
  closeSync,
  constants,
  existsSync,
  fsyncSync,
  openSync,
  rmSync,
  writeSync,
} from "node:fs";
import { dirname, join } from "node:path";
import { setTimeout as pause } from "node:timers/promises";
import type { SpanMs } from "../../core/model/time.ts";

export interface DiskMeasurement {
  readonly ms: readonly SpanMs[];
  /** Why the measurement is incomplete, or "" if it is complete. */
  readonly because: string;
}

/** The size of PostgreSQL's pages, which a small commit writes. */
const block = Buffer.alloc(8192, 1);

/** The directory itself, or its nearest existing parent. Null if that is the root. */
export function nearestDirectory(path: string): string | null {
  let directory = path;
  while (!existsSync(directory) && directory !== dirname(directory)) directory = dirname(directory);
  return directory === dirname(directory) ? null : directory;
}

/** Writes and syncs 8 KiB repeatedly, in a file that is removed afterwards. */
export async function timeFsync(directory: string, id: string, forMs: SpanMs): Promise<DiskMeasurement> {
  const file = join(directory, `.holdfast-doctor-${id}`);
  const ms: SpanMs[] = [];
  try {
    const descriptor = openSync(file, "wx", 0o600);
    try {
      const until = performance.now() + forMs;
      do {
        const at = performance.now();
        writeSync(descriptor, block, 0, block.length, 0);
        fsyncSync(descriptor);
        ms.push(performance.now() - at);
        await pause(5);
      } while (performance.now() < until);
    } finally {
      closeSync(descriptor);
    }
    return { ms, because: "" };
  } catch (error) {
    return { ms, because: (error as Error).message };
  } finally {
    rmSync(file, { force: true });
  }
}

export interface HostFeatures {
  readonly isRoot: boolean;
  /** Version 2 with `cgroup.kill` (Linux 5.14), which ends a whole process tree at once. */
  readonly cgroup: "writable" | "read-only" | "none";
  /** `/dev/watchdog` or null. */
  readonly watchdog: string | null;
}

export function inspectHostFeatures(): HostFeatures {
  const root = "/sys/fs/cgroup";
  const isWritable = (path: string) => {
    try {
      accessSync(path, constants.W_OK);
      return true;
    } catch {
      return false;
    }
  };
  return {
    isRoot: process.getuid?.() === 0,
    cgroup: !existsSync(join(root, "cgroup.controllers"))
      ? "none"
      : isWritable(root)
        ? "writable"
        : "read-only",
    watchdog: ["/dev/watchdog", "/dev/watchdog0"].find((device) => existsSync(device)) ?? null,
  };
}
