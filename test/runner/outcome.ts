/** The outcome of one job, and the sum of all outcomes. */
import { relative } from "node:path";
import type { TestEvent } from "node:test/reporters";

const names = ["tests", "suites", "passed", "failed", "cancelled", "skipped", "todo"] as const;
export type Counts = Record<(typeof names)[number], number>;

export interface Outcome {
  readonly counts: Counts;
  /** Names of the tests that failed. */
  readonly failing: string[];
  /** Why each skipped test was skipped. */
  readonly leftOut: string[];
  /** Problems other than test results. Each counts as a failed test. */
  readonly problems: string[];
  /** Tests that have finished in the current file. */
  testsInFile: number;
}

export function noOutcome(): Outcome {
  const counts = { tests: 0, suites: 0, passed: 0, failed: 0, cancelled: 0, skipped: 0, todo: 0 };
  return { counts, failing: [], leftOut: [], problems: [], testsInFile: 0 };
}

export function hasFailed({ counts, problems }: Outcome): boolean {
  return counts.failed + counts.cancelled + problems.length > 0;
}

export function addEvent(outcome: Outcome, event: TestEvent, root: string): void {
  if (event.type === "test:summary" && event.data.file === undefined) {
    const of = event.data.counts;
    for (const name of names) if (name !== "failed") outcome.counts[name] += of[name];
    outcome.counts.failed += of.tests - of.passed - of.cancelled - of.skipped - of.todo;
    // Node's counts leave out a suite that fails while it loads, or in a hook.
    if (outcome.failing.length > 0 && !hasFailed(outcome))
      outcome.problems.push(`${outcome.failing.join(", ")} failed outside a test`);
  }
  if (event.type !== "test:pass" && event.type !== "test:fail") return;
  const { name, nesting, details } = event.data;
  // A file is reported under its path: as a suite in a shared process, and otherwise only if it has no test.
  if (nesting === 0 && /^\S+\.test\.ts$/.test(name)) {
    if (event.type === "test:pass" && outcome.testsInFile === 0) outcome.problems.push(`${name} has no test`);
    outcome.testsInFile = 0;
  } else if (details.type !== "suite") outcome.testsInFile += 1;
  if (event.type === "test:fail") outcome.failing.push(name);
  if (event.type === "test:pass" && event.data.skip)
    outcome.leftOut.push(`${relative(root, event.data.file ?? "")}: ${String(event.data.skip)}`);
}

export function sumOf(outcomes: readonly Outcome[]): Counts {
  const { counts: sum } = noOutcome();
  for (const { counts, problems } of outcomes) {
    for (const name of names) sum[name] += counts[name];
    sum.tests += problems.length;
    sum.failed += problems.length;
  }
  return sum;
}
