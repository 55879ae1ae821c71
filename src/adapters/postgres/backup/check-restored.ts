/** Verifies a restored server, whether it came from a backup directory or from an archive. */
import type { BackupDamage } from "../../../core/model/database/backup.ts";
import { quoteIdentifier } from "../server/quote.ts";
import { checkPages } from "./page-checksum.ts";
import { createReader, readerRole } from "./reader.ts";
import type { ScratchServer } from "./scratch-server.ts";

/** Counting the rows of a table or checking an index takes long, and how long is unknown in advance. */
const statementTimeoutMs = 6 * 3_600_000;
const tablesShownMax = 1000;

/** Reads every table, checks every B-tree index, stops the server and checks every page. Paths of damages are relative to `dataDir`. */
export async function checkRestored(server: ScratchServer, dataDir: string, signal: AbortSignal) {
  const { hasChecksums, damages, ...counts } = await readTables(server, signal);
  // The index check needs a readable catalogue.
  const found = damages.length > 0 ? damages : await checkIndexes(server, signal);
  await server.stop(signal);
  const pages = hasChecksums ? await checkPages(dataDir, signal) : null;
  return { ...counts, pagesChecked: pages?.pages ?? null, damages: [...found, ...(pages?.damages ?? [])] };
}

interface Read {
  readonly hasChecksums: boolean;
  readonly tables: number;
  readonly rows: number;
  readonly rowsOf: Readonly<Record<string, number>>;
  readonly damages: readonly BackupDamage[];
}

/** Reads every row of all user tables in all databases. */
async function readTables(server: ScratchServer, signal: AbortSignal): Promise<Read> {
  const damages: BackupDamage[] = [];
  /** Returns no rows if the query fails, and records that as a damage. */
  const ask = async <Column extends string>(
    what: string,
    database: string,
    text: string,
    user?: typeof readerRole,
  ) => {
    try {
      return await server.ask<Column>(database, text, statementTimeoutMs, signal, user);
    } catch (error) {
      signal.throwIfAborted();
      damages.push({ file: "", because: `${what} cannot be read: ${(error as Error).message}` });
      return [];
    }
  };
  await ask("the list of roles", "postgres", createReader);
  const counts: Record<string, number> = {};
  for (const { datname } of await ask<"datname">("the list of databases", "postgres", databasesQuery))
    for (const { schema, name } of await ask<"schema" | "name">(
      `the catalogue of ${datname}`,
      datname,
      tablesQuery,
    )) {
      const table = `${datname}.${schema}.${name}`;
      // `only`: each child is counted on its own, and a child may be a foreign table.
      const count = `select count(*) as rows from only ${quoteIdentifier(schema)}.${quoteIdentifier(name)}`;
      for (const { rows } of await ask<"rows">(table, datname, count, readerRole))
        counts[table] = Number(rows);
    }
  const [pages] = await ask<"checked">("the list of settings", "postgres", pagesQuery);
  const all = Object.entries(counts);
  return {
    hasChecksums: pages?.checked === "true",
    tables: all.length,
    rows: all.reduce((sum, [, rows]) => sum + rows, 0),
    rowsOf: Object.fromEntries(all.slice(0, tablesShownMax)),
    damages,
  };
}

/** Pages of another size are not checked; no package of PostgreSQL uses one. */
const pagesQuery = `select (current_setting('data_checksums') = 'on' and current_setting('block_size') = '8192'
  and current_setting('segment_size') = '1GB')::text as checked`;
/** -2: a DROP DATABASE was interrupted. */
const databasesQuery = "select datname from pg_database where datallowconn and datconnlimit <> -2 order by 1";
const tablesQuery = `select n.nspname as schema, c.relname as name
  from pg_class c join pg_namespace n on n.oid = c.relnamespace
  where c.relkind in ('r', 'm') and c.relispopulated and c.relpersistence = 'p' and n.nspname !~ '^pg_' and n.nspname <> 'information_schema'
  order by 1, 2`;

/**
 * amcheck's `bt_index_check`, which switches to the table's owner itself. The extension may be installed in a schema that a user controls,
 * so its function is declared again in `pg_catalog` of the copy.
 */
const createIndexCheck = `set session_replication_role = replica;
  create function pg_catalog.holdfast_check_index(regclass) returns void strict language c as '$libdir/amcheck', 'bt_index_check'`;

const indexesPerSession = 50;

/** Runs only if the PostgreSQL installation includes `amcheck`. */
async function checkIndexes(server: ScratchServer, signal: AbortSignal): Promise<readonly BackupDamage[]> {
  const ask = (database: string, text: string) =>
    server.ask<"name">(database, text, statementTimeoutMs, signal);
  const [installed] = await ask(
    "postgres",
    "select name from pg_available_extensions where name = 'amcheck'",
  );
  if (!installed) return [];
  const found: BackupDamage[] = [];
  for (const { datname: database } of await server.ask<"datname">(
    "postgres",
    databasesQuery,
    statementTimeoutMs,
    signal,
  )) {
    await ask(database, createIndexCheck);
    const indexes = await ask(
      database,
      `select c.oid::text as name from pg_index i join pg_class c on c.oid = indexrelid join pg_am a on a.oid = relam
       where amname = 'btree' and relkind = 'i' and relpersistence = 'p' and indisready and indisvalid`,
    );
    const check = (some: typeof indexes) =>
      ask(
        database,
        `select holdfast_check_index(id) from unnest('{${some.map(({ name }) => name)}}'::oid[]) as id`,
      );
    // A session for each index would take longer than most checks. After a failure, each of the batch is checked alone.
    for (let at = 0; at < indexes.length; at += indexesPerSession) {
      const batch = indexes.slice(at, at + indexesPerSession);
      if (await check(batch).catch(() => null)) continue;
      for (const index of batch)
        await check([index]).catch((error: Error) => {
          signal.throwIfAborted();
          found.push({ file: "", because: `${database}: ${error.message}` });
        });
    }
  }
  return found;
}
