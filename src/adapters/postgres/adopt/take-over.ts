/**
 * Makes an existing cluster the first primary of a data store. The member's `initialize` calls this if there is an adoption
 * mark.
 *
 * TAKEOVER-1. Writes pause from the end of the old server until the lease is committed. The slow part, the checkpoint, comes
 *     before.
 * TAKEOVER-2. The old server runs, or Holdfast's does, or the next call continues. If Holdfast's server does not start, the old
 *     one starts again with its own files, and the next attempt waits for a person.
 * - The user's databases, roles, passwords and grants stay. Holdfast adds the roles `holdfast` and `replicator`, and
 *     a schema `holdfast` in the database `postgres`.
 */

import { rm } from "node:fs/promises";
import { join } from "node:path";
import type { Epoch, Incarnation } from "../../../core/model/id.ts";
import { DatabaseError } from "../database-error.ts";
import { writeEpochRow } from "../server/epoch-row.ts";
import type { Server } from "../server/server.ts";
import { blockAllCommitsNames, roleFile } from "../server/settings/settings.ts";
import { adoptedFile } from "../server/storage/adopted-settings.ts";
import { type Adoption, writeAdoption } from "../server/storage/adoption.ts";
import { isMountPoint } from "../server/storage/data-directory.ts";
import { writeDurable } from "../server/storage/durable-file.ts";
import { removeTemporaryFiles } from "../server/storage/managed-files.ts";
import { type MemberFile, markerFile, newIncarnation } from "../server/storage/member-file.ts";
import {
  awaitUnit,
  checkpointFormer,
  disableAutostart,
  findFormerCluster,
  restoreFiles,
  startFormer,
} from "./original-service.ts";
import { createOwnRoles, removeOwnRoles } from "./own-roles.ts";
import { surveyCluster } from "./survey.ts";

export async function takeOver(
  server: Server,
  file: MemberFile,
  marked: Adoption,
  epoch: Epoch,
  signal: AbortSignal,
): Promise<Incarnation> {
  const { account, stateDir } = server.context;
  const { dataDir } = server;
  if (marked.phase === "failed") throw new DatabaseError("HOLDFAST_PG_STATE", marked.problem);
  // TAKEOVER-1. A cluster that has ended since it was marked needs no checkpoint.
  const isRunning = marked.phase === "ready" && server.hasProcesses();
  const adoption = isRunning ? await reinspect(server, marked) : marked;
  const { former } = adoption;
  if (isRunning) await checkpointFormer(former, account);
  signal.throwIfAborted();
  await writeAdoption(stateDir, { ...adoption, phase: "taken", problem: "" }, account);
  const incarnation = newIncarnation();
  let isStopped = !isRunning;
  try {
    await disableAutostart(former, account);
    await writeDurable(join(dataDir, adoptedFile), `${JSON.stringify(adoption.brings, null, 2)}\n`, account);
    await server.files.prevalidate();
    isStopped = true;
    await server.stopFast(signal);
    await awaitUnit(former, signal);
    await server.files.prepare({ role: "primary", conninfo: "", syncNames: blockAllCommitsNames });
    await server.start(signal);
    await createOwnRoles(server, former.superuser);
    await writeEpochRow(server, epoch, server.context.conf.member.name);
  } catch (error) {
    // An aborted takeover continues at the next call. One that failed is undone.
    if (signal.aborted) throw error;
    const because = error instanceof Error ? error : new Error(String(error));
    throw await rollBack(server, adoption, isStopped, because);
  }
  await file.writeMarker(dataDir, incarnation);
  await file.update({
    incarnation,
    floor: epoch,
    role: "primary",
    epoch,
    sealedBasis: 0,
    sealedPosition: 0,
    quorum: { epoch, acknowledgements: 0, standbys: [] },
    unfinished: "",
    isMounted: await isMountPoint(dataDir),
  });
  await writeAdoption(stateDir, { ...adoption, phase: "adopted", problem: "" }, account);
  return incarnation;
}

/** The settings may have changed in the days since the mark was written. */
async function reinspect(server: Server, marked: Adoption): Promise<Adoption> {
  const { account, conf, stateDir } = server.context;
  const former = await findFormerCluster(marked.former.dataDir, marked.former.superuser);
  const { brings, obstacles } = await surveyCluster(former, conf.member, account);
  const [first] = obstacles;
  if (first === undefined) return { ...marked, former, brings };
  const problem = `the cluster was not taken over, and runs as before: ${first.what} (${first.command})`;
  await writeAdoption(stateDir, { ...marked, phase: "failed", problem }, account);
  throw new DatabaseError("HOLDFAST_PG_STATE", problem);
}

/** TAKEOVER-2. Resolves with the error to report. */
async function rollBack(
  server: Server,
  adoption: Adoption,
  isStopped: boolean,
  because: Error,
): Promise<DatabaseError> {
  const { account, stateDir } = server.context;
  if (isStopped) await server.kill(AbortSignal.timeout(5000));
  await removeHoldfastFiles(server.dataDir);
  await restoreFiles(adoption.former, account);
  // Before its stop, the old server has noticed nothing.
  if (isStopped) await startFormer(adoption.former, account);
  const cleanupError = await removeOwnRoles(adoption.former, account).then(
    () => "",
    (error: Error) => `; its roles holdfast and replicator could not be removed: ${error.message}`,
  );
  const problem = `the cluster was not taken over, and runs as before: ${because.message}${cleanupError}`;
  await writeAdoption(stateDir, { ...adoption, phase: "failed", problem }, account);
  server.log(problem);
  return new DatabaseError("HOLDFAST_PG_START", problem, { cause: because });
}

/** Removes Holdfast's files from a data directory that it did not make. */
export async function removeHoldfastFiles(dataDir: string): Promise<void> {
  for (const name of [markerFile, adoptedFile, roleFile]) await rm(join(dataDir, name), { force: true });
  await removeTemporaryFiles(dataDir);
}
