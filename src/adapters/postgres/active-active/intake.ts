/** Applies another region's rows locally, and tracks the locked or rejected ones for a retry. */
import { mergeAllRows } from "../../../core/active-active/row.ts";
import type { TableRule } from "../../../core/model/database/active-active.ts";
import { type FoundRow, rowsWithKeys, type SentRow, sentRows } from "./changes.ts";
import type { MergeResult } from "./merge-rows.ts";
import type { Query, SharedTable } from "./shared-table.ts";

/** With more rejected rows, an operator has to fix the table first. */
const refusedMax = 10_000;

export interface IntakeTarget {
  /** The tables that this region replicates. */
  tables(): readonly SharedTable[];
  /** Merges run sequentially, so they cannot block each other. */
  merge(table: SharedTable, rows: readonly SentRow[]): Promise<MergeResult>;
}

export class Intake {
  readonly #target: IntakeTarget;
  /** Rows that stayed locked, by table. */
  readonly #deferred = new Map<
    string,
    { readonly history: string | undefined; readonly rows: readonly SentRow[] }
  >();
  /** Table -> keys of rows that PostgreSQL rejected. */
  readonly #refused = new Map<string, ReadonlySet<string>>();
  #because = "";
  #refusedSince = performance.now();
  #mergesInProgress = 0;

  constructor(target: IntakeTarget) {
    this.#target = target;
  }

  /** Whether some rows were read but are not yet applied. */
  get hasDeferredRows(): boolean {
    return this.#mergesInProgress > 0 || this.#deferred.size > 0;
  }

  /** `forMs` is how long there have been rejected rows. */
  get refused(): { readonly count: number; readonly because: string; readonly forMs: number } {
    const count = [...this.#refused.values()].reduce((sum, { size }) => sum + size, 0);
    const forMs = count === 0 ? 0 : performance.now() - this.#refusedSince;
    return { count, because: count === 0 ? "" : this.#because, forMs };
  }

  get refusedKeys(): readonly (readonly [string, readonly string[]])[] {
    return [...this.#refused].map(([name, keys]) => [name, [...keys]]);
  }

  /** Resumes from saved progress. Deferred rows are dropped, because they are read again. */
  begin(refused: Intake["refusedKeys"]): void {
    this.#deferred.clear();
    this.#refused.clear();
    for (const [name, keys] of refused) this.#refused.set(name, new Set(keys));
  }

  /** Drops the deferred rows of other tables, which get a full copy later. */
  keepOnly(tables: readonly SharedTable[]): void {
    for (const [name, { history }] of this.#deferred)
      if (!tables.some((table) => table.name === name && table.history === history))
        this.#deferred.delete(name);
  }

  /** Returns the keys of the rows that PostgreSQL rejected. */
  async apply({ name, history }: SharedTable, rows: readonly SentRow[]): Promise<ReadonlySet<string>> {
    const table = this.#target.tables().find((one) => one.name === name);
    const lateRows = () => {
      const late = this.#deferred.get(name);
      return late && late.history === history ? late.rows : [];
    };
    const due = coalesceRows(table?.rule, lateRows(), rows);
    if (due.length === 0) return new Set();
    // The rows are read again from the saved progress.
    if (!table) throw new Error(`${name} is no longer replicated in this region`);
    this.#deferred.delete(name);
    // ABSORB-4. The table is copied in full once both regions have the same history.
    if (table.history !== history) return new Set(due.map(({ key }) => key));
    this.#mergesInProgress++;
    const { late, refused } = await this.#target.merge(table, due).finally(() => this.#mergesInProgress--);
    if (late.length > 0)
      this.#deferred.set(name, { history, rows: coalesceRows(table.rule, lateRows(), late) });
    const keys = new Set(refused.map(({ sent }) => sent.key));
    if (keys.size === 0) return keys;
    const all = new Set([...(this.#refused.get(name) ?? []), ...keys]);
    // Omit the keys, because diagnostics may reach places where user data is not allowed.
    this.#because = `${name}: ${refused[0]?.because}`;
    if (refusedMax < all.size) throw new Error(`${all.size} rows cannot be written here: ${this.#because}`);
    if (this.#refused.size === 0) this.#refusedSince = performance.now();
    this.#refused.set(name, all);
    return keys;
  }

  /** Fetches and applies large rows one at a time. */
  async applyLarge(
    remote: Query,
    table: SharedTable,
    keys: readonly string[],
    remoteNumber: number,
  ): Promise<void> {
    for (const key of keys)
      await this.apply(
        table,
        sentRows(table.rule, remoteNumber, await remote<FoundRow>(rowsWithKeys(table), [`[${key}]`])),
      );
  }

  /** Fetches the rejected rows again, and retries them. */
  async retryRefused(remote: Query, tables: readonly SharedTable[], remoteNumber: number): Promise<void> {
    for (const table of tables) {
      const keys = [...(this.#refused.get(table.name) ?? [])];
      if (keys.length === 0) continue;
      const rows = await remote<FoundRow>(rowsWithKeys(table), [`[${keys.join(",")}]`]);
      const stillRefused = await this.apply(table, sentRows(table.rule, remoteNumber, rows));
      const remaining = [...(this.#refused.get(table.name) ?? [])].filter(
        (key) => stillRefused.has(key) || !keys.includes(key),
      );
      if (remaining.length === 0) this.#refused.delete(table.name);
      else this.#refused.set(table.name, new Set(remaining));
    }
  }
}

/** Merges rows with the same key, because a statement can write a row only once. */
function coalesceRows(
  rule: TableRule | undefined,
  earlier: readonly SentRow[],
  later: readonly SentRow[],
): readonly SentRow[] {
  if (earlier.length === 0 || rule === undefined) return later;
  const all = new Map(earlier.map((one) => [one.key, one]));
  for (const one of later) {
    const known = all.get(one.key);
    all.set(one.key, known ? { key: one.key, row: mergeAllRows(rule, [known.row, one.row]).row } : one);
  }
  return [...all.values()];
}
