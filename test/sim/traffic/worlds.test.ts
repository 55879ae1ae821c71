/** A few of the worlds of `npm run bench -- traffic-worlds`, and those in which an earlier rule did harm. */
import assert from "node:assert/strict";
import { test } from "node:test";
import { isNearBest, isWorseThanNothing, simulate } from "./simulation.ts";
import { worldOf } from "./world.ts";

const seeds = [1, 2, 3, 4, 8, 16, 17, 19, 26, 79, 80, 124, 196, 267, 504, 685];
/** They do no harm any more, but most stay far from the best split. */
const hardSeeds = [
  1016, 2528, 3928, 4063, 4143, 5225, 5924, 7453, 8253, 8444, 8479, 9395, 11615, 11738, 17197, 23131, 23510,
  30121, 30319, 34888,
];

test("traffic failover leaves no service worse off, evacuates none without a fault, and comes near the best split", () => {
  const results = seeds.flatMap((seed) => simulate(worldOf(seed)).results.map((one) => ({ ...one, seed })));
  assert.deepEqual(
    results.filter((one) => isWorseThanNothing(one) || one.isEvacuatedWithoutFault),
    [],
  );
  assert.ok(0.9 * results.length <= results.filter(isNearBest).length);
});

test("mild faults, tiny standbys and two faulty regions leave no service worse off", () => {
  assert.deepEqual(
    hardSeeds.filter((seed) => simulate(worldOf(seed)).results.some(isWorseThanNothing)),
    [],
  );
});
