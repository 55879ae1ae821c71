/** Promotes a standby to primary of an epoch. No commit is confirmed before it waits for the right standbys. */

import { type Lsn, parseLsn } from "../../../core/model/database/lsn.ts";
import type { Epoch, Incarnation, MemberName } from "../../../core/model/id.ts";
import type { TimelineFork } from "../../../core/model/record.ts";
import { DatabaseError } from "../database-error.ts";
import type { Commits } from "../replication/commits.ts";
import { historyFilesWithoutWal, readFork } from "../replication/local-timeline.ts";
import { finalizeSyncedSlots } from "../replication/logical-slot-sync.ts";
import {
  isPausedForLowSettings,
  pauseState,
  terminateReplayBlockers,
  unblockCheckpointer,
} from "../replication/replay.ts";
import { positionOfStandby, readStandbyStatus, terminateSlotSync } from "../server/checks/standby-status.ts";
import { openAppSession, readEpochRow, writeEpochRow } from "../server/epoch-row.ts";
import type { Server } from "../server/server.ts";
import { syncStandbyNamesFor } from "../server/settings/settings.ts";
import type { MemberFile } from "../server/storage/member-file.ts";
import { until } from "../until.ts";
import { sealStandby } from "./sealed.ts";

export interface Promotion {
  readonly timeline: number;
  readonly position: Lsn;
  readonly incarnation: Incarnation;
  readonly fork?: TimelineFork;
}

export async function promoteMember(
  server: Server,
  file: MemberFile,
  commits: Commits,
  request: {
    readonly epoch: Epoch;
    readonly acknowledgements: number;
    readonly standbys: readonly MemberName[];
  },
  signal: AbortSignal,
): Promise<Promotion> {
  const { state } = file;
  const { member } = server.context.conf;
  const { epoch } = request;
  if (epoch < 1 || epoch < state.floor)
    throw new DatabaseError(
      "HOLDFAST_PG_EPOCH",
      `cannot promote ${member.name} in epoch ${epoch}: it already took part in epoch ${state.floor}`,
    );
  if (state.incarnation === null)
    throw new DatabaseError(
      "HOLDFAST_PG_STATE",
      `cannot promote ${member.name}: it has no data; rejoin it first`,
    );
  const isStandby = await inRecovery(server);
  const [epochRow, hasUnusedHistory, hasLowSettings] = await Promise.all([
    readEpochRow(server),
    isStandby && hasUnwrittenTimelines(server),
    isStandby && pauseState(server).then((state) => isPausedForLowSettings(server, state)),
  ]);
  if (
    epochRow !== null &&
    (epoch < epochRow.epoch || (epoch === epochRow.epoch && epochRow.member !== member.name))
  )
    throw new DatabaseError(
      "HOLDFAST_PG_EPOCH",
      `cannot promote ${member.name} in epoch ${epoch}: its data is already from epoch ${epochRow.epoch} with primary ${epochRow.member}`,
    );
  if (!isStandby && (state.role !== "primary" || state.epoch !== epoch))
    throw new DatabaseError(
      "HOLDFAST_PG_STATE",
      `cannot promote ${member.name} in epoch ${epoch}: it is already primary of epoch ${state.epoch}; stop it first`,
    );
  const { acknowledgements, standbys } = request;
  const quorum = { epoch, acknowledgements, standbys };
  if (isStandby) {
    // Sealing removes timelines for which the standby has no WAL, but the target of a switchover was never sealed.
    if (hasUnusedHistory || hasLowSettings) await sealStandby(server, file, 0, signal);
    const appSession = openAppSession(server);
    const syncsSlots = (server.files.role().slot ?? "") !== "";
    // The target of a switchover was never sealed.
    const isFailover = state.sealedBasis !== 0;
    try {
      // The epoch floor (the lowest epoch that the member accepts) and the quorum are written before the promotion. No standby uses
      // this epoch's `synchronous_standby_names` yet, because standbys follow a primary only after its lease is committed.
      await Promise.all([
        file.update({
          floor: epoch,
          role: "primary",
          epoch,
          quorum,
          sealedBasis: 0,
          sealedPosition: 0,
          ownEnd: 0,
        }),
        server.files.setRole({ conninfo: "", syncNames: syncStandbyNamesFor(quorum) }),
        commits.openProbeSession(),
        appSession?.query("select 1", [], 1000).catch(() => undefined),
      ]);
      if (syncsSlots) terminateSlotSync(await readStandbyStatus(server));
      await server.query("select pg_promote(false)");
      await awaitPromotion(server, signal);
      await unblockCheckpointer(server);
      await Promise.all([
        writeEpochRow(server, epoch, member.name, appSession),
        commits.confirmAfterPromotion(quorum, signal),
        server.context.binaries.major < 17 && finalizeSyncedSlots(server, isFailover),
      ]);
    } finally {
      appSession?.close();
    }
  } else {
    await writeEpochRow(server, epoch, member.name);
    await commits.freeze(signal);
    await commits.unfreezeWithQuorum(quorum, signal);
  }
  const rows = await server.query<{ timeline: number; position: string }>(
    `select ('x' || substr(pg_walfile_name(pg_current_wal_insert_lsn()), 1, 8))::bit(32)::int as timeline,
            pg_current_wal_flush_lsn()::text as position`,
  );
  const row = rows[0] as { timeline: number; position: string };
  const fork = readFork(server.dataDir, row.timeline);
  return {
    timeline: row.timeline,
    position: parseLsn(row.position),
    incarnation: state.incarnation,
    ...(fork && { fork }),
  };
}

/** Waits until the server has replayed all its WAL and left recovery. Terminates sessions that delay the replay. */
async function awaitPromotion(server: Server, signal: AbortSignal): Promise<void> {
  let polls = 0;
  const poll = async () => {
    if (!(await inRecovery(server))) return true;
    polls += 1;
    if (polls % pollsPerBlockerCheck !== 0) return undefined;
    await terminateReplayBlockers(server);
    // This reports the replay position as progress.
    await readStandbyStatus(server);
    return undefined;
  };
  await until(poll, 2, signal);
}

/** Polls between checks for queries that block replay: about 150 ms, longer than a promotion takes without a recovery conflict. */
const pollsPerBlockerCheck = 50;

/** Whether the standby has history files of timelines for which it has no WAL. A promotion would record the last one as the parent. */
async function hasUnwrittenTimelines(server: Server): Promise<boolean> {
  return historyFilesWithoutWal(server.dataDir, await positionOfStandby(server)).length > 0;
}

async function inRecovery(server: Server): Promise<boolean> {
  const rows = await server.query<{ standby: boolean }>("select pg_is_in_recovery() as standby");
  return rows[0]?.standby === true;
}
