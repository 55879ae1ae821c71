/** Runs many plans and reports their number, the faults, what was reached, and the violations. */
import { Coverage } from "./coverage.ts";
import type { Plan } from "./plan.ts";
import { type RunResult, run } from "./run.ts";

export interface HuntReport {
  readonly runs: number;
  readonly acts: number;
  /** In simulated hours. */
  readonly hours: number;
  readonly acknowledged: number;
  /** The number of changes of primary. */
  readonly changes: number;
  readonly inflicted: ReadonlyMap<string, number>;
  readonly sometimes: ReadonlyMap<string, number>;
  readonly coverage: Coverage;
  readonly failures: readonly RunResult[];
}

/** Runs `plan(0)`, `plan(1)`, ... as long as `shouldContinue`, which is called before each run, returns true. */
export function hunt(
  plan: (index: number) => Plan,
  shouldContinue: (runs: number, failures: number) => boolean,
): HuntReport {
  const coverage = new Coverage();
  const inflicted = new Map<string, number>();
  const sometimes = new Map<string, number>();
  const failures: RunResult[] = [];
  let runs = 0;
  let acts = 0;
  let span = 0;
  let acknowledged = 0;
  let changes = 0;
  for (; shouldContinue(runs, failures.length); runs++) {
    const result = run(plan(runs), coverage);
    acts += result.acts;
    span += result.span;
    acknowledged += result.acknowledged;
    changes += result.changes;
    add(inflicted, result.inflicted);
    add(sometimes, result.sometimes);
    if (result.violation) failures.push(result);
  }
  return { runs, acts, hours: span / 3.6e9, acknowledged, changes, inflicted, sometimes, coverage, failures };
}

function add(sum: Map<string, number>, more: ReadonlyMap<string, number>): void {
  for (const [name, count] of more) sum.set(name, (sum.get(name) ?? 0) + count);
}
