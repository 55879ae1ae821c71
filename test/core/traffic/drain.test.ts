/** Routing with drained regions: where requests go, and that every service keeps a region. */
import assert from "node:assert/strict";
import { test } from "node:test";
import * as fc from "fast-check";
import type { RoutingTable } from "../../../src/core/model/routing.ts";
import type { Drain } from "../../../src/core/model/traffic/drain.ts";
import { accept } from "../../../src/core/traffic/accept.ts";
import { drainedTargets, orderTargets } from "../../../src/core/traffic/choose.ts";
import type { RoutingFacts } from "../../../src/core/traffic/compile.ts";
import {
  defaultRankingRules,
  pickByWeight,
  rankUpstreams,
} from "../../../src/core/traffic/priority-levels.ts";
import { hashOf } from "../../../src/core/traffic/rendezvous.ts";
import { compile, facts, sha256, topology } from "./tables.ts";

const drain = (region: string, more: Partial<Drain> = {}): Drain => ({
  region,
  service: null,
  percent: 100,
  number: 1,
  ...more,
});

const drained = (drains: readonly Drain[], more: Partial<RoutingFacts> = {}) =>
  compile({ previous: compile(), facts: { ...facts, ...more, drains } });

/** Where an edge of `ownRegion` sends requests for orders, the first choice first. */
function ways(table: RoutingTable, ownRegion = "west"): readonly string[] {
  const { targets = [], allow = [] } = table.services.orders ?? {};
  return orderTargets({ table, targets, allow, ownRegion, isEjected: () => false }).map(
    ({ region }) => region,
  );
}

test("a drained region gets no requests, even from its own edges, and the table gives the reason", () => {
  const table = drained([drain("west")]);
  assert.deepEqual(ways(table), ["central", "east"]);
  assert.equal(table.regions.west, "drained");
  assert.deepEqual(table.drains, { west: 1 });
  assert.equal(table.because, "west is drained; region west: active -> drained");
  const after = compile({ previous: table });
  assert.deepEqual(ways(after), ["west", "central", "east"]);
  assert.equal(after.because, "the drain of west has ended; region west: drained -> active");
});

test("a drain survives a new topology and a new primary", () => {
  const drains = [drain("west")];
  const table = drained(drains);
  const stores = { "orders-db": { epoch: 4, writer: "pg-central", changing: false } };
  const next = compile({
    previous: table,
    topology: { ...topology, digest: "topology-2" },
    facts: { ...facts, stores, drains },
  });
  assert.deepEqual(ways(next), ["central", "east"]);
});

test("DRAIN-1: a drained region serves only while no other region can", () => {
  const health = { orders: { central: "down", east: "down" } } as const;
  const table = drained([drain("west")], { health });
  assert.equal(table.regions.west, "draining");
  assert.deepEqual(ways(table), ["west"]);
  assert.deepEqual(ways(compile({ previous: table, facts: { ...facts, drains: [drain("west")] } })), [
    "central",
    "east",
  ]);
});

test("DRAIN-5: the table keeps a drained target as a last resort, and no other", () => {
  for (const order of [drain("west"), drain("west", { service: "orders" })]) {
    const table = drained([order], { health: { orders: { east: "down" } } });
    assert.ok(table.services.orders);
    assert.deepEqual(
      drainedTargets(table, table.services.orders).map(({ region }) => region),
      ["west"],
    );
  }
});

test("DRAIN-2: a service that runs only in the drained region stays there, and the others move", () => {
  const [orders] = topology.services;
  assert.ok(orders);
  const only = {
    ...orders,
    name: "reports",
    endpoints: orders.endpoints.filter(({ region }) => region === "west"),
  };
  const table = compile({
    topology: { ...topology, services: [orders, only] },
    facts: { ...facts, drains: [drain("west")] },
  });
  assert.equal(table.regions.west, "draining");
  assert.deepEqual(ways(table), ["central", "east"]);
  assert.deepEqual(
    table.services.reports?.targets.map(({ region }) => region),
    ["west"],
  );
});

test("requests restricted to the drained region are still served there, and all others move", () => {
  const [orders] = topology.services;
  assert.ok(orders);
  const limits = [{ when: { kind: "path" as const, pattern: "/de/*" }, regions: ["west"] }];
  const limited = { ...orders, traffic: { sovereignty: { limits } } } as unknown as typeof orders;
  const table = compile({
    topology: { ...topology, services: [limited] },
    facts: { ...facts, drains: [drain("west")] },
  });
  assert.equal(table.regions.west, "draining");
  assert.deepEqual(ways(table), ["central", "east", "west"]);
});

test("draining one service leaves its region active", () => {
  const table = drained([drain("west", { service: "orders" })]);
  assert.equal(table.regions.west, "active");
  assert.deepEqual(ways(table), ["central", "east"]);
  assert.deepEqual(ways(drained([drain("west", { service: "others" })])), ["west", "central", "east"]);
});

test("a partly drained region keeps its share of requests, and gets all of them when it is the only one", () => {
  const table = drained([drain("west", { percent: 75 })]);
  assert.equal(table.because, "west is drained; service orders: west keeps 25 % of its requests");
  const arranged = (regions: readonly string[]) =>
    rankUpstreams(
      (table.services.orders?.targets ?? [])
        .filter(({ region }) => regions.includes(region))
        .map((target) => ({
          upstream: target.region,
          target,
          state: "active" as const,
          hash: hashOf(target.region),
          isEjected: false,
          ramp: 1,
        })),
      defaultRankingRules,
    );
  const share = (regions: readonly string[]) => {
    const arrangement = arranged(regions);
    const drawn = Array.from({ length: 100 }, (_, at) => pickByWeight(arrangement, () => (at + 0.5) / 100));
    return drawn.filter((region) => region === "west").length;
  };
  assert.equal(share(["west", "central"]), 25);
  assert.equal(share(["west"]), 100);
});

test("for any drains and outages, the next table is accepted, and every service has a region", async () => {
  const region = fc.constantFrom("west", "central", "east");
  const drains = fc.uniqueArray(
    fc.record({
      region,
      service: fc.constantFrom(null, "orders"),
      percent: fc.constantFrom(1, 50, 100),
      number: fc.integer({ min: 1, max: 3 }),
    }),
    { selector: ({ region: of, service }) => `${of} ${service}` },
  );
  const health = fc.dictionary<string, "down">(region, fc.constant("down")).map((orders) => ({ orders }));
  const days = fc.array(fc.record({ drains, health }), { minLength: 1, maxLength: 5 });
  await fc.assert(
    fc.property(days, (story) => {
      let before = compile();
      for (const day of story) {
        const next = compile({ previous: before, facts: { ...facts, ...day } });
        if (next !== before) assert.equal(accept(before, next, sha256).kind, "take");
        assert.equal(next.services.orders?.mode, "rw");
        assert.notEqual(ways(next).length, 0);
        const isUp = (name: string) => day.health.orders[name] !== "down";
        if (["west", "central", "east"].some(isUp)) assert.ok(ways(next).some(isUp), JSON.stringify(day));
        before = next;
      }
    }),
  );
});

test("the drains in a table of a thousand services are the same whatever the previous table was", () => {
  const [service] = topology.services;
  assert.ok(service);
  const services = Array.from({ length: 1000 }, (_, index) => ({ ...service, name: `s${index}` }));
  const large = { ...topology, services };
  const stories: readonly (readonly Drain[])[] = [
    [],
    [drain("west", { percent: 40 })],
    [drain("west")],
    [drain("west", { service: "s1" })],
    [drain("west"), drain("central", { service: "s2", percent: 10 })],
    [],
  ];
  let before: RoutingTable | null = null;
  for (const drains of stories) {
    const reported = { topology: large, facts: { ...facts, drains } };
    before = compile({ ...reported, previous: before });
    assert.equal(JSON.stringify(before.services), JSON.stringify(compile(reported).services));
  }
});
