/** Data stores with an RPO, on the production state machine: lost and lagging standbys, and outages of the control store. */

import assert from "node:assert/strict";
import { test } from "node:test";
import { viewStatus } from "../../src/agent/status/view.ts";
import { conditionsOf } from "../../src/core/review/conditions.ts";
import { nothingAblated } from "../../src/sim/ablation.ts";
import { Agent } from "../../src/sim/agent.ts";
import { type Fault, fault, forever } from "../../src/sim/fault.ts";
import { FaultInjector } from "../../src/sim/fault-injector.ts";
import { shapeWith } from "../../src/sim/host-plans.ts";
import { millis, seconds } from "../../src/sim/kernel.ts";
import { firstRpoSeed } from "../../src/sim/rpo/plans.ts";
import { run } from "../../src/sim/run.ts";
import { plainShape, type Shape, topologyOf } from "../../src/sim/shapes.ts";
import { planFor } from "../../src/sim/swarm.ts";
import { World } from "../../src/sim/world.ts";
import { isThorough } from "../thorough.ts";

const common = { profile: "fast", rpoMs: 3000 } as const;
const pair: Shape = { ...plainShape, ...common, members: 2, witnesses: 1, replication: "asynchronous" };
const zones: Shape = { ...shapeWith(["ab", "a", "a"], "zone"), ...common };

/** The world after `untilS` seconds, and the status of the witness. Faults begin after 3 s. Agents have `before` until they restart. */
function play(shape: Shape, faults: readonly Fault[], untilS: number, before?: Shape) {
  const topologyIn = (life: number) => topologyOf(life === 1 && before ? before : shape);
  const world = new World({
    seed: 1,
    shape,
    store: "etcd",
    clients: 3,
    thinkMs: 50,
    ablation: nothingAblated,
    tellStory: false,
    drift: 0,
    createAgent: (options) => new Agent({ ...options, topologyIn }),
  });
  new FaultInjector(world).plan(faults);
  world.run(seconds(3));
  world.oracle.longestGap = 0;
  world.kernel.run(seconds(untilS));
  assert.equal(world.kernel.violation, null);
  const { state } = world.site("east").agent;
  assert.ok(state);
  const view = viewStatus(state, state.lastStoreWriteAt);
  const [store] = view.dataStores;
  assert.ok(store);
  const { longestGap, lastAckAt } = world.oracle;
  return { state, view, store, longestPause: Math.max(longestGap, seconds(untilS) - lastAckAt) };
}

for (const [name, shape, remote] of [
  ["asynchronous", pair, 1],
  ["survive: zone", zones, 2],
] as const) {
  const at = seconds(3);
  const remoteLost = (lasts = forever) => fault("kill-region", at, { a: remote, lasts });
  const homeLost = (lostAt: number) =>
    Array.from({ length: remote }, (_, a) => fault("kill-region", lostAt, { a, lasts: forever }));

  test(`${name}: the loss of the remote standby pauses no write, and ends automatic failover (RPO-3)`, () => {
    const { longestPause, store, view } = play(shape, [remoteLost()], 9);
    assert.ok(longestPause < millis(300), `${longestPause} µs`);
    assert.equal(store.takeover?.needs, "repair");
    assert.equal(store.rpo?.state, "off");
    assert.ok(6000 <= (store.rpo?.lagMs ?? 0) && (store.rpo?.lagMs ?? 0) <= 7000, `${store.rpo?.lagMs} ms`);
    const page = conditionsOf(view).find(({ code }) => code === "unprotected");
    assert.deepEqual([page?.severity, page?.params.variant], ["error", "commits-alone"]);
  });

  test(`${name}: the return of the remote standby pauses no write, and restores automatic failover (RPO-4)`, () => {
    const { longestPause, store } = play(shape, [remoteLost(seconds(3))], 12);
    assert.ok(longestPause < millis(300), `${longestPause} µs`);
    assert.equal(store.takeover?.needs, "nothing");
    assert.equal(store.rpo, undefined);
  });

  test(`${name}: after a failover, remote protection is still shown as off for a standby that was lost earlier`, () => {
    const { store, state } = play(shape, [remoteLost(), fault("kill-postgres", seconds(7))], 11);
    assert.deepEqual([store.epoch, store.rpo], [2, { state: "off" }]);
    const [alone] = viewStatus(state, state.lastStoreWriteAt, ["central"]).dataStores;
    assert.doesNotMatch(alone!.takeover!.text, /forced failover/, "no member is left to promote");
  });

  test(`${name}: a withdrawn standby takes over only if an operator accepts data loss (RPO-3)`, () => {
    const blocked = fault("replication-blocked", at, { b: remote, lasts: forever });
    const { store } = play(shape, [blocked, ...homeLost(seconds(6))], 12);
    assert.equal(store.primary, null);
    assert.equal(store.asks?.kind, "loss");
  });

  test(`${name}: a strict data store holds writes while its remote standby is lost (RPO-3)`, () => {
    const { longestPause, store, view } = play({ ...shape, strict: true }, [remoteLost()], 9);
    assert.equal(store.rpo?.state, "held");
    if (shape === zones) assert.doesNotMatch(store.takeover!.text, /0 of/, "the other zone still streams");
    const held = conditionsOf(view).find(({ code }) => code === "writes-held");
    assert.match(held?.advice ?? "", /holdfast maintenance central\S* --begin --alone/);
    assert.ok(seconds(4) < longestPause, `${longestPause} µs`);
  });

  test(`${name}: an outage of the control store pauses no write, even if the data store is strict (RPO-2)`, () => {
    const { longestPause } = play(
      { ...shape, strict: true },
      [fault("store-down", at, { lasts: seconds(6) })],
      10,
    );
    assert.ok(longestPause < millis(300), `${longestPause} µs`);
  });

  test(`${name}: a standby that lags during an outage of the control store holds writes (RPO-1)`, () => {
    const faults = [
      fault("store-down", at, { lasts: forever }),
      fault("replication-blocked", at, { b: remote, lasts: forever }),
    ];
    assert.ok(seconds(4) < play(shape, faults, 9).longestPause);
  });
}

test("a standby that was lost earlier holds no write during an outage of the control store (RPO-2)", () => {
  const faults = [
    fault("pause-postgres", seconds(3), { a: 1, lasts: forever }),
    fault("store-down", seconds(5), { lasts: seconds(5) }),
  ];
  const { longestPause, store } = play({ ...pair, members: 3, witnesses: 0, strict: true }, faults, 11);
  assert.ok(longestPause < millis(300), `${longestPause} µs`);
  assert.deepEqual(store.durable.standbys, ["pg-east"]);
});

for (const [name, before, hosts] of [
  ["a synchronous pair", { ...pair, replication: "synchronous", rpoMs: 0 }, [2, 1, 0]],
  ["survive: zone", zones, [3, 2, 1, 0]],
] as const)
  test(`after a change from ${name} to asynchronous, commits wait for no standby`, () => {
    const { survive: _, ...rest }: Shape = before;
    const shape: Shape = { ...rest, ...common, replication: "asynchronous" };
    const faults = [
      ...hosts.map((a, turn) => fault("crash-agent", seconds(3 + turn / 2), { a, lasts: millis(100) })),
      fault("kill-region", seconds(7), { a: 1, lasts: forever }),
    ];
    const { longestPause, store } = play(shape, faults, 11, before);
    assert.equal(store.epoch, 1);
    assert.ok(longestPause < seconds(1), `${longestPause} µs`);
  });

test("after a failover, the lost former primary's lag is the time since the failover", () => {
  const { store } = play(pair, [fault("kill-region", seconds(3), { lasts: forever })], 9);
  assert.deepEqual([store.primary?.member, store.rpo?.lagMs], ["pg-central", 5000]);
});

test("after a switchover in a strict pair, the old primary streams before writes would be held", () => {
  const shape: Shape = { ...pair, profile: "balanced", rpoMs: 5000, strict: true };
  const { longestPause, store } = play(shape, [fault("switchover", seconds(6), { a: 1 })], 16);
  assert.equal(store.primary?.member, "pg-central");
  assert.ok(longestPause < seconds(1.5), `${longestPause} µs`);
});

const lostAt = seconds(8);
const withProbes: Shape = { ...zones, profile: "balanced", rpoMs: 5000, probesPorts: true };

test("with zones, losing the primary's region pauses writes for less than 7 s, without waiting a second lease (SURVIVE-4)", () => {
  const faults = [0, 1].map((a) => fault("kill-region", lostAt, { a, lasts: forever }));
  const { longestPause, store } = play(withProbes, faults, 17);
  assert.equal(store.primary?.member, "pg-central");
  assert.ok(longestPause < seconds(7), `${longestPause} µs`);
});

test("with zones, a standby in the primary's region takes over if its gate responds, even if its agent is paused (SURVIVE-4)", () => {
  const faults = [
    fault("kill-region", lostAt, { lasts: forever }),
    fault("pause-agent", lostAt, { a: 1, lasts: seconds(8) }),
  ];
  assert.equal(play(withProbes, faults, 19).store.primary?.member, "pg-west-2");
});

test("seeds with an RPO break no invariant", () => {
  for (let seed = firstRpoSeed; seed < firstRpoSeed + (isThorough ? 1000 : 10); seed++)
    assert.equal(run(planFor(seed)).violation, null, `seed ${seed}`);
});
