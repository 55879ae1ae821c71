/** Wall clocks that jump by minutes to years, on one host or on all. */
import assert from "node:assert/strict";
import { test } from "node:test";
import { type CountedTime, countOn } from "../../src/core/model/primitives/clocks.ts";
import { isThorough } from "../thorough.ts";
import { type ClockSteps, clockSteps } from "./agents/clock-steps.ts";
import { crashRun } from "./agents/crash-run.ts";

const [minute, day, year] = [60_000, 86_400_000, 365 * 86_400_000];
const errors = [5 * minute, 16 * day, 2 * year].flatMap((ms) => [
  [ms],
  [-ms],
  [ms, 2 * ms],
  [-2 * ms, -ms],
  [ms, -ms],
]);
const cases: readonly ClockSteps[] = isThorough
  ? [[0], [1], [2], [0, 1, 2]].flatMap((hosts) =>
      errors.map((errorsMs, index) => ({ hosts, errorsMs, restarts: index % 2 === 0 })),
    )
  : [{ hosts: [0, 1, 2], errorsMs: [16 * day, year], restarts: true }];

for (const [seed, steps] of cases.entries())
  test(`no backup is lost, and all is healthy a minute after the correction: ${JSON.stringify(steps)}`, async () => {
    const { violation, story } = await crashRun((stage) => clockSteps(stage, steps), seed, 0);
    assert.equal(violation?.text, undefined, `${violation?.text}\n${story.slice(-20).join("\n")}`);
  });

test("WALL-3: the count adopts only the part of a difference that has lasted for three days", () => {
  const countAfter = (differences: readonly number[]) =>
    differences.reduce<CountedTime>(
      (count, ms, index) => countOn(count, day, (index + 1) * day + ms),
      countOn(null, 0, 0),
    ).at -
    differences.length * day;
  assert.equal(countAfter([year, year, year]), 0);
  assert.equal(countAfter([year, year, year, year]), year);
  assert.equal(countAfter([minute, year, year, year]), minute);
  assert.equal(countAfter([-year, -year, -year, -year]), -year);
  assert.equal(countAfter([year, year, -year, year]), 0);
});
