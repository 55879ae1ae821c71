/** Removes what no region needs any more: changes that all have read, old removals, and old versions that lost. */
import { perTick } from "../../../core/active-active/version.ts";
import type { RegionName } from "../../../core/model/id.ts";
import type { SpanMs } from "../../../core/model/time.ts";
import { initialSnapshot } from "./capture.ts";
import { schema } from "./shared-table.ts";

type Query = <R extends object>(text: string, values: readonly unknown[]) => Promise<readonly R[]>;

/** For so long a version that lost is kept, and one that waits for a decision until somebody makes it. */
const lostKeptMs: SpanMs = 30 * 86_400_000;
/** For so long a removal is remembered at least. */
const removalsKeptMs: SpanMs = 7 * 86_400_000;
/** For so long the log waits for a region that is away. It would fill the disk. */
const logKeptMs: SpanMs = 86_400_000;
const forgottenAtOnce = 10_000;
/** For so long the rest waits while much is to be forgotten. */
const forgetWithinMs: SpanMs = 2000;

/** `regions`: the others. */
export async function pruneHistory(query: Query, regions: readonly RegionName[]): Promise<void> {
  const until = performance.now() + forgetWithinMs;
  const remove = async (table: string, which: string, values: readonly unknown[]) => {
    for (let count = forgottenAtOnce; count === forgottenAtOnce && performance.now() < until; ) {
      const [done] = await query<{ readonly count: number }>(
        `with done as (
          delete from ${schema}.${table} where ctid = any (array(select ctid from ${schema}.${table} where ${which} limit ${forgottenAtOnce})) returning 1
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
  // Whoever has not read it begins with all rows.
  const read = `coalesce(min(pg_snapshot_xmin(read)), pg_snapshot_xmin(pg_current_snapshot()))`;
  await remove("log", `xid < (select ${read} ${readers} and ${hasRead})`, [regions]);
  const removals = "case when count(*) = $2 then min(pg_snapshot_xmin(removals)) end";
  const old = `(state->'seen'->>0)::bigint < (${schema}.tick() - $3::bigint * 100) * ${perTick}`;
  await remove("gone", `xid < (select ${removals} ${readers}) and ${old}`, [
    ...[regions, regions.length, removalsKeptMs],
  ]);
  const isDecided = "(rule <> 'keep-both' or settled <> '')";
  await remove("lost", `at < now() - $1 * interval '1 ms' and ${isDecided}`, [lostKeptMs]);
}
