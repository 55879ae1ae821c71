/** The counts of a run: problems outside the tests' own results also count as failures. */
import assert from "node:assert/strict";
import { test } from "node:test";
import { hasFailed, noOutcome, sumOf } from "./outcome.ts";

test("a process that a test file leaves behind fails the run, and counts as a failed test", () => {
  const passed = noOutcome();
  passed.counts.tests = 3;
  passed.counts.passed = 3;
  const dirty = { ...noOutcome(), problems: ["left behind: process 7"] };
  assert.deepEqual([hasFailed(passed), hasFailed(dirty)], [false, true]);
  const { tests, passed: good, failed } = sumOf([passed, dirty]);
  assert.deepEqual([tests, good, failed], [4, 3, 1]);
});
