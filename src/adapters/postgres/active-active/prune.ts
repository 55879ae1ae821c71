/** Prunes changes that all regions have read, old tombstones, and old losing versions. */
import { perTick } from "../../../core/active-active/version.ts";
import type { RegionName } from "../../../core/model/id.ts";
import type { SpanMs } from "../../../core/model/time.ts";
import { initialSnapshot } from "./capture.ts";
import { schema } from "./shared-table.ts";

type Query = <R extends object>(text: string, values: readonly unknown[]) => Promise<readonly R[]>;

/** The retention of losing versions. Those that await a decision are kept until it is made. */
const lostKeptMs: SpanMs = 30 * 86_400_000;
/** The minimum retention of tombstones. */
const tombstonesKeptMs: SpanMs = 7 * 86_400_000;
/** How long the log is retained for an unreachable region, so that it cannot fill the disk. */
const logKeptMs: SpanMs = 86_400_000;
const batchRows = 10_000;
/** Limits how long pruning delays other work. */
const timeBudgetMs: SpanMs = 2000;

/** `regions` lists the other regions. */
export async function pruneHistory(query: Query, regions: readonly RegionName[]): Promise<void> {
  const until = performance.now() + timeBudgetMs;
  const remove = async (table: string, condition: string, values: readonly unknown[]) => {
    for (let count = batchRows; count === batchRows && performance.now() < until; ) {
      const [done] = await query<{ readonly count: number }>(
        `with done as (
          delete from ${schema}.${table} where ctid = any (array(select ctid from ${schema}.${table} where ${condition} limit ${batchRows})) returning 1
        ) select count(*)::integer as count from done`,
        values,
      );
      count = done?.count ?? 0;
    }
  };
  const readers = `from ${schema}.readers where region = any ($1)`;
  const hasRead = "pg_snapshot_xmax(read) > '1'::xid8";
  await query(
    `update ${schema}.readers set read = '${initialSnapshot}' where ${hasRead} and at < now() - $1 * interval '1 ms'`,
    [logKeptMs],
  );
  // A region without a read position starts with a full copy.
  const read = `coalesce(min(pg_snapshot_xmin(read)), pg_snapshot_xmin(pg_current_snapshot()))`;
  await remove("log", `xid < (select ${read} ${readers} and ${hasRead})`, [regions]);
  const removals = "case when count(*) = $2 then min(pg_snapshot_xmin(removals)) end";
  const old = `(state->'seen'->>0)::bigint < (${schema}.tick() - $3::bigint * 100) * ${perTick}`;
  await remove("gone", `xid < (select ${removals} ${readers}) and ${old}`, [
    ...[regions, regions.length, tombstonesKeptMs],
  ]);
  const isDecided = "(rule <> 'keep-both' or settled <> '')";
  await remove("lost", `at < now() - $1 * interval '1 ms' and ${isDecided}`, [lostKeptMs]);
}
