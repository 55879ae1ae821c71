/** Tests which slots a member creates and drops for its standbys, and how often it polls them. */
import assert from "node:assert/strict";
import { test } from "node:test";
import {
  planPrimarySlots,
  planSlotCleanup,
  planStandbySlots,
  type Slot,
  slotRoleOf,
} from "../../../../src/adapters/postgres/replication/slot-plan.ts";
import { Slots } from "../../../../src/adapters/postgres/replication/slots.ts";
import type { Server } from "../../../../src/adapters/postgres/server/server.ts";

const slot = (name: string, more: Partial<Slot> = {}): Slot => ({
  name,
  isLogical: false,
  isActive: false,
  pid: null,
  restartLsn: "0/1",
  status: "reserved",
  failover: null,
  synced: null,
  ...more,
});
const [near, far] = ["holdfast_near", "holdfast_far"];
const others = [near, far];

test("SLOT-1, SLOT-4: a primary creates slots for its standbys, and recreates the slot of an absent one", () => {
  const at = (now: number, slots: readonly Slot[], idle = new Map<string, number>()) => {
    const { changes, awaited, ...plan } = planPrimarySlots(slots, others, idle, now);
    return {
      changes: changes.map(({ kind, name }) => `${kind} ${name}`),
      awaited: [...awaited],
      idle: plan.idle,
    };
  };
  const first = at(1000, [slot(near, { isActive: true })]);
  assert.deepEqual(first, { changes: [`create ${far}`], awaited: others, idle: new Map([[far, 1000]]) });
  const slots = [slot(near, { isActive: true }), slot(far)];
  const idle = new Map([[far, 1000]]);
  assert.deepEqual(at(21_000, slots, idle), { changes: [], awaited: [near], idle });
  assert.deepEqual(at(61_001, slots, idle).changes, [`recreate ${far}`]);
  assert.deepEqual(at(2000, [slot(near), slot(far, { status: "lost" })]).changes, [`recreate ${far}`]);
  assert.deepEqual(at(90_000, [slot(near), slot(far, { restartLsn: null })], idle).changes, []);
});

test("a standby's physical slots retain no WAL, and are dropped when there is no logical slot", () => {
  assert.deepEqual(planStandbySlots([slot(near), slot(far, { restartLsn: null })], others), [
    { kind: "recreate", name: near },
  ]);
  assert.deepEqual(planSlotCleanup([slot(near), slot(far, { isActive: true }), slot("barman")]), [
    { kind: "drop", name: near },
  ]);
});

test("only a primary or a streaming standby changes slots, and only within an epoch", () => {
  const roles = [slotRoleOf(3, false, false), slotRoleOf(3, true, true), slotRoleOf(3, true, false)];
  assert.deepEqual([...roles, slotRoleOf(0, false, false)], ["primary", "streaming", "detached", "detached"]);
});

test("slot polling returns to its normal rate when the primary's last logical slot is dropped", async () => {
  let [now, looks] = [0, 0];
  const logical = slot("cdc", { isLogical: true, failover: true });
  const server = {
    monitoringQuery: async () => {
      const slots = looks++ === 0 ? [logical] : null;
      return [{ version: 180_000, standby: false, follows: false, isLogical: true, slots }];
    },
    query: () => Promise.reject(new Error("it answers looks alone")),
    standbySlots: new Set(),
    context: { conf: { store: { members: [{ name: "one" }] }, member: { name: "one" } } },
  };
  const slots = new Slots(server as unknown as Server, () => now);
  for (; now <= 30_000; now += 1000) {
    slots.refresh({ epoch: 1, role: "primary" }, false, 1000);
    await new Promise(setImmediate);
  }
  assert.ok(looks <= 12, `${looks} looks in 30 s`);
});
