/** Degradation levels set by operators, in a real store: the newest applies, and any agent can expire it. */

import assert from "node:assert/strict";
import { mkdtempSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { test } from "node:test";
import { openStore } from "../../../src/adapters/adapters.ts";
import { systemClock } from "../../../src/adapters/system/clock.ts";
import { orderHistoryMax } from "../../../src/core/model/order.ts";
import {
  degradationsOf,
  type LevelRecord,
  requestedLevel,
} from "../../../src/core/model/traffic/degradation.ts";
import { orderLevel } from "../../../src/features/traffic-orders/levels.ts";
import {
  expireOrders,
  type OrderTimes,
  type StoredOrders,
} from "../../../src/features/traffic-orders/orders.ts";
import type { CasOutcome, Store } from "../../../src/ports/store.ts";
import type { Log } from "../../../src/runtime/log.ts";
import type { StorePorts } from "../../../src/runtime/writes.ts";
import { threeRegions } from "../../agent/three-regions.ts";

async function open() {
  const folder = mkdtempSync(join(tmpdir(), "holdfast-levels-"));
  const topology = {
    ...threeRegions(),
    store: { kind: "embedded", path: join(folder, "store.db") },
  } as const;
  const store = await openStore(topology, folder, 2000);
  const clock = { ...systemClock, at: 0, wallAt: 1_000_000, now: () => clock.at, wall: () => clock.wallAt };
  return {
    store,
    clock,
    async [Symbol.asyncDispose]() {
      await store.close();
      rmSync(folder, { recursive: true, force: true });
    },
  };
}

const soon = () => AbortSignal.timeout(5000);

async function stands(store: Store): Promise<{ readonly record: LevelRecord; readonly revision: number }> {
  const found = await store.get("level/orders", soon());
  assert.ok(found);
  return { record: JSON.parse(found.value) as LevelRecord, revision: found.revision };
}

/** Delivers the store's current contents, as the agent's state machine does. */
async function look(orders: ReturnType<typeof watchOrders>, store: Store): Promise<number> {
  await orders.look({ "level/orders": await stands(store) });
  return requestedLevel((await stands(store)).record);
}

test("an order records its author, reason and duration, and moves to the history when it is superseded", async () => {
  await using place = await open();
  const order = (level: number, by: string) =>
    orderLevel(place, "orders", { level, forMs: 60_000, by, why: `for ${by}` }, soon());
  assert.equal((await order(2, "lead")).kind, "succeeded");
  place.clock.wallAt = 2_000_000;
  await order(1, "deputy");
  await order(0, "lead");
  const { record } = await stands(place.store);
  assert.equal(requestedLevel(record), 0);
  assert.deepEqual(
    degradationsOf(record).map(({ id, level, by, why, forMs, ended }) => [id, level, by, why, forMs, ended]),
    [
      [
        "orders-level-2",
        1,
        "deputy",
        "for deputy",
        60_000,
        { at: 2_000_000, because: "lead ordered level 0" },
      ],
      ["orders-level-1", 2, "lead", "for lead", 60_000, { at: 2_000_000, because: "deputy ordered level 1" }],
    ],
  );
});

test("fields that a newer version added to the record and its orders are preserved", async () => {
  await using place = await open();
  const later = { later: { since: 7 } };
  const order = { number: 4, level: 2, by: "lead", why: "", at: 1, forMs: 0, ended: null, ...later };
  const record = { schema: 1, service: "orders", order, before: [order], ...later };
  await place.store.compareAndSwap("level/orders", 0, JSON.stringify(record), soon());
  await orderLevel(place, "orders", { level: 1, forMs: 0, by: "deputy", why: "" }, soon());
  const { record: now } = await stands(place.store);
  assert.deepEqual(
    [now, ...now.before].map((part) => (part as unknown as typeof later).later),
    [later.later, later.later, later.later],
  );
  assert.equal(now.order.number, 5);
});

test("concurrent orders all succeed in sequence, and the history stays bounded", async () => {
  await using place = await open();
  for (let round = 0; round < 30; round++) {
    const outcomes = await Promise.all(
      ["lead", "deputy"].map((by) =>
        orderLevel(place, "orders", { level: 1, forMs: 0, by, why: "" }, soon()),
      ),
    );
    assert.deepEqual(
      outcomes.map(({ kind }) => kind),
      ["succeeded", "succeeded"],
    );
  }
  const { record } = await stands(place.store);
  assert.equal(record.order.number, 60);
  assert.equal(record.before.length, orderHistoryMax);
  assert.ok(record.before.every(({ ended }) => ended !== null));
});

test("an order whose response was lost is not applied twice", async () => {
  await using place = await open();
  let tries = 0;
  const forgetful = {
    get: place.store.get.bind(place.store),
    async compareAndSwap(...write: Parameters<Store["compareAndSwap"]>): Promise<CasOutcome> {
      const outcome = await place.store.compareAndSwap(...write);
      tries += 1;
      return tries === 1 ? { kind: "unknown", because: "no answer" } : outcome;
    },
  } as Store;
  const body = { level: 1, forMs: 0, by: "lead", why: "" };
  const outcome = await orderLevel({ ...place, store: forgetful }, "orders", body, soon());
  assert.equal(outcome.kind, "succeeded");
  const { record } = await stands(place.store);
  assert.deepEqual([tries, record.order.number], [2, 1]);
});

test("ORDER-2: an order expires by the observer's monotonic clock, regardless of the wall clock", async () => {
  await using place = await open();
  await orderLevel(place, "orders", { level: 2, forMs: 1000, by: "lead", why: "" }, soon());
  const orders = watchOrders(place, () => {});
  assert.equal(await look(orders, place.store), 2);
  place.clock.wallAt += 86_400_000;
  place.clock.at = 999;
  assert.equal(await look(orders, place.store), 2);
  place.clock.at = 1000;
  assert.equal(await look(orders, place.store), 0);
  const { record } = await stands(place.store);
  assert.equal(record.order.ended?.because, "the order expired");
  // Once the order has expired, no agent writes again.
  const { revision } = await stands(place.store);
  place.clock.at = 5000;
  await look(orders, place.store);
  assert.equal((await stands(place.store)).revision, revision);
});

test("ORDER-1: the expiry of an old order does not cancel its successor", async () => {
  await using place = await open();
  await orderLevel(place, "orders", { level: 2, forMs: 1000, by: "lead", why: "" }, soon());
  const orders = watchOrders(place, () => {});
  const old = await stands(place.store);
  await orders.look({ "level/orders": old });
  await orderLevel(place, "orders", { level: 1, forMs: 1000, by: "deputy", why: "" }, soon());
  place.clock.at = 1500;
  await orders.look({ "level/orders": old });
  assert.equal(requestedLevel((await stands(place.store)).record), 1);
  // The new order is timed from when it was first seen.
  assert.equal(await look(orders, place.store), 1);
  place.clock.at = 2500;
  assert.equal(await look(orders, place.store), 0);
});

test("ORDER-2: an order in a restored store gets its full duration, although its number was seen before", async () => {
  await using place = await open();
  const orders = watchOrders(place, () => {});
  for (const at of [0, 60_000]) {
    place.clock.at = at;
    place.clock.wallAt += 60_000;
    await orderLevel(place, "orders", { level: 2, forMs: 1000, by: "lead", why: "" }, soon());
    assert.equal(await look(orders, place.store), 2);
    await place.store.compareAndSwap("level/orders", (await stands(place.store)).revision, null, soon());
  }
});

test("an order without a duration never expires, and an unreadable record is replaced", async () => {
  await using place = await open();
  const invalidWrite = await place.store.compareAndSwap("level/orders", 0, "{}", soon());
  assert.equal(invalidWrite.kind, "succeeded");
  assert.equal(
    (await orderLevel(place, "orders", { level: 1, forMs: 0, by: "lead", why: "" }, soon())).kind,
    "succeeded",
  );
  place.clock.at = 1e12;
  const orders = watchOrders(place, () => {});
  assert.equal(await look(orders, place.store), 1);
});

/** One agent, which remembers when it first saw each order. */
function watchOrders({ clock, store }: StorePorts, log: Log, seen: OrderTimes = new Map()) {
  return { look: (orders: StoredOrders) => expireOrders({ clock, store, log }, seen, orders) };
}
