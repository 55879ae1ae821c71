/**
 * Anti-entropy: compares a table with another region's by the checksums of key ranges, and fetches rows that
 * differ.
 *
 * - Rows in transit differ briefly, so only a difference that is seen twice is repaired.
 * - The replaced row is saved as a losing version, for operators to review.
 * - Each region repairs only its own rows.
 */
import { mergeRows, type Row, type Values } from "../../../core/active-active/row.ts";
import { defaultPart, partOf } from "../../../core/active-active/rule.ts";
import { groupBy } from "../../../core/model/primitives/group-by.ts";
import type { SpanMs } from "../../../core/model/time.ts";
import { quoteIdentifier } from "../server/quote.ts";
import { type FoundRow, rowsWithKeys, type SentRow, sentRows } from "./changes.ts";
import { keyOf, type Query, type SharedTable, schema, stateOf, valuesOf } from "./shared-table.ts";

const rowsAtOnce = 5000;
const mendedAtOnce = 500;
const againAfterMs: SpanMs = 10_000;

interface Range {
  /** The exclusive lower bound as a JSON key, or null for the first range. */
  readonly after: string | null;
  readonly until: string | null;
}

/** The region whose rows are repaired. */
export interface RepairTarget {
  take(table: SharedTable, rows: readonly SentRow[]): Promise<unknown>;
  number(): number;
  /** Whether replication has caught up, so that lag cannot explain a difference. */
  isCurrent(): boolean;
}

interface Doubt {
  readonly table: string;
  readonly range: Range;
  readonly since: number;
  readonly rows: Differing;
}

export class Comparison {
  readonly #own: RepairTarget;
  /** Table -> the last key that was compared. */
  readonly #after = new Map<string, string | null>();
  readonly #doubted: Doubt[] = [];
  /** How many unexplained differences were repaired. */
  mended = 0;

  constructor(own: RepairTarget) {
    this.#own = own;
  }

  /** Compares the next key range of one table. */
  async step(here: Query, there: Query, tables: readonly SharedTable[], number: number): Promise<void> {
    const [first] = this.#doubted;
    if (first && first.since + againAfterMs < performance.now()) {
      this.#doubted.shift();
      const table = tables.find(({ name }) => name === first.table);
      if (table) await this.#mend(here, there, table, first, number);
      return;
    }
    // The map is ordered with the least recently compared table first.
    const name = [...this.#after.keys()].find((one) => tables.some((table) => table.name === one));
    const table = tables.find((one) => !this.#after.has(one.name)) ?? tables.find((one) => one.name === name);
    if (!table) return;
    const after = this.#after.get(table.name) ?? null;
    const theirs = await hashOf(there, table, { after, until: null });
    const own = await hashOf(here, table, { after, until: theirs.last });
    const isSame = own.count === theirs.count && own.sum === theirs.sum;
    // Bound the range: a new region may have no rows yet, while this one has millions.
    const isCut = !isSame && Number(own.count) === rowsAtOnce;
    const until = isCut ? own.last : theirs.last;
    this.#after.delete(table.name);
    this.#after.set(table.name, until);
    if (isSame) return;
    const range = { after, until };
    const rows = await differingIn(here, there, table, range);
    if (rows.size > 0) this.#doubted.push({ table: table.name, range, since: performance.now(), rows });
  }

  async #mend(here: Query, there: Query, table: SharedTable, doubt: Doubt, number: number): Promise<void> {
    const wasCurrent = this.#own.isCurrent();
    const now = await differingIn(here, there, table, doubt.range);
    const keys = [...now.keys()].filter((key) => doubt.rows.has(key));
    // The shape is that of the other region.
    const { shape: _, ...unshaped } = table;
    for (let at = 0; at < keys.length; at += mendedAtOnce) {
      const read = async (ask: Query, of: SharedTable, region: number) => {
        const wanted = `[${keys.slice(at, at + mendedAtOnce).join(",")}]`;
        return sentRows(table.rule, region, await ask<FoundRow>(rowsWithKeys(of), [wanted]));
      };
      const theirs = await read(there, table, number);
      const own = new Map((await read(here, unshaped, this.#own.number())).map(({ key, row }) => [key, row]));
      // A frequently written row differs at every check, but with different hashes.
      const stuck = wasCurrent ? theirs.filter(({ key }) => now.get(key) === doubt.rows.get(key)) : [];
      const replaced = stuck.flatMap((sent) => replacedBy(table, sent, own.get(sent.key)));
      if (replaced.length > 0)
        await here(keepReplaced, [table.name, table.rule.row, JSON.stringify(replaced)]);
      await this.#own.take(table, theirs);
      this.mended += new Set(replaced.map(({ key }) => key)).size;
    }
  }
}

/**
 * Returns the local values that merging the remote row replaces, as losing versions. Empty if only the remote
 * region is behind.
 */
function replacedBy({ rule }: SharedTable, { key, row: theirs }: SentRow, own: Row | undefined) {
  const after = own ? mergeRows(rule, own, theirs).row : theirs;
  const [row = null, instead = null] = [own, after].map((one) => (one?.isGone === false ? one.values : null));
  const winner = after.seen[0] ?? 0;
  const entry = { key, version: own?.seen[0] ?? winner, winner };
  if (row === null || instead === null)
    return row === instead ? [] : [{ ...entry, part: defaultPart, row, instead }];
  const parts = groupBy(Object.keys(row), (column) => partOf(rule, column));
  return [...parts].flatMap(([part, columns]) => {
    const of = (values: Values) =>
      Object.fromEntries(columns.map((column) => [column, values[column] ?? null]));
    const isSame = columns.every((column) => row[column] === instead[column]);
    return isSame ? [] : [{ ...entry, part, row: of(row), instead: of(instead) }];
  });
}

const keepReplaced = `insert into ${schema}.lost (tab, key, part, version, winner, row, instead, rule, settled)
  select $1, key, part, version, winner, row, instead, $2, 'differed without a reason'
  from json_to_recordset($3) l (key text, part text, version bigint, winner bigint, row json, instead json) on conflict do nothing`;

const rowsIn = (table: SharedTable): string => {
  const columns = table.key.map(({ name }) => `r.${quoteIdentifier(name)}`).join(", ");
  const keyIn = (parameter: string) =>
    table.key.map(({ type }, at) => `(${parameter}::jsonb->>${at})::${type}`).join(", ");
  return `select r.* from ${table.sql} r where ($1::jsonb is null or (${columns}) > (${keyIn("$1")}))
    and ($2::jsonb is null or (${columns}) <= (${keyIn("$2")})) order by ${columns}`;
};

interface Hash {
  readonly last: string | null;
  readonly count: string;
  readonly sum: string;
}

const hashOfRow = (table: SharedTable) =>
  `hashtextextended(concat(${keyOf(table, "r")}, ${stateOf(table, "r")}->'seen', ${valuesOf(table, "r")}), 0)`;

async function hashOf(ask: Query, table: SharedTable, { after, until }: Range): Promise<Hash> {
  const columns = table.key.map(({ name }) => `r.${quoteIdentifier(name)} desc`).join(", ");
  const [row] = await ask<Hash>(
    `with r as materialized (${rowsIn(table)} limit $3)
      select (select ${keyOf(table, "r")}::text from r order by ${columns} limit 1) as last, count(*) as count,
        coalesce(sum(${hashOfRow(table)}), 0)::text as sum from r`,
    [after, until, rowsAtOnce],
  );
  return row as Hash;
}

/** Key -> the hashes of its row in both regions. */
type Differing = ReadonlyMap<string, string>;

async function differingIn(here: Query, there: Query, table: SharedTable, range: Range): Promise<Differing> {
  const hashesIn = async (ask: Query) => {
    const rows = await ask<{ readonly key: string; readonly hash: string }>(
      `select ${keyOf(table, "r")}::text as key, ${hashOfRow(table)}::text as hash from (${rowsIn(table)} limit $3) r`,
      [range.after, range.until, rowsAtOnce],
    );
    return new Map(rows.map(({ key, hash }) => [key, hash]));
  };
  const [own, other] = await Promise.all([hashesIn(here), hashesIn(there)]);
  const keys = [...new Set([...own.keys(), ...other.keys()])].filter(
    (key) => own.get(key) !== other.get(key),
  );
  return new Map(keys.map((key) => [key, `${own.get(key)} ${other.get(key)}`]));
}
