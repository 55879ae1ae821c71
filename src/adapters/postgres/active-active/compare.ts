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
import type { SpanMs } from "../../../core/model/time.ts";
import { quoteIdentifier } from "../server/quote.ts";
import { type FoundRow, rowsWithKeys, type SentRow, sentRows } from "./changes.ts";
import { keyOf, type Query, type SharedTable, schema, stateOf, valuesOf } from "./shared-table.ts";

const rangeRows = 5000;
const repairBatchRows = 500;
const recheckAfterMs: SpanMs = 10_000;

interface Range {
  /** The exclusive lower bound as a JSON key, or null for the first range. */
  readonly after: string | null;
  readonly until: string | null;
}

/** The region whose rows are repaired. */
export interface RepairTarget {
  applyRows(table: SharedTable, rows: readonly SentRow[]): Promise<unknown>;
  number(): number;
  /** Whether replication has caught up, so that lag cannot explain a difference. */
  isCurrent(): boolean;
}

interface SuspectRange {
  readonly table: string;
  readonly range: Range;
  readonly since: number;
  readonly rows: Differing;
}

export class Comparison {
  readonly #target: RepairTarget;
  /** Table -> the last key that was compared. */
  readonly #after = new Map<string, string | null>();
  readonly #suspects: SuspectRange[] = [];
  /** How many unexplained differences were repaired. */
  repairedRows = 0;

  constructor(own: RepairTarget) {
    this.#target = own;
  }

  /** Compares the next key range of one table. */
  async step(
    local: Query,
    remote: Query,
    tables: readonly SharedTable[],
    remoteNumber: number,
  ): Promise<void> {
    const [first] = this.#suspects;
    if (first && first.since + recheckAfterMs < performance.now()) {
      this.#suspects.shift();
      const table = tables.find(({ name }) => name === first.table);
      if (table) await this.#repair(local, remote, table, first, remoteNumber);
      return;
    }
    // The map is ordered with the least recently compared table first.
    const name = [...this.#after.keys()].find((one) => tables.some((table) => table.name === one));
    const table = tables.find((one) => !this.#after.has(one.name)) ?? tables.find((one) => one.name === name);
    if (!table) return;
    const after = this.#after.get(table.name) ?? null;
    const theirs = await hashOf(remote, table, { after, until: null });
    const own = await hashOf(local, table, { after, until: theirs.last });
    const isSame = own.count === theirs.count && own.sum === theirs.sum;
    // Bound the range: a new region may have no rows yet, while this one has millions.
    const isCut = !isSame && Number(own.count) === rangeRows;
    const until = isCut ? own.last : theirs.last;
    this.#after.delete(table.name);
    this.#after.set(table.name, until);
    if (isSame) return;
    const range = { after, until };
    const rows = await differingIn(local, remote, table, range);
    if (rows.size > 0) this.#suspects.push({ table: table.name, range, since: performance.now(), rows });
  }

  async #repair(
    local: Query,
    remote: Query,
    table: SharedTable,
    suspect: SuspectRange,
    remoteNumber: number,
  ): Promise<void> {
    const wasCurrent = this.#target.isCurrent();
    const now = await differingIn(local, remote, table, suspect.range);
    const keys = [...now.keys()].filter((key) => suspect.rows.has(key));
    // The shape is that of the other region.
    const { shape: _, ...unshaped } = table;
    for (let at = 0; at < keys.length; at += repairBatchRows) {
      const read = async (query: Query, of: SharedTable, region: number) => {
        const wanted = `[${keys.slice(at, at + repairBatchRows).join(",")}]`;
        return sentRows(table.rule, region, await query<FoundRow>(rowsWithKeys(of), [wanted]));
      };
      const theirs = await read(remote, table, remoteNumber);
      const own = new Map(
        (await read(local, unshaped, this.#target.number())).map(({ key, row }) => [key, row]),
      );
      // A frequently written row differs at every check, but with different hashes.
      const stuck = wasCurrent ? theirs.filter(({ key }) => now.get(key) === suspect.rows.get(key)) : [];
      const replaced = stuck.flatMap((sent) => replacedBy(table, sent, own.get(sent.key)));
      if (replaced.length > 0)
        await local(saveReplacedSql, [table.name, table.rule.row, JSON.stringify(replaced)]);
      await this.#target.applyRows(table, theirs);
      this.repairedRows += new Set(replaced.map(({ key }) => key)).size;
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
  const parts = Map.groupBy(Object.keys(row), (column) => partOf(rule, column));
  return [...parts].flatMap(([part, columns]) => {
    const of = (values: Values) =>
      Object.fromEntries(columns.map((column) => [column, values[column] ?? null]));
    const isSame = columns.every((column) => row[column] === instead[column]);
    return isSame ? [] : [{ ...entry, part, row: of(row), instead: of(instead) }];
  });
}

const saveReplacedSql = `insert into ${schema}.lost (tab, key, part, version, winner, row, instead, rule, settled)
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

async function hashOf(query: Query, table: SharedTable, { after, until }: Range): Promise<Hash> {
  const columns = table.key.map(({ name }) => `r.${quoteIdentifier(name)} desc`).join(", ");
  const [row] = await query<Hash>(
    `with r as materialized (${rowsIn(table)} limit $3)
      select (select ${keyOf(table, "r")}::text from r order by ${columns} limit 1) as last, count(*) as count,
        coalesce(sum(${hashOfRow(table)}), 0)::text as sum from r`,
    [after, until, rangeRows],
  );
  return row as Hash;
}

/** Key -> the hashes of its row in both regions. */
type Differing = ReadonlyMap<string, string>;

async function differingIn(
  local: Query,
  remote: Query,
  table: SharedTable,
  range: Range,
): Promise<Differing> {
  const hashesIn = async (query: Query) => {
    const rows = await query<{ readonly key: string; readonly hash: string }>(
      `select ${keyOf(table, "r")}::text as key, ${hashOfRow(table)}::text as hash from (${rowsIn(table)} limit $3) r`,
      [range.after, range.until, rangeRows],
    );
    return new Map(rows.map(({ key, hash }) => [key, hash]));
  };
  const [own, other] = await Promise.all([hashesIn(local), hashesIn(remote)]);
  const keys = [...new Set([...own.keys(), ...other.keys()])].filter(
    (key) => own.get(key) !== other.get(key),
  );
  return new Map(keys.map((key) => [key, `${own.get(key)} ${other.get(key)}`]));
}
