/**
 * Lets autovacuum learn again which tables need it. Its counts of dead rows are not replicated, so on a new primary a bloated table
 * would wait until it has as many dead rows again. ANALYZE estimates them. As in autovacuum, it runs a table's expressions as the
 * table's owner (SQL-3), and gives way to any session that waits for it.
 */
import { setTimeout as sleep } from "node:timers/promises";
import type { SpanMs } from "../../../core/model/time.ts";
import { requireHoldfastSchema } from "../server/schema-owner.ts";
import type { Server } from "../server/server.ts";
import type { Session } from "../server/session.ts";

const sessionName = "holdfast-analyze";
const queryTimeoutMs: SpanMs = 60_000;
/** A sample has 30,000 pages by default, and 100 times as many with the highest statistics target. */
const analyzeTimeoutMs: SpanMs = 2 * 3_600_000;
const yieldEveryMs: SpanMs = 250;
/** At most 1,000 reads a second. */
const paceSql =
  "set vacuum_cost_delay = 10; set vacuum_cost_limit = 20; set vacuum_cost_page_miss = 2; set vacuum_cost_page_hit = 0";

/** A connection limit of -2 marks a database whose DROP was interrupted. */
const databasesQuery = `${requireHoldfastSchema}
  select datname as name, extract(epoch from at)::float8 as since from pg_database, holdfast.epoch
  where datallowconn and not datistemplate and datconnlimit <> -2 and current_setting('autovacuum')::bool order by 1`;

/**
 * `relpages` dates from the last VACUUM or ANALYZE, so it misses a recent bulk load. The size of the table's first file shows that,
 * and unlike `pg_relation_size` needs no lock.
 */
const pages = `greatest(relpages, (pg_stat_file(pg_relation_filepath(oid), true)).size / current_setting('block_size')::int)`;

/** Bloat in a table below 1 MB does no harm. ANALYZE of a parent would also read its children, which may be foreign tables. */
const isDue = `relkind in ('r', 'm') and relpersistence = 'p' and not relhassubclass and oid <> 'pg_statistic'::regclass and ${pages} >= 128
  and greatest(pg_stat_get_last_analyze_time(oid), pg_stat_get_last_autoanalyze_time(oid), '-infinity') < to_timestamp($1)
  and not exists (select from pg_options_to_table(reloptions) where case option_name when 'autovacuum_enabled' then not option_value::bool end)`;

/** Dropping, renaming or copying a database waits for its sessions without a lock. */
const yieldQuery = `select pg_terminate_backend($1) where exists (select from pg_stat_activity
  where case when wait_event = 'relation' then $1 = any(pg_blocking_pids(pid))
    else state = 'active' and query ~* '\\m(drop|alter|create)\\s+database\\M' end)`;

/** See `Database.countDeadRows`. */
export function countDeadRows(
  server: Server,
  signal: AbortSignal,
): Promise<{ readonly analyzed: number; readonly skipped: number }> {
  return server.withSession(sessionName, undefined, signal, async (monitor) => {
    const counts = { analyzed: 0, skipped: 0 };
    for (const { name, since } of await monitor.query<{ name: string; since: number }>(
      databasesQuery,
      [],
      queryTimeoutMs,
    ))
      await server.withSession(sessionName, name, signal, async (session) => {
        const dueTables = (oid: number | null) => {
          signal.throwIfAborted();
          return session.query<{ oid: number; name: string }>(
            `select oid, oid::regclass::text as name from pg_class where ($2::oid is null or oid = $2) and ${isDue} order by ${pages} desc`,
            [since, oid],
            queryTimeoutMs,
          );
        };
        for (const { oid } of await dueTables(null)) {
          // Autovacuum may have been there first.
          const [table] = await dueTables(oid);
          if (!table) continue;
          await analyze(session, monitor, table.name);
          counts[(await dueTables(oid)).length === 0 ? "analyzed" : "skipped"] += 1;
        }
      });
    return counts;
  });
}

/** A table whose ANALYZE fails stays due. */
async function analyze(session: Session, monitor: Session, quotedName: string): Promise<void> {
  await session.query(paceSql, [], queryTimeoutMs);
  const pid = session.backendPid;
  const finished = session.query(`analyze (skip_locked) ${quotedName}`, [], analyzeTimeoutMs).then(
    () => true,
    () => true,
  );
  let isFinished = false;
  while (!isFinished) {
    isFinished = await Promise.race([finished, sleep(yieldEveryMs, false)]);
    if ((await monitor.query(yieldQuery, [pid], queryTimeoutMs)).length === 0) continue;
    session.drop();
    // The other session goes first.
    return sleep(yieldEveryMs);
  }
}
