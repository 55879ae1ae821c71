/**
 * Switchovers and single crashes pause writes for less than a second, for any number of standbys and any
 * lease length.
 */
import assert from "node:assert/strict";
import { test } from "node:test";
import { nothingAblated } from "../../src/sim/ablation.ts";
import type { Fault, FaultKind } from "../../src/sim/fault.ts";
import { seconds } from "../../src/sim/kernel.ts";
import { run } from "../../src/sim/run.ts";
import { plainShape, type Shape } from "../../src/sim/shapes.ts";

const fault = (kind: FaultKind, at: number, a: number, lasts = 0): Fault => ({
  kind,
  a,
  b: 0,
  size: 0,
  at: seconds(at),
  lasts: seconds(lasts),
});

const two = { members: 2, witnesses: 1 };
const shapes: readonly (readonly [name: string, shape: Partial<Shape>])[] = [
  ["three copies", {}],
  ["three copies, of which commits wait for two", { acknowledgements: 2 }],
  ["two copies", two],
  ["two copies and the longest lease", { ...two, profile: "cautious" }],
  ["two copies, and no write without both", { ...two, strict: true }],
];

const longestPause = (shape: Partial<Shape>, ...faults: readonly Fault[]) => {
  const { violation, longestGap } = run({
    world: {
      seed: 7,
      store: "etcd",
      clients: 6,
      thinkMs: 50,
      tellStory: false,
      drift: 0,
      shape: { ...plainShape, ...shape },
      ablation: nothingAblated,
    },
    faults,
    healAt: seconds(70),
    broken: null,
    resumesWithin: null,
    changesMax: null,
  });
  assert.equal(violation, null);
  return longestGap / 1000;
};

for (const [name, shape] of shapes)
  test(`${name}: a switchover and a PostgreSQL crash each pause writes for less than a second`, () => {
    assert.ok(longestPause(shape, fault("switchover", 20, 1), fault("switchover", 40, 0)) < 1000);
    assert.ok(longestPause(shape, fault("kill-postgres", 20, 0)) < 1000);
  });

test("with one of three members down, a switchover between the others pauses writes for less than a second", () => {
  assert.ok(longestPause({}, fault("kill-region", 3, 2, 60), fault("switchover", 40, 1)) < 1000);
});
