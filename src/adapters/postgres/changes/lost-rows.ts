/**
 * Saves the rows of lost transactions as an SQL script that reinserts them, while the rejoining member still has them.
 *
 * - Only pages that the diverged WAL refers to are read, so a large table takes no longer than a small one.
 * - The script overwrites nothing on the primary. It lists rows with key conflicts for an operator to resolve.
 * - The script advances sequences past the inserted rows, so that new rows do not reuse their keys.
 * - A failure here does not delay the rejoin, because the saved WAL contains every change.
 */
import { open } from "node:fs/promises";
import { join } from "node:path";
import type { OsUser } from "../server/os-user.ts";
import { quoteBody, quoteIdentifier, quoteText } from "../server/quote.ts";
import type { Session } from "../server/session.ts";

export interface ChangedTable {
  readonly id: number;
  /** The quoted, schema-qualified table name. */
  readonly path: string;
  /** The pages that the lost transactions modified. */
  readonly pages: ReadonlySet<number>;
}

interface Column {
  readonly name: string;
  readonly type: string;
  readonly notNull: boolean;
  readonly isKey: boolean;
}

const pagesPerQuery = 10;
const queryTimeoutMs = 10_000;
const bytesMax = 2 ** 28;
/** The most sequence values to skip with `nextval`, which takes a few seconds. */
const skippedMax = 10_000_000;

const columnsQuery = `
  select attname as name, format_type(atttypid, atttypmod) as type, attnotnull as "notNull", coalesce(attnum = any(indkey), false) as "isKey"
  from pg_attribute left join pg_index on indrelid = attrelid and indisprimary
  where attrelid = $1::oid and attnum > 0 and not attisdropped and attgenerated = '' order by attnum`;

const foreignKeysQuery = `select conrelid::int8::float8 as "from", confrelid::int8::float8 as "to" from pg_constraint where contype = 'f' and conrelid = any($1::oid[])`;

/**
 * Finds functions of non-superusers in a table's indexes and statistics. The planner evaluates constant parts of index and statistics
 * expressions, with the rights of the session (SQL-3).
 */
const userCodeQuery = `
  select from pg_depend as d
    left join pg_operator as o on d.refclassid = 'pg_operator'::regclass and o.oid = d.refobjid
    join pg_proc as p on p.oid = case when d.refclassid = 'pg_proc'::regclass then d.refobjid else o.oprcode::oid end
    join pg_roles as r on r.oid = p.proowner and not r.rolsuper
  where (d.classid, d.objid) in (
    select 'pg_class'::regclass::oid, indexrelid from pg_index where indrelid = $1::oid
    union all select 'pg_statistic_ext'::regclass::oid, oid from pg_statistic_ext where stxrelid = $1::oid)`;

/**
 * Resolves with the number of saved rows. `until` is a CLOCK_MONOTONIC deadline: rows that are not read by then are omitted,
 * with a note in the file.
 */
export async function saveLostRows(
  session: Session,
  tables: readonly ChangedTable[],
  transactions: readonly number[],
  output: { readonly path: string; readonly account: OsUser; readonly until: number },
): Promise<number> {
  const file = await open(output.path, "wx", 0o600);
  let rows = 0;
  let bytes = 0;
  const write = async (text: string) => {
    bytes += Buffer.byteLength(text);
    await file.write(text);
  };
  try {
    if (output.account.switches) await file.chown(output.account.uid, output.account.gid);
    await write(
      `-- Rows that this member had and the next primary lacked. Some may never have been acknowledged.\n-- As a role that may write these tables: psql "$DATABASE_URL" -f THIS-FILE\n-- Existing rows are not changed: rows whose key is taken are listed. Rows that were deleted are not in here.\nbegin;\n`,
    );
    const foreignKeys = await session.query<{ from: number; to: number }>(
      foreignKeysQuery,
      [tables.map(({ id }) => id)],
      queryTimeoutMs,
    );
    for (const [number, table] of parentsFirst(tables, foreignKeys).entries()) {
      const columns = await session.query<Column>(columnsQuery, [table.id], queryTimeoutMs);
      const names = columns.map(({ name }) => quoteIdentifier(name));
      if (names.length === 0) continue;
      if ((await session.query(userCodeQuery, [table.id], queryTimeoutMs)).length > 0) {
        await write(
          `\n${omittedRowsComment(table)}-- An index or statistics object of it calls a user's function, which a superuser must not run.\n`,
        );
        continue;
      }
      const tempTable = `lost_${number + 1}`;
      await write(
        `\n${createIfMissingSql(table.path, columns)}\ncreate temp table ${tempTable} (like ${table.path}) on commit drop;\n`,
      );
      const pages = [...table.pages].sort((a, b) => a - b);
      for (let at = 0; at < pages.length; at += pagesPerQuery) {
        if (output.until < performance.now() || bytesMax < bytes) {
          await write(omittedRowsComment(table));
          break;
        }
        // `format` uses the type's output function. A cast to text could be a user's function.
        const found = await session.query<{ line: string }>(
          `select ${names.map((name) => `format('%L', ${name})`).join(" || ', ' || ")} as line from only ${table.path}
           where xmin = any($1::xid[]) and ctid = any(array(select format('(%s,%s)', page, place)::tid
             from unnest($2::int8[]) as page, generate_series(1, current_setting('block_size')::int / 28) as place))`,
          [transactions, pages.slice(at, at + pagesPerQuery)],
          queryTimeoutMs,
        );
        if (found.length === 0) continue;
        rows += found.length;
        const lines = found.map(({ line }) => `  (${line})`).join(",\n");
        await write(`insert into ${tempTable} (${names.join(", ")}) values\n${lines};\n`);
      }
      await write(insertSql(table.path, tempTable, names, columns));
      for (const { name, type } of columns)
        if (/^(smallint|integer|bigint)$/.test(type))
          await write(advanceSequenceSql(table.path, tempTable, name));
    }
    await write("\ncommit;\n");
    await file.sync();
    return rows;
  } finally {
    await file.close();
  }
}

/** A line break in the table's name would end the comment. */
const omittedRowsComment = ({ path }: ChangedTable) =>
  `-- ${path.replace(/[\r\n]/g, " ")} has more rows, which are only in the WAL beside this file.\n`;

/** Creates the table if the primary lacks it, because its CREATE TABLE may have been lost too. */
function createIfMissingSql(path: string, columns: readonly Column[]): string {
  const keys = columns.filter(({ isKey }) => isKey).map(({ name }) => quoteIdentifier(name));
  const parts = columns.map(
    ({ name, type, notNull }) => `${quoteIdentifier(name)} ${type}${notNull ? " not null" : ""}`,
  );
  if (keys.length > 0) parts.push(`primary key (${keys.join(", ")})`);
  return `do ${quoteBody(`begin if to_regclass(${quoteText(path)}) is null then create table ${path} (${parts.join(", ")}); end if; end`)};`;
}

function insertSql(
  path: string,
  tempTable: string,
  names: readonly string[],
  columns: readonly Column[],
): string {
  const list = names.join(", ");
  const insert = `insert into ${path} (${list}) overriding system value select ${list} from ${tempTable} on conflict do nothing;\n`;
  const keys = columns.filter(({ isKey }) => isKey).map(({ name }) => quoteIdentifier(name));
  if (keys.length === 0) return insert;
  const columnsOf = (alias: string) => names.map((name) => `${alias}.${name}`).join(", ");
  return `${insert}select ${quoteText(path)} as "has another row for this key", l.* from ${tempTable} l join ${path} r on ${keys
    .map((key) => `r.${key} = l.${key}`)
    .join(" and ")} where row(${columnsOf("r")})::text <> row(${columnsOf("l")})::text;\n`;
}

/** Advances the column's sequence with `nextval`, because `setval` could move it backwards while other sessions use it. */
function advanceSequenceSql(path: string, tempTable: string, column: string): string {
  return `do ${quoteBody(`declare s regclass := pg_get_serial_sequence(${quoteText(path)}, ${quoteText(column)}); n numeric; begin
  select ((select max(l.${quoteIdentifier(column)}) from ${tempTable} l)::numeric - nextval(s)) / seqincrement into n from pg_sequence where seqrelid = s and seqincrement > 0;
  if n > ${skippedMax} then raise program_limit_exceeded; end if;
  perform nextval(s) from generate_series(1, ceil(n));
exception when insufficient_privilege or program_limit_exceeded or sequence_generator_limit_exceeded then
  raise warning 'sequence % may be behind the entered rows: move it with setval, as its owner', s;
end`)};\n`;
}

/** Sorts tables so that each follows the tables that its foreign keys reference. */
function parentsFirst(
  tables: readonly ChangedTable[],
  foreignKeys: readonly { readonly from: number; readonly to: number }[],
): readonly ChangedTable[] {
  const sorted: ChangedTable[] = [];
  const seen = new Set<number>();
  const visit = (table: ChangedTable) => {
    if (seen.has(table.id)) return;
    seen.add(table.id);
    for (const { from, to } of foreignKeys)
      if (from === table.id) for (const parent of tables.filter(({ id }) => id === to)) visit(parent);
    sorted.push(table);
  };
  for (const table of tables) visit(table);
  return sorted;
}

/** Escapes the database name, which may contain characters that are invalid in file names. */
export function rowsFileOf(directory: string, database: string): string {
  return join(directory, `${encodeURIComponent(database).replaceAll("*", "%2A")}.sql`);
}
