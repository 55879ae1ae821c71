/** Exactly two regions, on the production state machine (VOTER-6). */

import assert from "node:assert/strict";
import { test } from "node:test";
import { viewStatus } from "../../src/agent/status/view.ts";
import { describeLoss } from "../../src/cli/recovery/loss.ts";
import { conditionsOf } from "../../src/core/review/conditions.ts";
import { nothingAblated } from "../../src/sim/ablation.ts";
import { type Fault, fault, forever } from "../../src/sim/fault.ts";
import { FaultInjector } from "../../src/sim/fault-injector.ts";
import { seconds } from "../../src/sim/kernel.ts";
import { run } from "../../src/sim/run.ts";
import { planFor } from "../../src/sim/swarm.ts";
import { firstTwoRegionSeed, siteCut, twoRegionShape } from "../../src/sim/two-regions/plans.ts";
import { World } from "../../src/sim/world.ts";
import { isThorough } from "../thorough.ts";

const lose = (atS: number, ...hosts: number[]) =>
  hosts.map((a) => fault("kill-region", seconds(atS), { a, lasts: forever }));

/** Hosts 0 to 2 are in west, and the others in central. Returns the status of the agent on `host`. */
function play(faults: readonly Fault[], untilS: number, host = "west-3", remoteZones = "a") {
  const shape = twoRegionShape(remoteZones);
  const world = new World({
    seed: 1,
    shape,
    store: "etcd",
    clients: shape.members,
    thinkMs: 50,
    ablation: nothingAblated,
    tellStory: false,
    drift: 0,
  });
  new FaultInjector(world).plan(faults);
  world.run(seconds(untilS));
  assert.equal(world.kernel.violation, null);
  const { state } = world.site(host).agent;
  assert.ok(state);
  const view = viewStatus(state, state.lastStoreWriteAt);
  const { dataStore, lease } = state.dataStores["orders-db"] ?? assert.fail("the agent has no data store");
  return {
    store: view.dataStores[0] ?? assert.fail("the status has no data store"),
    keys: conditionsOf(view).map(({ key }) => key),
    isWriting: seconds(untilS - 1) < world.oracle.lastAckAt,
    primaries: [...world.members.values()].flatMap((one) =>
      one.isPrimary && one.process.alive ? one.name : [],
    ),
    lossInRecovery: describeLoss(state.topology, dataStore, lease?.record ?? null, ["central"]),
    epochs: world.oracle.committedEpochs,
  };
}

test("seeds with two regions break no invariant", () => {
  for (let seed = firstTwoRegionSeed; seed < firstTwoRegionSeed + (isThorough ? 500 : 8); seed++)
    assert.equal(run(planFor(seed)).violation, null, `seed ${seed}`);
});

test("the status says that only the loss of the home region needs a recovery, and raises no alert", () => {
  const { store, keys, lossInRecovery } = play([], 5);
  assert.match(lossInRecovery, /the RPO is 2 s/);
  assert.deepEqual(
    store.survival?.map(({ scope, region, needs, lossMaxMs }) => [scope, region, needs, lossMaxMs]),
    [
      ["host", "west", "nothing", 0],
      ["zone", "west", "nothing", 0],
      ["region", "central", "recovery", 2000],
    ],
  );
  assert.deepEqual(keys, []);
});

test("without the remote region, writes continue with an alert, and a lost host still fails over", () => {
  const { store, keys, isWriting, epochs, lossInRecovery } = play([...lose(4, 3), ...lose(8, 0)], 15);
  assert.deepEqual([store.primary?.region, isWriting, epochs], ["west", true, 2]);
  assert.ok(keys.includes("unprotected/orders-db"));
  assert.match(lossInRecovery, /any number/);
});

test("the remote region never takes over by itself, even with as many hosts as the home region", () => {
  const lost = play(lose(4, 0, 1, 2), 14, "central", "abc");
  assert.deepEqual([lost.primaries, lost.isWriting], [[], false]);
  const cut = play(siteCut([3, 4, 5], seconds(4), forever), 14, "west", "abc");
  assert.deepEqual([cut.primaries, cut.isWriting, cut.epochs], [["pg-west"], true, 1]);
});

test("a primary in the remote region stops when it is cut off, and the home region takes over", () => {
  const move = fault("switchover", seconds(3), { a: 3 });
  assert.equal(play([move], 6).store.primary?.region, "central");
  const { store, primaries, isWriting } = play([move, ...siteCut([3], seconds(7), forever)], 15);
  assert.deepEqual([store.primary?.region, primaries.length, isWriting], ["west", 1, true]);
});
