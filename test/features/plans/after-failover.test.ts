/** Plans that start automatically after a failover, on an agent that was never primary. */
import assert from "node:assert/strict";
import { test } from "node:test";
import type { Topology } from "../../../src/core/model/topology.ts";
import { createLossWatch } from "../../../src/features/plans/after-failover.ts";
import { storeName } from "../../../src/sim/shapes.ts";
import { topology } from "./decisions/seen.ts";

type Seen = Parameters<ReturnType<typeof createLossWatch>>[0];

const planned = {
  ...topology,
  plans: [{ name: "scale-out", about: "", afterFailover: true as const, steps: [] }],
};

class World {
  now = 1_000_000;
  readonly watch: ReturnType<typeof createLossWatch>;
  lastRenewalSeenAt = this.now;

  constructor(of: Topology = planned) {
    this.watch = createLossWatch(of, { now: () => this.now, wall: () => this.now });
  }

  /** `silentMs`: how long the store has been silent. */
  look(primary: { member: string; epoch: number; asked?: true }, silentMs = 0) {
    const [dataStore] = planned.dataStores;
    const lease = { record: { primary } };
    const seen = {
      lastStoreWriteAt: this.now - silentMs,
      dataStores: { [storeName]: { dataStore, lease, lastRenewalSeenAt: this.lastRenewalSeenAt } },
    };
    return this.watch(seen as unknown as Seen);
  }
}

test("an agent that was never primary knows which region was lost, and when", () => {
  const world = new World();
  assert.deepEqual(world.look({ member: "pg-west", epoch: 3 }), []);
  world.now += 7000;
  const due = world.look({ member: "pg-central", epoch: 5 });
  const loss = { plan: "scale-out", region: "west", incident: `${storeName}-5`, since: 1_000_000 };
  assert.deepEqual(due, [loss]);
  world.lastRenewalSeenAt = world.now;
  assert.deepEqual(world.look({ member: "pg-central", epoch: 5 }), [loss], "the same loss");
  assert.equal(world.look({ member: "pg-central", epoch: 6 }).length, 1, "it has only started again");
  assert.equal(
    world.look({ member: "pg-west", epoch: 7, asked: true }).length,
    1,
    "an operator requested it",
  );
  assert.equal(world.look({ member: "pg-east", epoch: 8 }).length, 2);
});

test("an agent without the store for a minute starts no plan for missed failovers", () => {
  const world = new World();
  world.look({ member: "pg-west", epoch: 3 });
  world.now += 70_000;
  world.look({ member: "pg-west", epoch: 3 }, 65_000);
  world.now += 250;
  assert.deepEqual(world.look({ member: "pg-east", epoch: 5 }), []);
  world.now += 70_000;
  assert.deepEqual(world.look({ member: "pg-west", epoch: 6 }), [], "it was stopped");
});

test("data checks run once after every failover", () => {
  const checks = { totals: { database: null, query: "select 0", expect: "0" } };
  const dataStores = topology.dataStores.map((store) => ({ ...store, checks }));
  const begun = (of: Topology) => {
    const world = new World(of);
    world.look({ member: "pg-west", epoch: 3 });
    return world.look({ member: "pg-central", epoch: 4 }).map(({ plan }) => plan);
  };
  assert.deepEqual(begun(topology), []);
  assert.deepEqual(begun({ ...topology, dataStores }), ["verify"]);
  assert.deepEqual(begun({ ...planned, dataStores }), ["scale-out"], "it ends with the same steps");
});
