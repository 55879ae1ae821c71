/** Regions with several hosts, on the production state machine: failover, the RPO, and what the status promises. */

import assert from "node:assert/strict";
import { test } from "node:test";
import { viewStatus } from "../../src/agent/status/view.ts";
import { conditionsOf } from "../../src/core/review/conditions.ts";
import { nothingAblated } from "../../src/sim/ablation.ts";
import { type Fault, fault, forever } from "../../src/sim/fault.ts";
import { FaultInjector } from "../../src/sim/fault-injector.ts";
import { firstHostSeed, shapeWith } from "../../src/sim/host-plans.ts";
import { seconds } from "../../src/sim/kernel.ts";
import { run } from "../../src/sim/run.ts";
import { plainShape, type Shape } from "../../src/sim/shapes.ts";
import { planFor } from "../../src/sim/swarm.ts";
import { World } from "../../src/sim/world.ts";
import { isThorough } from "../thorough.ts";

const surviving = (survive: "zone" | "region"): Shape => ({
  ...shapeWith(["abc", "ab", "a"], survive),
  profile: "fast",
});
const lose = (...hosts: number[]) =>
  hosts.map((a) => fault("kill-region", seconds(5), { a, lasts: forever }));

/** The world after `untilS` seconds, and the status of its last agent. */
function play(shape: Shape, faults: readonly Fault[], untilS = 12) {
  const world = new World({
    seed: 1,
    shape,
    store: "etcd",
    clients: 5,
    thinkMs: 50,
    ablation: nothingAblated,
    tellStory: false,
    drift: 0,
  });
  new FaultInjector(world).plan(faults);
  world.run(seconds(untilS));
  assert.equal(world.kernel.violation, null);
  const { state } = world.site("east").agent;
  assert.ok(state);
  const view = viewStatus(state, state.lastStoreWriteAt);
  const [store] = view.dataStores;
  assert.ok(store);
  return {
    store,
    oracle: world.oracle,
    isWriting: seconds(untilS - 1) < world.oracle.lastAckAt,
    keys: conditionsOf(view).map(({ key }) => key),
  };
}

test("seeds with several hosts per region break no invariant", () => {
  for (let seed = firstHostSeed; seed < firstHostSeed + (isThorough ? 1000 : 10); seed++)
    assert.equal(run(planFor(seed)).violation, null, `seed ${seed}`);
});

for (const [survive, standbys, regionLossMs] of [
  ["zone", ["pg-west-2", "pg-west-3"], 2000],
  ["region", ["pg-central", "pg-central-2"], 0],
] as const) {
  test(`survive ${survive}: the status states what the loss of a host, a zone and a region costs`, () => {
    const { store, keys } = play(surviving(survive), [], 5);
    assert.deepEqual(store.durable.standbys.toSorted(), standbys);
    assert.deepEqual(
      store.survival?.map(({ scope, region, lossMaxMs }) => [scope, region, lossMaxMs]),
      [
        ["host", "west", 0],
        ["zone", "west", 0],
        ["region", "central", regionLossMs],
      ],
    );
    assert.deepEqual(keys, []);
  });

  test(`survive ${survive}: if the primary's host is lost, a member in the same region takes over, and only the host is reported as lost`, () => {
    const { store, keys, isWriting, oracle } = play(surviving(survive), lose(0));
    assert.deepEqual([store.primary?.region, isWriting, oracle.rpoEpoch], ["west", true, 0]);
    assert.deepEqual(
      keys.filter((key) => /silent|unprotected/.test(key)),
      ["host-silent/west"],
    );
  });

  test(`survive ${survive}: without the other region writes continue unprotected, or stop if strict`, () => {
    const { store, keys, isWriting } = play(surviving(survive), lose(3, 4));
    assert.ok(isWriting);
    assert.deepEqual(
      store.survival?.map(({ needs }) => needs),
      ["nothing", "nothing", "repair"],
    );
    assert.ok(keys.includes("unprotected/orders-db"));
    assert.equal(play({ ...surviving(survive), strict: true }, lose(3, 4)).isWriting, false);
  });

  test(`survive ${survive}: a switchover goes to the member that it names`, () => {
    for (const [a, member] of [
      [2, "pg-west-3"],
      [4, "pg-central-2"],
    ] as const)
      assert.equal(
        play(surviving(survive), [fault("switchover", seconds(4), { a })], 8).store.primary?.member,
        member,
      );
  });
}

test("no invariant breaks when a standby in the primary's region is delayed by its agent or by an etcd election", () => {
  for (const seed of [111, 5150])
    assert.equal(run(planFor(firstHostSeed + seed)).violation, null, `seed ${seed}`);
});

test("a late reply to a closed session does not count as a move of the client's next session", () => {
  assert.equal(run(planFor(firstHostSeed + 18_607)).violation, null);
});

test("an RPO of five minutes is enforced", () => {
  const shape = {
    ...plainShape,
    members: 2,
    witnesses: 1,
    replication: "asynchronous",
    strict: true,
    rpoMs: 300_000,
  } as const;
  const { oracle } = play(shape, [fault("kill-region", seconds(10), { a: 1, lasts: forever })], 180);
  assert.ok(
    seconds(155) < oracle.lastAckAt && oracle.lastAckAt < seconds(161),
    `last write at ${oracle.lastAckAt}`,
  );
});
