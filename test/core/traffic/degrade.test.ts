/** Degradation levels in a routing table: how an order changes a route, and what each level allows. */
import assert from "node:assert/strict";
import { test } from "node:test";
import * as fc from "fast-check";
import type { Service, Topology } from "../../../src/core/model/topology.ts";
import type { Levels } from "../../../src/core/model/traffic/degradation.ts";
import { degradationActionOf, levelStateAt } from "../../../src/core/traffic/degrade.ts";
import { capacityOf, capacityShareRps, sharedCapacitiesOf } from "../../../src/core/traffic/share.ts";
import { compile, facts, topology } from "./tables.ts";

const levels: Levels = {
  automatic: 1,
  flags: { search: true, recommendations: true },
  page: null,
  steps: [
    {
      name: "lean",
      mode: "rw",
      flags: { search: true, recommendations: false },
      classes: { crawlers: "refuse" },
      saves: 0.3,
    },
    {
      name: "essential",
      mode: "ro",
      flags: { search: false, recommendations: false },
      classes: { crawlers: "refuse", search: "stale" },
      saves: 0.6,
    },
  ],
};
const [orders] = topology.services as readonly [Service];
const degradable: Topology = { ...topology, services: [{ ...orders, levels }] };

test("an order sets the route's level and mode, and the table gives the reason", () => {
  const normal = compile({ topology: degradable });
  assert.deepEqual([normal.services.orders?.level, normal.services.orders?.mode], [0, "rw"]);
  const table = compile({
    topology: degradable,
    previous: normal,
    facts: { ...facts, levels: { orders: 2 } },
  });
  assert.deepEqual([table.services.orders?.level, table.services.orders?.mode], [2, "ro"]);
  assert.equal(table.because, "service orders: level 0 -> 2, ro");
  assert.equal(table.generation, normal.generation + 1);
});

test("an ordered level is clamped to the levels that the topology defines", () => {
  for (const [ordered, level] of [
    [9, 2],
    [-1, 0],
    [1.5, 1],
  ] as const)
    assert.equal(
      compile({ topology: degradable, facts: { ...facts, levels: { orders: ordered } } }).services.orders
        ?.level,
      level,
    );
});

test("a service without levels ignores orders, and keeps the original route format", () => {
  const table = compile({ facts: { ...facts, levels: { orders: 2 } } });
  assert.equal(table.digest, compile().digest);
  assert.deepEqual(Object.keys(table.services.orders ?? {}), [
    "allow",
    "dataStores",
    "mode",
    "rules",
    "targets",
  ]);
});

test("a service without an available region is off at every level", () => {
  const drained = { west: "drained", central: "drained", east: "drained" } as const;
  const table = compile({
    topology: degradable,
    facts: { ...facts, regions: drained, levels: { orders: 2 } },
  });
  assert.equal(table.services.orders?.mode, "off");
});

test("an edge applies the higher of the ordered level and its capped automatic level", async () => {
  const route = compile({ topology: degradable }).services.orders;
  assert.ok(route);
  await fc.assert(
    fc.property(fc.nat(4), fc.nat(4), fc.nat(2), (ordered, automatic, allowed) => {
      const stand = levelStateAt(
        { ...route, level: ordered, levels: { ...levels, automatic: allowed } },
        automatic,
      );
      assert.equal(stand.level, Math.min(2, Math.max(ordered, Math.min(automatic, allowed))));
      assert.equal(stand.mode, stand.level === 2 ? "ro" : "rw");
    }),
  );
});

test("feature flags are sent as a structured field in a stable order, even at level 0", () => {
  const route = compile({ topology: degradable }).services.orders;
  assert.ok(route);
  assert.equal(levelStateAt(route, 0).flags, "recommendations=?1, search=?1");
  assert.equal(levelStateAt({ ...route, level: 1 }, 0).flags, "recommendations=?0, search=?1");
  assert.equal(levelStateAt({ ...route, level: 2 }, 0).flags, "recommendations=?0, search=?0");
});

test("a class that a level does not list is served, even one named constructor", () => {
  const route = compile({ topology: degradable, facts: { ...facts, levels: { orders: 2 } } }).services.orders;
  assert.ok(route);
  const stand = levelStateAt(route, 0);
  for (const [name, expected] of [
    ["crawlers", "refuse"],
    ["search", "stale"],
    ["checkout", "serve"],
    ["constructor", "serve"],
  ])
    assert.equal(degradationActionOf(stand, name as string), expected, name);
});

test("a region's capacity is shared by demand, and is unknown if a service declares none", () => {
  const regions = topology.regions.map((region) => ({
    ...region,
    capacityRps: region.name === "watch" ? 0 : 900,
  }));
  const other = { ...orders, name: "other", demandRps: 200, endpoints: orders.endpoints.slice(1, 2) };
  const of = (demandRps: number, others: readonly Service[]) => {
    const service = { ...orders, demandRps };
    const places = sharedCapacitiesOf({ ...topology, regions, services: [service, ...others] });
    return capacityOf(places, service).map(({ region, rps }) => [region, rps]);
  };
  assert.deepEqual(of(0, []), [
    ["east", 900],
    ["west", 900],
    ["central", 900],
  ]);
  assert.deepEqual(of(400, [other]), [
    ["east", 900],
    ["west", 600],
    ["central", 900],
  ]);
  assert.deepEqual(of(0, [other]), []);
  assert.deepEqual(capacityOf(sharedCapacitiesOf(topology), orders), []);
});

test("each surviving edge gets its share of the remaining capacity", () => {
  const capacity = ["west", "central", "east"].map((region) => ({ region, rps: 900, edges: 1 }));
  assert.equal(capacityShareRps(capacity, new Set(["west", "central", "east"])), 900);
  assert.equal(capacityShareRps(capacity, new Set(["west", "central"])), 900);
  const uneven = [
    { region: "west", rps: 900, edges: 2 },
    { region: "central", rps: 300, edges: 1 },
  ];
  assert.equal(capacityShareRps(uneven, new Set(["west", "central"])), 400);
  assert.equal(capacityShareRps(uneven, new Set(["central"])), 300);
  assert.equal(capacityShareRps(uneven, new Set()), 0);
  assert.equal(capacityShareRps([], new Set(["west"])), null);
  assert.equal(capacityShareRps(undefined, new Set(["west"])), null);
});
