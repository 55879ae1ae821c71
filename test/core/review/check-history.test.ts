/** A check's history of the last day has a bounded size, even if the clock jumps. */
import assert from "node:assert/strict";
import { test } from "node:test";
import type { CheckSlot } from "../../../src/core/model/review/checks.ts";
import { withRun } from "../../../src/core/review/check-history.ts";

test("runs are grouped into five-minute slots, and only the last day is kept", () => {
  let slots: readonly CheckSlot[] = [];
  for (let at = 0; at < 3 * 86_400_000; at += 60_000) slots = withRun(slots, at, at % 300_000 !== 0, at % 7);
  assert.equal(slots.length, 288);
  assert.deepEqual(slots.at(-1)?.at, 3 * 86_400_000 - 300_000);
  assert.ok(slots.every(({ runs, failed }) => runs === 5 && failed === 1));
});

test("setting the clock back removes slots that lie in the future", () => {
  const ahead = withRun([], 10_000_000, true, 1);
  assert.deepEqual(withRun(ahead, 300_000, false, 2), [{ at: 300_000, runs: 1, failed: 1, slowestMs: 2 }]);
});
