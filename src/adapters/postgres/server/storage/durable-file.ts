/** Writes small files that must be complete after a power cut: temporary file, fsync, rename, fsync of the directory. */
import { execFile } from "node:child_process";
import { readFileSync, statSync } from "node:fs";
import { chown, type FileHandle, mkdir, open, readdir, rename, rm } from "node:fs/promises";
import { basename, dirname, join } from "node:path";
import { noFollow } from "../../../../host/files/no-follow.ts";
import { DatabaseError } from "../../database-error.ts";
import type { OsUser } from "../os-user.ts";

let serial = 0;

/** Writes `text` to `path` and syncs it. At no moment does the file hold only a part. */
export async function writeDurable(
  path: string,
  text: string | Uint8Array,
  account: OsUser,
  mode = 0o600,
): Promise<void> {
  await writeAtomic(path, text, account, mode);
  await syncDirectory(dirname(path));
}

/** Like `writeDurable`, but after a power cut the file may be missing or have its former content. */
export function writeAtomic(
  path: string,
  text: string | Uint8Array,
  account: OsUser,
  mode = 0o600,
): Promise<void> {
  return replaceFile(path, text, account, mode, true);
}

/**
 * Like `writeDurable`, but without waiting for the disk: for files that need not survive a power cut. Readers always see a
 * complete file.
 */
export function writeUnsynced(
  path: string,
  text: string | Uint8Array,
  account: OsUser,
  mode = 0o600,
): Promise<void> {
  return replaceFile(path, text, account, mode, false);
}

/**
 * A failover waits for these files one after another, and each step waits first for a thread and then for the event loop. So
 * independent steps run in parallel, and closing a file delays nothing.
 */
async function replaceFile(
  path: string,
  text: string | Uint8Array,
  { switches, uid, gid }: OsUser,
  mode: number,
  isSynced: boolean,
): Promise<void> {
  serial += 1;
  const temporary = join(dirname(path), `.${basename(path)}.${process.pid}.${serial}`);
  const opened = open(temporary, noFollow.create, mode);
  try {
    const file = await opened;
    await Promise.all([file.writeFile(text), switches && file.chown(uid, gid)]);
    if (isSynced) await file.sync();
    await rename(temporary, path);
  } catch (error) {
    await rm(temporary, { force: true });
    throw error;
  } finally {
    closeInBackground(opened);
  }
}

/** Closes a file without waiting for it. */
function closeInBackground(opened: Promise<FileHandle>): void {
  void opened.then((file) => file.close()).catch(() => undefined);
}

export async function syncDirectory(path: string): Promise<void> {
  const opened = open(path, "r");
  try {
    await (await opened).sync();
  } finally {
    closeInBackground(opened);
  }
}

/**
 * Syncs everything below `path`. On Linux it syncs the whole file system in one call (syncfs), which is 20 to 50 times faster
 * than the thousand files of an empty database one by one. Elsewhere it syncs file by file.
 *
 * syncfs(2) reports failed writes only from Linux 5.8 on. On older kernels, PostgreSQL's checksums find such a failure when the
 * files are next read.
 */
export async function syncTree(path: string, signal: AbortSignal): Promise<void> {
  if (process.platform === "linux") {
    const error = await new Promise<Error | null>((resolve) => {
      execFile("sync", ["--file-system", path], { signal, env: { PATH: "/usr/bin:/bin" } }, resolve);
    });
    signal.throwIfAborted();
    if (error === null) return;
  }
  for (const entry of await readdir(path, { withFileTypes: true })) {
    signal.throwIfAborted();
    const inner = join(path, entry.name);
    if (entry.isDirectory()) await syncTree(inner, signal);
    else if (entry.isFile()) await syncDirectory(inner);
  }
  await syncDirectory(path);
}

/** Makes a directory, with its parents, that only `account` may enter. */
export async function makePrivateDirectory(path: string, account: OsUser): Promise<void> {
  await mkdir(path, { recursive: true, mode: 0o700 });
  if (account.switches) await chown(path, account.uid, account.gid);
}

interface CachedMarker {
  /** The file's ctime and inode. Two writes may have the same time, but each creates a new inode. */
  readonly version: string;
  readonly content: unknown;
}

const cache = new Map<string, CachedMarker>();

/**
 * Reads a small JSON file that is polled ten times a second, and parses it only after a change. Returns null if the file does
 * not exist. `purpose` goes into the error if it is corrupt.
 */
export function readMarker<T>(path: string, purpose: string): T | null {
  const stats = statSync(path, { throwIfNoEntry: false });
  if (stats === undefined) return null;
  const cached = cache.get(path);
  const version = `${stats.ctimeMs} ${stats.ino}`;
  if (cached?.version === version) return cached.content as T;
  try {
    const content = JSON.parse(readFileSync(path, "utf8")) as T;
    cache.set(path, { version, content });
    return content;
  } catch (cause) {
    throw new DatabaseError("HOLDFAST_PG_FOREIGN_DATA", `${path} is damaged: ${purpose}; restore it`, {
      cause,
    });
  }
}
