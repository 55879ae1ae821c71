/**
 * Prunes the three history tables of active-active replication.
 *
 * - `log` holds changes, until all regions have read them.
 * - `gone` holds the tombstones of deleted rows.
 * - `lost` holds the row versions that lost a conflict.
 */
import { versionsPerTick } from "../../../core/active-active/version.ts";
import type { RegionName } from "../../../core/model/id.ts";
import type { SpanMs } from "../../../core/model/time.ts";
import { initialSnapshot } from "./capture.ts";
import { schema } from "./shared-table.ts";

type Query = <R extends object>(text: string, values: readonly unknown[]) => Promise<readonly R[]>;

/** The retention of losing versions. Those that await a decision are kept until it is made. */
const losingVersionRetentionMs: SpanMs = 30 * 86_400_000;
/** The minimum retention of tombstones. */
const tombstoneRetentionMs: SpanMs = 7 * 86_400_000;
/** How long the log is retained for an unreachable region, so that it cannot fill the disk. */
const logRetentionMs: SpanMs = 86_400_000;
const batchRows = 10_000;
/** Limits how long pruning delays other work. */
const timeBudgetMs: SpanMs = 2000;

/** `regions` lists the other regions. */
export async function pruneHistory(query: Query, regions: readonly RegionName[]): Promise<void> {
  const deadline = performance.now() + timeBudgetMs;
  const deleteInBatches = async (table: string, condition: string, values: readonly unknown[]) => {
    for (let count = batchRows; count === batchRows && performance.now() < deadline;) {
      const [result] = await query<{ readonly count: number }>(
        `with done as (
          delete from ${schema}.${table} where ctid = any (array(select ctid from ${schema}.${table} where ${condition} limit ${batchRows})) returning 1
        ) select count(*)::integer as count from done`,
        values,
      );
      count = result?.count ?? 0;
    }
  };
  const fromReaders = `from ${schema}.readers where region = any ($1)`;
  const hasRead = "pg_snapshot_xmax(read) > '1'::xid8";
  await query(
    `update ${schema}.readers set read = '${initialSnapshot}' where ${hasRead} and at < now() - $1 * interval '1 ms'`,
    [logRetentionMs],
  );
  // A region without a read position starts with a full copy.
  const logHorizon = `coalesce(min(pg_snapshot_xmin(read)), pg_snapshot_xmin(pg_current_snapshot()))`;
  await deleteInBatches("log", `xid < (select ${logHorizon} ${fromReaders} and ${hasRead})`, [regions]);
  const tombstoneHorizon = "case when count(*) = $2 then min(pg_snapshot_xmin(removals)) end";
  const isPastRetention = `(state->'seen'->>0)::bigint < (${schema}.tick() - $3::bigint * 100) * ${versionsPerTick}`;
  await deleteInBatches("gone", `xid < (select ${tombstoneHorizon} ${fromReaders}) and ${isPastRetention}`, [
    ...[regions, regions.length, tombstoneRetentionMs],
  ]);
  const isDecided = "(rule <> 'keep-both' or settled <> '')";
  await deleteInBatches("lost", `at < now() - $1 * interval '1 ms' and ${isDecided}`, [
    losingVersionRetentionMs,
  ]);
}
