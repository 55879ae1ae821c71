/**
 * A region's progress in reading another region's changes.
 *
 * PROGRESS-1. Progress is saved in the receiving database, after the rows that it covers. A crash can repeat
 *   rows, but never skips one.
 */
import type { RegionName } from "../../../core/model/id.ts";
import { initialSnapshot } from "./capture.ts";
import { type Cursor, cursorAt } from "./changes.ts";
import type { ScanPosition } from "./peer-tables.ts";
import { type Query, schema } from "./shared-table.ts";

export interface Progress {
  readonly cursor: Cursor;
  /** The source server's start time, which changes with a restart or failover. */
  readonly since: string;
  /** Tables whose changes are read. */
  readonly followed: readonly string[];
  /** Each table's shape and history at the source. Absent if 0.3.0 stored the progress. */
  readonly shapes?: readonly (readonly [string, string])[];
  /** Tables that the other region is writing, for the DDL guard. Absent if 0.3.0 stored the progress. */
  readonly active?: readonly string[];
  readonly copies: readonly (readonly [string, ScanPosition])[];
  /** Table -> keys of rows that PostgreSQL rejected. */
  readonly refused: readonly (readonly [string, readonly string[]])[];
}

export interface InitialProgress {
  /** The source region's number. */
  readonly number: number;
  readonly progress: Progress;
  /** Whether a full copy starts. The source must retain its log from now on. */
  readonly isNew: boolean;
}

interface RemoteState {
  readonly number: number;
  readonly now: string;
  readonly since: string;
  readonly is_standby: boolean;
  /**
   * The last snapshot confirmed to the source. Null if its database is new, or it pruned the log past this
   * region.
   */
  readonly read: string | null;
}

/**
 * $1 is the reading region. A snapshot from the future belongs to another server, whose dump was restored
 * there.
 */
const remoteStateSql = `select number, pg_current_snapshot()::text as now, pg_postmaster_start_time()::text as since,
  pg_is_in_recovery() as is_standby, (
    select read::text from ${schema}.readers where region = $1
      and pg_snapshot_xmax(read) > '1'::xid8 and pg_snapshot_xmax(read) <= pg_snapshot_xmax(pg_current_snapshot())
  ) as read from ${schema}.region`;

const xminOf = (snapshot: string) => BigInt(snapshot.split(":")[0] ?? 0);

/** Resumes from saved progress, or starts a full copy if that is no longer valid. */
export async function initializeProgress(
  local: Query,
  remote: Query,
  own: { readonly region: RegionName; readonly number: number },
  sourceRegion: RegionName,
): Promise<InitialProgress> {
  const [found] = await remote<RemoteState>(remoteStateSql, [own.region]);
  if (!found) throw new Error("replication has not started in that region yet");
  if (found.is_standby) throw new Error("the server that responds in that region is a standby");
  const { number, read, now, since } = found;
  if (number === own.number)
    throw new Error(
      `it has the same region number, ${number}, as this region: one database was cloned from the other`,
    );
  const [known] = await local<{ readonly progress: Progress }>(
    `select progress from ${schema}.heard where region = $1`,
    [sourceRegion],
  );
  if (!known || read === null || xminOf(known.progress.cursor.read) < xminOf(read)) {
    if (own.number === 0) throw new Error("replication has not started in this region yet");
    const progress = { cursor: cursorAt(now), since, followed: [], copies: [], refused: [] };
    return { number, progress, isNew: true };
  }
  const { progress } = known;
  // After a crash or failover, transaction IDs that were not durable are reused. The confirmed snapshot is
  // known to be durable.
  const cursor = progress.since === since ? progress.cursor : cursorAt(read);
  return { number, progress: { ...progress, since, cursor }, isNew: false };
}

/** With `isDurable`, resolves when the progress and all earlier rows are on disk. */
export async function saveProgress(
  local: Query,
  sourceRegion: RegionName,
  progress: Progress,
  isDurable: boolean,
): Promise<void> {
  await local(
    `insert into ${schema}.heard (region, progress) select $1, $2 from (select set_config('synchronous_commit', $3, true)) durable
      on conflict (region) do update set progress = excluded.progress, at = excluded.at`,
    [sourceRegion, JSON.stringify(progress), isDurable ? "on" : "off"],
  );
}

/**
 * Lets the source prune the changes that are durable here. It may prune tombstones only with `isWhole`,
 * because a row whose tombstone was missed would be resurrected. `isNew` registers a full copy, which needs
 * no earlier log.
 */
export async function confirmProgress(
  remote: Query,
  own: { readonly region: RegionName; readonly number: number },
  read: string,
  { isWhole, isNew }: { readonly isWhole: boolean; readonly isNew: boolean },
): Promise<void> {
  const updated = await remote(
    `insert into ${schema}.readers as r (region, number, read, removals) values ($1, $2, $3, coalesce($4::pg_snapshot, '${initialSnapshot}'))
      on conflict (region) do update set number = excluded.number, read = excluded.read, removals = coalesce($4::pg_snapshot, r.removals), at = excluded.at,
        former = case when r.number = excluded.number then r.former else r.former || r.number end
      where $5::boolean or pg_snapshot_xmax(r.read) > '1'::xid8 returning 1`,
    [own.region, own.number, read, isWhole && !isNew ? read : null, isNew],
  );
  if (updated.length === 0)
    throw new Error(
      "its change log was pruned before this region read it, so this region reads all rows again",
    );
}
