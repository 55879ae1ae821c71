/** Version 0.1.0 staged new data beside the data directory, and an interrupted operation may have left it there. */
import { readdir, readFile, rm, stat } from "node:fs/promises";
import { basename, join } from "node:path";
import { readControlFile } from "../hot-standby-limits.ts";
import { discard, findUserFiles, listDirectory } from "./managed-files.ts";
import type { MemberFile } from "./member-file.ts";

/** Removes those directories, if they are certainly Holdfast's. */
export async function clearFormerStaging(file: MemberFile, dataDir: string): Promise<void> {
  for (const name of ["init", "seed", "replaced"]) {
    const directory = `${dataDir}.${name}`;
    if (await file.owns(directory)) await discard(directory, dataDir);
    else if ((await isLeftover(directory)) || (name === "init" && (await isInterruptedInitdb(directory))))
      await rm(directory, { recursive: true, force: true });
  }
}

/** Whether a directory is left from an incomplete base backup by Holdfast, or from data that was being removed. */
async function isLeftover(directory: string): Promise<boolean> {
  const label = await readFile(join(directory, "backup_label"), "utf8").catch(() => "");
  if (/^LABEL: holdfast$/m.test(label)) return true;
  if (readControlFile(directory) !== null) return false;
  return hasOnlyManagedFiles(directory);
}

async function hasOnlyManagedFiles(directory: string): Promise<boolean> {
  const isEmpty = (await listDirectory(directory).catch(() => [])).length === 0;
  return !isEmpty && (await findUserFiles(directory)).length === 0;
}

/**
 * Whether a directory is the result of an interrupted initdb by Holdfast: WAL segments of 4 MB, and no object that a user made.
 */
async function isInterruptedInitdb(directory: string): Promise<boolean> {
  const wal = (await listDirectory(join(directory, "pg_wal"))).find(({ name }) =>
    /^[0-9A-F]{24}$/.test(name),
  );
  const hasHoldfastSegmentSize =
    wal !== undefined && (await stat(join(directory, "pg_wal", wal.name))).size === 4 << 20;
  if (!hasHoldfastSegmentSize || !(await hasOnlyManagedFiles(directory))) return false;
  const names = await readdir(join(directory, "base"), { recursive: true });
  return names.every((path) => !(firstNormalObjectId <= Number.parseInt(basename(path), 10)));
}

/** FirstNormalObjectId: objects that users make have this number or a higher one. */
const firstNormalObjectId = 16_384;
