/** Stalled and slow storage in a simulated world with the default limits: what moves, and what operators are told. */
import assert from "node:assert/strict";
import { test } from "node:test";
import { viewStatus } from "../../src/agent/status/view.ts";
import type { AgentState } from "../../src/core/machine/state.ts";
import { defaultStoragePolicy } from "../../src/core/model/database/storage.ts";
import { type LeaseRecord, recordKeys } from "../../src/core/model/record.ts";
import { conditionsOf } from "../../src/core/review/conditions.ts";
import type { IncidentRecord } from "../../src/core/review/incident.ts";
import { verdictOf } from "../../src/core/review/verdict.ts";
import { nothingAblated } from "../../src/sim/ablation.ts";
import { type Fault, type FaultKind, fault } from "../../src/sim/fault.ts";
import { FaultInjector } from "../../src/sim/fault-injector.ts";
import { seconds } from "../../src/sim/kernel.ts";
import { plainShape, type Shape, storeName } from "../../src/sim/shapes.ts";
import { World } from "../../src/sim/world.ts";

const at = (kind: FaultKind, from: number, lasts: number, a = -1): Fault =>
  fault(kind, seconds(from), { a, lasts: seconds(lasts), size: 800 });

function start(faults: readonly Fault[], shape: Partial<Shape> = {}) {
  const world = new World({
    seed: 1,
    shape: { ...plainShape, storage: defaultStoragePolicy, ...shape },
    store: "etcd",
    clients: 2,
    thinkMs: 200,
    ablation: nothingAblated,
    tellStory: false,
    drift: 0,
  });
  const inflictor = new FaultInjector(world);
  inflictor.plan(faults);
  const recordOf = (key: string) => world.store.records.get(key)?.record;
  return {
    world,
    inflictor,
    incident: (epoch: number) => recordOf(recordKeys.incident(`${storeName}-${epoch}`)) as IncidentRecord,
    leaseAt(second: number): LeaseRecord {
      world.kernel.run(seconds(second));
      assert.equal(world.kernel.violation, null);
      return recordOf(recordKeys.lease(storeName)) as LeaseRecord;
    },
    statusIn(region: string) {
      const { agent, host } = world.site(region);
      const view = viewStatus(agent.state as AgentState, host.monotonicMs());
      const conditions = conditionsOf(view);
      return {
        store: view.dataStores[0],
        keys: conditions.map(({ key }) => key),
        served: verdictOf(view, conditions).served,
      };
    },
  };
}

test("a stalled primary is replaced while its processes cannot be killed, and rejoins when its disk wakes up", () => {
  const { world, leaseAt, statusIn, incident } = start([at("storage-stalled", 20, 30)]);
  leaseAt(19);
  assert.equal(statusIn("east").served, "yes");
  assert.equal(leaseAt(28).epoch, 1);
  assert.equal(statusIn("east").served, "no");
  assert.equal(leaseAt(35).epoch, 2);
  assert.ok(world.members.get("pg-west")?.isPrimary);
  assert.equal(statusIn("east").served, "yes");
  assert.equal(leaseAt(75).durable.standbys.length, 2);
  assert.ok(world.oracle.longestGap < seconds(15));
  const { stuckMs = 0, chronicle } = incident(2);
  assert.ok(5000 <= stuckMs && 10_000 < (chronicle.t5Writable ?? 0), "the incident includes the stall");
});

test("in mode approve, stalled storage makes another region's status ask for approval, and one approval completes the failover", () => {
  const { leaseAt, statusIn, inflictor } = start([at("storage-stalled", 20, 60)], { mode: "approve" });
  assert.equal(leaseAt(40).epoch, 1);
  const { store, keys } = statusIn("east");
  assert.deepEqual([store?.asks?.kind, store?.commitWait?.on], ["approval", "storage"]);
  assert.ok(keys.includes(`commits-blocked/${storeName}`));
  inflictor.ask("approve", null);
  const { epoch, phase } = leaseAt(50);
  assert.deepEqual([epoch, phase], [2, "committed"]);
});

test("the hold-down after a storage failover also applies to the new primary, and survives a restart of its agent", () => {
  const faults = [at("storage-stalled", 20, 15), at("crash-agent", 55, 0.2), at("storage-stalled", 70, 30)];
  const { leaseAt, world } = start(faults);
  const { epoch, holder, storageMoves } = leaseAt(95);
  assert.equal(epoch, 2);
  const { move } = world.site(holder.slice(3)).agent.state?.dataStores[storeName]?.holderState ?? {};
  assert.equal(move?.decision.kind === "hold" && move.decision.code, "hold-down");
  assert.ok(55_000 < (storageMoves?.[0]?.ageMs ?? 0));
});

test("a slow primary hands over after a minute, and does not get its role back", () => {
  const { leaseAt, incident } = start([at("storage-slow", 20, 75, 0)], { failsBack: true });
  assert.equal(leaseAt(75).epoch, 1);
  assert.equal(leaseAt(120).epoch, 2);
  assert.equal(incident(2).kind, "switchover");
});

test("commits stop waiting for the only standby while it is slow, unless the data store is strict", () => {
  const waitedFor = (strict: boolean) => {
    const { leaseAt } = start([at("storage-slow", 20, 70, 1)], { members: 2, witnesses: 1, strict });
    return [88, 170].map((second) => leaseAt(second).durable.acknowledgements);
  };
  assert.deepEqual(waitedFor(false), [0, 1]);
  assert.deepEqual(waitedFor(true), [1, 1]);
});

test("a disk hang that also blocks the agent's queries causes no failover if it is short, or hits every region", () => {
  const freeze = (lasts: number, a: number) => [
    at("storage-stalled", 20, lasts, a),
    at("disk-hung", 20, lasts, a),
  ];
  assert.equal(start(freeze(4.5, 0)).leaseAt(35).epoch, 1);
  assert.equal(start([0, 1, 2].flatMap((a) => freeze(14, a))).leaseAt(45).epoch, 1);
  const { epoch, storageMoves } = start(freeze(30, 0)).leaseAt(35);
  assert.deepEqual([epoch, storageMoves?.length], [2, 1]);
});
