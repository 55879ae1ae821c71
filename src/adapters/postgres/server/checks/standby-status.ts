/** The position and the upstream of a standby, as its server reports them. */

import { type Lsn, parseLsn } from "../../../../core/model/database/lsn.ts";
import { signalTo } from "../../../../host/signal.ts";
import { DatabaseError } from "../../database-error.ts";
import type { Server } from "../server.ts";
import type { PreparedQuery } from "../session.ts";

export interface StandbyRow {
  standby: boolean;
  /** The pid of the startup process. */
  startup: number | null;
  startup_waits: string | null;
  /** The pid of the WAL receiver. */
  receiver: number | null;
  receiver_status: string | null;
  receiver_conninfo: string | null;
  receiver_timeline: number | null;
  /** The process that copies logical slots from the primary (PostgreSQL 17 and later). */
  slot_sync: number | null;
  received: string;
  replayed: string;
}

/** Selects `current_user` to fail if the session's role was dropped. Such a session cannot see the startup process. */
const standbyQuery: PreparedQuery = {
  name: "standby",
  text: `select pg_is_in_recovery() as standby, current_user, s.pid as startup, s.wait_event as startup_waits,
            a.pid as receiver, r.status as receiver_status, r.conninfo as receiver_conninfo, r.received_tli as receiver_timeline, c.pid as slot_sync,
            coalesce(pg_last_wal_receive_lsn(), '0/0')::text as received,
            coalesce(pg_last_wal_replay_lsn(), '0/0')::text as replayed
       from (select 1) as one
       left join pg_stat_activity s on s.backend_type = 'startup'
       left join pg_stat_activity a on a.backend_type = 'walreceiver'
       left join pg_stat_activity c on c.backend_type = 'slotsync worker'
       left join pg_stat_wal_receiver r on true`,
};

export async function readStandbyStatus(server: Server): Promise<StandbyRow> {
  const [row] = (await server.query<StandbyRow>(standbyQuery)) as [StandbyRow];
  server.progress.report(`${row.received} ${row.replayed}`);
  return row;
}

/** The startup process waits like this only when it has found no further record in any source. */
export function isWaitingForWal({ startup_waits: event }: StandbyRow): boolean {
  return ["RecoveryRetrieveRetryInterval", "RecoveryWalStream", "RecoveryWalAll"].includes(event ?? "");
}

/** Whether `positionOf` is the end of the standby's WAL. After a start, PostgreSQL requests WAL only once it has replayed its own. */
export function knowsEndOfWal(row: StandbyRow): boolean {
  return parseLsn(row.received) !== 0 || isWaitingForWal(row);
}

/** Rejects on a primary. `action`: the operation, for the error. `knownStatus`: a row that was just read. */
export async function requireStandbyStatus(server: Server, action: string, knownStatus?: StandbyRow | null) {
  const row = knownStatus ?? (await readStandbyStatus(server));
  if (row.standby && row.startup !== null) return { ...row, startup: row.startup };
  throw new DatabaseError(
    "HOLDFAST_PG_STATE",
    `cannot ${action} ${server.context.conf.member.name}: it is a primary; stop it first`,
  );
}

/** The greater of received and replayed: after a restart, the received position is null until the standby receives again. */
export function positionOf(row: StandbyRow): Lsn {
  return Math.max(parseLsn(row.received), parseLsn(row.replayed));
}

/** The end of the last whole record that the standby has replayed. */
export async function readReplayedLsn(server: Server): Promise<Lsn> {
  return parseLsn((await readStandbyStatus(server)).replayed);
}

export async function positionOfStandby(server: Server): Promise<Lsn> {
  return positionOf(await readStandbyStatus(server));
}

/**
 * Terminates the slot sync worker. A promotion waits for it, and it may be waiting for an unresponsive primary. Turn
 * `sync_replication_slots` off first, or the server starts another.
 */
export function terminateSlotSync({ slot_sync: pid }: Pick<StandbyRow, "slot_sync">): void {
  if (pid !== null) signalTo(pid, "SIGTERM");
}
