/** On an ordinary bad day no primary is replaced, and a primary that does not respond is replaced at most once per hold-down. */
import assert from "node:assert/strict";
import { test } from "node:test";
import { fitShortDeadline } from "../../src/core/lease/short-deadline.ts";
import type { AgentEventBody } from "../../src/core/machine/event.ts";
import type { ProfileName } from "../../src/core/model/profile.ts";
import { type LeaseRecord, recordKeys } from "../../src/core/model/record.ts";
import { nothingAblated } from "../../src/sim/ablation.ts";
import { type Fault, fault, forever } from "../../src/sim/fault.ts";
import { FaultInjector } from "../../src/sim/fault-injector.ts";
import { millis, seconds } from "../../src/sim/kernel.ts";
import { run } from "../../src/sim/run.ts";
import { plainShape, storeName } from "../../src/sim/shapes.ts";
import { planFor } from "../../src/sim/swarm.ts";
import { firstTroubleSeed } from "../../src/sim/troubles/plans.ts";
import { World } from "../../src/sim/world.ts";
import { isThorough } from "../thorough.ts";

function start(faults: readonly Fault[], { clients = 1, profile = "fitted" as ProfileName } = {}) {
  const world = new World({
    seed: 1,
    shape: { ...plainShape, profile, hasShortDeadline: true },
    store: "etcd",
    clients,
    thinkMs: 500,
    ablation: nothingAblated,
    tellStory: false,
    drift: 0,
  });
  const injector = new FaultInjector(world);
  injector.plan(faults);
  const leaseAt = (second: number) => {
    world.run(seconds(second));
    assert.equal(world.kernel.violation, null);
    return world.store.records.get(recordKeys.lease(storeName))?.record as LeaseRecord;
  };
  return { world, injector, leaseAt };
}

test("random troubles change no primary and close no session, and a real hang or loss is replaced once", () => {
  for (let seed = firstTroubleSeed; seed < firstTroubleSeed + (isThorough ? 500 : 20); seed++)
    assert.equal(run(planFor(seed)).violation, null, `seed ${seed}`);
});

const hang = (second: number, kind: "disk-hung" | "pause-postgres" = "disk-hung") =>
  fault(kind, seconds(second), { a: -1, lasts: seconds(8) });

test("BUSY-2: a successor that hangs too keeps its lease, until an operator approves a failover", () => {
  const { world, injector, leaseAt } = start([hang(12), { ...hang(40), lasts: forever }]);
  const { epoch, holder, phase } = leaseAt(60);
  assert.deepEqual([epoch, phase], [2, "committed"]);
  const { holderState, pendingDecision } =
    world.site(holder.replace("pg-", "")).agent.state?.dataStores[storeName] ?? {};
  assert.equal(holderState?.move?.decision.kind === "hold" && holderState.move.decision.code, "hold-down");
  assert.equal(pendingDecision?.decision.kind, "approval");
  injector.ask("approve", null);
  assert.equal(leaseAt(68).epoch, 3);
});

test("BUSY-2: a successor that is suspended is replaced without the hold-down", () => {
  assert.equal(start([hang(12), hang(40, "pause-postgres")]).leaseAt(47).epoch, 3);
});

test("BUSY-3: a primary that spins is replaced after a minute, and one that is only busy never", () => {
  const spinning = start([fault("spinning", seconds(12), { lasts: forever })]);
  assert.deepEqual([spinning.leaseAt(70).epoch, spinning.leaseAt(85).epoch], [1, 2]);
  // Without a client that writes, only the late responses show that it works.
  assert.equal(
    start([fault("saturated", seconds(12), { size: 20_000, lasts: forever })], { clients: 0 }).leaseAt(100)
      .epoch,
    1,
  );
});

test("LEASE-11: a primary outlasts a restart of its agent with every profile, and is replaced if the agent stays away", () => {
  for (const profile of ["fitted", "fast", "balanced", "cautious"] as const) {
    const epochAfter = (lasts: number) =>
      start([fault("restart-agent", seconds(12), { lasts })], { profile }).leaseAt(32).epoch;
    assert.deepEqual([epochAfter(seconds(6)), epochAfter(forever)], [1, 2], profile);
  }
});

/** The short deadline after the primary's agent has stood still for `stallMs`, and then gets this event first. */
function deadlineAfter(stallMs: number, event: AgentEventBody): number {
  const { world, leaseAt } = start([]);
  const { agent } = world.site("west");
  leaseAt(15);
  agent.stop();
  world.run(seconds(15) + millis(stallMs));
  agent.process.resume(() => agent.dispatch(event));
  leaseAt(20);
  return fitShortDeadline(agent.state?.silences ?? assert.fail());
}

test("SHORT-4: a stall of the agent or its edge lengthens the short deadline, and a wait for a CPU does not", () => {
  const neighbours = { "edge edge-west": { version: "0.10.0", reads: [], stalledMs: 900 } };
  assert.equal(deadlineAfter(900, { kind: "woken" }), 3500);
  assert.equal(deadlineAfter(0, { kind: "neighbours-heard", neighbours }), 3500);
  assert.equal(deadlineAfter(900, { kind: "woken", starvedMs: 880 }), 1200);
});
