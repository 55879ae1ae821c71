/**
 * Manages the tablespaces of seeded members. The primary's tablespace paths may be in use on this host, so each incarnation
 * has its own directories next to the data directory, which are removed with it.
 */

import { randomBytes } from "node:crypto";
import { readdir, readlink, realpath, rm, stat } from "node:fs/promises";
import { dirname, join } from "node:path";
import type { Incarnation } from "../../../../core/model/id.ts";
import { copyTree, makeSymlink, move, syncTree } from "../../../../host/files/durable.ts";
import { ifMissing } from "../../../../host/files/missing.ts";
import { DatabaseError } from "../../database-error.ts";
import type { OsUser } from "../os-user.ts";
import { retainedDirectoryIn, retainedDirectoryName } from "./directory-checks.ts";
import { makePrivateDirectory } from "./durable-file.ts";
import { listDirectory } from "./managed-files.ts";

export const tablespacesRoot = (stateDir: string) => join(stateDir, "tablespaces");

/** The directory for one incarnation's tablespaces. To store them on another disk, make its parent a symlink. */
export function tablespacesOf(stateDir: string, incarnation: Incarnation): string {
  // Short, because of `targetMaxBytes`.
  return join(tablespacesRoot(stateDir), incarnation.slice(0, 8));
}

/** Removes the tablespaces of all other incarnations, except those of data that was set aside or restored. */
export async function clearTablespaces(
  dataDir: string,
  stateDir: string,
  incarnation: Incarnation,
): Promise<void> {
  const used = [tablespacesOf(stateDir, incarnation)];
  // Restored data that waits to be used lies one level deeper.
  for (const parent of [retainedDirectoryIn(stateDir), join(dataDir, retainedDirectoryName)])
    for (const { name } of await listDirectory(parent))
      for (const data of [join(parent, name), join(parent, name, "data")])
        used.push(...(await tablespaceTargets(data)));
  for (const { name } of await listDirectory(tablespacesRoot(stateDir))) {
    const directory = join(tablespacesRoot(stateDir), name);
    if (!used.some((path) => `${path}/`.startsWith(`${directory}/`)))
      await rm(directory, { recursive: true, force: true });
  }
}

/** Directories of tablespaces that Holdfast did not make. */
export async function foreignTablespaces(dataDir: string, stateDir: string): Promise<readonly string[]> {
  return (await tablespaceTargets(dataDir)).filter(
    (target) => !target.startsWith(`${tablespacesRoot(stateDir)}/`),
  );
}

export async function tablespaceTargets(dataDir: string): Promise<readonly string[]> {
  const links = join(dataDir, "pg_tblspc");
  const names = await readdir(links).catch(() => []);
  const targets = await Promise.all(names.map((name) => readlink(join(links, name)).catch(() => "")));
  return targets.filter((target) => target !== "");
}

/** The longest link target in a tar header. */
const targetMaxBytes = 99;

/**
 * Why PostgreSQL could not take a base backup of data with tablespaces at these paths. Returns null if a backup
 * is possible.
 */
export function tablespacePathProblem(paths: readonly string[]): string | null {
  const tooLongPath = paths.find((path) => Buffer.byteLength(path) > targetMaxBytes);
  return tooLongPath === undefined
    ? null
    : `the tablespace path ${tooLongPath} has more than ${targetMaxBytes} bytes, so PostgreSQL cannot take a base backup of this member: choose a shorter dataDir`;
}

const restoredPrefix = (stateDir: string) => join(tablespacesRoot(stateDir), "pitr-");

/**
 * Moves the tablespaces that a restore left inside `pg_tblspc` to a new directory beside the member's other ones, and links them.
 * A standby does not start with directories there. No server may run on the data.
 */
export async function linkRestoredTablespaces(
  data: string,
  stateDir: string,
  account: OsUser,
  signal: AbortSignal,
): Promise<void> {
  const links = join(data, "pg_tblspc");
  const inside = (await listDirectory(links)).filter((entry) => entry.isDirectory());
  if (inside.length === 0) return;
  const directory = restoredPrefix(stateDir) + randomBytes(4).toString("hex");
  const problem = tablespacePathProblem(inside.map(({ name }) => join(directory, name)));
  if (problem !== null) throw new DatabaseError("HOLDFAST_PG_FOLDER", problem);
  for (const path of [stateDir, tablespacesRoot(stateDir), directory])
    await makePrivateDirectory(path, account);
  for (const { name } of inside) {
    const [link, target] = [join(links, name), join(directory, name)];
    // The link comes first, so that `dropRestoredTablespaces` finds the result of an interrupted move.
    await makeSymlink(target, `${link}.next`);
    await move(link, target).catch(async (error: NodeJS.ErrnoException) => {
      if (error.code !== "EXDEV") throw error;
      await copyTree(link, target, signal);
      await rm(link, { recursive: true });
    });
    await move(`${link}.next`, link);
  }
  await syncTree(directory, signal);
}

/** Removes what `linkRestoredTablespaces` moved out of restored data that will not be used. */
export async function dropRestoredTablespaces(data: string, stateDir: string): Promise<void> {
  for (const target of await tablespaceTargets(data))
    if (target.startsWith(restoredPrefix(stateDir)))
      await rm(dirname(target), { recursive: true, force: true });
}

/**
 * Throws HOLDFAST_PG_DISK if a tablespace's data is missing, for example because its disk is not mounted. PostgreSQL would
 * start anyway, create new directories there, and lack the rows.
 */
export async function requireTablespaceData(dataDir: string, member: string): Promise<void> {
  const links = join(dataDir, "pg_tblspc");
  for (const { name } of (await listDirectory(links)).filter((entry) => entry.isSymbolicLink())) {
    const link = join(links, name);
    const inside = await readdir(link).catch(() => []);
    if (!inside.some((directory) => directory.startsWith("PG_")))
      throw new DatabaseError(
        "HOLDFAST_PG_DISK",
        `${member} lacks the data of a tablespace in ${await readlink(link)}: mount its disk; if the data is lost, move ${dataDir} away, and the agent clones the primary again; if the tablespace was dropped, remove ${link}`,
        { retryable: true },
      );
  }
}

/**
 * Moves the tablespaces of released data to `DATADIR.tablespaces`, so that they are not removed with the member's own directory.
 * No server may run on the data. After an interruption, call it again.
 */
export async function moveTablespacesOut(dataDir: string, stateDir: string, account: OsUser): Promise<void> {
  const links = join(dataDir, "pg_tblspc");
  for (const name of await readdir(links)) {
    const link = join(links, name);
    const target = await readlink(link).catch(() => "");
    if (!target.startsWith(`${tablespacesRoot(stateDir)}/`)) continue;
    const parent = `${dataDir}.tablespaces`;
    await makePrivateDirectory(parent, account);
    const moved = await moveOut(target, join(parent, name));
    const next = `${link}.next`;
    await rm(next, { force: true });
    await makeSymlink(moved, next);
    await move(next, link);
  }
}

/** Resolves with the new path. Data that an operator has linked to another disk stays there. */
async function moveOut(from: string, to: string): Promise<string> {
  if ((await stat(from).catch(ifMissing(null))) === null) return to;
  try {
    await move(from, to);
    return to;
  } catch (error) {
    if ((error as NodeJS.ErrnoException).code !== "EXDEV") throw error;
    return await realpath(from);
  }
}
