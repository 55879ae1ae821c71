/**
 * Seals a standby: guarantees that it receives no more WAL, and records its position. It can also start a member in that state.
 *
 * `storeRevision` is the revision of the control store that a seal refers to, or 0 if the seal is not part of a failover.
 */
import { rm } from "node:fs/promises";
import { join } from "node:path";
import type { Lsn } from "../../../core/model/database/lsn.ts";
import { syncPath } from "../../../host/files/durable.ts";
import { endOfRecords } from "../replication/complete-records.ts";
import { historyFilesWithoutWal } from "../replication/local-timeline.ts";
import {
  isPausedForLowSettings,
  pauseState,
  terminateReplayBlockers,
  unblockReplay,
} from "../replication/replay.ts";
import { saveUnarchivedWal } from "../replication/unarchived-wal.ts";
import {
  isWaitingForWal,
  knowsEndOfWal,
  positionOf,
  readStandbyStatus,
  requireStandbyStatus,
  terminateSlotSync,
} from "../server/checks/standby-status.ts";
import { runTool, signalReload } from "../server/process/postmaster.ts";
import { RecoveryStuck } from "../server/process/starting.ts";
import type { Server } from "../server/server.ts";
import { blockAllCommitsNames } from "../server/settings/settings.ts";
import type { MemberFile } from "../server/storage/member-file.ts";
import { until } from "../until.ts";
import { startStandby } from "./new-tablespaces.ts";

/** The end of the WAL of a running standby that is about to follow another upstream. */
export async function walEndOfStandby(server: Server, file: MemberFile, signal: AbortSignal): Promise<Lsn> {
  const row = await requireStandbyStatus(server, "compare the history of");
  const end = endOfRecords(server.dataDir, row);
  // The timelines for which a standby has no WAL are known for certain only once it has stopped receiving.
  return knowsEndOfWal(row) && historyFilesWithoutWal(server.dataDir, end).length === 0
    ? end
    : await sealStandby(server, file, 0, signal);
}

/**
 * Seals a running standby. The absence of a WAL receiver is no proof if the primary is down, because the startup process
 * would start a new one. So the startup process is signalled directly and must confirm a recovery pause, which it does only
 * after it has reloaded its settings. Sessions that delay this are terminated, because they would delay a promotion too.
 */
export async function sealStandby(
  server: Server,
  file: MemberFile,
  storeRevision: number,
  signal: AbortSignal,
): Promise<Lsn> {
  const before = await requireStandbyStatus(server, "seal");
  const pidsToSignal = before.receiver === null ? [before.startup] : [before.startup, before.receiver];
  await server.files.setRole({ conninfo: "", syncNames: blockAllCommitsNames }, pidsToSignal);
  terminateSlotSync(before);
  const state = await pauseState(server);
  if (await isPausedForLowSettings(server, state)) {
    // Resuming replay would shut this server down.
    await server.stopFast(signal);
    const position = await startWithoutUpstream(server, signal);
    await file.seal(storeRevision, position);
    return position;
  }
  // If replay was already paused, the first confirmation may come before the settings are read, but not the second.
  for (let left = state === "not paused" ? 1 : 2; left > 0; left--) await confirmPause(server, signal);
  // From here on the startup process starts no new WAL receiver, and stops the current one. Holdfast terminates a receiver
  // that the startup process has lost track of.
  let pollsLeft = 100;
  const detached = await until(
    async () => {
      const row = await requireStandbyStatus(server, "seal");
      if (row.receiver === null && row.receiver_status === null) return row;
      pollsLeft -= 1;
      if (pollsLeft % 50 === 0 && row.receiver !== null)
        await server.query("select pg_terminate_backend($1)", [row.receiver]);
      return undefined;
    },
    1,
    signal,
  );
  // A seal in the middle of the replay would hide acknowledged writes from the proof.
  const position = knowsEndOfWal(detached) ? positionOf(detached) : await awaitEndOfWal(server, signal);
  const end = await dropUnwrittenTimelines(server, position, signal);
  await file.seal(storeRevision, end);
  return end;
}

/** Pauses and resumes replay, which proves that the startup process has run one full iteration of its wait loop. */
export async function confirmPause(server: Server, signal: AbortSignal): Promise<void> {
  await server.query("select pg_wal_replay_resume()");
  await server.query("select pg_wal_replay_pause()");
  let polls = 0;
  try {
    await until(
      async () => {
        if ((await pauseState(server)) === "paused") return true;
        polls += 1;
        if (polls % pollsPerBlockerCheck === 0) await terminateReplayBlockers(server);
        return undefined;
      },
      1,
      signal,
    );
  } finally {
    await server.query("select pg_wal_replay_resume()");
  }
}

/** Polls between checks for queries that block replay: about 30 ms. Without a recovery conflict, the pause is confirmed by then. */
const pollsPerBlockerCheck = 20;

/**
 * Makes a sealed standby forget timelines that it has no WAL of; resolves with the end of its WAL. If a primary is lost before
 * it sends any WAL, its timeline remains the recovery target. The standby then could not stream another timeline with that
 * number that began earlier, and after a promotion its history would name the wrong one. So this removes the history file and
 * restarts the server.
 */
async function dropUnwrittenTimelines(server: Server, end: Lsn, signal: AbortSignal): Promise<Lsn> {
  const files = historyFilesWithoutWal(server.dataDir, end);
  if (files.length === 0) return end;
  await server.stopFast(signal);
  for (const path of files) await rm(path, { force: true });
  await syncPath(join(server.dataDir, "pg_wal"));
  return await startWithoutUpstream(server, signal);
}

/** Starts a standby without an upstream; resolves when it has replayed all its WAL. */
export async function startSealedStandby(
  server: Server,
  file: MemberFile,
  storeRevision: number,
  signal: AbortSignal,
): Promise<Lsn> {
  await file.update({ role: "standby", epoch: 0, sealedBasis: 0, sealedPosition: 0 });
  const position = await dropUnwrittenTimelines(server, await startWithoutUpstream(server, signal), signal);
  await file.seal(storeRevision, position);
  return position;
}

/**
 * Starts a sealed member while there is no primary; it may be the last primary and the only member with the data. After a crash among
 * many savepoints, it may refuse connections as a standby. Then it first recovers as a primary, and its checkpoint records that no
 * transaction is open. Only the last primary may write such a checkpoint.
 */
export async function startSealedMember(
  server: Server,
  file: MemberFile,
  storeRevision: number,
  signal: AbortSignal,
): Promise<Lsn> {
  try {
    return await startSealedStandby(server, file, storeRevision, signal);
  } catch (error) {
    const { quorum, floor } = file.state;
    const wasLastPrimary = 0 < floor && quorum.epoch === floor;
    if (!wasLastPrimary || !(error instanceof RecoveryStuck)) throw error;
    await recoverAsPrimary(server, signal);
    return await startSealedStandby(server, file, storeRevision, signal);
  }
}

async function recoverAsPrimary(server: Server, signal: AbortSignal): Promise<void> {
  const { binaries, account } = server.context;
  await server.files.prepare({ role: "primary", conninfo: "", syncNames: "" });
  await runTool({
    binaries,
    account,
    program: binaries.postgres,
    args: ["--single", "-D", server.dataDir, "template1"],
    access: { ...server.access, links: [join(server.dataDir, "pg_tblspc")] },
    cwd: server.dataDir,
    signal,
  });
}

/** Resolves with the position when the server has replayed all its WAL. */
async function startWithoutUpstream(server: Server, signal: AbortSignal): Promise<Lsn> {
  await saveUnarchivedWal(server);
  await server.files.prepare({ role: "standby", conninfo: "", syncNames: blockAllCommitsNames });
  await startStandby(server, signal, "withoutUpstream");
  return await awaitEndOfWal(server, signal);
}

async function awaitEndOfWal(server: Server, signal: AbortSignal): Promise<Lsn> {
  let polls = 0;
  return await until(
    async () => {
      const row = await requireStandbyStatus(server, "seal");
      if (isWaitingForWal(row)) return positionOf(row);
      polls += 1;
      if (polls % pollsPerBlockerCheck === 0) await unblockReplay(server, signal);
      return undefined;
    },
    3,
    signal,
  );
}

/**
 * Detaches a standby from a stopped upstream, once another member has claimed the lease. Otherwise it would start a process
 * for each reconnection, ten a second, and check for a new timeline only between them. A standby that still streams is
 * detached when it is sealed.
 */
export async function detachFromUpstream(server: Server): Promise<void> {
  const row = await readStandbyStatus(server);
  if (!row.standby || row.startup === null || row.receiver_status === "streaming") return;
  // Signals only the process that would connect. The others do not need the change, and each takes a millisecond to read it.
  await server.files.writeRole({ conninfo: "", syncNames: blockAllCommitsNames });
  signalReload(row.startup);
}
