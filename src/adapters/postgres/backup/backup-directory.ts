/**
 * The directory of a data store's backups. `NAME/data` is the data from PostgreSQL, `NAME/backup.json` says
 * how it was taken, and `NAME/test.json` has the result of its last restore test.
 *
 * - SHELF-1. A name of digits stands for a complete backup. While a backup is made or removed, its name
 *   begins with a dot.
 * - SHELF-2. A name with a dot contains the id of the process that works on it. Once that process is gone,
 *   any other may remove the directory.
 * - SHELF-3. The last backup that passed its test is never removed, and neither is the one that was tested
 *   last: its failure may still have to be investigated.
 */
import { mkdir, readdir, readFile, rm } from "node:fs/promises";
import { join } from "node:path";
import type { BackupRecord, BackupTest, StoredBackup } from "../../../core/model/database/backup.ts";
import { isInFuture } from "../../../core/model/primitives/clocks.ts";
import { move } from "../../../host/files/durable.ts";
import { DatabaseError } from "../database-error.ts";
import type { OsUser } from "../server/os-user.ts";
import { treePathsOf } from "../server/process/postmaster.ts";
import { couldHaveCreated, killTree } from "../server/process/process-tree.ts";
import { isForbidden } from "./files.ts";

export const recordFile = "backup.json";
export const testFile = "test.json";
export const dataDirectory = "data";

/** The owner of the directory is the current user. PostgreSQL's user needs no access. */
export const backupOwner: OsUser = { name: "", uid: -1, gid: -1, switches: false };

const namePattern = /^\d{8}T\d{6}Z$/;
const unfinishedPattern = /^\.(\d{8}T\d{6}Z\.)?(taking|testing|removing)-(\d+)$/;

/** Such as `20261122T023000Z`. */
export function backupName(wallMs: number): string {
  return `${new Date(wallMs).toISOString().slice(0, 19).replaceAll(/[-:]/g, "")}Z`;
}

export function unfinishedName(what: "taking" | "testing" | "removing", name = ""): string {
  return `.${name === "" ? "" : `${name}.`}${what}-${process.pid}`;
}

/** From oldest to newest; empty if the directory does not exist yet. */
export async function listBackups(folder: string): Promise<readonly StoredBackup[]> {
  const names = await readdir(folder).catch((error: NodeJS.ErrnoException) => {
    if (error.code === "ENOENT") return [];
    throw error;
  });
  return Promise.all(
    names
      .filter((name) => namePattern.test(name))
      .sort()
      .map((name) => readBackup(folder, name)),
  );
}

async function readBackup(folder: string, name: string): Promise<StoredBackup> {
  const own = join(folder, name);
  const record = await readWritten<BackupRecord>(join(own, recordFile));
  const test = await readWritten<BackupTest>(join(own, testFile));
  return { name, folder: own, record, test };
}

/** A backup that is dated in the future has an unknown age. It is not the latest, displaces no other, and stays (WALL-4). */
export function pastBackups(all: readonly StoredBackup[]): readonly StoredBackup[] {
  return all.filter(({ record }) => !isInFuture(record?.takenAt ?? 0, Date.now()));
}

/** `wanted`: `latest` or a name. Rejects with HOLDFAST_BACKUP_NOT_FOUND. */
export async function findBackup(folder: string, wanted: string): Promise<StoredBackup> {
  const kept = await listBackups(folder);
  const found =
    wanted === "latest"
      ? (pastBackups(kept).at(-1) ?? kept.at(-1))
      : kept.find(({ name }) => name === wanted);
  if (found) return found;
  const there = kept.map(({ name }) => name).join(", ") || "none";
  throw new DatabaseError(
    "HOLDFAST_BACKUP_NOT_FOUND",
    `no backup ${wanted} in ${folder}; known backups: ${there}`,
  );
}

/**
 * SHELF-3: the backups to remove when the newest `keep` complete ones stay. Unreadable ones are left to
 * operators.
 */
export function backupsToPrune(kept: readonly StoredBackup[], keep: number): readonly StoredBackup[] {
  const whole = kept.filter(({ record }) => record !== null);
  const proven = whole.findLast(({ test }) => test?.outcome === "passed");
  const last = whole.toSorted((a, b) => (a.test?.testedAt ?? 0) - (b.test?.testedAt ?? 0)).at(-1);
  return whole.slice(0, Math.max(0, whole.length - keep)).filter((one) => one !== proven && one !== last);
}

/** SHELF-1. Files that operators have put there move to `NAME.kept`. */
export async function removeBackup(folder: string, name: string): Promise<void> {
  for (const other of await readdir(join(folder, name))) {
    if ([recordFile, testFile, dataDirectory].includes(other)) continue;
    await mkdir(join(folder, `${name}.kept`), { recursive: true, mode: 0o700 });
    await move(join(folder, name, other), join(folder, `${name}.kept`, other));
  }
  const leaving = join(folder, unfinishedName("removing", name));
  await move(join(folder, name), leaving);
  await rm(leaving, { recursive: true, force: true });
}

/** SHELF-2: removes what a killed process has left here, including its PostgreSQL server. */
export async function clearUnfinished(folder: string, signal: AbortSignal): Promise<void> {
  for (const name of await readdir(folder)) {
    const pid = Number(unfinishedPattern.exec(name)?.[3] ?? 0);
    if (pid === 0 || couldHaveCreated(pid, join(folder, name))) continue;
    await killTree(treePathsOf(join(folder, name, dataDirectory)), signal);
    await rm(join(folder, name), { recursive: true, force: true });
  }
}

/** Makes a directory that PostgreSQL's user can pass through, but not list. */
export async function makeBackupDirectory(folder: string): Promise<void> {
  await mkdir(folder, { recursive: true, mode: 0o711 });
}

/** Returns null if the file is missing, is not JSON, or has another schema. */
async function readWritten<T extends { readonly schema: 1 }>(path: string): Promise<T | null> {
  try {
    const written = JSON.parse(await readFile(path, "utf8")) as T;
    return written?.schema === 1 ? written : null;
  } catch (error) {
    if (isForbidden(error)) throw error;
    return null;
  }
}
