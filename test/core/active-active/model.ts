/**
 * A model of one row in several regions, with an oracle that computes the expected result from the writes
 * alone.
 */
import assert from "node:assert/strict";
import { type LosingVersion, mergeRows, type Row, type Values } from "../../../src/core/active-active/row.ts";
import { isWholeRow, partOf } from "../../../src/core/active-active/rule.ts";
import { type Version, versionAfter } from "../../../src/core/active-active/version.ts";
import { write } from "../../../src/core/active-active/write.ts";
import type { TableRule } from "../../../src/core/model/database/active-active.ts";
import { type Change, columnsOf, type Step } from "./history.ts";

/** A row in a region, and the writes that it contains: bit N for the Nth write. */
interface State {
  readonly row: Row | null;
  readonly knows: number;
  /** The versions that this region saw lose. */
  readonly lost: readonly LosingVersion[];
}

/** The oracle's record of a write. The oracle never reads the merged state. */
interface Write {
  readonly version: Version;
  readonly saw: number;
  readonly isRemoval: boolean;
  readonly isNew: boolean;
  readonly values: Values;
  readonly changed: ReadonlySet<string>;
  /** Of a `larger` column: the removal after which it began. */
  readonly since: number;
}

export class Model {
  readonly #rule: TableRule;
  readonly #regions: State[];
  readonly #durable: State[];
  readonly #sent: State[] = [];
  readonly #writes: Write[] = [];

  constructor(rule: TableRule, regions: number) {
    this.#rule = rule;
    this.#regions = Array.from({ length: regions }, () => ({ row: null, knows: 0, lost: [] }));
    this.#durable = [...this.#regions];
  }

  rowIn(region: number): Row | null {
    return this.#regions[region]?.row ?? null;
  }

  get lost(): readonly LosingVersion[] {
    return this.#regions.flatMap(({ lost }) => lost);
  }

  play(step: Step): void {
    const state = this.#regions[step.region] as State;
    switch (step.kind) {
      case "write":
        return this.#write(step.region, state, step.change, step.atMs);
      case "send":
        this.#sent.push(state);
        return;
      case "hear":
        return this.#hear(step.region, state, this.#sent[step.sent] as State);
      case "crash":
        this.#regions[step.region] = this.#durable[step.region] as State;
        return;
      default:
        return step satisfies never;
    }
  }

  #write(region: number, { row, knows, lost }: State, change: Change | null, atMs: number): void {
    const values = valuesAfter(this.#rule, row, change, region);
    if (values === undefined) return;
    const version = versionAfter(row?.seen ?? [], atMs, region + 1);
    const next = write(this.#rule, row, values, version);
    const isNew = values !== null && (row === null || row.isGone);
    const saw = this.#writes.filter((_, number) => knows & (1 << number));
    const changed = Object.keys(values ?? {}).filter(
      (column) => isNew || row?.values[column] !== values?.[column],
    );
    const since = isNew
      ? Math.max(0, ...saw.map((one) => one.version))
      : Math.max(0, ...saw.map((one) => one.since));
    this.#writes.push({
      version,
      saw: knows,
      isRemoval: values === null,
      isNew,
      values: values ?? {},
      changed: new Set(changed.map((column) => partOf(this.#rule, column))),
      since,
    });
    const after = { row: next, knows: knows | (1 << (this.#writes.length - 1)), lost };
    this.#regions[region] = after;
    // A user's commit flushes everything before it.
    this.#durable[region] = after;
  }

  #hear(region: number, mine: State, theirs: State): void {
    if (theirs.row === null) return;
    const knows = mine.knows | theirs.knows;
    const { row, lost } = mine.row
      ? mergeRows(this.#rule, mine.row, theirs.row)
      : { row: theirs.row, lost: [] };
    this.#regions[region] = { row, knows, lost: [...mine.lost, ...lost] };
    // A losing version is on disk before this region sends the winner.
    if (lost.length > 0) this.#durable[region] = this.#regions[region] as State;
  }

  /** Throws if a region's final state contradicts the writes, or a version has vanished. */
  judge(): void {
    const [first, ...others] = this.#regions;
    for (const { row } of others) assert.deepEqual(row, first?.row, "the regions differ");
    const row = first?.row ?? null;
    const newest = this.#writes.reduce<Write | null>((a, b) => (a && b.version < a.version ? a : b), null);
    assert.equal(row === null, newest === null);
    if (row === null || newest === null) return;
    assert.equal(row.isGone, newest.isRemoval, "its existence contradicts the last write");
    for (const column of columnsOf(this.#rule))
      if (!row.isGone) assert.equal(row.values[column], this.#endOf(column), `column ${column}`);
    this.#judgeLost(row);
  }

  #endOf(column: string): string | null {
    const writes = this.#writes.filter(({ isRemoval }) => !isRemoval);
    const part = partOf(this.#rule, column);
    switch (part === "" ? undefined : this.#rule.columns[column]) {
      case "counter": {
        const steps: number[] = [];
        for (const { saw, values, isRemoval } of this.#writes) {
          const before = steps.reduce((sum, step, number) => (saw & (1 << number) ? sum + step : sum), 0);
          steps.push(isRemoval ? 0 : Number(values[column]) - before);
        }
        return String(steps.reduce((sum, step) => sum + step, 0));
      }
      case "set":
        return JSON.stringify(["blue", "green", "red"].filter((element) => this.#isLeft(element, column)));
      case "larger": {
        const since = Math.max(...writes.map((one) => one.since));
        const values = writes
          .filter((one) => one.since === since)
          .map(({ values }) => Number(values[column]));
        return String(Math.max(...values));
      }
      default: {
        const touching = writes.filter(({ changed }) => isWholeRow(this.#rule) || changed.has(part));
        return touching.reduce((a, b) => (a.version < b.version ? b : a)).values[column] ?? null;
      }
    }
  }

  /** An element is present if a write added it, and no write that knew of that one removed or added it again. */
  #isLeft(element: string, column: string): boolean {
    const writes = this.#writes.map((one) => ({
      ...one,
      has: !one.isRemoval && JSON.parse(one.values[column] ?? "[]").includes(element),
    }));
    const adds: number[] = [];
    const isIn = (known: number) =>
      adds.some(
        (add) =>
          known & (1 << add) &&
          !writes.some(
            ({ saw, isRemoval, isNew, has }, number) =>
              known & (1 << number) && saw & (1 << add) && !isRemoval && (isNew || !has),
          ),
      );
    for (const [number, { saw, isNew, has }] of writes.entries())
      if (has && (isNew || !isIn(saw))) adds.push(number);
    return isIn(-1);
  }

  #judgeLost(end: Row): void {
    const { lost } = this;
    const parts = new Set(columnsOf(this.#rule).map((column) => partOf(this.#rule, column)));
    const registers = [...parts].filter((part) => !Object.hasOwn(this.#rule.columns, part));
    for (const [number, one] of this.#writes.entries()) {
      const later = this.#writes.filter(({ saw }) => saw & (1 << number));
      if (one.isRemoval) {
        const isLast = !this.#writes.some(({ isRemoval, version }) => isRemoval && one.version < version);
        if (!end.isGone && isLast && later.length === 0)
          assert.ok(
            lost.some(({ version, values }) => version === one.version && values === null),
            "a removal vanished",
          );
        continue;
      }
      for (const part of registers) {
        const isPart = (column: string) => partOf(this.#rule, column) === part;
        const touches = ({ changed, isRemoval }: Write) =>
          isRemoval || isWholeRow(this.#rule) || changed.has(part);
        if (!touches(one) || later.some(touches)) continue;
        const isIn = (values: Values | null) =>
          values !== null &&
          Object.keys(one.values)
            .filter(isPart)
            .every((column) => values[column] === one.values[column]);
        if (!end.isGone && isIn(end.values)) continue;
        assert.ok(
          lost.some(({ values }) => isIn(values)),
          `write ${number + 1} of ${part || "the row"} vanished`,
        );
      }
    }
    if (!isWholeRow(this.#rule)) return;
    const byVersion = new Map(this.#writes.map((one, number) => [one.version, { one, number }]));
    for (const { version, winner } of lost) {
      const [loser, by] = [byVersion.get(version), byVersion.get(winner)];
      assert.ok(loser && by && version < winner);
      assert.equal(
        by.one.saw & (1 << loser.number),
        0,
        "a version is said to have lost that was replaced on purpose",
      );
    }
  }
}

/** Returns undefined if the step is not applicable. */
export function valuesAfter(
  rule: TableRule,
  row: Row | null,
  change: Change | null,
  region: number,
): Values | null | undefined {
  const isThere = row !== null && !row.isGone;
  const own = `region-${region}`;
  if (isThere && rule.home && row.values[rule.home] !== own) return undefined;
  if (change === null) return isThere ? null : undefined;
  const before: Values = isThere ? row.values : {};
  const after = columnsOf(rule).map((column) => {
    const asked = change[column];
    const had = before[column];
    switch (partOf(rule, column) === "" ? undefined : rule.columns[column]) {
      case "counter":
        return [column, String(Number(had ?? 0) + Number(asked ?? 0))];
      case "set": {
        const elements = new Set(JSON.parse(had ?? "[]") as readonly string[]);
        if (asked?.startsWith("+")) elements.add(asked.slice(1));
        if (asked?.startsWith("-")) elements.delete(asked.slice(1));
        return [column, JSON.stringify([...elements].sort())];
      }
      case "larger":
        return [column, String(Math.max(Number(had ?? 0), Number(asked ?? 0)))];
      default:
        if (column === rule.home) return [column, isThere ? (asked ?? had ?? null) : own];
        return [column, asked ?? had ?? `${column}0`];
    }
  });
  return Object.fromEntries(after);
}
