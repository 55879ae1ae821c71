/** Gives rows of another region to this one, and keeps those that it did not take: they are tried again. */
import { mergeAllRows } from "../../../core/active-active/row.ts";
import type { TableRule } from "../../../core/model/database/active-active.ts";
import { type FoundRow, rowsWithKeys, type SentRow, sentRows } from "./changes.ts";
import type { MergeResult } from "./merge-rows.ts";
import type { Query, SharedTable } from "./shared-table.ts";

/** With more, somebody has to look at the table first. */
const refusedMax = 10_000;

export interface IntakeTarget {
  /** Those that are shared here. */
  tables(): readonly SharedTable[];
  /** One after the other: no two of them wait for each other's rows. */
  absorb(table: SharedTable, rows: readonly SentRow[]): Promise<MergeResult>;
}

export class Intake {
  readonly #taker: IntakeTarget;
  /** They were locked for long. */
  readonly #late = new Map<
    string,
    { readonly history: string | undefined; readonly rows: readonly SentRow[] }
  >();
  /** Table -> keys of rows that PostgreSQL did not take. */
  readonly #refused = new Map<string, ReadonlySet<string>>();
  #because = "";
  #refusedSince = performance.now();
  /** Late rows that are being tried. */
  #trying = 0;

  constructor(taker: IntakeTarget) {
    this.#taker = taker;
  }

  /** What was read is not all here yet. */
  get isLate(): boolean {
    return this.#trying > 0 || this.#late.size > 0;
  }

  /** `forMs`: for how long there have been some. */
  get refused(): { readonly count: number; readonly because: string; readonly forMs: number } {
    const count = [...this.#refused.values()].reduce((sum, { size }) => sum + size, 0);
    const forMs = count === 0 ? 0 : performance.now() - this.#refusedSince;
    return { count, because: count === 0 ? "" : this.#because, forMs };
  }

  get refusedKeys(): readonly (readonly [string, readonly string[]])[] {
    return [...this.#refused].map(([name, keys]) => [name, [...keys]]);
  }

  /** What is late comes again. */
  begin(refused: Intake["refusedKeys"]): void {
    this.#late.clear();
    this.#refused.clear();
    for (const [name, keys] of refused) this.#refused.set(name, new Set(keys));
  }

  /** Other tables are read as a whole later. */
  keepOnly(tables: readonly SharedTable[]): void {
    for (const [name, { history }] of this.#late)
      if (!tables.some((table) => table.name === name && table.history === history)) this.#late.delete(name);
  }

  /** Returns the keys of those that PostgreSQL did not take. */
  async take({ name, history }: SharedTable, rows: readonly SentRow[]): Promise<ReadonlySet<string>> {
    const table = this.#taker.tables().find((one) => one.name === name);
    const lateRows = () => {
      const late = this.#late.get(name);
      return late && late.history === history ? late.rows : [];
    };
    const due = together(table?.rule, lateRows(), rows);
    if (due.length === 0) return new Set();
    // They come again, from where the progress was saved.
    if (!table) throw new Error(`${name} is no longer replicated in this region`);
    this.#late.delete(name);
    // ABSORB-4. The table is read as a whole once both regions have the same history.
    if (table.history !== history) return new Set(due.map(({ key }) => key));
    this.#trying++;
    const { late, refused } = await this.#taker.absorb(table, due).finally(() => this.#trying--);
    if (late.length > 0) this.#late.set(name, { history, rows: together(table.rule, lateRows(), late) });
    const keys = new Set(refused.map(({ sent }) => sent.key));
    if (keys.size === 0) return keys;
    const all = new Set([...(this.#refused.get(name) ?? []), ...keys]);
    // Without their keys: what people are told also goes where the rows may not.
    this.#because = `${name}: ${refused[0]?.because}`;
    if (refusedMax < all.size) throw new Error(`${all.size} rows cannot be written here: ${this.#because}`);
    if (this.#refused.size === 0) this.#refusedSince = performance.now();
    this.#refused.set(name, all);
    return keys;
  }

  /** One at a time. `number`: of the other region. */
  async takeLarge(there: Query, table: SharedTable, keys: readonly string[], number: number): Promise<void> {
    for (const key of keys)
      await this.take(
        table,
        sentRows(table.rule, number, await there<FoundRow>(rowsWithKeys(table), [`[${key}]`])),
      );
  }

  /** `number`: of the other region. */
  async tryRefused(there: Query, tables: readonly SharedTable[], number: number): Promise<void> {
    for (const table of tables) {
      const keys = [...(this.#refused.get(table.name) ?? [])];
      if (keys.length === 0) continue;
      const rows = await there<FoundRow>(rowsWithKeys(table), [`[${keys.join(",")}]`]);
      const again = await this.take(table, sentRows(table.rule, number, rows));
      const left = [...(this.#refused.get(table.name) ?? [])].filter(
        (key) => again.has(key) || !keys.includes(key),
      );
      if (left.length === 0) this.#refused.delete(table.name);
      else this.#refused.set(table.name, new Set(left));
    }
  }
}

/** A statement writes a row once. */
function together(
  rule: TableRule | undefined,
  some: readonly SentRow[],
  others: readonly SentRow[],
): readonly SentRow[] {
  if (some.length === 0 || rule === undefined) return others;
  const all = new Map(some.map((one) => [one.key, one]));
  for (const one of others) {
    const known = all.get(one.key);
    all.set(one.key, known ? { key: one.key, row: mergeAllRows(rule, [known.row, one.row]).row } : one);
  }
  return [...all.values()];
}
