/** Drain orders in a real store: which orders are accepted, and what maintenance records. */

import assert from "node:assert/strict";
import { join } from "node:path";
import { test } from "node:test";
import { openStore } from "../../../src/adapters/adapters.ts";
import { systemClock } from "../../../src/adapters/system/clock.ts";
import { type AgentState, initialState } from "../../../src/core/machine/state.ts";
import type { DrainBody } from "../../../src/core/model/status.ts";
import type { DrainRecord } from "../../../src/core/model/traffic/drain.ts";
import { orderDrain, whyNoDrain } from "../../../src/features/traffic-orders/drains.ts";
import {
  expireOrders,
  type OrderTimes,
  ordersOf,
  type StoredOrders,
} from "../../../src/features/traffic-orders/orders.ts";
import type { Log } from "../../../src/runtime/log.ts";
import type { StorePorts } from "../../../src/runtime/writes.ts";
import { threeRegions } from "../../agent/three-regions.ts";
import { agentRecord } from "../../core/parts/member.ts";
import { temporaryDirectory } from "../../temporary-directory.ts";

const body: DrainBody = {
  service: null,
  percent: 100,
  forMs: 0,
  by: "lead",
  why: "new switches",
  maintenance: false,
};
const soon = () => AbortSignal.timeout(5000);
const [first = ""] = threeRegions().regions.map(({ name }): string => name);

/** An agent that has read the store. */
function stateWith(records: readonly DrainRecord[] = []): AgentState {
  const topology = threeRegions();
  const state = initialState({ self: first, boot: "b", topology, at: 0 });
  const agents = topology.regions.map(({ name }) => {
    const record = agentRecord(name);
    return [name, { record, revision: 1, seenAt: 0, aliveSince: 0 }] as const;
  });
  const drains = records.map((record) => [record.region, { record, revision: 1 }] as const);
  return { ...state, agents: Object.fromEntries(agents), drains: Object.fromEntries(drains) };
}

test("a drain is rejected while an agent cannot read it, or if there is nothing to drain", () => {
  const refusal = (region: string, more: Partial<DrainBody> = {}, state = stateWith()) =>
    whyNoDrain(state, region, { ...body, ...more })?.detail;
  assert.equal(refusal(first), undefined);
  assert.match(String(refusal("nowhere")), /no region nowhere in topology .*; known regions: /);
  assert.match(String(refusal(first, { service: "nothing" })), /no service nothing in /);
  assert.match(String(refusal(first, { percent: 0 })), /^west is not drained$/);
  assert.match(String(refusal("north")), /^north only votes and serves no requests/);
  assert.equal(refusal("north", { maintenance: true }), undefined, "its hosts are worked on too");
});

test("a canary needs a region that runs the version, agents that support it, and no other version in full use", () => {
  const state = stateWith();
  const [service] = state.topology.services;
  assert.ok(service);
  const { name } = service;
  const tried = (version: string) => ({
    region: first,
    url: `http://10.1.0.7:${version}`,
    healthPath: "/",
    weight: 1,
    version,
  });
  const topology = { ...state.topology, services: [{ ...service, versions: [tried("2"), tried("3")] }] };
  const refusal = (version: string, more: Partial<AgentState> = {}) =>
    whyNoDrain({ ...state, topology, ...more }, first, { ...body, service: name, percent: 10, version })
      ?.detail;
  assert.equal(refusal("2"), undefined);
  assert.match(String(refusal("4")), /no version 4 of .* in west; versions there: 2, 3/);
  const order = { number: 1, percent: 100, by: "lead", why: "", at: 1, forMs: 0, ended: null, version: "2" };
  const record: DrainRecord = { schema: 1, region: first, service: name, order, before: [] };
  const drains = { [`${first}/${name}`]: { record, revision: 1 } };
  assert.equal(refusal("2", { drains }), undefined, "it may be rolled back in steps");
  assert.match(
    String(refusal("3", { drains })),
    /all requests to .* go to version 2.*first make 2 the first endpoint/,
  );
});

test("the last standby of a strict data store cannot be excluded, because writes would wait for its return", () => {
  const state = stateWith();
  const strict = (isStrict: boolean): AgentState => ({
    ...state,
    topology: {
      ...state.topology,
      dataStores: state.topology.dataStores.map((store) => ({
        ...store,
        strict: isStrict,
        acknowledgements: store.members.length - 1,
      })),
    },
  });
  const asked = { ...body, maintenance: true, alone: true };
  assert.equal(whyNoDrain(strict(false), first, asked), null);
  assert.match(
    String(whyNoDrain(strict(true), first, asked)?.detail),
    /is strict: its writes would wait until west is back/,
  );
  const bound = strict(true);
  const dataStores = bound.topology.dataStores.map((one) => ({
    ...one,
    replication: "asynchronous" as const,
    acknowledgements: 0,
  }));
  const away = { ...bound, topology: { ...bound.topology, dataStores } };
  assert.equal(whyNoDrain(away, first, asked), null, "--alone also ends a hold for the RPO");
});

test("maintenance must be finished explicitly, and keeps its list of primaries when it is ordered again", async () => {
  const folder = temporaryDirectory();
  const topology = {
    ...threeRegions(),
    store: { kind: "embedded", path: join(folder, "store.db") },
  } as const;
  const store = await openStore(topology, folder, 2000);
  const clock = { ...systemClock, at: 0, now: () => clock.at, wall: () => 1_000_000 };
  try {
    const order = async (more: Partial<DrainBody>, state = stateWith()) => {
      const outcome = await orderDrain({ store, clock }, state, first, { ...body, ...more }, soon());
      assert.equal(outcome.kind, "succeeded");
      return outcome.kind === "succeeded" ? outcome.record : assert.fail();
    };
    const begun = await order({ maintenance: true });
    assert.deepEqual(begun.order.maintenance, { led: [] });
    const alone = await order({ maintenance: true, alone: true });
    assert.deepEqual(alone.order.maintenance, { led: [], alone: true });
    const state = stateWith([begun]);
    for (const percent of [0, 50, 100])
      assert.match(String(whyNoDrain(state, first, { ...body, percent })?.detail), /in maintenance/);
    assert.equal(whyNoDrain(state, first, { ...body, percent: 0, maintenance: true }), null);
    const ended = await order({ percent: 0, maintenance: true });
    assert.equal(ended.order.ended?.because, "lead ended the drain");
    assert.equal(ended.before[0]?.maintenance !== undefined, true);

    // ORDER-2 holds for drains too.
    const timed = await order({ forMs: 1000 });
    const stored = await store.get(`drain/${first}`, soon());
    const seen = { [first]: { record: timed, revision: stored?.revision ?? 0 } };
    const orders = watchOrders({ store, clock }, () => {});
    await orders.look(ordersOf({ levels: {}, drains: seen }));
    clock.at = 1000;
    await orders.look(ordersOf({ levels: {}, drains: seen }));
    const over = JSON.parse((await store.get(`drain/${first}`, soon()))?.value ?? "") as DrainRecord;
    assert.equal(over.order.ended?.because, "the order expired");
  } finally {
    await store.close();
  }
});

/** One agent, which remembers when it first saw each order. */
function watchOrders({ clock, store }: StorePorts, log: Log, seen: OrderTimes = new Map()) {
  return { look: (orders: StoredOrders) => expireOrders({ clock, store, log }, seen, orders) };
}
