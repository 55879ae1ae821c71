/**
 * Reads a region's change log.
 *
 * Transactions can commit out of ID order, so a reader's cursor is a snapshot instead of a number. The next
 * read returns the changes that were not visible in it.
 */
import { mergeRows, type Row } from "../../../core/active-active/row.ts";
import { withOwnShares } from "../../../core/active-active/write.ts";
import type { TableRule } from "../../../core/model/database/active-active.ts";
import { quoteBody, quoteIdentifier, quoteText } from "../server/quote.ts";
import {
  bytesOf,
  hasKey,
  hasKnownColumns,
  keyOf,
  largeRowBytes,
  type SharedTable,
  schema,
  stateOf,
  valuesOf,
} from "./shared-table.ts";

/** A reader's position in the change log. */
export interface Cursor {
  /** Every change that is visible in this snapshot has been read. */
  readonly read: string;
  /** A partly read snapshot, if any. Its entries up to `xid` and `number` have been read. */
  readonly reading: string | null;
  readonly xid: string;
  readonly number: string;
}

/** A row as its source region sent it. */
export interface SentRow {
  /** Its key, as JSON. */
  readonly key: string;
  readonly row: Row;
}

export interface FoundRow {
  readonly is_gone: boolean;
  readonly key: string;
  readonly state: Partial<Row> & Pick<Row, "seen">;
  readonly values: Row["values"];
}

/** `values` is null for a large row, which must be read separately (`rowsWithKeys`). */
export type ListedRow = Omit<FoundRow, "values"> & { readonly values: FoundRow["values"] | null };

/** `place` is the table's index, or -1 for the row that carries the new cursor. */
export type ChangedRow = ListedRow & { readonly place: number | null };

const entriesMax = 1000;
/** The limit on keys per read. It is exceeded only by keys that one statement changed. */
const rowsMax = 1000;

export const cursorAt = (snapshot: string): Cursor => ({
  read: snapshot,
  reading: null,
  xid: "0",
  number: "0",
});

export function rowOf({ is_gone, state, values }: Pick<FoundRow, "is_gone" | "state" | "values">): Row {
  const { seen, at = {}, shares = {}, members = {} } = state;
  return { seen, at, shares, members, isGone: is_gone, values };
}

/**
 * Creates a temporary function that waits for changes and returns them. PostgreSQL plans it once; replanning
 * the query used more CPU than users' writes.
 */
export function changesFunction(tables: readonly SharedTable[]): string {
  const entries = (which: string) => `
    (select * from ${schema}.log where ${which} and (xid, number) > (after_xid, after_number)
      and pg_visible_in_snapshot(xid, (select snapshot from now_reading)) order by xid, number limit ${entriesMax})`;
  return `create or replace function pg_temp.holdfast_changes(
    known pg_snapshot, reading pg_snapshot, after_xid xid8, after_number bigint, at_most interval
  ) returns table (place integer, is_gone boolean, key text, state jsonb, "values" json) language plpgsql volatile as ${quoteBody(`
  #variable_conflict use_column
  begin
  perform ${schema}.await(known, at_most);
  return query with now_reading as materialized (
    select coalesce(reading, pg_current_snapshot()) as snapshot
  ), entries as materialized (
    select *, sum(jsonb_array_length(keys)) over (order by xid, number) - jsonb_array_length(keys) as before from (
      ${entries("xid = any (array(select pg_snapshot_xip(known)))")} union all ${entries("xid >= pg_snapshot_xmax(known)")}
    ) both_kinds order by xid, number limit ${entriesMax}
  ), taken as materialized (
    select * from entries where before < ${rowsMax}
  ), wanted as materialized (
    select distinct e.tab, k.key from taken e, jsonb_array_elements(e.keys) k (key)
  ) ${rowsOfWanted(tables)}
    union all select -1, (select count(*) from entries) < ${entriesMax} and not exists (select from entries where before >= ${rowsMax}),
      null, null, json_build_object('reading', (select snapshot::text from now_reading),
        'xid', (select xid::text from taken order by xid desc, number desc limit 1),
        'number', (select number::text from taken order by xid desc, number desc limit 1),
        'behind', (select extract(epoch from clock_timestamp() - max(at)) * 1000 from taken));
  end `)}`;
}

/** The session must have run `changesFunction` first. */
export const changesSince = ({ read, reading, xid, number }: Cursor, waitMs: number) => ({
  name: "changes",
  text: "select * from pg_temp.holdfast_changes($1::pg_snapshot, $2::pg_snapshot, $3::xid8, $4::bigint, $5::interval)",
  values: [read, reading, xid, number, `${Math.round(waitMs)} ms`],
});

/** A thousand large rows would not fit into memory. */
function smallValuesOf(table: SharedTable): string {
  const bytes = bytesOf(table, "r");
  return bytes
    ? `case when ${bytes} <= ${largeRowBytes} then ${valuesOf(table, "r")} end`
    : valuesOf(table, "r");
}
const smallTombstone = `case when pg_column_size(g.row) <= ${largeRowBytes / 100} or octet_length(g.row::text) <= ${largeRowBytes} then g.row end`;

/** Rows and tombstones of the keys in `wanted (tab, key)`. */
function rowsOfWanted(tables: readonly SharedTable[], withLarge = false): string {
  const selectTable = (table: SharedTable, at: number) => `
    select ${at} as place, false as is_gone, w.key::text, r.state, r.values from wanted w cross join lateral (
      select ${stateOf(table, "r")} as state, ${withLarge ? valuesOf(table, "r") : smallValuesOf(table)} as values from ${table.sql} r where ${hasKey(table, "r", "w.key")} limit 1
    ) r where ${hasKnownColumns(table)} and w.tab = ${quoteText(table.name)} union all`;
  return `${tables.map(selectTable).join("")}
    select ${tableNumbers(tables, "g.tab")}, true, g.key, g.state, ${withLarge ? "g.row" : smallTombstone} from wanted w join ${schema}.gone g on g.tab = w.tab and g.key = w.key::text`;
}

/** The rows with the keys of the JSON array $1. */
export const rowsWithKeys = (table: SharedTable) =>
  `with wanted as materialized (select ${quoteText(table.name)}::text as tab, key from jsonb_array_elements($1::jsonb) key) ${rowsOfWanted([table], true)}`;

const pageRows = 500;

/** Selects a page of rows in key order, after the JSON key $1. Null starts at the first row. */
export function pageOf(table: SharedTable): string {
  const columns = table.key.map(({ name }) => `r.${quoteIdentifier(name)}`).join(", ");
  const after = table.key.map(({ type }, at) => `($1::jsonb->>${at})::${type}`).join(", ");
  return `select 0 as place, false as is_gone, ${keyOf(table, "r")}::text as key, ${stateOf(table, "r")} as state, ${smallValuesOf(table)} as values
    from ${table.sql} r where ${hasKnownColumns(table)} and ($1::jsonb is null or (${columns}) > (${after})) order by ${columns} limit ${pageRows}`;
}

/** Selects a page of tombstones, ordered by the text of their keys. */
export const tombstonesPage = `select 0 as place, true as is_gone, key, state, ${smallTombstone} as values
  from ${schema}.gone g where tab = $1 and key > coalesce($2, '') order by key limit ${pageRows}`;

const tableNumbers = (tables: readonly SharedTable[], tab: string) =>
  `array_position(array[${tables.map(({ name }) => quoteText(name)).join(", ")}]::text[], ${tab}) - 1`;

export interface Changes {
  /** In the order of `tables`. */
  readonly rows: readonly (readonly SentRow[])[];
  /** The keys of large rows, in the order of `tables`. */
  readonly large: readonly (readonly string[])[];
  readonly next: Cursor;
  readonly isEmpty: boolean;
  /** The age of the last change read, or 0 if the reader has caught up. */
  readonly behindMs: number;
}

/** `region` is the source region's number. */
export function sentRows(rule: TableRule, region: number, found: readonly FoundRow[]): readonly SentRow[] {
  const rows = new Map<string, SentRow>();
  for (const one of found) {
    const { key } = one;
    const row = withOwnShares(rule, rowOf(one), region);
    // A reinserted row can appear along with its tombstone.
    const other = rows.get(key)?.row;
    rows.set(key, { key, row: other ? mergeRows(rule, other, row).row : row });
  }
  return [...rows.values()];
}

/** Separates complete rows from the keys of large rows. */
export function splitBySize(listed: readonly ListedRow[]) {
  const large = new Set(listed.filter(({ values }) => values === null).map(({ key }) => key));
  return { small: listed.filter((one): one is FoundRow => !large.has(one.key)), large: [...large] };
}

/** Parses the result of `changesSince`. `region` is the source region's number. */
export function readChanges(
  tables: readonly SharedTable[],
  region: number,
  found: readonly ChangedRow[],
  cursor: Cursor,
): Changes {
  const end = found.find(({ place }) => place === -1);
  if (!end) throw new Error("the response to the query for changes is incomplete");
  const { reading, xid, number, behind } = end.values as Record<
    "reading" | "xid" | "number" | "behind",
    string
  >;
  const sized = tables.map((_, at) => splitBySize(found.filter(({ place }) => place === at)));
  const rows = tables.map(({ rule }, at) => sentRows(rule, region, sized[at]?.small ?? []));
  const next = end.is_gone ? cursorAt(reading) : { read: cursor.read, reading, xid, number };
  return {
    rows,
    large: sized.map(({ large }) => large),
    next,
    isEmpty: xid === null,
    behindMs: end.is_gone ? 0 : Number(behind ?? 0),
  };
}
