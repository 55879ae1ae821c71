/** Finds the rows that contain a drill's markers, in a database with any schema. */

import type pg from "pg";
import { openSession } from "../sql-session.ts";

/** Scanning a larger table would take minutes. */
const tableMaxBytes = 512 * 2 ** 20;
const queryTimeoutMs = 60_000;

/**
 * Generates markers such as `hf3k9n17z`. They are short and lower-case, because services normalize and
 * truncate input.
 */
export function markersOf(run: string): {
  readonly word: (number: number) => string;
  readonly pattern: string;
} {
  return { word: (number) => `hf${run}n${number}z`, pattern: `hf${run}n[0-9]+z` };
}

/** Counts the rows that contain each marker. Rejects if a database does not respond. */
export async function countRows(
  databaseUrls: readonly string[],
  pattern: string,
): Promise<ReadonlyMap<string, number>> {
  const found = new Map<string, number>();
  await withEachDatabase(databaseUrls, async (client) => {
    const { rows: tables } = await client.query<{ name: string }>(
      `select format('%I.%I', n.nspname, c.relname) as name
       from pg_class c join pg_namespace n on n.oid = c.relnamespace
       where c.relkind = 'r' and n.nspname !~ '^(pg_|information_schema$|holdfast$)'
         and pg_relation_size(c.oid) < $1 and has_table_privilege(c.oid, 'select')`,
      [tableMaxBytes],
    );
    for (const { name } of tables) {
      const { rows } = await client.query<{ word: string; rows: number }>(
        `select word, count(*)::int as rows from (
           select distinct t.ctid, m[1] as word from ${name} t, regexp_matches(t::text, $1, 'g') m where t::text ~ $1
         ) as each group by word`,
        [`(${pattern})`],
      );
      for (const { word, rows: count } of rows) found.set(word, (found.get(word) ?? 0) + count);
    }
  });
  return found;
}

/** Tables that PostgreSQL empties with each change of primary. */
export async function unloggedTables(databaseUrls: readonly string[]): Promise<readonly string[]> {
  const found: string[] = [];
  await withEachDatabase(databaseUrls, async (client) => {
    const { rows } = await client.query<{ name: string }>(
      "select oid::regclass::text as name from pg_class where relkind = 'r' and relpersistence = 'u' order by 1",
    );
    found.push(...rows.map(({ name }) => name));
  });
  return found;
}

async function withEachDatabase(
  databaseUrls: readonly string[],
  query: (client: pg.Client) => Promise<void>,
): Promise<void> {
  for (const connectionString of databaseUrls) {
    await using client = await openSession(connectionString, 20_000, queryTimeoutMs);
    await query(client);
  }
}
