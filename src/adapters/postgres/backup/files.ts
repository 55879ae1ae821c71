/** Reads the files of a base backup once, compares them with their manifest, and copies them at the same time. */
import { statfsSync } from "node:fs";
import { chown, lstat, mkdir, open, readdir } from "node:fs/promises";
import { join } from "node:path";
import type { BackupDamage, ChecksumAlgorithm, ListedFile } from "../../../core/model/database/backup.ts";
import { describeSize } from "../../../core/model/primitives/describe.ts";
import { DatabaseError } from "../database-error.ts";
import type { OsUser } from "../server/os-user.ts";
import { WritePacer } from "../server/storage/write-pacer.ts";
import { FileChecksum } from "./manifest.ts";

const chunkBytes = 1024 * 1024;
/** The most damages in a report. A lost disk could otherwise produce a list of a million files. */
export const damagesMax = 100;

export interface Tree {
  /** Parents come before their contents; the first is the root itself, "". */
  readonly folders: readonly string[];
  readonly files: readonly string[];
}

/** All files and directories below `root`, as relative paths. */
export async function treeOf(root: string): Promise<Tree> {
  const folders = [""];
  const files: string[] = [];
  for (const folder of folders)
    for (const entry of await readdir(join(root, folder), { withFileTypes: true }))
      (entry.isDirectory() ? folders : files).push(join(folder, entry.name));
  return { folders, files };
}

/** A file's entry, as a manifest would contain it. */
export async function listFile(root: string, path: string, signal: AbortSignal): Promise<ListedFile> {
  const algorithm = "SHA256";
  const { bytes, checksum } = await readWhole(join(root, path), algorithm, null, signal);
  return { path, bytes, algorithm, checksum };
}

/**
 * Copies a backup's data to `to`, which must not exist, and compares each file with its entry. If no damage is reported, `to`
 * then holds all the data. Rejects if the copy cannot be written.
 */
export async function copyChecked(request: {
  readonly from: string;
  readonly to: string;
  readonly listed: readonly ListedFile[];
  /** Files that the list leaves out and that are expected; they are not copied. */
  readonly known: readonly string[];
  readonly account: OsUser;
  readonly onProgress: (doneBytes: number) => void;
  readonly signal: AbortSignal;
}): Promise<{ readonly bytes: number; readonly damages: readonly BackupDamage[] }> {
  const { from, to, account, signal } = request;
  const missing = new Map(request.listed.map((file) => [file.path, file]));
  const damages: BackupDamage[] = [];
  const damaged = (file: string, because: string) => {
    if (damages.length < damagesMax) damages.push({ file, because });
  };
  let bytes = 0;
  const pacer = new WritePacer();
  const { folders, files } = await treeOf(from);
  for (const folder of folders) {
    await mkdir(join(to, folder), { mode: 0o700 });
    if (account.switches) await chown(join(to, folder), account.uid, account.gid);
  }
  for (const path of files) {
    const file = missing.get(path);
    missing.delete(path);
    if (request.known.includes(path)) continue;
    if (!file) damaged(path, "it is not in the backup's manifest");
    else {
      const because = await copyFile(join(from, path), join(to, path), file, account, pacer, signal);
      if (because !== "") damaged(path, because);
      bytes += file.bytes;
      request.onProgress(bytes);
    }
  }
  for (const path of missing.keys()) damaged(path, "it is missing");
  return { bytes, damages };
}

/** Why a file differs from its entry, or an empty string if it matches. */
async function copyFile(
  from: string,
  to: string,
  file: ListedFile,
  account: OsUser,
  pacer: WritePacer,
  signal: AbortSignal,
): Promise<string> {
  const found = await lstat(from);
  if (!found.isFile()) return "it is not a plain file";
  if (found.size !== file.bytes) return `it has ${found.size} bytes instead of ${file.bytes}`;
  const copy = await open(to, "wx", 0o600);
  try {
    if (account.switches) await copy.chown(account.uid, account.gid);
    const write = async (chunk: Buffer) => {
      await copy.writeFile(chunk);
      await pacer.afterWrite(copy, chunk.length);
    };
    const { checksum } = await readWhole(from, file.algorithm, write, signal);
    await pacer.beforeClose(copy);
    return checksum === file.checksum ? "" : `its content has changed (${file.algorithm})`;
  } catch (error) {
    // The disk can no longer read the file.
    if (error instanceof UnreadableError) return `it cannot be read: ${error.message}`;
    throw error;
  } finally {
    await copy.close();
  }
}

class UnreadableError extends Error {}

/** Whether access was denied: the file may be intact, but this user may not read it. */
export function isForbidden(error: unknown): boolean {
  return ["EACCES", "EPERM"].includes(String((error as NodeJS.ErrnoException).code));
}

async function readWhole(
  path: string,
  algorithm: ChecksumAlgorithm,
  onChunk: ((chunk: Buffer) => Promise<void>) | null,
  signal: AbortSignal,
): Promise<{ readonly bytes: number; readonly checksum: string }> {
  const sum = new FileChecksum(algorithm);
  const buffer = Buffer.allocUnsafe(chunkBytes);
  const unreadable = (error: Error): never => {
    throw isForbidden(error) ? error : new UnreadableError(error.message);
  };
  const file = await open(path, "r").catch(unreadable);
  try {
    for (let bytes = 0; ;) {
      signal.throwIfAborted();
      const { bytesRead } = await file.read(buffer, 0, chunkBytes).catch(unreadable);
      if (bytesRead === 0) return { bytes, checksum: sum.hex() };
      const chunk = buffer.subarray(0, bytesRead);
      sum.update(chunk);
      bytes += bytesRead;
      await onChunk?.(chunk);
    }
  } finally {
    await file.close();
  }
}

/** Rejects with HOLDFAST_BACKUP_NO_ROOM if the disk of `folder` has less than `bytes` free. */
export function requireFreeSpace(folder: string, bytes: number): void {
  const { bavail, bsize } = statfsSync(folder);
  const free = bavail * bsize;
  if (bytes <= free) return;
  throw new DatabaseError(
    "HOLDFAST_BACKUP_NO_ROOM",
    `${describeSize(bytes)} are needed in ${folder}, but its disk has only ${describeSize(free)} free`,
  );
}
