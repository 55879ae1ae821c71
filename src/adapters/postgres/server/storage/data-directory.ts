/**
 * A member's data directory, which may be a mount or a link. The directory itself stays, and only its content is replaced.
 *
 * FOLDER-1. Holdfast removes and overwrites only files that PostgreSQL or Holdfast made.
 * FOLDER-2. New data is staged in a subdirectory, and moved up when it is complete. So it is renamed and not copied, even on a
 *     mount.
 * FOLDER-3. If `pg_wal` is a link, it stays one. FOLDER-1 and FOLDER-2 also apply to the directory that it points to.
 */
import { chmod, chown, rm, rmdir, stat } from "node:fs/promises";
import { basename, dirname, join } from "node:path";
import { makeSymlink, syncTree } from "../../../../host/files/durable.ts";
import { DatabaseError } from "../../database-error.ts";
import { readControlFile } from "../hot-standby-limits.ts";
import type { OsUser } from "../os-user.ts";
import {
  findLinkedWal,
  requireNoForeignFiles,
  requireNoLinks,
  retainedDirectoryName,
  stagingDirectoryName,
} from "./directory-checks.ts";
import { makePrivateDirectory } from "./durable-file.ts";
import { clearFormerStaging } from "./former-staging.ts";
import { discard, findUserFiles, moveAll, moveFiles, moveManaged, moveWal } from "./managed-files.ts";
import { saveEdits } from "./manual-edits.ts";
import type { MemberFile } from "./member-file.ts";

interface StagingPaths {
  /** The directory for new data. It does not exist yet. */
  readonly staged: string;
  /** The directory for data that is to be removed. */
  readonly replaced: string;
}

export interface Staging extends StagingPaths {
  /** The paths for a linked WAL directory (FOLDER-3), or null if `pg_wal` is an ordinary directory. */
  readonly wal: (StagingPaths & { readonly directory: string }) | null;
}

async function stagingIn(dataDir: string): Promise<Staging> {
  const pathsIn = (directory: string): StagingPaths => ({
    staged: join(directory, stagingDirectoryName, "new"),
    replaced: join(directory, stagingDirectoryName, "old"),
  });
  const wal = await findLinkedWal(dataDir);
  return { ...pathsIn(dataDir), wal: wal === null ? null : { ...pathsIn(wal), directory: wal } };
}

/** Call this before the member's data is replaced, which replaces its configuration files too. */
export function saveAllEdits({ state, stateDir, account }: MemberFile, dataDir: string): Promise<void> {
  return saveEdits({ member: state.member, dataDir, stateDir, account });
}

/** Throws if an operator must change the data directory before it can take new data. */
export async function requireUsableDirectory(file: MemberFile, dataDir: string): Promise<void> {
  const { member, unfinished } = file.state;
  if (unfinished === "" && !(await file.hasData())) await requireNoForeignFiles(dataDir, member);
  await requireNoLinks(dataDir, member);
  if (file.state.isMounted === true && !(await isMountPoint(dataDir)))
    throw new DatabaseError(
      "HOLDFAST_PG_FOLDER",
      `no disk is mounted at ${dataDir}, but there was one when the data of ${member} was created: mount it, or remove "isMounted" from ${join(file.stateDir, "member.json")} to clone the primary without it`,
      { retryable: true },
    );
}

/** Prepares the data directory for new data, and removes what an earlier attempt has left. */
export async function prepareStaging(file: MemberFile, dataDir: string, account: OsUser): Promise<Staging> {
  const { member } = file.state;
  await requireUsableDirectory(file, dataDir);
  await ensureOwnerAndMode(dataDir, member, account);
  await saveAllEdits(file, dataDir);
  const staging = await stagingIn(dataDir);
  if (staging.wal) await ensureOwnerAndMode(staging.wal.directory, member, account);
  await removeStaging(dataDir);
  await clearFormerStaging(file, dataDir);
  await createReplacedDirectory(staging, account);
  return staging;
}

async function createReplacedDirectory({ replaced, wal }: Staging, account: OsUser): Promise<void> {
  for (const directory of wal ? [replaced, wal.replaced] : [replaced]) {
    await makePrivateDirectory(dirname(directory), account);
    await makePrivateDirectory(directory, account);
  }
}

/** Makes the directory for new data, with its WAL already on the right disk. */
export async function createStagedDirectory({ staged, wal }: Staging, account: OsUser): Promise<void> {
  await makePrivateDirectory(staged, account);
  if (wal === null) return;
  await makePrivateDirectory(wal.staged, account);
  await makeSymlink(wal.staged, join(staged, "pg_wal"));
}

/** Data directory -> the removal in progress there. */
const removals = new Map<string, Promise<void>>();

/** Removes replaced data, and moves users' files from it back to the data directory. Calls for one directory run sequentially. */
export function removeStaging(dataDir: string): Promise<void> {
  const previous = removals.get(dataDir) ?? Promise.resolve();
  const done = previous.catch(() => undefined).then(() => clearStaging(dataDir));
  removals.set(dataDir, done);
  return done;
}

async function clearStaging(dataDir: string): Promise<void> {
  const { replaced, wal } = await stagingIn(dataDir);
  await discard(replaced, dataDir);
  await rm(join(dataDir, stagingDirectoryName), { recursive: true, force: true });
  if (wal === null) return;
  await discard(wal.replaced, wal.directory, false);
  await rm(join(wal.directory, stagingDirectoryName), { recursive: true, force: true });
}

/** Moves the current data to the directory for new data, except for files that users have added. */
export async function stageCurrentData(dataDir: string, staging: Staging, account: OsUser): Promise<void> {
  const { staged, replaced, wal } = staging;
  await createStagedDirectory(staging, account);
  await moveManaged(dataDir, staged);
  await moveFiles(await findUserFiles(staged), staged, replaced);
  if (wal === null) return;
  await moveWal(wal.directory, wal.staged);
  await moveFiles(await findUserFiles(wal.staged, false), wal.staged, wal.replaced);
}

/** Moves the current data aside and the new data into its place. The member is `unfinished` meanwhile. */
export async function swapInStaged(dataDir: string, staging: Staging, signal: AbortSignal): Promise<void> {
  const { staged, wal } = staging;
  // The data itself is already synced.
  if (wal) await syncTree(wal.staged, signal);
  await moveAside(dataDir, staging);
  if (wal) await moveAll(wal.staged, wal.directory);
  await moveAll(staged, dataDir);
}

async function moveAside(dataDir: string, { replaced, wal }: Staging): Promise<void> {
  await moveManaged(dataDir, replaced);
  if (wal) await moveWal(wal.directory, wal.replaced);
}

/**
 * Removes incomplete data to free space. `systemId`: that of the data store, if known; a rewind removes the marker before it is
 * done.
 */
export async function dropUnfinished(
  file: MemberFile,
  dataDir: string,
  staging: Staging,
  systemId: string | null,
): Promise<void> {
  const systemIdOnDisk = readControlFile(dataDir)?.systemId;
  if (systemIdOnDisk !== undefined && systemIdOnDisk !== systemId && !(await file.owns(dataDir)))
    throw new DatabaseError(
      "HOLDFAST_PG_FOREIGN_DATA",
      `the data directory ${dataDir} of ${file.state.member} contains the data of another PostgreSQL (system ${systemIdOnDisk}), which stays unchanged: move it away`,
    );
  await moveAside(dataDir, staging);
  await removeStaging(dataDir);
  await createReplacedDirectory(staging, file.account);
}

/**
 * Moves unreadable data to `directory`, or to a directory on the data's own disk if `directory` is on another. Resolves with the path.
 */
export async function moveToRetainedDirectory(
  dataDir: string,
  directory: string,
  account: OsUser,
): Promise<string> {
  await makePrivateDirectory(directory, account);
  const isSameDevice = (await stat(dataDir)).dev === (await stat(directory)).dev;
  const target = isSameDevice
    ? directory
    : join(dataDir, retainedDirectoryName, `pgsql_tmp.${basename(directory)}`);
  if (!isSameDevice) {
    await makePrivateDirectory(dirname(target), account);
    await makePrivateDirectory(target, account);
    await rmdir(directory);
  }
  const wal = await findLinkedWal(dataDir);
  if (wal !== null) {
    const walTarget = join(wal, retainedDirectoryName, `pgsql_tmp.${basename(directory)}`);
    await makePrivateDirectory(dirname(walTarget), account);
    await makePrivateDirectory(walTarget, account);
    await moveWal(wal, walTarget);
    // An interrupted call may have made it.
    await rm(join(target, "pg_wal"), { force: true });
    await makeSymlink(walTarget, join(target, "pg_wal"));
  }
  await moveManaged(dataDir, target);
  return target;
}

/** A bind mount from the same file system looks like an ordinary directory. */
export async function isMountPoint(dataDir: string): Promise<boolean> {
  const [directory, parent] = await Promise.all([stat(dataDir).catch(() => null), stat(dirname(dataDir))]);
  return directory !== null && directory.dev !== parent.dev;
}

/** PostgreSQL requires a private directory, and each base backup reads everything in it. */
async function ensureOwnerAndMode(dataDir: string, member: string, account: OsUser): Promise<void> {
  await makePrivateDirectory(dataDir, account);
  const { uid } = await stat(dataDir);
  if (uid !== account.uid)
    throw new DatabaseError(
      "HOLDFAST_PG_FOLDER",
      `the data directory ${dataDir} of ${member} belongs to user ${uid}, but PostgreSQL runs as ${account.name}: run "chown ${account.name} ${dataDir}"`,
    );
  await chmod(dataDir, 0o700);
  const lostAndFound = join(dataDir, "lost+found");
  const found = await stat(lostAndFound).catch(() => null);
  if (found === null || found.uid === account.uid) return;
  if (account.switches) await chown(lostAndFound, account.uid, account.gid);
  else
    throw new DatabaseError(
      "HOLDFAST_PG_FOLDER",
      `${account.name} cannot read ${lostAndFound}, and without that no base backup of ${member} can be taken: run "chown ${account.name} ${lostAndFound}", or set dataDir to a directory below ${dataDir}`,
    );
}
