/**
 * Names the files in a data directory that belong to PostgreSQL and Holdfast. All other files belong to users, and are
 * preserved.
 *
 * A name that is missing here only leaves a useless file behind. A name that is wrongly listed would delete a user's file.
 */
import { lstat, mkdir, readdir, rm } from "node:fs/promises";
import { dirname, join } from "node:path";
import { move, moveEach } from "../../../../host/files/durable.ts";

const directories = new Set([
  "base",
  "global",
  "pg_commit_ts",
  "pg_dynshmem",
  "pg_logical",
  "pg_multixact",
  "pg_notify",
  "pg_replslot",
  "pg_serial",
  "pg_snapshots",
  "pg_stat",
  "pg_stat_tmp",
  "pg_subtrans",
  "pg_tblspc",
  "pg_twophase",
  "pg_wal",
  "pg_xact",
]);

const files = new Set([
  "PG_VERSION",
  "backup_label",
  "backup_label.old",
  "backup_manifest",
  "current_logfiles",
  "holdfast.adopted.json",
  "holdfast.defaults.json",
  "holdfast.member.json",
  "holdfast.role.conf",
  "pg_hba.conf",
  "pg_hosts.conf",
  "pg_ident.conf",
  "postgresql.auto.conf",
  "postgresql.auto.conf.tmp",
  "postgresql.conf",
  "postmaster.opts",
  "postmaster.pid",
  "promote",
  "recovery.signal",
  "standby.signal",
  "tablespace_map",
  "tablespace_map.old",
]);

/** The names of files inside the directories listed above. */
const nestedPatterns = [
  // Relations, and temporary relations of ended sessions.
  /^(t\d+_)?\d+(_(fsm|vm|init))?(\.\d+)?$/,
  // WAL, its history, backup and status files; commit logs; prepared transactions.
  /^[0-9A-F]{4,40}(\.[0-9A-F]{8})?(\.(partial|backup|history|summary|deleted))?(\.(ready|done))?$/,
  /^(xlogtemp\.\d+|RECOVERYXLOG|RECOVERYHISTORY|temp\.summary)$/,
  /^(PG_VERSION|pg_control|pg_filenode\.map(\.tmp)?|pg_internal\.init(\.\d+)?)$/,
  // Slots, logical decoding, exported snapshots, statistics, shared memory, sorts.
  /^(state(\.tmp)?|replorigin_checkpoint(\.tmp)?|map-[0-9a-f-]+|xid-.*\.(spill|snap)|[0-9A-F]+-[0-9A-F]+(-\d+)?(\.snap)?(\.\d+\.tmp)?)$/,
  /^([a-z_\d]+\.(stat|tmp)|mmap\.\d+|pgsql_tmp.*)$/,
];

/** Such as `.pg_hba.conf.1234.7`, left by a process of Holdfast that was killed while it wrote. */
const temporaryPattern = /^\.(.+)\.\d+\.\d+$/;

/** Whether PostgreSQL or Holdfast makes an entry of this name at the top of a data directory. */
export function isManagedAtTop(name: string): boolean {
  return directories.has(name) || files.has(temporaryPattern.exec(name)?.[1] ?? name);
}

/** Removes Holdfast's temporary files from the top of a data directory. One that still belongs to root fails every base backup. */
export async function removeTemporaryFiles(dataDir: string): Promise<void> {
  for (const { name } of await listDirectory(dataDir))
    if (temporaryPattern.test(name) && isManagedAtTop(name)) await rm(join(dataDir, name), { force: true });
}

export function isManagedDirectory(name: string): boolean {
  return directories.has(name);
}

function isManagedNested(name: string): boolean {
  const finalName = temporaryPattern.exec(name)?.[1] ?? name;
  return nestedPatterns.some((pattern) => pattern.test(finalName));
}

/** Paths of all files below a data directory that belong to neither PostgreSQL nor Holdfast. */
export async function findUserFiles(directory: string, isTop = true): Promise<readonly string[]> {
  const found: string[] = [];
  for (const entry of await listDirectory(directory)) {
    const path = join(directory, entry.name);
    const isManaged = isTop ? isManagedAtTop(entry.name) : entry.isDirectory() || isManagedNested(entry.name);
    if (!isManaged) found.push(path);
    else if (entry.isDirectory()) found.push(...(await findUserFiles(path, false)));
  }
  return found;
}

/** The disk space that the removal of a data directory's content frees. Users' files and the targets of links stay. */
export async function managedBytesIn(directory: string, isTop = true): Promise<number> {
  let bytes = 0;
  for (const entry of await listDirectory(directory)) {
    const path = join(directory, entry.name);
    if (isTop && !isManagedAtTop(entry.name)) continue;
    if (entry.isDirectory()) bytes += await managedBytesIn(path, false);
    else if (isTop || isManagedNested(entry.name)) {
      // A running server removes files meanwhile.
      const file = await lstat(path).catch(() => null);
      if (file?.nlink === 1) bytes += 512 * file.blocks;
    }
  }
  return bytes;
}

/** Removes an old data or WAL directory. Users' files in it move to the same relative paths under `userFilesTarget`. */
export async function discard(directory: string, userFilesTarget: string, isTop = true): Promise<void> {
  await moveFiles(await findUserFiles(directory, isTop), directory, userFilesTarget);
  await rm(directory, { recursive: true, force: true });
}

/**
 * Moves PostgreSQL's and Holdfast's top-level entries to another directory on the same filesystem. Symlinks stay, except one
 * named PG_VERSION: users do not relocate that file on purpose, and it would block the creation of new data.
 */
export async function moveManaged(from: string, to: string): Promise<void> {
  const entries = (await listDirectory(from)).filter(
    (entry) => !entry.isSymbolicLink() || entry.name === "PG_VERSION",
  );
  const names = entries.map(({ name }) => name).filter(isManagedAtTop);
  // A directory counts as data only if it has this file. So it is moved out first and moved in last.
  await moveEntries(
    names.toSorted((a, b) => Number(b === "PG_VERSION") - Number(a === "PG_VERSION")),
    from,
    to,
  );
}

/** Like `moveManaged`, for a WAL directory. */
export async function moveWal(from: string, to: string): Promise<void> {
  const managed = (await listDirectory(from)).filter((entry) =>
    entry.isDirectory() ? ["archive_status", "summaries"].includes(entry.name) : isManagedNested(entry.name),
  );
  await moveEntries(
    managed.map(({ name }) => name),
    from,
    to,
  );
}

/** Moves new data into place, without overwriting users' files. */
export async function moveAll(from: string, to: string): Promise<void> {
  const existing = new Set((await listDirectory(to)).map(({ name }) => name));
  const names = (await listDirectory(from)).map(({ name }) => name).filter((name) => !existing.has(name));
  await moveEntries(
    names.toSorted((a, b) => Number(a === "PG_VERSION") - Number(b === "PG_VERSION")),
    from,
    to,
  );
}

function moveEntries(names: readonly string[], from: string, to: string): Promise<void> {
  return moveEach(names.map((name) => [join(from, name), join(to, name)]));
}

/**
 * Moves files under `from` to the same relative paths under `to`. They replace existing files, which a base backup has copied
 * from the upstream.
 */
export async function moveFiles(paths: readonly string[], from: string, to: string): Promise<void> {
  for (const path of paths) {
    const target = join(to, path.slice(from.length));
    await mkdir(dirname(target), { recursive: true, mode: 0o700 });
    await move(path, target);
  }
}

/** The entries of a directory; empty if it does not exist. */
export async function listDirectory(path: string) {
  try {
    return await readdir(path, { withFileTypes: true });
  } catch (error) {
    if ((error as NodeJS.ErrnoException).code === "ENOENT") return [];
    throw error;
  }
}
