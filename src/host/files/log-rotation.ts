/** Rotates a log file, and removes the oldest of its rotated files. */
import {
  constants,
  copyFileSync,
  ftruncateSync,
  lstatSync,
  readdirSync,
  renameSync,
  rmSync,
  statfsSync,
  statSync,
  truncateSync,
} from "node:fs";
import { basename, dirname, join } from "node:path";
import type { SpanMs, WallMs } from "../../core/model/time.ts";

const logMaxBytes = 8 * 2 ** 20;
/** Debian's logrotate keeps ten weeks of PostgreSQL's log. */
const keepMs: SpanMs = 70 * 24 * 3_600_000;
/** The log shares its disk with the data, so older files get at most this size, and this share of the free space. */
const keepMaxBytes = 2 ** 30;
const freeShareMax = 0.05;

/**
 * Moves a large log to `PATH.1`, whose earlier content gets its time as a suffix. Writers have opened the file for appending, so
 * they continue at the new end. With `descriptor`, root never writes through a link that the directory's owner has made.
 */
export function rotateLogIfLarge(path: string, descriptor?: number): void {
  try {
    const { size, mtimeMs } = statSync(path);
    if (size <= logMaxBytes) return;
    const previous = lstatSync(`${path}.1`, { throwIfNoEntry: false });
    if (previous)
      renameSync(`${path}.1`, `${path}.${previous.mtime.toISOString().replace(/[-:]|\.\d+/g, "")}`);
    // Two rotations must agree on the time, so that a step of the clock deletes nothing.
    removeOldest(path, Math.min(mtimeMs, previous?.mtimeMs ?? mtimeMs));
    copyFileSync(path, `${path}.1`, constants.COPYFILE_EXCL);
    if (descriptor === undefined) truncateSync(path);
    else ftruncateSync(descriptor);
  } catch {
    // There is no log yet, or the disk is full.
  }
}

function removeOldest(path: string, now: WallMs): void {
  const directory = dirname(path);
  const { bavail, bsize } = statfsSync(directory);
  let bytesLeft = Math.min(keepMaxBytes, freeShareMax * bavail * bsize);
  for (const name of readdirSync(directory).sort().reverse()) {
    if (/^(.*)\.\d{8}T\d{6}Z$/.exec(name)?.[1] !== basename(path)) continue;
    const { size, mtimeMs } = statSync(join(directory, name));
    bytesLeft -= size;
    if (bytesLeft < 0 || mtimeMs + keepMs < now) rmSync(join(directory, name));
  }
}
