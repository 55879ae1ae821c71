/** Idle agents pause their heartbeats, and handle faults as quickly as without pauses. */
import assert from "node:assert/strict";
import { test } from "node:test";
import { silentSince } from "../../src/core/machine/idle/heartbeat-pause.ts";
import type { ObservedAgent } from "../../src/core/machine/state.ts";
import { type LeaseRecord, recordKeys } from "../../src/core/model/record.ts";
import { nothingAblated } from "../../src/sim/ablation.ts";
import { type FaultKind, fault } from "../../src/sim/fault.ts";
import { FaultInjector } from "../../src/sim/fault-injector.ts";
import { firstHostSeed } from "../../src/sim/host-plans.ts";
import { millis, seconds } from "../../src/sim/kernel.ts";
import { noTimingGuarantees } from "../../src/sim/plan.ts";
import { run } from "../../src/sim/run.ts";
import { plainShape, storeName } from "../../src/sim/shapes.ts";
import { planFor } from "../../src/sim/swarm.ts";
import { World, type WorldOptions } from "../../src/sim/world.ts";
import { isThorough } from "../thorough.ts";

const idleAt = seconds(25);

function idleWorld(more: Partial<WorldOptions> = {}): World {
  const world = new World({
    seed: 1,
    shape: { ...plainShape, profile: "fitted" },
    store: "etcd",
    oneWayMs: 35,
    clients: 0,
    thinkMs: 100,
    ablation: nothingAblated,
    tellStory: false,
    drift: 0,
    ...more,
  });
  world.store.changeLeader("central");
  world.kernel.run(idleAt);
  return world;
}

const leaseOf = ({ store }: World) => store.records.get(recordKeys.lease(storeName))?.record as LeaseRecord;

function heartbeatsPerSecond(more: Partial<WorldOptions>): number {
  const world = idleWorld(more);
  const count = () => world.site("central").agent.state?.heartbeat.sequence ?? 0;
  const before = count();
  world.kernel.run(idleAt + seconds(10));
  return (count() - before) / 10;
}

test("IDLE-1, IDLE-2: an agent writes every 2 s when idle, and every 0.7 s while clients write", () => {
  assert.equal(heartbeatsPerSecond({}), 0.5);
  assert.ok(Math.abs(heartbeatsPerSecond({ clients: 2 }) - 1.4) <= 0.11);
});

test("IDLE-1: with an RPO, agents pause once every edge has reported this version", () => {
  const shape = { ...plainShape, profile: "fitted", replication: "asynchronous", rpoMs: 5000 } as const;
  assert.ok(3 < heartbeatsPerSecond({ shape }));
  assert.equal(heartbeatsPerSecond({ shape: { ...shape, hasShortDeadline: true } }), 0.5);
});

test("IDLE-4: faults among several hosts per region break no invariant after the agents have paused", () => {
  const delay = seconds(16);
  for (let seed = firstHostSeed; seed < firstHostSeed + (isThorough ? 500 : 2); seed++) {
    const { world, faults, healAt } = planFor(seed);
    const plan = {
      ...noTimingGuarantees,
      world: {
        ...world,
        shape: { ...world.shape, profile: "fitted", hasShortDeadline: true },
        clients: 1,
        thinkMs: seed % 2 ? 200 : 3000,
      },
      faults: faults.map((one) => ({ ...one, at: one.at + delay })),
      healAt: healAt + delay,
    } as const;
    assert.equal(run(plan).violation, null, `seed ${seed}`);
  }
});

test("IDLE-4: the silence of a pausing agent counts from the last renewal, or from the end of its pause", () => {
  const agent = (pauseMs?: number) => ({ seenAt: 10_000, record: { pauseMs } }) as ObservedAgent;
  assert.deepEqual(
    [9000, 11_400, 15_000].map((renewedAt) => silentSince(agent(2000), renewedAt)),
    [10_000, 11_400, 12_000],
  );
  assert.equal(silentSince(agent(), 11_400), 10_000);
});

function failoverMs(kind: FaultKind, offsetMs: number): number {
  const world = idleWorld();
  const at = idleAt + millis(offsetMs);
  new FaultInjector(world).plan([fault(kind, at, { a: -1, lasts: seconds(20) })]);
  const hasNewPrimary = () => leaseOf(world).epoch > 1 && leaseOf(world).phase === "committed";
  while (!hasNewPrimary() && world.kernel.now < at + seconds(15))
    world.kernel.run(world.kernel.now + millis(10));
  assert.equal(world.kernel.violation, null);
  return (world.kernel.now - at) / 1000;
}

// A holder that reaches its peers but not the store asks for promises, which would delay the failover.
for (const kind of ["kill-region", "store-mute"] as const)
  test(`IDLE-2, IDLE-3: after ${kind}, an idle deployment has a new primary within 3 s`, () => {
    for (const offsetMs of [100, 800, 1500]) {
      const tookMs = failoverMs(kind, offsetMs);
      assert.ok(tookMs < 3000, `${tookMs} ms`);
    }
  });

test("IDLE-3: promises reach an idle primary before it freezes when the store goes down", () => {
  for (const offsetMs of [100, 800, 1500]) {
    const world = idleWorld();
    new FaultInjector(world).plan([fault("store-down", idleAt + millis(offsetMs), { lasts: seconds(5) })]);
    while (world.kernel.now < idleAt + seconds(8)) {
      world.kernel.run(world.kernel.now + millis(10));
      assert.equal(world.site("west").agent.state?.dataStores[storeName]?.holderState?.frozen, "");
    }
  }
});
