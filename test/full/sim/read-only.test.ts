/** READONLY-1 in the simulator, whose agents start a stopped member at the earliest moment that the machine allows. */
import assert from "node:assert/strict";
import { test } from "node:test";
import { nothingAblated } from "../../../src/sim/ablation.ts";
import { fault } from "../../../src/sim/fault.ts";
import { FaultInjector } from "../../../src/sim/fault-injector.ts";
import { seconds } from "../../../src/sim/kernel.ts";
import { run } from "../../../src/sim/run.ts";
import { plainShape } from "../../../src/sim/shapes.ts";
import { planFor } from "../../../src/sim/swarm.ts";
import { World } from "../../../src/sim/world.ts";

for (const hasReadOnlyFallback of [true, false])
  test(`a fenced primary without a majority ${hasReadOnlyFallback ? "returns as a standby" : "stays stopped by default"}`, () => {
    const shape = { ...plainShape, hasReadOnlyFallback };
    const world = new World({ ...planFor(1).world, shape, store: "etcd", ablation: nothingAblated });
    new FaultInjector(world).plan(
      [1, 2].map((a) => fault("kill-region", seconds(12), { a, lasts: seconds(15) })),
    );
    world.kernel.run(seconds(25));
    assert.equal(world.siteList[0]?.postgres?.isStandby, hasReadOnlyFallback);
    world.kernel.run(seconds(50));
    assert.equal(world.siteList.filter(({ postgres }) => postgres?.isPrimary).length, 1);
    assert.equal(world.kernel.violation, null);
  });

test("random faults break no invariant", () => {
  for (let seed = 1; seed <= 60; seed++) {
    const plan = planFor(seed);
    const world = { ...plan.world, shape: { ...plan.world.shape, hasReadOnlyFallback: true } };
    assert.equal(run({ ...plan, world }).violation, null, `seed ${seed}`);
  }
});
