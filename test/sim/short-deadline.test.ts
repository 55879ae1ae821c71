/** The short deadline of a fitted lease: how soon a lost host is replaced, and what is sat out. */
import assert from "node:assert/strict";
import { test } from "node:test";
import { systemClock } from "../../src/adapters/system/clock.ts";
import { announceStop } from "../../src/agent/loop/announce-stop.ts";
import { viewStatus } from "../../src/agent/status/view.ts";
import { fitShortDeadline } from "../../src/core/lease/short-deadline.ts";
import { holdsShortDeadline } from "../../src/core/machine/direct-heartbeats/direct-heartbeats.ts";
import { transition } from "../../src/core/machine/machine.ts";
import { initialState } from "../../src/core/machine/state.ts";
import { timing } from "../../src/core/machine/timing.ts";
import { ownVersionInfo } from "../../src/core/model/formats.ts";
import { unloggedKey } from "../../src/core/model/member-diagnostic.ts";
import { profileForLease } from "../../src/core/model/profile.ts";
import { type LeaseRecord, recordKeys, shortDeadlineOf } from "../../src/core/model/record.ts";
import { fencedAt } from "../../src/core/sql/gate.ts";
import type { Clock } from "../../src/ports/clock.ts";
import { nothingAblated } from "../../src/sim/ablation.ts";
import { Agent } from "../../src/sim/agent.ts";
import { type Fault, fault, forever } from "../../src/sim/fault.ts";
import { FaultInjector } from "../../src/sim/fault-injector.ts";
import { shapeWith } from "../../src/sim/host-plans.ts";
import { millis, seconds } from "../../src/sim/kernel.ts";
import { run } from "../../src/sim/run.ts";
import { plainShape, type Shape, storeName } from "../../src/sim/shapes.ts";
import { firstShortDeadlineSeed } from "../../src/sim/short-deadline/plans.ts";
import { planFor } from "../../src/sim/swarm.ts";
import { World, type WorldOptions } from "../../src/sim/world.ts";
import { isThorough } from "../thorough.ts";
import { election, harmlessStalls, runStalls, series } from "./stalls.ts";

const faultAt = seconds(12);
const fitted = { profile: "fitted", hasShortDeadline: true } as const;
const zones = shapeWith(["ab", "a", "a"], "zone");
const lose = (a: number) => fault("kill-region", faultAt, { a, lasts: forever });

/** A world just before `faultAt`, whose regions are 70 ms apart. */
function worldOf(shape: Partial<Shape>, faults: readonly Fault[] = [], more: Partial<WorldOptions> = {}) {
  const world = new World({
    seed: 1,
    shape: { ...plainShape, ...shape },
    store: "etcd",
    oneWayMs: 35,
    clients: 3,
    thinkMs: 20,
    ablation: nothingAblated,
    tellStory: false,
    drift: 0,
    ...more,
  });
  world.store.changeLeader("central");
  new FaultInjector(world).plan(faults);
  world.run(faultAt - 1);
  return world;
}

const leaseOf = ({ store }: World) => store.records.get(recordKeys.lease(storeName))?.record as LeaseRecord;

function writeGapMs(world: World): number {
  world.oracle.longestGap = 0;
  world.run(faultAt + seconds(9));
  assert.equal(world.kernel.violation, null);
  assert.ok(faultAt + seconds(8) < world.oracle.lastAckAt);
  return world.oracle.longestGap / 1000;
}

test("SHORT-1: a lost region stops writes for under 2.5 s, although the lease lasts 5 s", () => {
  const world = worldOf(fitted, [lose(0)]);
  const state = world.site("east").agent.state ?? assert.fail();
  const { shortDeadlineMs, leaseMs } = viewStatus(state, state.lastStoreWriteAt).dataStores[0]?.fitted ?? {};
  assert.deepEqual([shortDeadlineMs, leaseMs], [1200, 5000]);
  assert.ok(writeGapMs(world) < 2500);
});

test("EARLY-2: a failover that loses writes takes as long as without a short deadline", () => {
  const gapMs = (hasShortDeadline: boolean) =>
    writeGapMs(worldOf({ ...zones, ...fitted, hasShortDeadline, probesPorts: true }, [lose(0), lose(1)]));
  const [withDeadline, without] = [gapMs(true), gapMs(false)];
  // Either gap varies by one heartbeat of the agents.
  const { heartbeatMs } = timing(profileForLease(1900));
  assert.ok(Math.abs(withDeadline - without) < 1.5 * heartbeatMs, `${withDeadline} ms, ${without} ms`);
});

for (const [name, faultsOf] of Object.entries(harmlessStalls))
  test(`EARLY-1: no failover after a stall of ${name}`, () => {
    for (const seed of isThorough ? [1, 2, 3, 4, 5, 6, 7, 8] : [1])
      for (const isNew of [true, false])
        assert.equal(runStalls(seed, faultsOf, { isNew }).hasFailedOver, false, `seed ${seed}`);
  });

test("SHORT-4: a silence lengthens the short deadline, so that one four times as long causes no failover", () => {
  for (const kind of ["isolate", "pause-region"] as const) {
    const twice = runStalls(1, (random) => series(kind, random, [600, 2400]));
    assert.deepEqual([twice.hasFailedOver, twice.shortDeadlineMs], [false, 3500], kind);
  }
});

test("FIT-6: an election of etcd lengthens the short deadline", () => {
  assert.equal(runStalls(1, () => [{ ...election, size: 1500 }]).shortDeadlineMs, 3500);
});

test("SHORT-4: a holder remembers the silence that cost it the lease, but not the distance to its peers", () => {
  const deadlineAfter = (faults: readonly Fault[]) => {
    const world = worldOf(fitted, faults, { oneWayMs: 100 });
    world.run(faultAt + seconds(6));
    const silences = world.site("west").agent.state?.silences ?? assert.fail();
    return [leaseOf(world).epoch, fitShortDeadline(silences)];
  };
  assert.deepEqual(deadlineAfter([]), [1, 1200]);
  assert.deepEqual(deadlineAfter([fault("isolate", faultAt, { lasts: seconds(3) })]), [2, 3500]);
});

test("a lease has no short deadline with a fixed profile, asynchronous replication, or an older agent", () => {
  const older = { initialState, transition, ownVersionInfo: { ...ownVersionInfo, version: "0.9.0" } };
  const createAgent: WorldOptions["createAgent"] = (options) =>
    new Agent({ ...options, releaseIn: () => (options.site.region === "east" ? older : undefined) });
  for (const world of [
    worldOf({ ...fitted, profile: "balanced" }),
    worldOf({ ...fitted, replication: "asynchronous", rpoMs: 2000 }),
    worldOf(fitted, [], { createAgent }),
  ])
    assert.equal(shortDeadlineOf(leaseOf(world)), undefined);
});

test("DIRECT-3: after an announced stop, the gate outlasts a restart of its agent", () => {
  const world = worldOf(fitted, [fault("crash-agent", faultAt + millis(500), { lasts: seconds(2) })]);
  const { agent, gate, host } = world.site("west");
  agent.dispatch({ kind: "stop-announced" });
  world.run(faultAt + seconds(2.4));
  assert.ok(gate && host.monotonicMs() < fencedAt(gate.state));
  assert.ok(writeGapMs(world) < 500);
  world.run(faultAt + seconds(14));
  assert.equal(shortDeadlineOf(leaseOf(world)), 1200);
});

test("DIRECT-3: a stop withdraws a short deadline that the gate obeys before the lease states it", () => {
  const world = worldOf(fitted, [fault("crash-agent", faultAt, { lasts: millis(100) })]);
  const { agent, gate } = world.site("west");
  assert.ok(gate);
  const isRenewedWithout = (state = agent.state) =>
    state?.dataStores[storeName]?.holderState?.gateOpen && !holdsShortDeadline(state);
  while (!isRenewedWithout()) {
    assert.ok(world.kernel.now < faultAt + seconds(3));
    world.run(world.kernel.now + millis(5));
  }
  world.run(world.kernel.now + millis(10));
  assert.ok(gate.state.fencesAtHold && isRenewedWithout());
  agent.dispatch({ kind: "stop-announced" });
  world.run(world.kernel.now + millis(10));
  assert.equal(gate.state.fencesAtHold, undefined);
});

test("DIRECT-3: a stop during an election of etcd waits until the short deadline is withdrawn", async () => {
  const world = worldOf(fitted, [fault("store-leader", faultAt, { size: 2000, lasts: seconds(3) })]);
  const { agent, gate, host } = world.site("west");
  world.run(faultAt + millis(100));
  const clock: Clock = {
    ...systemClock,
    now: () => host.monotonicMs(),
    after(ms, callback) {
      world.run(world.kernel.now + millis(ms));
      queueMicrotask(callback);
      return () => {};
    },
  };
  const state = () => agent.state ?? assert.fail();
  await announceStop({ dispatch: (event) => agent.dispatch(event), state }, clock);
  world.run(world.kernel.now + millis(10));
  assert.deepEqual([gate?.state.mode, gate?.state.fencesAtHold], ["open", undefined]);
});

test("PROMISE-3: a session that turns synchronous_commit off while the store is down does not stop the primary", () => {
  const world = worldOf(fitted, [fault("store-down", faultAt, { lasts: seconds(7) })]);
  const postgres = world.site("west").postgres ?? assert.fail();
  const inspect = postgres.inspect.bind(postgres);
  postgres.inspect = () => ({ ...inspect(), early: [{ who: "1 session", mend: "" }] });
  assert.ok(writeGapMs(world) < 500);
  assert.deepEqual([leaseOf(world).epoch, shortDeadlineOf(leaseOf(world))], [1, undefined]);
});

test("a primary with unlogged tables has no short deadline, and sits out a silence of 2 s", () => {
  const world = worldOf(fitted, [fault("isolate", faultAt + seconds(6), { a: 0, lasts: seconds(2) })]);
  const postgres = world.site("west").postgres ?? assert.fail();
  const inspect = postgres.inspect.bind(postgres);
  const remarks = [{ key: unloggedKey, urgency: "note", text: "", isLostByChange: true }] as const;
  postgres.inspect = () => ({ ...inspect(), remarks });
  world.run(faultAt + seconds(16));
  const lease = leaseOf(world);
  assert.deepEqual([lease.epoch, shortDeadlineOf(lease)], [1, undefined]);
});

test("DATABASE-4: the seal after a claim aborts a restarted agent's order to follow the old primary", () => {
  assert.equal(run(planFor(firstShortDeadlineSeed + 210_444)).violation, null);
});

test("plans with faults around the short deadline break no invariant", () => {
  let earlyClaims = 0;
  for (let index = 0; index < (isThorough ? 600 : 20); index++) {
    const { violation, sometimes } = run(planFor(firstShortDeadlineSeed + index));
    assert.equal(violation, null, `seed ${firstShortDeadlineSeed + index}`);
    earlyClaims += Number(sometimes.has("an epoch was claimed while the old primary ran"));
  }
  assert.ok(earlyClaims > 0);
});
