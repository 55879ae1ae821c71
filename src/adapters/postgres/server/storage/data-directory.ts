/**
 * A member's data directory, which may be a mount or a link. The directory itself stays, and only its content is replaced.
 *
 * FOLDER-1. Holdfast removes and overwrites only files that PostgreSQL or Holdfast made.
 * FOLDER-2. New data is made in a directory inside, and moved up when it is complete. So it is renamed and not copied, even on a
 *     mount.
 * FOLDER-3. If `pg_wal` is a link, it stays one. FOLDER-1 and FOLDER-2 also apply to the directory that it points to.
 */
import { chmod, chown, readdir, readFile, rm, rmdir, stat, symlink } from "node:fs/promises";
import { basename, dirname, join } from "node:path";
import { DatabaseError } from "../../database-error.ts";
import { readControlFile } from "../coupled-settings.ts";
import type { OsUser } from "../os-user.ts";
import { makePrivateFolder, syncFolder, syncTree } from "./durable-file.ts";
import type { MemberFile } from "./member-file.ts";
import { asideName, findLinkedWal, refuseLinks, refuseOccupied, workName } from "./occupied.ts";
import { discard, findOthers, listFolder, moveAll, moveFiles, moveOwn, moveWal } from "./own-files.ts";

interface Pair {
  /** The directory for new data. It does not exist yet. */
  readonly made: string;
  /** The directory for data that is to be removed. */
  readonly replaced: string;
}

export interface Work extends Pair {
  /** FOLDER-3. Null: `pg_wal` is an ordinary directory. */
  readonly wal: (Pair & { readonly folder: string }) | null;
}

async function workIn(dataDir: string): Promise<Work> {
  const pairIn = (folder: string): Pair => ({
    made: join(folder, workName, "new"),
    replaced: join(folder, workName, "old"),
  });
  const wal = await findLinkedWal(dataDir);
  return { ...pairIn(dataDir), wal: wal === null ? null : { ...pairIn(wal), folder: wal } };
}

/** Prepares the data directory for new data, and removes what an earlier attempt has left. */
export async function openWork(file: MemberFile, dataDir: string, account: OsUser): Promise<Work> {
  const { member, unfinished } = file.memory;
  if (unfinished === "" && !(await file.hasData())) await refuseOccupied(dataDir, member);
  await refuseLinks(dataDir, member);
  if (file.memory.isMounted === true && !(await isMountPoint(dataDir)))
    throw new DatabaseError(
      "HOLDFAST_PG_FOLDER",
      `no disk is mounted at ${dataDir}, but there was one when the data of ${member} was created: mount it, or remove "isMounted" from ${join(file.stateDir, "member.json")} to let a copy be made without it`,
      { retryable: true },
    );
  await makeUsable(dataDir, member, account);
  const work = await workIn(dataDir);
  if (work.wal) await makeUsable(work.wal.folder, member, account);
  await closeWork(dataDir);
  await clearBeside(file, dataDir);
  await makeReplaced(work, account);
  return work;
}

async function makeReplaced({ replaced, wal }: Work, account: OsUser): Promise<void> {
  for (const each of wal ? [replaced, wal.replaced] : [replaced]) {
    await makePrivateFolder(dirname(each), account);
    await makePrivateFolder(each, account);
  }
}

/** Makes the directory for new data, with its WAL already on the right disk. */
export async function makeNew({ made, wal }: Work, account: OsUser): Promise<void> {
  await makePrivateFolder(made, account);
  if (wal === null) return;
  await makePrivateFolder(wal.made, account);
  await symlink(wal.made, join(made, "pg_wal"));
}

/** Data directory -> the removal in progress there. */
const closing = new Map<string, Promise<void>>();

/** Removes replaced data, and moves users' files from it back to the data directory. Calls for one directory run sequentially. */
export function closeWork(dataDir: string): Promise<void> {
  const before = closing.get(dataDir) ?? Promise.resolve();
  const done = before.catch(() => undefined).then(() => clearWork(dataDir));
  closing.set(dataDir, done);
  return done;
}

async function clearWork(dataDir: string): Promise<void> {
  const { replaced, wal } = await workIn(dataDir);
  await discard(replaced, dataDir);
  await rm(join(dataDir, workName), { recursive: true, force: true });
  if (wal === null) return;
  await discard(wal.replaced, wal.folder, false);
  await rm(join(wal.folder, workName), { recursive: true, force: true });
}

/** Moves the current data to the directory for new data, except for files that users have added. */
export async function takeUp(dataDir: string, work: Work, account: OsUser): Promise<void> {
  const { made, replaced, wal } = work;
  await makeNew(work, account);
  await moveOwn(dataDir, made);
  await moveFiles(await findOthers(made), made, replaced);
  if (wal === null) return;
  await moveWal(wal.folder, wal.made);
  await moveFiles(await findOthers(wal.made, false), wal.made, wal.replaced);
}

/** Moves the current data aside and the new data into its place. The member is `unfinished` meanwhile. */
export async function exchange(dataDir: string, work: Work, signal: AbortSignal): Promise<void> {
  const { made, wal } = work;
  // The data itself is already synced.
  if (wal) await syncTree(wal.made, signal);
  await moveAside(dataDir, work);
  if (wal) await moveAll(wal.made, wal.folder);
  await moveAll(made, dataDir);
  for (const folder of wal ? [wal.folder, dataDir] : [dataDir]) await syncFolder(folder);
}

async function moveAside(dataDir: string, { replaced, wal }: Work): Promise<void> {
  await moveOwn(dataDir, replaced);
  if (wal) await moveWal(wal.folder, wal.replaced);
}

/**
 * Removes incomplete data to free space. `systemId`: that of the data store, if known; a rewind removes the marker before it is
 * done.
 */
export async function dropUnfinished(
  file: MemberFile,
  dataDir: string,
  work: Work,
  systemId: string | null,
): Promise<void> {
  const found = readControlFile(dataDir)?.systemId;
  if (found !== undefined && found !== systemId && !(await file.owns(dataDir)))
    throw new DatabaseError(
      "HOLDFAST_PG_FOREIGN_DATA",
      `the data folder ${dataDir} of ${file.memory.member} contains the data of another PostgreSQL (system ${found}), which stays unchanged: move it away`,
    );
  await moveAside(dataDir, work);
  await closeWork(dataDir);
  await makeReplaced(work, file.account);
}

/**
 * Moves unreadable data to `folder`, or to a directory on the data's own disk if `folder` is on another. Resolves with the path.
 */
export async function setAside(dataDir: string, folder: string, account: OsUser): Promise<string> {
  await makePrivateFolder(folder, account);
  const isNear = (await stat(dataDir)).dev === (await stat(folder)).dev;
  const target = isNear ? folder : join(dataDir, asideName, `pgsql_tmp.${basename(folder)}`);
  if (!isNear) {
    await makePrivateFolder(dirname(target), account);
    await makePrivateFolder(target, account);
    await rmdir(folder);
  }
  const wal = await findLinkedWal(dataDir);
  if (wal !== null) {
    const kept = join(wal, asideName, `pgsql_tmp.${basename(folder)}`);
    await makePrivateFolder(dirname(kept), account);
    await makePrivateFolder(kept, account);
    await moveWal(wal, kept);
    // An interrupted call may have made it.
    await rm(join(target, "pg_wal"), { force: true });
    await symlink(kept, join(target, "pg_wal"));
  }
  await moveOwn(dataDir, target);
  return target;
}

/** A bind mount from the same file system looks like an ordinary directory. */
export async function isMountPoint(dataDir: string): Promise<boolean> {
  const [own, parent] = await Promise.all([stat(dataDir).catch(() => null), stat(dirname(dataDir))]);
  return own !== null && own.dev !== parent.dev;
}

/** PostgreSQL requires a private directory, and each base backup reads everything in it. */
async function makeUsable(dataDir: string, member: string, account: OsUser): Promise<void> {
  await makePrivateFolder(dataDir, account);
  const { uid } = await stat(dataDir);
  if (uid !== account.uid)
    throw new DatabaseError(
      "HOLDFAST_PG_FOLDER",
      `the data folder ${dataDir} of ${member} belongs to user ${uid}, but PostgreSQL runs as ${account.name}: run "chown ${account.name} ${dataDir}"`,
    );
  await chmod(dataDir, 0o700);
  const lostAndFound = join(dataDir, "lost+found");
  const found = await stat(lostAndFound).catch(() => null);
  if (found === null || found.uid === account.uid) return;
  if (account.switches) await chown(lostAndFound, account.uid, account.gid);
  else
    throw new DatabaseError(
      "HOLDFAST_PG_FOLDER",
      `${account.name} cannot read ${lostAndFound}, and without that no base backup of ${member} can be taken: run "chown ${account.name} ${lostAndFound}", or set dataDir to a folder below ${dataDir}`,
    );
}

/** Version 0.1.0 worked beside the data directory. Directories that are not certainly its own stay. */
async function clearBeside(file: MemberFile, dataDir: string): Promise<void> {
  for (const name of ["init", "seed", "replaced"]) {
    const folder = `${dataDir}.${name}`;
    if (await file.owns(folder)) await discard(folder, dataDir);
    else if ((await isRemains(folder)) || (name === "init" && (await isFresh(folder))))
      await rm(folder, { recursive: true, force: true });
  }
}

/** Whether a directory is the rest of an incomplete base backup by Holdfast, or of data that was being removed. */
async function isRemains(folder: string): Promise<boolean> {
  const label = await readFile(join(folder, "backup_label"), "utf8").catch(() => "");
  if (/^LABEL: holdfast$/m.test(label)) return true;
  if (readControlFile(folder) !== null) return false;
  return isAllOwn(folder);
}

async function isAllOwn(folder: string): Promise<boolean> {
  const isEmpty = (await listFolder(folder).catch(() => [])).length === 0;
  return !isEmpty && (await findOthers(folder)).length === 0;
}

/**
 * Whether a directory is the result of an interrupted initdb by Holdfast: WAL segments of 4 MB, and no object that a user made.
 */
async function isFresh(folder: string): Promise<boolean> {
  const wal = (await listFolder(join(folder, "pg_wal"))).find(({ name }) => /^[0-9A-F]{24}$/.test(name));
  const isOurs = wal !== undefined && (await stat(join(folder, "pg_wal", wal.name))).size === 4 << 20;
  if (!isOurs || !(await isAllOwn(folder))) return false;
  const names = await readdir(join(folder, "base"), { recursive: true });
  return names.every((path) => !(firstOwnId <= Number.parseInt(basename(path), 10)));
}

/** FirstNormalObjectId: objects that users make have this number or a higher one. */
const firstOwnId = 16_384;
