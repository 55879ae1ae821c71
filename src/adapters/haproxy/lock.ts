/**
 * A lock for the processes that share a directory: they apply tables one after another, because each table is judged against the
 * one before it.
 */
import { readFileSync, rmSync, statSync } from "node:fs";
import { unlink, writeFile } from "node:fs/promises";
import { uptime } from "node:os";
import { join } from "node:path";
import { setTimeout as pause } from "node:timers/promises";

/** Locks that this process holds. In a container, the previous process had the same id. */
const held = new Set<string>();
/** Tolerance for a clock that was set after boot, so that a lock does not look older than the boot. */
const clockSetByMaxMs = 60_000;
/** The longest time from creating the file to writing the holder's id. */
const writtenWithinMs = 10_000;

export async function withLock<T>(
  directory: string,
  signal: AbortSignal,
  task: () => Promise<T>,
): Promise<T> {
  const path = join(directory, "router.lock");
  while (!(await tryAcquire(path))) {
    signal.throwIfAborted();
    if (!held.has(path)) breakIfStale(path);
    await pause(5, undefined, { signal });
  }
  try {
    return await task();
  } finally {
    await unlink(path).finally(() => held.delete(path));
  }
}

async function tryAcquire(path: string): Promise<boolean> {
  if (held.has(path)) return false;
  held.add(path);
  try {
    await writeFile(path, String(process.pid), { flag: "wx" });
    return true;
  } catch (error) {
    held.delete(path);
    if ((error as NodeJS.ErrnoException).code === "EEXIST") return false;
    throw error;
  }
}

/** Removes the lock of a holder that died. It is synchronous, so that no task of this process takes the lock in between. */
function breakIfStale(path: string): void {
  const holder = holderOf(path);
  const stats = statSync(path, { throwIfNoEntry: false });
  if (stats === undefined || !isStale(holder, Date.now() - stats.mtimeMs)) return;
  // A holder that has just exited may have released the lock to another process first.
  if (holderOf(path) === holder) rmSync(path, { force: true });
}

/** Empty if the file is gone, or only another account can read it. */
function holderOf(path: string): string {
  try {
    return readFileSync(path, "utf8");
  } catch {
    return "";
  }
}

/** The holder's process id is unused, belongs to another process by now, or was never written. */
function isStale(holder: string, ageMs: number): boolean {
  const pid = Number(holder.replaceAll("\0", ""));
  const isNamed = Number.isInteger(pid) && 0 < pid;
  const isHolderAlive = isNamed ? pid !== process.pid && isAlive(pid) : ageMs < writtenWithinMs;
  const isOfThisBoot = ageMs < uptime() * 1000 + clockSetByMaxMs;
  return !isHolderAlive || !isOfThisBoot;
}

function isAlive(pid: number): boolean {
  try {
    process.kill(pid, 0);
    return true;
  } catch (error) {
    return (error as NodeJS.ErrnoException).code !== "ESRCH";
  }
}
