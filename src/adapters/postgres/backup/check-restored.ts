/** Verifies a restored server, whether it came from a backup directory or from an archive. */
import { DatabaseError } from "pg";
import type { BackupDamage } from "../../../core/model/database/backup.ts";
import { quoteIdentifier } from "../server/quote.ts";
import { checkPages } from "./page-checksum.ts";
import { createReader, readerRole } from "./reader.ts";
import type { ScratchServer } from "./scratch-server.ts";

/** Counting the rows of a table or checking an index takes long, and how long is unknown in advance. */
const statementTimeoutMs = 6 * 3_600_000;
const tablesShownMax = 1000;

/** Reads every table, checks it and its B-tree indexes, stops the server and checks every page. Paths of damages are relative to `dataDir`. */
export async function checkRestored(server: ScratchServer, dataDir: string, signal: AbortSignal) {
  const { hasChecksums, damages, ...counts } = await readTables(server, signal);
  // The index check needs a readable catalogue.
  const found = damages.length > 0 ? damages : await checkRelations(server, signal);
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
  /** Returns no rows if the query fails, and records that as a damage. Only a query of the reader runs users' code. */
  const ask = async <Column extends string>(
    what: string,
    database: string,
    text: string,
    user?: typeof readerRole,
  ) => {
    try {
      return await server.ask<Column>(database, text, statementTimeoutMs, signal, user);
    } catch (error) {
      requireVerdict(error, signal);
      if (user === undefined || isCorruption(error))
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
 * Rethrows an error that says nothing about the data: a timeout or a lost connection, a lack of memory or space (class 53), a process that
 * was ended (57), or a library that this host cannot load (PostgreSQL's `dfmgr.c`).
 */
function requireVerdict(error: unknown, signal: AbortSignal): asserts error is DatabaseError {
  signal.throwIfAborted();
  if (!(error instanceof DatabaseError) || /^5[37]/.test(error.code ?? "") || error.file === "dfmgr.c")
    throw error;
}

/**
 * PostgreSQL reports corrupt data as an internal error (class XX), and a missing file as an I/O error (58). Other errors come from an
 * index's expression or key that this session cannot compute: a SQL function may call another one that is only on the application's search
 * path. The structure of the table and of the index is checked without it.
 */
const isCorruption = ({ code = "" }: DatabaseError) => /^(XX|58)/.test(code);

/**
 * amcheck's functions. `bt_index_check` switches to the table's owner itself. The extension may be installed in a schema that a user
 * controls, so they are declared again in `pg_catalog` of the copy.
 */
const createChecks = `set session_replication_role = replica;
  create function pg_catalog.holdfast_check_index(regclass, heapallindexed boolean) returns void
    strict language c as '$libdir/amcheck', 'bt_index_check';
  create function pg_catalog.holdfast_check_table(regclass, on_error_stop boolean, check_toast boolean, skip text, bigint, bigint,
    out blkno bigint, out offnum integer, out attnum integer, out msg text) returns setof record
    language c as '$libdir/amcheck', 'verify_heapam'`;

/**
 * One statement for each table and index, which returns a row or fails if that is damaged.
 *
 * `heapallindexed` looks up every row of the table in the index, and so finds deleted rows that have come back. It is off for an index that
 * calls a user's function or casts through text: either may depend on a setting, such as the time zone or `bytea_output`, and would then
 * compute other keys in the copy.
 */
const checksQuery = `select format('select %s::regclass::text || '': '' || msg as problem
    from holdfast_check_table(%1$s, true, true, ''none'', null, null) limit 1', c.oid) as statement
  from pg_class c join pg_am a on a.oid = relam where amname = 'heap' and relkind in ('r', 'm') and relpersistence = 'p'
  union all
  select format('select null as problem where holdfast_check_index(%s, %L) is null', c.oid, concat(indexprs, indpred) !~ 'COERCEVIAIO' and not exists (
    select from pg_depend where classid = 'pg_class'::regclass and objid = c.oid
      and refclassid in ('pg_proc'::regclass, 'pg_operator'::regclass)))
  from pg_index i join pg_class c on c.oid = indexrelid join pg_am a on a.oid = relam
  where amname = 'btree' and relkind = 'i' and relpersistence = 'p' and indisready and indisvalid`;

/** Runs only if the PostgreSQL installation includes `amcheck`. Each relation has its own time limit. */
async function checkRelations(server: ScratchServer, signal: AbortSignal): Promise<readonly BackupDamage[]> {
  const ask = <Column extends string>(database: string, text: string) =>
    server.ask<Column>(database, text, statementTimeoutMs, signal);
  const [installed] = await ask("postgres", "select from pg_available_extensions where name = 'amcheck'");
  if (!installed) return [];
  const found: BackupDamage[] = [];
  for (const { datname: database } of await ask<"datname">("postgres", databasesQuery)) {
    await ask(database, createChecks);
    using session = server.connect(database, signal);
    for (const { statement } of await ask<"statement">(database, checksQuery)) {
      const rows = await session.ask<"problem">(statement, statementTimeoutMs).catch((error: unknown) => {
        requireVerdict(error, signal);
        return isCorruption(error) ? [{ problem: error.message }] : [];
      });
      for (const { problem } of rows) found.push({ file: "", because: `${database}: ${problem}` });
    }
  }
  return found;
}
