/**
 * The physical replication slot that keeps WAL on a member until it is archived.
 *
 * ARCHIVESLOT-1. Every member has one, and advances it as the archive advances. So whichever takes over has all that the archive lacks.
 * - It never takes more than half of the space that the disk would have without it. An archive that stands still costs a gap
 *   in itself, and never the primary.
 */
import { statfs } from "node:fs/promises";
import { join } from "node:path";
import { formatLsn, type Lsn, parseLsn } from "../../../core/model/database/lsn.ts";
import type { Server } from "../server/server.ts";
import { archiveSlot } from "../server/settings/slot-settings.ts";

interface Row {
  /** Null if the slot retains nothing. */
  readonly from: string | null;
  readonly status: string | null;
  readonly kept: string | null;
}

const look = `select restart_lsn::text as from, wal_status as status, (case when pg_is_in_recovery()
    then greatest(pg_last_wal_receive_lsn(), pg_last_wal_replay_lsn()) else pg_current_wal_lsn() end - restart_lsn)::text as kept
  from pg_replication_slots where slot_name = $1`;

/** See `MemberWal.retainWalFrom`. */
export async function retainWalFrom(server: Server, position: Lsn | null): Promise<number | null> {
  const [slot] = await server.query<Row>(look, [archiveSlot]);
  const drop = () => server.query("select pg_drop_replication_slot($1)", [archiveSlot]);
  if (position === null) {
    if (slot) await drop();
    return 0;
  }
  if (slot?.from && slot.status !== "lost") {
    if (parseLsn(slot.from) < position)
      await server.query("select pg_replication_slot_advance($1, $2::pg_lsn)", [
        archiveSlot,
        formatLsn(position),
      ]);
    const kept = Number(slot.kept);
    const { bavail, bsize } = await statfs(join(server.dataDir, "pg_wal"));
    if (kept < bavail * bsize) return kept;
  }
  if (slot) await drop();
  await server.query("select pg_create_physical_replication_slot($1, true)", [archiveSlot]);
  return slot === undefined ? 0 : null;
}
