/** Writes and reads the small files that belong to PostgreSQL's user. */
import { readFileSync, statSync } from "node:fs";
import { chown, mkdir } from "node:fs/promises";
import { basename, dirname, join } from "node:path";
import { replaceVia } from "../../../../host/files/atomic-file.ts";
import { syncPath } from "../../../../host/files/durable.ts";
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
  await syncPath(dirname(path));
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

function replaceFile(
  path: string,
  text: string | Uint8Array,
  { switches, uid, gid }: OsUser,
  mode: number,
  isSynced: boolean,
): Promise<void> {
  serial += 1;
  const temporary = join(dirname(path), `.${basename(path)}.${process.pid}.${serial}`);
  return replaceVia(temporary, path, text, { mode, owner: switches ? { uid, gid } : null, isSynced });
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
