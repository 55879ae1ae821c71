/** Compiling a routing table from a topology and facts. */
import assert from "node:assert/strict";
import { test } from "node:test";
import * as fc from "fast-check";
import { intactSinceOf, type RegionState } from "../../../src/core/model/routing.ts";
import type { DataStore } from "../../../src/core/model/topology.ts";
import { accept } from "../../../src/core/traffic/accept.ts";
import type { RoutingFacts } from "../../../src/core/traffic/compile.ts";
import { compile, facts, sha256, topology } from "./tables.ts";

const first = compile();
const placesOf = (table: typeof first) => table.services.orders!.targets.map(({ region }) => region);

test("targets are in topology order, and witnesses are not targets", () => {
  assert.deepEqual(placesOf(first), ["west", "central", "east"]);
  assert.deepEqual(first.regions, { west: "active", central: "active", east: "standby" });
  assert.equal(first.because, "first table");
});

test("unchanged facts return the same table, and changed facts give the next generation with a reason", () => {
  assert.equal(compile({ previous: first, issuedAt: 2000 }), first);
  const stores = { "orders-db": { epoch: 4, writer: "pg-central", changing: false } };
  const next = compile({ previous: first, facts: { ...facts, stores } });
  assert.equal(next.generation, 2);
  assert.equal(next.epoch, 4);
  assert.equal(next.digestBefore, first.digest);
  assert.equal(next.because, "writer of orders-db: pg-west -> pg-central in epoch 4");
  assert.equal(accept(first, next, sha256).kind, "take");
});

test("a route includes the timeline history only for a synchronous data store with session continuity", () => {
  const history = { intactSince: 2, fork: { timeline: 3, parent: 2, at: 100 } };
  const stores = { "orders-db": { epoch: 4, writer: "pg-central", changing: false, history } };
  const historyWith = (change: Partial<DataStore>) => {
    const dataStores = topology.dataStores.map((store) => ({ ...store, ...change }));
    return compile({ topology: { ...topology, dataStores }, facts: { ...facts, stores } }).stores["orders-db"]
      ?.history;
  };
  assert.deepEqual(historyWith({ replication: "synchronous" }), history);
  assert.equal(historyWith({ replication: "asynchronous" }), undefined);
  assert.equal(historyWith({ replication: "synchronous", sessionContinuity: false }), undefined);
});

test("SESSIONMOVE-3: a route states the epoch since which no write was lost, in every replication mode and also with stale facts", () => {
  const stores = {
    "orders-db": { epoch: 4, writer: "pg-central", changing: false, history: { intactSince: 4 } },
  };
  const modes: Partial<DataStore>[] = [
    { replication: "synchronous" },
    { replication: "synchronous", sessionContinuity: false },
    { replication: "asynchronous" },
  ];
  for (const mode of modes) {
    const changed = { ...topology, dataStores: topology.dataStores.map((store) => ({ ...store, ...mode })) };
    const previous = compile({ topology: changed, facts: { ...facts, stores } });
    assert.equal(intactSinceOf(previous.stores["orders-db"]), 4);
    assert.equal(intactSinceOf(compile({ topology: changed, previous }).stores["orders-db"]), 4);
  }
});

test("a region judged down is left out, and when all are down all are kept (TABLE-5)", () => {
  const judged = (health: RoutingFacts["health"]) => placesOf(compile({ facts: { ...facts, health } }));
  assert.deepEqual(judged({ orders: { west: "down" } }), ["central", "east"]);
  assert.deepEqual(judged({ orders: { west: "down", central: "down", east: "down" } }), [
    "west",
    "central",
    "east",
  ]);
});

test("a forbidden or fenced region is neither a target nor the writer", () => {
  for (const state of ["forbidden", "fenced"] as const) {
    const table = compile({ facts: { ...facts, regions: { west: state } } });
    assert.deepEqual(placesOf(table), ["central", "east"]);
    assert.equal(table.stores["orders-db"]?.writer, null);
  }
});

test("facts older than the table leave the writer where it is (SAFE-5)", () => {
  const stores = { "orders-db": { epoch: 2, writer: "pg-central", changing: false } };
  assert.equal(compile({ previous: first, facts: { ...facts, stores } }), first);
  assert.equal(compile({ previous: first, facts: { ...facts, stores: {} } }), first);
});

test("for any facts, the next table is accepted after the previous one", async () => {
  const states: readonly RegionState[] = ["active", "standby", "draining", "drained", "forbidden", "fenced"];
  const verdict = fc.constantFrom("up" as const, "down" as const);
  const perRegion = <T>(values: fc.Arbitrary<T>) =>
    fc.record({ west: values, central: values, east: values }, { requiredKeys: [] }) as fc.Arbitrary<
      Record<string, T>
    >;
  const anyFacts: fc.Arbitrary<RoutingFacts> = fc.record({
    stores: fc.record({
      "orders-db": fc.record({
        epoch: fc.integer({ min: 0, max: 5 }),
        writer: fc.constantFrom("pg-west", "pg-central", "gone", null),
        changing: fc.boolean(),
      }),
    }),
    regions: perRegion(fc.constantFrom(...states)),
    health: perRegion(verdict).map((orders) => ({ orders })),
    modes: fc.constantFrom({}, { orders: "ro" as const }),
  });
  await fc.assert(
    fc.property(fc.array(anyFacts, { minLength: 1, maxLength: 6 }), (many) => {
      let previous = first;
      for (const each of many) {
        const next = compile({ previous, facts: each });
        if (next !== previous) assert.equal(accept(previous, next, sha256).kind, "take");
        previous = next;
      }
    }),
  );
});

test("a table of a thousand services is the same whatever the previous table was", async () => {
  const [service] = topology.services;
  assert.ok(service);
  const large = {
    ...topology,
    services: Array.from({ length: 1000 }, (_, index) => ({ ...service, name: `s${index}` })),
  };
  const health = fc.dictionary(
    fc.constantFrom("s0", "s1", "s999"),
    fc.dictionary(fc.constantFrom("west", "central", "east"), fc.constant("down" as const)),
  );
  const regions = fc.dictionary(fc.constant("west"), fc.constantFrom("drained", "fenced", "active"));
  const modes = fc.dictionary(fc.constant("s1"), fc.constantFrom("ro", "off"));
  const days = fc.array(fc.record({ health, regions, modes }), { minLength: 2, maxLength: 5 });
  await fc.assert(
    fc.property(days, (story) => {
      let before = null;
      for (const day of story) {
        const reported = { topology: large, facts: { ...facts, ...day } };
        before = compile({ ...reported, previous: before });
        assert.equal(JSON.stringify(before.services), JSON.stringify(compile(reported).services));
      }
    }),
    { numRuns: 8 },
  );
});
