/**
 * How far a region has read another one.
 *
 * PROGRESS-1. It is written to the database that the rows go to, behind the rows that it counts. After a crash rows come again, and none is left
 *     out.
 */
import type { RegionName } from "../../../core/model/id.ts";
import { initialSnapshot } from "./capture.ts";
import { type Cursor, cursorAt } from "./changes.ts";
import type { ScanPosition } from "./peer-tables.ts";
import { type Query, schema } from "./shared-table.ts";

export interface Progress {
  readonly cursor: Cursor;
  /** When the other server was started: its standby has another time. */
  readonly since: string;
  /** Tables whose changes are read. */
  readonly followed: readonly string[];
  /** Table -> its shape and history there. Absent: written by 0.3.0. */
  readonly shapes?: readonly (readonly [string, string])[];
  /** Tables that the other region is writing, for the DDL guard. Absent: written by 0.3.0. */
  readonly active?: readonly string[];
  readonly copies: readonly (readonly [string, ScanPosition])[];
  /** Table -> keys of rows that PostgreSQL did not take. */
  readonly refused: readonly (readonly [string, readonly string[]])[];
}

export interface InitialProgress {
  /** Of the other region. */
  readonly number: number;
  readonly progress: Progress;
  /** It reads all rows: the other region's log must wait for it from now on. */
  readonly isNew: boolean;
}

interface There {
  readonly number: number;
  readonly now: string;
  readonly since: string;
  readonly is_standby: boolean;
  /** What it was told last; null: its database is new, or its log went on without this region. */
  readonly read: string | null;
}

/** $1: the region that asks. A snapshot from the future is of another server, whose dump was restored there. */
const lookThere = `select number, pg_current_snapshot()::text as now, pg_postmaster_start_time()::text as since,
  pg_is_in_recovery() as is_standby, (
    select read::text from ${schema}.readers where region = $1
      and pg_snapshot_xmax(read) > '1'::xid8 and pg_snapshot_xmax(read) <= pg_snapshot_xmax(pg_current_snapshot())
  ) as read from ${schema}.region`;

const xminOf = (snapshot: string) => BigInt(snapshot.split(":")[0] ?? 0);

/** `own`: this region; `other`: the one that it reads. */
export async function initializeProgress(
  here: Query,
  there: Query,
  own: { readonly region: RegionName; readonly number: number },
  other: RegionName,
): Promise<InitialProgress> {
  const [found] = await there<There>(lookThere, [own.region]);
  if (!found) throw new Error("replication has not started in that region yet");
  if (found.is_standby) throw new Error("the server that responds in that region is a standby");
  const { number, read, now, since } = found;
  if (number === own.number)
    throw new Error(
      `it has the same region number, ${number}, as this region: one database was cloned from the other`,
    );
  const [known] = await here<{ readonly progress: Progress }>(
    `select progress from ${schema}.heard where region = $1`,
    [other],
  );
  if (!known || read === null || xminOf(known.progress.cursor.read) < xminOf(read)) {
    if (own.number === 0) throw new Error("replication has not started in this region yet");
    const progress = { cursor: cursorAt(now), since, followed: [], copies: [], refused: [] };
    return { number, progress, isNew: true };
  }
  const { progress } = known;
  // After a crash or a takeover, numbers of transactions that were not on this server's disk are given again. What it was told was on it.
  const cursor = progress.since === since ? progress.cursor : cursorAt(read);
  return { number, progress: { ...progress, since, cursor }, isNew: false };
}

/** `isDurable`: resolves when it is on the disk, with all rows before. */
export async function saveProgress(
  here: Query,
  other: RegionName,
  progress: Progress,
  isDurable: boolean,
): Promise<void> {
  await here(
    `insert into ${schema}.heard (region, progress) select $1, $2 from (select set_config('synchronous_commit', $3, true)) durable
      on conflict (region) do update set progress = excluded.progress, at = excluded.at`,
    [other, JSON.stringify(progress), isDurable ? "on" : "off"],
  );
}

/**
 * The other region may forget what was read, and is on the disk here. `isWhole`: all of its rows are; rows that are here without their removals
 * would bring them back there. `isNew`: all rows are read, whatever it has forgotten.
 */
export async function confirmProgress(
  there: Query,
  own: { readonly region: RegionName; readonly number: number },
  read: string,
  { isWhole, isNew }: { readonly isWhole: boolean; readonly isNew: boolean },
): Promise<void> {
  const told = await there(
    `insert into ${schema}.readers as r (region, number, read, removals) values ($1, $2, $3, coalesce($4::pg_snapshot, '${initialSnapshot}'))
      on conflict (region) do update set number = excluded.number, read = excluded.read, removals = coalesce($4::pg_snapshot, r.removals), at = excluded.at,
        former = case when r.number = excluded.number then r.former else r.former || r.number end
      where $5::boolean or pg_snapshot_xmax(r.read) > '1'::xid8 returning 1`,
    [own.region, own.number, read, isWhole && !isNew ? read : null, isNew],
  );
  if (told.length === 0)
    throw new Error(
      "its change log was pruned before this region read it, so this region reads all rows again",
    );
}
