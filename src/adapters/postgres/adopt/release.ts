/**
 * Releases an adopted cluster to its original service and files, and removes everything that Holdfast added.
 *
 * - The release begins when the lease is `released`, so no other member is or will become primary. The server
 *   that ran under the lease is stopped first.
 * - The marker is set to `releasing` before the original service starts. From then on the agent leaves the
 *   directory alone.
 */

import { rm } from "node:fs/promises";
import { join } from "node:path";
import type { Member } from "../../../core/model/topology.ts";
import { watchProgress } from "../../../host/stall.ts";
import { DatabaseError } from "../database-error.ts";
import { findOsUser } from "../server/os-user.ts";
import { majorOf } from "../server/process/binaries.ts";
import { treePathsOf } from "../server/process/postmaster.ts";
import { findTree, killTree } from "../server/process/process-tree.ts";
import { ServerProgress } from "../server/process/progress.ts";
import { type FormerCluster, readAdoption, writeAdoption } from "../server/storage/adoption.ts";
import { moveTablespacesOut } from "../server/storage/tablespaces.ts";
import { until } from "../until.ts";
import { stateDirectoryOf } from "./adopt.ts";
import { checkpointFormer, maskUnit, restoreFiles, startFormer } from "./original-service.ts";
import { removeOwnRoles } from "./own-roles.ts";
import { removeHoldfastFiles } from "./take-over.ts";

/** Files of this member beside the data that are no longer needed. */
const leftovers = ["member.json", "settings.json", "pgpass", "socket"];

/** An agent that kills its member keeps searching until it finds no process. */
const quietMs = 300;
const stopTimeoutMs = 60_000;
const removalsMax = 6;

/**
 * Resolves with the running cluster, and can be repeated after an interruption. `disarmFencer` is called
 * before the stop and both before and after the start, because a late message from the agent may rearm the
 * fencer.
 */
export async function releaseCluster(
  member: Member,
  disarmFencer: () => Promise<void>,
  runAs?: string,
): Promise<FormerCluster> {
  const stateDir = stateDirectoryOf(member);
  const adoption = readAdoption(stateDir);
  if (adoption === null)
    throw new DatabaseError("HOLDFAST_PG_STATE", `no cluster of this host was adopted for ${member.name}`);
  const { former } = adoption;
  if (adoption.phase === "released") return former;
  const account = findOsUser(runAs);
  if (adoption.phase !== "releasing") {
    await disarmFencer();
    await stopManagedServer(former.dataDir);
    await writeAdoption(stateDir, { ...adoption, phase: "releasing" }, account);
  }
  await awaitQuiet(former.dataDir);
  await removeHoldfastFiles(former.dataDir);
  await moveTablespacesOut(former.dataDir, stateDir, account);
  await restoreFiles(former, account);
  await maskUnit(former, false);
  await disarmFencer();
  await startFormer(former, account);
  // A failed cleanup is reported, but is no reason to stop the cluster again.
  const remove = () =>
    removeOwnRoles(former, account).then(
      () => "",
      (error: Error) => error.message,
    );
  let cleanupError = await remove();
  await disarmFencer();
  if (findTree(treePathsOf(former.dataDir)).length === 0) await startFormer(former, account);
  // The fencer may have ended the server meanwhile, or a busy host may have answered too late.
  for (let tries = 1; cleanupError !== "" && tries < removalsMax; tries++) cleanupError = await remove();
  for (const name of leftovers) await rm(join(stateDir, name), { recursive: true, force: true });
  if (adoption.isLinked) await rm(member.dataDir, { force: true });
  await writeAdoption(stateDir, { ...adoption, phase: "released" }, account);
  if (cleanupError !== "")
    throw new DatabaseError(
      "HOLDFAST_PG_STATE",
      `the cluster runs again on port ${former.port}, as before its adoption, but the roles holdfast and replicator are still in it: ${cleanupError}; to remove them, run as its superuser "drop schema if exists holdfast cascade" in postgres, then in each database "reassign owned by holdfast, replicator to current_user; drop owned by holdfast, replicator", and at last "drop role holdfast, replicator"`,
    );
  return former;
}

/** Makes a checkpoint while the member is still primary, to shorten the pause of writes. Rejects if its former service could not start. */
export async function prepareRelease(member: Member, runAs?: string): Promise<void> {
  const stateDir = stateDirectoryOf(member);
  const former = readAdoption(stateDir)?.former;
  if (!former) return;
  const major = majorOf(former.dataDir) ?? former.major;
  if (major !== former.major)
    throw new DatabaseError(
      "HOLDFAST_PG_STATE",
      `${member.name} was upgraded to PostgreSQL ${major}, and its former service would start version ${former.major}; nothing was changed: to leave Holdfast, stop it on every host, and set up a service of version ${major} for ${former.dataDir}`,
    );
  const managed = { ...former, socketDir: join(stateDir, "socket"), port: member.address.port };
  // If the checkpoint fails, the pause is only longer.
  await checkpointFormer(managed, findOsUser(runAs)).catch(() => undefined);
}

/** Shuts the server down cleanly, so that no recovery is needed. */
async function stopManagedServer(dataDir: string): Promise<void> {
  const paths = treePathsOf(dataDir);
  const postmaster = findTree(paths).find((each) => each.isPostmaster);
  if (postmaster) {
    process.kill(postmaster.pid, "SIGINT");
    const isGone = () => (findTree(paths).length === 0 ? true : undefined);
    using stall = watchProgress(stopTimeoutMs, new ServerProgress(dataDir).read);
    await until(isGone, 50, stall.signal).catch(() => undefined);
  }
  await killTree(paths, AbortSignal.timeout(stopTimeoutMs));
}

async function awaitQuiet(dataDir: string): Promise<void> {
  const paths = treePathsOf(dataDir);
  let since = performance.now();
  const isQuiet = () => {
    if (0 < findTree(paths).length) since = performance.now();
    return since + quietMs < performance.now() ? true : undefined;
  };
  // A server that the old service started before an interruption has to start again with the old files.
  await killTree(paths, AbortSignal.timeout(stopTimeoutMs));
  await until(isQuiet, 20, AbortSignal.timeout(stopTimeoutMs));
}
