/**
 * The directories of a major upgrade, and the switch of a member from one to another. They lie on the disk of the data, under names
 * that base backups and pg_rewind skip.
 *
 * MAJOR-1. pg_upgrade links the files of a scratch copy, never those of a member. So the data that a switch replaces shares no file
 *     with the new version, and stays usable.
 */
import { existsSync } from "node:fs";
import { readlink, rm, rmdir } from "node:fs/promises";
import { dirname, join } from "node:path";
import type { Incarnation } from "../../../core/model/id.ts";
import { syncPath } from "../../../host/files/durable.ts";
import { moveIntoDataDir } from "../archive/restored.ts";
import { DatabaseError } from "../database-error.ts";
import { majorOf } from "../server/process/binaries.ts";
import { treePathsOf } from "../server/process/postmaster.ts";
import { killTree } from "../server/process/process-tree.ts";
import { dropSharedMemory } from "../server/process/shared-memory.ts";
import type { Server } from "../server/server.ts";
import { moveToRetainedDirectory, saveAllEdits } from "../server/storage/data-directory.ts";
import { retainedDirectoryName, retainedVersionPrefix } from "../server/storage/directory-checks.ts";
import { makePrivateDirectory, readMarker, writeDurable } from "../server/storage/durable-file.ts";
import { discard, listDirectory } from "../server/storage/managed-files.ts";
import type { MemberFile } from "../server/storage/member-file.ts";
import { tablespacesOf, tablespaceTargets } from "../server/storage/tablespaces.ts";

const scratchPrefix = "pgsql_tmp.upgrade-";

export interface Workspace {
  readonly incarnation: Incarnation;
  readonly root: string;
  /** The scratch copy in the old version. */
  readonly oldData: string;
  readonly newData: string;
}

export function workspaceOf(dataDir: string, incarnation: Incarnation): Workspace {
  const root = join(dataDir, retainedDirectoryName, scratchPrefix + incarnation);
  return { incarnation, root, oldData: join(root, "old"), newData: join(root, "data") };
}

export async function createWorkspace(
  { dataDir, context }: Server,
  incarnation: Incarnation,
): Promise<Workspace> {
  const workspace = workspaceOf(dataDir, incarnation);
  for (const path of [dirname(workspace.root), workspace.root])
    await makePrivateDirectory(path, context.account);
  return workspace;
}

export function retainedDataOf(dataDir: string, incarnation: Incarnation): string {
  return join(dataDir, retainedDirectoryName, retainedVersionPrefix + incarnation);
}

/** Written before each move, so that an interrupted switch can continue. */
interface Switch {
  readonly from: Incarnation;
  readonly to: Incarnation;
  readonly source: string;
  readonly isAside: boolean;
}

const journalOf = ({ stateDir }: MemberFile) => join(stateDir, "switch.json");

/** Stops the member, keeps its data, and puts the upgraded or kept data `to` in its place. */
export async function switchData(
  server: Server,
  file: MemberFile,
  to: Incarnation,
  signal: AbortSignal,
): Promise<void> {
  const { dataDir } = server;
  await server.kill(signal);
  await finishSwitch(dataDir, file);
  const { incarnation: from, member } = file.state;
  if (from === to) return;
  const source = [retainedDataOf(dataDir, to), workspaceOf(dataDir, to).newData].find((path) =>
    majorOf(path),
  );
  if (source === undefined || from === null)
    throw new DatabaseError(
      "HOLDFAST_PG_STATE",
      `${member} lacks its data for the other PostgreSQL version: move ${dataDir} away, and its agent clones the primary`,
    );
  await dropSharedMemory(dataDir);
  await saveAllEdits(file, dataDir);
  await writeDurable(journalOf(file), JSON.stringify({ from, to, source, isAside: false }), file.account);
  await finishSwitch(dataDir, file);
}

/** Completes a switch that has begun, if there is one. */
export async function finishSwitch(dataDir: string, file: MemberFile): Promise<void> {
  const journal = readMarker<Switch>(journalOf(file), "it records a switch between PostgreSQL versions");
  if (journal === null) return;
  const { from, to, source } = journal;
  if (file.state.incarnation === from && existsSync(source)) {
    await file.update({ unfinished: "seed" });
    if (!journal.isAside) {
      await syncPath(await moveToRetainedDirectory(dataDir, retainedDataOf(dataDir, from), file.account));
      await writeDurable(journalOf(file), JSON.stringify({ ...journal, isAside: true }), file.account);
    }
    await moveIntoDataDir(source, dataDir);
    await file.writeMarker(dataDir, to);
    await file.update({
      incarnation: to,
      role: "standby",
      epoch: 0,
      sealedBasis: 0,
      sealedPosition: 0,
      ownEnd: 0,
      unfinished: "",
    });
  }
  await rm(source, { recursive: true, force: true });
  await rm(journalOf(file));
}

/** Removes all scratch copies, and the kept data that `drop` names. */
export async function removeCopies(
  dataDir: string,
  file: MemberFile,
  drop: "all" | readonly Incarnation[],
): Promise<void> {
  if (existsSync(journalOf(file)))
    throw new DatabaseError(
      "HOLDFAST_PG_STATE",
      "a switch of its data directory is incomplete: restart its agent",
    );
  const parent = join(dataDir, retainedDirectoryName);
  for (const { name } of await listDirectory(parent)) {
    const prefix = [scratchPrefix, retainedVersionPrefix].find((one) => name.startsWith(one));
    if (prefix === undefined) continue;
    const incarnation = name.slice(prefix.length);
    const kept = retainedDataOf(dataDir, incarnation);
    if (prefix === scratchPrefix) {
      const { root, oldData, newData } = workspaceOf(dataDir, incarnation);
      for (const data of [oldData, newData]) await release(data, dataDir);
      if (incarnation !== file.state.incarnation && !existsSync(kept))
        await rm(tablespacesOf(file.stateDir, incarnation), { recursive: true, force: true });
      await rm(root, { recursive: true, force: true, maxRetries: 3 });
    } else if (drop === "all" || drop.includes(incarnation)) {
      await release(kept, dataDir);
      await discard(kept, dataDir);
    }
  }
  await rmdir(parent).catch(() => undefined);
}

/** Kills a server that runs on `data`, and removes what `data` has on other disks: its WAL, and its version's part of each tablespace. */
async function release(data: string, dataDir: string): Promise<void> {
  if (!existsSync(data)) return;
  await killTree(treePathsOf(data), AbortSignal.timeout(10_000));
  await dropSharedMemory(data);
  const major = majorOf(data);
  const inUse = major === majorOf(dataDir) ? await tablespaceTargets(dataDir) : [];
  for (const target of await tablespaceTargets(data))
    for (const { name } of inUse.includes(target) ? [] : await listDirectory(target))
      if (name.startsWith(`PG_${major}_`)) await rm(join(target, name), { recursive: true, force: true });
  const wal = await readlink(join(data, "pg_wal")).catch(() => "");
  if (wal.includes(retainedVersionPrefix)) await rm(wal, { recursive: true, force: true });
}
