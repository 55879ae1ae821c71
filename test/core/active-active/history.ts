/**
 * Random histories of one row in several regions: skewed clocks, crashes, and lost, duplicated, late or
 * reordered states. Each finishes with a full exchange between all regions.
 */

import { partOf } from "../../../src/core/active-active/rule.ts";
import type { TableRule } from "../../../src/core/model/database/active-active.ts";
import { Random } from "../../../src/core/model/primitives/random.ts";

export type Step =
  /** `change`: null deletes the row; otherwise the changes by column. A new row gets a value in every column. */
  | { readonly kind: "write"; readonly region: number; readonly atMs: number; readonly change: Change | null }
  /** A region sends its state, as message `n` of the history. */
  | { readonly kind: "send"; readonly region: number }
  | { readonly kind: "hear"; readonly region: number; readonly sent: number }
  /** The region loses what was not on disk yet. */
  | { readonly kind: "crash"; readonly region: number };

/** Column -> its new text, `+N` or `-N` for a counter, `+x` or `-x` for an element of a set. */
export type Change = Readonly<Record<string, string>>;

export const rules: Readonly<Record<string, TableRule>> = {
  "last writer": { row: "last-writer", columns: {} },
  "last writer per column": { row: "last-writer-per-column", columns: {} },
  "home region": { row: "home-region", home: "home", columns: {} },
  "keep both": { row: "keep-both", columns: {} },
  counter: { row: "last-writer", columns: { count: "counter" } },
  set: { row: "last-writer", columns: { tags: "set" } },
  larger: { row: "last-writer", columns: { most: "larger" } },
  together: { row: "last-writer-per-column", columns: { count: "counter", tags: "set", most: "larger" } },
};

export function columnsOf(rule: TableRule): readonly string[] {
  return ["a", "b", ...(rule.home ? [rule.home] : []), ...Object.keys(rule.columns)];
}

export const beginsMs = 1_800_000_000_000;
const writesMax = 12;

export function makeHistory(
  rule: TableRule,
  seed: number,
  regions: number,
  withCrashes = true,
): readonly Step[] {
  const random = new Random(seed, "history");
  const offsets = Array.from({ length: regions }, () =>
    random.chance(0.5) ? 0 : random.between(-60_000, 60_000),
  );
  const steps: Step[] = [];
  let now = beginsMs;
  let sent = 0;
  let writes = 0;
  const length = random.between(6, 40);
  while (steps.length < length) {
    const region = random.below(regions);
    now += random.skewed(1, 5000);
    const dice = random.fraction();
    if (dice < 0.4 && writes < writesMax) {
      const atMs = now + (offsets[region] ?? 0);
      writes++;
      const change = random.chance(0.2) ? null : makeChange(rule, random, writes, regions);
      steps.push({ kind: "write", region, atMs, change });
    } else if (dice < 0.65) {
      steps.push({ kind: "send", region });
      sent++;
    } else if (dice < 0.95 || !withCrashes) {
      // Delivers any message, possibly twice or out of order. Messages that are never drawn are lost.
      if (sent > 0) steps.push({ kind: "hear", region, sent: random.below(sent) });
    } else steps.push({ kind: "crash", region });
  }
  const all = random.shuffled(Array.from({ length: regions }, (_, region) => region));
  for (const region of all) {
    steps.push({ kind: "send", region });
    const number = sent++;
    const others = all.filter((one) => one !== region);
    for (const other of random.shuffled(random.chance(0.3) ? [...others, ...others] : others))
      steps.push({ kind: "hear", region: other, sent: number });
  }
  return steps;
}

function makeChange(rule: TableRule, random: Random, number: number, regions: number): Change {
  const columns = columnsOf(rule).filter((column) => column !== rule.home);
  const chosen = columns.filter(() => random.chance(0.5));
  const changed = chosen.length === 0 ? [random.pick(columns)] : chosen;
  const change = Object.fromEntries(
    changed.map((column) => {
      switch (partOf(rule, column) === "" ? undefined : rule.columns[column]) {
        case "counter":
          return [column, `${random.chance(0.5) ? "+" : "-"}${random.between(1, 9)}`];
        case "set":
          return [column, `${random.chance(0.6) ? "+" : "-"}${random.pick(["red", "green", "blue"])}`];
        case "larger":
          return [column, String(random.below(100))];
        default:
          return [column, `${column}${number}`];
      }
    }),
  );
  const moves = rule.home !== undefined && random.chance(0.2);
  return moves ? { ...change, [rule.home ?? ""]: `region-${random.below(regions)}` } : change;
}
