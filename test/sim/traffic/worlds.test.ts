/** A few of the worlds of `npm run bench -- traffic-worlds`, and those in which an earlier rule did harm. */
import assert from "node:assert/strict";
import { test } from "node:test";
import { isNearBest, isWorseThanNothing, simulate } from "./simulation.ts";
import { worldOf } from "./world.ts";

const seeds = [1, 2, 3, 4, 8, 16, 17, 19, 26, 79, 80, 124, 196, 267, 504, 685];

test("traffic failover leaves no service worse off, evacuates none without a fault, and comes near the best split", () => {
  const results = seeds.flatMap((seed) => simulate(worldOf(seed)).results.map((one) => ({ ...one, seed })));
  assert.deepEqual(
    results.filter((one) => isWorseThanNothing(one) || one.isEvacuatedWithoutFault),
    [],
  );
  assert.ok(0.9 * results.length <= results.filter(isNearBest).length);
});
