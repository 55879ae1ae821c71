/** An edge's automatic degradation level: it rises quickly, falls slowly, and rarely oscillates. */
import assert from "node:assert/strict";
import { test } from "node:test";
import * as fc from "fast-check";
import type { Level } from "../../../src/core/model/traffic/degradation.ts";
import {
  type AutomaticLevel,
  automaticRules,
  initialAutomaticLevel,
  type LoadSample,
  nextAutomaticLevel,
} from "../../../src/core/traffic/automatic-level.ts";

const step = (saves: number): Level => ({
  name: `saves-${saves}`,
  mode: "rw",
  flags: {},
  classes: {},
  saves,
});
const levels = (automatic: number) => ({ automatic, steps: [step(0.3), step(0.6), step(0.9)] });
const quiet: LoadSample = { offeredRps: 0, capacityShareRps: null, requests: 0, rejected: 0 };
const load = (offeredRps: number, capacityShareRps: number | null, rejected = 0): LoadSample => ({
  offeredRps,
  capacityShareRps,
  requests: offeredRps,
  rejected,
});

/** Takes one sample a second, and returns the level after each. */
function run(
  seconds: number,
  sampleAt: (second: number, level: number) => LoadSample,
  automatic = 3,
): number[] {
  let state: AutomaticLevel = initialAutomaticLevel;
  return Array.from({ length: seconds }, (_, second) => {
    state = nextAutomaticLevel(state, levels(automatic), sampleAt(second, state.level), second * 1000);
    return state.level;
  });
}

test("after a region is lost, the second sample selects the level at which the remaining capacity suffices", () => {
  assert.deepEqual(
    run(4, () => load(1000, 800)),
    [0, 1, 1, 1],
  );
  assert.deepEqual(
    run(4, () => load(1000, 500)),
    [0, 2, 2, 2],
  );
  assert.deepEqual(
    run(4, () => load(1000, 10)),
    [0, 3, 3, 3],
  );
  assert.deepEqual(
    run(4, () => load(1000, 1000)),
    [0, 0, 0, 0],
  );
});

test("one overloaded sample does not raise the level", () => {
  assert.deepEqual(
    run(6, (second) => load(1000, second % 2 === 0 ? 500 : 2000)),
    [0, 0, 0, 0, 0, 0],
  );
});

test("when many requests are rejected, the level rises one step at a time, with a pause after each", () => {
  const taken = run(14, () => load(100, null, 50));
  assert.deepEqual(taken, [0, 1, 1, 1, 1, 1, 1, 2, 2, 2, 2, 2, 2, 3]);
});

test("a handful of rejected requests does not raise the level", () => {
  assert.deepEqual(
    run(5, () => ({ ...quiet, requests: 5, rejected: 5 })),
    [0, 0, 0, 0, 0],
  );
});

test("after an overload, the level falls one step per cooldown", () => {
  const taken = run(120, (second) => (second < 2 ? load(1000, 10) : load(10, 1000)));
  const downs = taken.flatMap((level, second) => (level < (taken[second - 1] ?? 0) ? [[second, level]] : []));
  assert.deepEqual(downs, [
    [32, 2],
    [63, 1],
    [94, 0],
  ]);
});

test("the level does not fall if the load would barely fit the level below", () => {
  // A load of 1000 needs level 1 at a capacity of 720. A tenth must be free before the level drops.
  const taken = run(200, (second) => (second < 2 ? load(1000, 720) : load(700, 720)));
  assert.equal(taken.at(-1), 1);
  assert.equal(run(200, (second) => (second < 2 ? load(1000, 720) : load(640, 720))).at(-1), 0);
});

test("DEGRADE-1: the level stays within its limit, and falls one step at a time", async () => {
  const sampleArb = fc.record({
    offeredRps: fc.nat(2000),
    capacityShareRps: fc.option(fc.nat(2000)),
    requests: fc.nat(2000),
    rejected: fc.nat(200),
  });
  await fc.assert(
    fc.property(fc.array(sampleArb, { maxLength: 400 }), fc.nat(3), (observations, automatic) => {
      let before = 0;
      for (const level of run(
        observations.length,
        (second) => observations[second] as LoadSample,
        automatic,
      )) {
        assert.ok(0 <= level && level <= automatic);
        assert.ok(before - 1 <= level);
        before = level;
      }
    }),
  );
});

test("DEGRADE-3: under steady load the level settles, even with wrong capacity estimates", async () => {
  await fc.assert(
    // `helps`: the lowest level at which the capacity really suffices.
    fc.property(fc.integer({ min: 1, max: 3 }), fc.integer({ min: 20, max: 100 }), (helps, rejected) => {
      const taken = run(7200, (_second, level) => load(100, null, level < helps ? rejected : 0));
      const changesIn = (from: number, to: number) =>
        taken.slice(from, to).filter((level, at, all) => at > 0 && level !== all[at - 1]).length;
      // At most one oscillation per maximum cooldown, plus the sample that detects it.
      assert.ok(
        changesIn(3600, 7200) <= 2 * Math.ceil(3_600_000 / automaticRules.cooldownMaxMs),
        `${changesIn(3600, 7200)}`,
      );
      assert.ok(0 < changesIn(0, 3600));
    }),
    { numRuns: 30 },
  );
});

test("lowering the topology's limit lowers the current automatic level", () => {
  const raised: AutomaticLevel = { ...initialAutomaticLevel, level: 2, hot: 1 };
  assert.equal(nextAutomaticLevel(raised, levels(0), load(1000, 1), 0).level, 0);
  assert.equal(nextAutomaticLevel(raised, undefined, load(1000, 1), 0).level, 0);
  assert.equal(nextAutomaticLevel(raised, levels(1), load(1000, 1), 0).level, 1);
});
