/** Describes an active-active table, and builds the SQL that converts its values to and from text. */
import { createHash } from "node:crypto";
import { isWholeRow, partOf } from "../../../core/active-active/rule.ts";
import type { TableRule } from "../../../core/model/database/active-active.ts";
import { quoteIdentifier, quoteText } from "../server/quote.ts";

export interface SharedTable {
  /** The name as in the topology, including its schema. */
  readonly name: string;
  /** The name as a SQL identifier. */
  readonly sql: string;
  readonly key: readonly SharedColumn[];
  /** All columns except the key, generated columns and the state column. */
  readonly columns: readonly SharedColumn[];
  readonly rule: TableRule;
  /** Changes whenever a column is added or dropped (`hasKnownColumns`). If omitted, the check is skipped. */
  readonly shape?: number;
  /** Identifies the schema changes that have affected its rows. Rows travel only between regions that have applied the same ones. */
  readonly history?: string;
}

export interface SharedColumn {
  readonly name: string;
  /** The type's name for a cast. */
  readonly type: string;
  /** The element type of an array, or null. */
  readonly element: string | null;
}

export type Query = <R extends object>(text: string, values: readonly unknown[]) => Promise<readonly R[]>;

/** Settings that make every session format a value identically. */
export const textSettings = {
  datestyle: "ISO",
  intervalstyle: "postgres",
  timezone: "UTC",
  extra_float_digits: "1",
  bytea_output: "hex",
} as const;

export const schema = "holdfast_shared";
/** `shop.carts`, or `carts` in the schema `public`. */
export function displayNameOf(name: string): readonly [schema: string, table: string] {
  const dot = name.indexOf(".");
  return dot < 0 ? ["public", name] : [name.slice(0, dot), name.slice(dot + 1)];
}
/** The column that Holdfast adds to each table, for the row's version vector and per-column state. */
export const stateColumn = "holdfast";
/** Set on a table's row trigger while the table has other columns than the trigger was written for. */
export const staleSetting = "holdfast.stale";
/** A region counts as writing a table for this long after its last change. */
export const activeMs = 60_000;
/** Begins the statement of a schema change that rows need not wait for, such as an index. */
export const rowsUnaffected = "/* rows unaffected */ ";

const kindOf = ({ rule }: SharedTable, { name }: SharedColumn) =>
  Object.hasOwn(rule.columns, name) ? rule.columns[name] : undefined;

export const columnsOfKind = (table: SharedTable, kind: "counter" | "set" | "larger") =>
  table.columns.filter((column) => kindOf(table, column) === kind);

/** Part -> its columns, without those that have a rule of their own. */
export function registersOf(table: SharedTable): ReadonlyMap<string, readonly SharedColumn[]> {
  const plain = table.columns.filter((column) => kindOf(table, column) === undefined);
  return Map.groupBy(plain, ({ name }) => partOf(table.rule, name));
}

/** The name of a function of this table: PostgreSQL cuts names at 63 bytes. */
export const functionFor = ({ name }: SharedTable, purpose: string) =>
  `${schema}.${quoteIdentifier(`${purpose}_${createHash("sha256").update(name).digest("hex").slice(0, 12)}`)}`;

/** The key of a row as JSON, in the table `alias`. */
export const keyOf = ({ key }: SharedTable, alias: string) =>
  `jsonb_build_array(${key.map(({ name }) => `${alias}.${quoteIdentifier(name)}::text`).join(", ")})`;

/** Whether the row of `alias` has the key in the JSON `json`. The index of the primary key serves it. */
export const hasKey = ({ key }: SharedTable, alias: string, json: string) =>
  key
    .map(
      ({ name, type }, at) =>
        `${alias}.${quoteIdentifier(name)} operator(pg_catalog.=) (${json}->>${at})::${type}`,
    )
    .join(" and ");

function textOf(table: SharedTable, column: SharedColumn, alias: string): string {
  const value = `${alias}.${quoteIdentifier(column.name)}`;
  switch (kindOf(table, column)) {
    case "counter":
      return `trim_scale(coalesce(${value}, 0)::numeric)::text`;
    case "set":
      return `to_json(array(select e::text from unnest(${value}) e where e is not null order by e::text collate "C"))::text`;
    default:
      return `${value}::text`;
  }
}

/** All columns as one JSON object of texts. */
export function valuesOf(table: SharedTable, alias: string): string {
  const pairs = table.columns.map((column) => `${quoteText(column.name)}, ${textOf(table, column, alias)}`);
  // A PostgreSQL function accepts at most 100 arguments.
  const pieces = Array.from({ length: Math.ceil(pairs.length / 40) }, (_, at) =>
    pairs.slice(40 * at, 40 * at + 40),
  );
  if (pieces.length < 2) return `json_build_object(${pairs.join(", ")})`;
  return `(${pieces.map((piece) => `jsonb_build_object(${piece.join(", ")})`).join(" || ")})::json`;
}

/** The value that a column gets from the JSON object `json`. */
export function valueFrom(table: SharedTable, column: SharedColumn, json: string): string {
  // With an untyped name, a user's operator could match better.
  const text = `(${json}->>${quoteText(column.name)}::text)`;
  if (kindOf(table, column) !== "set") return `${text}::${column.type}`;
  return `array(select e::${column.element} from json_array_elements_text(${text}::json) e)`;
}

/** SQL for a row's state, with a default for rows that predate replication. */
export function stateOf(table: SharedTable, alias: string): string {
  const own = `${alias}.${stateColumn}`;
  if (isWholeRow(table.rule)) return `coalesce(${own}, '{"seen": []}')`;
  const shares = columnsOfKind(table, "counter").map(
    (column) => `${quoteText(column.name)}, jsonb_build_object('0', ${textOf(table, column, alias)})`,
  );
  const members = columnsOfKind(table, "set").map(
    ({ name }) =>
      `${quoteText(name)}, (select coalesce(jsonb_object_agg(e::text, jsonb '[0]'), '{}') from unnest(${alias}.${quoteIdentifier(name)}) e where e is not null)`,
  );
  const initialState = `jsonb_build_object('seen', jsonb '[]', 'shares', jsonb_build_object(${shares.join(", ")}), 'members', jsonb_build_object(${members.join(", ")}))`;
  return `coalesce(${own}, ${initialState})`;
}

export const hasColumnRules = ({ rule }: SharedTable) => !isWholeRow(rule);

/** SQL for `SharedTable.history`. */
export const historyOf = (
  name: string,
) => `(select coalesce(sum(hashtextextended(id collate "C", 0)), 0)::text from ${schema}.alterations
  where tab = ${name} and is_made and not starts_with(statement, ${quoteText(rowsUnaffected)}))`;

/**
 * Whether the table's columns still match the cached definition. Otherwise a row that lacks a new column
 * would be considered complete.
 */
export const hasKnownColumns = ({ name, sql, shape, history = "0" }: SharedTable): string =>
  shape === undefined
    ? "true"
    : `((select sum(a.attnum) from pg_attribute a where a.attrelid = ${quoteText(sql)}::regclass and a.attnum > 0 and not a.attisdropped) = ${shape}
      and ${historyOf(quoteText(name))} = ${quoteText(history)})`;

/** A row travels as one JSON value. With `bytea` that takes twice the size, and PostgreSQL's jsonb ends at 256 MB. */
export const rowMaxBytes = 64 * 2 ** 20;
/** Larger rows are read and written one at a time. */
export const largeRowBytes = 128 * 2 ** 10;

const smallType =
  /^(smallint|integer|bigint|real|double precision|boolean|uuid|date|interval|time(stamp)?(\(\d\))? with(out)? time zone|(numeric|character( varying)?)\(\d{1,3}(,\d+)?\))$/;

/**
 * SQL for the approximate size of the row of `alias`, without reading out-of-line values. Returns null if
 * rows are always small.
 */
export function bytesOf({ columns }: SharedTable, alias: string): string | null {
  const sizes = columns
    .filter(({ type }) => !smallType.test(type))
    .map(({ name, type }) => {
      const size = /^(text|bytea|character varying(\(\d+\))?)$/.test(type)
        ? "octet_length"
        : "pg_column_size";
      return `coalesce(${size}(${alias}.${quoteIdentifier(name)})::bigint, 0)`;
    });
  return sizes.length === 0 ? null : `(${sizes.join(" + ")})`;
}
