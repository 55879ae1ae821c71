/** Checks that a directory holds no foreign files before it becomes a member's data directory. */
import type { Dirent } from "node:fs";
import { readFile, readlink, realpath } from "node:fs/promises";
import { basename, dirname, join, resolve, sep } from "node:path";
import { DatabaseError } from "../../database-error.ts";
import { isManagedAtTop, isManagedDirectory, listDirectory } from "./managed-files.ts";
import { isGenerated } from "./manual-edits.ts";

/** The subdirectory in which new data is staged. Base backups leave out files whose names begin with `pgsql_tmp`. */
export const stagingDirectoryName = "pgsql_tmp.holdfast";

/** Entries that file systems, file managers and storage systems create in any directory. */
const systemEntries =
  /^(lost\+found|\.snapshots?|\.zfs|\.nfs.*|\.DS_Store|\.Spotlight-V100|\.fseventsd|\.Trash.*|\.directory|Thumbs\.db|desktop\.ini|System Volume Information|\$RECYCLE\.BIN)$/;

/**
 * The directory for diverged data if the data has a disk of its own. The data lies one level deeper, so that neither backups nor
 * rewinds copy it.
 */
export const retainedDirectoryName = "holdfast-diverged";

/** The name prefix, inside `retainedDirectoryName`, of data that a major upgrade or its rollback has replaced. */
export const retainedVersionPrefix = "pgsql_tmp.kept-";

/** The directory for diverged or unreadable data, with one subdirectory per occurrence. */
export const retainedDirectoryIn = (stateDir: string) => join(stateDir, "diverged");

/** Checks a directory that has no data yet. Throws HOLDFAST_PG_FOREIGN_DATA if it contains foreign files (FOLDER-1). */
export async function requireNoForeignFiles(dataDir: string, member: string): Promise<void> {
  await requireMounted(dataDir, member);
  const entries = await listDataDirectory(dataDir, member);
  // An operator has prepared a separate disk for the WAL (FOLDER-3).
  const isWalLink = (entry: Dirent) => entry.name === "pg_wal" && entry.isSymbolicLink();
  const isOwn = await Promise.all(entries.map((entry) => isLeftByStart(entry, member)));
  rejectForeignEntries(
    entries.filter((entry, at) => !isWalLink(entry) && !isOwn[at]),
    `the data directory ${dataDir} of ${member} holds`,
    "set dataDir to an empty or a new directory, or move them away",
  );
  const wal = await findLinkedWal(dataDir);
  if (wal !== null)
    rejectForeignEntries(
      await listDirectory(wal),
      `pg_wal in the data directory ${dataDir} of ${member} links to ${wal}, which holds`,
      "point it to an empty directory, or remove the link",
    );
}

/** An agent restarts a stopped standby at once, so it may write the files of a start while an operator empties the directory. */
async function isLeftByStart(entry: Dirent, member: string): Promise<boolean> {
  if (!entry.isFile() || !isManagedAtTop(entry.name) || !/\.(conf|signal)$/.test(entry.name)) return false;
  const text = await readFile(join(entry.parentPath, entry.name), "utf8").catch(() => null);
  return entry.name.startsWith("holdfast.") || text === "" || isGenerated(member, text ?? "");
}

function rejectForeignEntries(entries: readonly Dirent[], where: string, advice: string): void {
  const foreign = entries
    .map(({ name }) => name)
    .filter(
      (name) => ![stagingDirectoryName, retainedDirectoryName].includes(name) && !systemEntries.test(name),
    );
  if (foreign.length === 0) return;
  const shown = foreign.toSorted().slice(0, 5).join(", ");
  const more = foreign.length > 5 ? ` and ${foreign.length - 5} more` : "";
  throw new DatabaseError(
    "HOLDFAST_PG_FOREIGN_DATA",
    `${where} files that Holdfast did not make (${shown}${more}): they are left as they are; ${advice}`,
  );
}

/** The directory that `pg_wal` points to. Returns null if `pg_wal` is not a link. */
export async function findLinkedWal(dataDir: string): Promise<string | null> {
  const link = join(dataDir, "pg_wal");
  const target = await readlink(link).catch(() => null);
  if (target === null) return null;
  try {
    return await realpath(link);
  } catch (cause) {
    throw new DatabaseError(
      "HOLDFAST_PG_FOLDER",
      `${link} links to ${target}, which cannot be reached: mount or create the target, or remove the link`,
      { retryable: true, cause },
    );
  }
}

/** Refuses links inside the data directory before anything is copied, because a base backup would replace them with directories. */
export async function requireNoLinks(dataDir: string, member: string): Promise<void> {
  const links = (await listDirectory(dataDir)).filter((entry) => entry.isSymbolicLink());
  const found = links.find(({ name }) => name !== "pg_wal" && isManagedDirectory(name));
  if (found)
    throw new DatabaseError(
      "HOLDFAST_PG_FOLDER",
      `${join(dataDir, found.name)} of ${member} is a link, which would be lost when the member is cloned again: only dataDir itself and pg_wal may be links; put a directory in its place`,
    );
}

async function listDataDirectory(dataDir: string, member: string) {
  try {
    return await listDirectory(dataDir);
  } catch (error) {
    if ((error as NodeJS.ErrnoException).code !== "ENOTDIR") throw error;
    throw new DatabaseError(
      "HOLDFAST_PG_FOLDER",
      `the data directory ${dataDir} of ${member} is a file: set dataDir to a directory`,
    );
  }
}

/**
 * Throws HOLDFAST_PG_DISK if /etc/fstab lists a mount point at or above the directory that is not mounted. The data is then
 * hidden, not lost, and a reseed would fill the wrong disk.
 */
export async function requireMounted(dataDir: string, member: string): Promise<void> {
  const mounted = await mountPointsIn("/proc/self/mounts");
  // The list of mounts is empty on systems other than Linux.
  if (mounted.length === 0) return;
  const directory = await withoutLinks(dataDir);
  const missing = (await mountPointsIn("/etc/fstab")).find(
    (mountPoint) => `${directory}${sep}`.startsWith(`${mountPoint}${sep}`) && !mounted.includes(mountPoint),
  );
  if (missing !== undefined)
    throw new DatabaseError(
      "HOLDFAST_PG_DISK",
      `the disk for ${missing}, where the data of ${member} belongs, is not mounted: mount it, or remove its line from /etc/fstab if there is none any more`,
      { retryable: true },
    );
}

/** Parses /etc/fstab or /proc/self/mounts, which have the same format. Skips `noauto` entries. */
async function mountPointsIn(table: string): Promise<readonly string[]> {
  const lines = (await readFile(table, "utf8").catch(() => "")).split("\n");
  return lines.flatMap((line) => {
    const [device = "#", mountPoint = "", , options = ""] = line.trim().split(/\s+/);
    if (device.startsWith("#") || !mountPoint.startsWith("/") || options.split(",").includes("noauto"))
      return [];
    return [
      resolve(
        mountPoint.replace(/\\([0-7]{3})/g, (_, code) => String.fromCharCode(Number.parseInt(code, 8))),
      ),
    ];
  });
}

/** Like `realpath`, for a path that may not exist yet. */
async function withoutLinks(path: string): Promise<string> {
  const parent = dirname(path);
  return realpath(path).catch(async () =>
    parent === path ? path : join(await withoutLinks(parent), basename(path)),
  );
}
