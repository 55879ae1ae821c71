/** Replaces a file so that it holds the complete old or new text after a crash at any moment. */
import {
  closeSync,
  fsyncSync,
  linkSync,
  openSync,
  readFileSync,
  realpathSync,
  renameSync,
  rmSync,
  statSync,
  writeFileSync,
  writeSync,
} from "node:fs";
import { open, readFile, rename, rm } from "node:fs/promises";
import { dirname } from "node:path";
import { HoldfastError } from "../../core/model/error-code.ts";
import { makeId } from "../random.ts";
import { closeInBackground, makeDirectorySync, syncPath, syncPathSync } from "./durable.ts";
import { noFollow } from "./no-follow.ts";
import { readTextIfAny } from "./text-file.ts";

/**
 * Temporary file, fsync, rename, fsync of the directory. In a test, a file that had only been renamed held zeros after a power
 * cut. Throws HOLDFAST_FILE_UNWRITABLE if it fails, and the old text is then unchanged.
 */
export function replaceFile(path: string, text: string | Uint8Array, mode = 0o600): void {
  write(path, text, mode, renameSync);
}

/** The same without blocking the process on a slow disk. */
export async function replaceFileAsync(path: string, text: string, mode = 0o600): Promise<void> {
  try {
    await replaceVia(`${path}.${makeId()}.tmp`, path, text, { mode, owner: null, isSynced: true });
    await syncPath(dirname(path));
  } catch (error) {
    throw unwritable(path, error);
  }
}

interface Replacement {
  readonly mode: number;
  readonly owner: { readonly uid: number; readonly gid: number } | null;
  /** Without this, the file may be empty after a power cut. */
  readonly isSynced: boolean;
}

/** Writes `temporary`, and renames it to `path`. The new name survives a power cut only once the caller has synced the directory. */
export async function replaceVia(
  temporary: string,
  path: string,
  text: string | Uint8Array,
  { mode, owner, isSynced }: Replacement,
): Promise<void> {
  const opened = open(temporary, noFollow.create, mode);
  try {
    const file = await opened;
    await Promise.all([file.writeFile(text), owner && file.chown(owner.uid, owner.gid)]);
    if (isSynced) await file.sync();
    await rename(temporary, path);
  } catch (error) {
    await rm(temporary, { force: true });
    throw error;
  } finally {
    closeInBackground(opened);
  }
}

/** Writes a file that the user has named. It may be a link, a pipe or a device, so it is not replaced. */
export function writeOutputFile(path: string, text: string | Uint8Array, mode = 0o666): void {
  writeFileSync(path, text, { mode });
  if (!statSync(path).isFile()) return;
  syncPathSync(path);
  syncPathSync(dirname(realpathSync(path)));
}

/**
 * Reads the file, or creates it with the text from `make`. If several processes call this at once, all get the text of the
 * first one: an agent and an edge that start together must have the same token.
 */
export function readOrMakeFile(path: string, make: () => string): string {
  const existing = readTextIfAny(path);
  if (existing !== null) return existing;
  // Unlike a rename, a link replaces nothing.
  write(path, make(), 0o600, (temporary) => {
    try {
      linkSync(temporary, path);
    } catch (error) {
      if ((error as NodeJS.ErrnoException).code !== "EEXIST") throw error;
    }
    rmSync(temporary);
  });
  return readFileSync(path, "utf8");
}

function write(
  path: string,
  text: string | Uint8Array,
  mode: number,
  put: (temporary: string, path: string) => void,
): void {
  const temporary = `${path}.${makeId()}.tmp`;
  try {
    makeDirectorySync(dirname(path), 0o700);
    const file = openSync(temporary, "wx", mode);
    try {
      const bytes = typeof text === "string" ? Buffer.from(text) : text;
      for (let at = 0; at < bytes.length;) at += writeSync(file, bytes, at);
      fsyncSync(file);
    } finally {
      closeSync(file);
    }
    put(temporary, path);
    syncPathSync(dirname(path));
  } catch (error) {
    rmSync(temporary, { force: true });
    throw unwritable(path, error);
  }
}

function unwritable(path: string, error: unknown): HoldfastError {
  return new HoldfastError(
    "HOLDFAST_FILE_UNWRITABLE",
    `cannot write ${path}: ${(error as Error).message}; the old content is kept`,
    error,
  );
}

/**
 * Returns null if the file is missing. Any other error is thrown, because an unreadable file is not a missing
 * one.
 */
export function readFileIfAny(path: string): string | null {
  return readBytesIfAny(path)?.toString() ?? null;
}

/** The asynchronous form of `readFileIfAny`. */
export async function loadFileIfAny(path: string): Promise<string | null> {
  try {
    return await readFile(path, "utf8");
  } catch (error) {
    if ((error as NodeJS.ErrnoException).code === "ENOENT") return null;
    throw error;
  }
}

/** The binary form of `readFileIfAny`. */
export function readBytesIfAny(path: string): Buffer | null {
  try {
    return readFileSync(path);
  } catch (error) {
    if ((error as NodeJS.ErrnoException).code === "ENOENT") return null;
    throw new HoldfastError(
      "HOLDFAST_FILE_UNREADABLE",
      `cannot read ${path}: ${(error as Error).message}`,
      error,
    );
  }
}
