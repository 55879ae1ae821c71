/**
 * Moves, copies and links files so that the result survives a power cut. `atomic-file.ts` does the same for a file's content. A
 * convention test keeps other code from using the functions of Node that these replace.
 */
import { execFile, execFileSync } from "node:child_process";
import { closeSync, fsyncSync, mkdirSync, openSync, renameSync } from "node:fs";
import { type FileHandle, open, readdir, rename, symlink } from "node:fs/promises";
import { dirname, join, resolve } from "node:path";
import { promisify } from "node:util";

/** Renames within one file system. The content must already be synced. */
export function move(from: string, to: string): Promise<void> {
  return moveEach([[from, to]]);
}

/** Renames in the given order, and syncs each directory once. */
export async function moveEach(moves: readonly (readonly [from: string, to: string])[]): Promise<void> {
  for (const [from, to] of moves) await rename(from, to);
  for (const directory of new Set(moves.flatMap(([from, to]) => [dirname(to), dirname(from)])))
    await syncPath(directory);
}

export function moveSync(from: string, to: string): void {
  renameSync(from, to);
  for (const directory of new Set([dirname(to), dirname(from)])) syncPathSync(directory);
}

/** Copies with owners and modes, like `cp -a`. The source may be deleted afterwards. */
export async function copyTree(from: string, to: string, signal?: AbortSignal): Promise<void> {
  await promisify(execFile)("cp", ["-a", from, to], { signal });
  await syncTree(to, signal);
}

export function copyTreeSync(from: string, to: string): void {
  execFileSync("cp", ["-a", from, to]);
  syncFileSystem(to);
}

export async function makeSymlink(target: string, path: string): Promise<void> {
  await symlink(target, path);
  await syncPath(dirname(path));
}

/** Makes a directory with its parents. */
export function makeDirectorySync(path: string, mode: number): void {
  const first = mkdirSync(resolve(path), { recursive: true, mode });
  for (let made = resolve(path); first !== undefined && made.startsWith(first); made = dirname(made))
    syncPathSync(dirname(made));
}

/** Syncs a file, or the entries of a directory. */
export async function syncPath(path: string): Promise<void> {
  const opened = open(path, "r");
  try {
    await (await opened).sync();
  } finally {
    closeInBackground(opened);
  }
}

export function syncPathSync(path: string): void {
  const descriptor = openSync(path, "r");
  try {
    fsyncSync(descriptor);
  } finally {
    closeSync(descriptor);
  }
}

/** For the changes of another program, such as `useradd` or `systemctl enable`. */
export function syncFileSystem(path: string): void {
  execFileSync("sync", ["--file-system", path], { env: { PATH: "/usr/bin:/bin" } });
}

/**
 * Syncs everything below `path`. On Linux it syncs the whole file system in one call (syncfs), which is 20 to 50 times faster
 * than the thousand files of an empty database one by one. Elsewhere it syncs file by file.
 *
 * syncfs(2) reports failed writes only from Linux 5.8 on. On older kernels, PostgreSQL's checksums find such a failure when the
 * files are next read.
 */
export async function syncTree(path: string, signal?: AbortSignal): Promise<void> {
  if (process.platform === "linux") {
    const error = await new Promise<Error | null>((resolve) => {
      execFile("sync", ["--file-system", path], { signal, env: { PATH: "/usr/bin:/bin" } }, resolve);
    });
    signal?.throwIfAborted();
    if (error === null) return;
  }
  for (const entry of await readdir(path, { withFileTypes: true })) {
    signal?.throwIfAborted();
    const inner = join(path, entry.name);
    if (entry.isDirectory()) await syncTree(inner, signal);
    else if (entry.isFile()) await syncPath(inner);
  }
  await syncPath(path);
}

/** A failover waits for several files in turn, and each step waits for a thread and then for the event loop. */
export function closeInBackground(opened: Promise<FileHandle>): void {
  void opened.then((file) => file.close()).catch(() => undefined);
}
