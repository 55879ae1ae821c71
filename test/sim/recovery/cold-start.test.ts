/** Hosts that boot together, with and without a recovery on another site meanwhile (COLD-1 to COLD-3). */
import assert from "node:assert/strict";
import { test } from "node:test";
import { viewStatus } from "../../../src/agent/status/view.ts";
import { transition } from "../../../src/core/machine/machine.ts";
import { initialState } from "../../../src/core/machine/state.ts";
import { ownVersionInfo } from "../../../src/core/model/formats.ts";
import { nothingAblated } from "../../../src/sim/ablation.ts";
import type { Release } from "../../../src/sim/agent.ts";
import { fault } from "../../../src/sim/fault.ts";
import { FaultInjector } from "../../../src/sim/fault-injector.ts";
import { seconds } from "../../../src/sim/kernel.ts";
import { plainShape, type Shape } from "../../../src/sim/shapes.ts";
import { twoRegionShape } from "../../../src/sim/two-regions/plans.ts";
import { World } from "../../../src/sim/world.ts";
import { isThorough } from "../../thorough.ts";
import { recoveryRun } from "./recovery-run.ts";

const twoRegions = twoRegionShape("a");
const threeSites: Shape = { ...plainShape, members: 2, witnesses: 1, hasWalCopy: true };
const withoutRule: Release = {
  initialState: (options) => initialState({ ...options, isCold: false }),
  transition,
  ownVersionInfo,
};

const secondHolder = /starts its singletons while|grants locks while/;

const permutations = (items: readonly string[]): string[][] =>
  items.length === 0
    ? [[]]
    : items.flatMap((item, index) => permutations(items.toSpliced(index, 1)).map((rest) => [item, ...rest]));

for (const [name, shape, at, lost] of [
  ["two regions", twoRegions, 3, [0, 1, 2]],
  ["three sites in mode approve", { ...threeSites, mode: "approve" }, 1, [0, 1]],
] as const) {
  const hostsFirst = ["host", "link"].flatMap((what) => lost.map((index) => `${what} ${index}`));
  const run = (order: readonly string[], seed: number, release?: Release, isFalselyConfirmed = false) =>
    recoveryRun(
      { shape, at, kind: "partitioned", returns: { order, pauseS: 8 }, isFalselyConfirmed },
      seed,
      0,
      release,
    );

  test(`${name}: after a recovery, the old majority acknowledges nothing in any order of hosts and links`, async () => {
    for (const [seed, order] of (isThorough ? permutations(hostsFirst) : [hostsFirst]).entries())
      await run(order, seed);
  });

  test(`${name}: agents that never start cold are caught by their singletons or locks, and by their writes`, async () => {
    await assert.rejects(run(hostsFirst, 0, withoutRule), secondHolder);
    await assert.rejects(run(hostsFirst, 0, withoutRule, true), /COLD-1/);
  });
}

test("three sites in mode auto without a bucket: a false confirmation gives each side a singleton until the link returns", async () => {
  const disaster = { shape: threeSites, at: 1, kind: "partitioned" } as const;
  await assert.rejects(recoveryRun(disaster, 0, 0), secondHolder);
  await recoveryRun({ ...disaster, isFalselyConfirmed: true }, 0, 0);
});

/** `outages`: for each host, when it loses power and for how long, in seconds. */
function play(shape: Shape, outages: readonly (readonly [number, number])[]) {
  const world = new World({
    seed: 1,
    shape,
    store: "etcd",
    clients: 3,
    thinkMs: 200,
    ablation: nothingAblated,
    tellStory: false,
    drift: 0,
  });
  const faults = new FaultInjector(world);
  faults.plan(
    outages.map(([at, lasts], a) => fault("kill-region", seconds(at), { a, lasts: seconds(lasts) })),
  );
  return {
    faults,
    at(second: number) {
      world.kernel.run(seconds(second));
      assert.equal(world.kernel.violation, null);
      const state = world.siteList[0]?.agent.state ?? assert.fail("the first host is off");
      const { asks } = viewStatus(state, state.lastStoreWriteAt).dataStores[0] ?? {};
      return { isWriting: seconds(second - 1) < world.oracle.lastAckAt, asks };
    },
  };
}

const serving = { isWriting: true, asks: undefined };
const waiting = { isWriting: false, asks: { kind: "approval", awaits: ["central"] } };
const reboot = [6, 2] as const;

test("the home region starts by itself once the remote site responds", () => {
  const { at } = play(twoRegions, [reboot, reboot, reboot, [6, 20]]);
  assert.deepEqual([at(25), at(36)], [waiting, serving]);
});

test("an approval ends the wait for a remote site that stays silent", () => {
  const { at, faults } = play(twoRegions, [reboot, reboot, reboot, [6, 999]]);
  assert.deepEqual(at(20), waiting);
  faults.ask("approve", null);
  assert.deepEqual(at(35), serving);
});

test("a rolling reboot without the remote site is no cold start", () => {
  assert.deepEqual(
    play(twoRegions, [
      [10, 2],
      [22, 2],
      [34, 2],
      [6, 999],
    ]).at(50),
    serving,
  );
});

test("in mode auto, two of three sites start without the third", () => {
  assert.deepEqual(play(threeSites, [reboot, [6, 999], reboot]).at(25), serving);
});
