/** Which regions a routing table prefers for a service. */
import assert from "node:assert/strict";
import { test } from "node:test";
import type { Edge, Region, Service, Topology } from "../../../../src/core/model/topology.ts";
import type { BalanceRules } from "../../../../src/core/model/traffic/traffic.ts";
import type { RoutingFacts } from "../../../../src/core/traffic/compile.ts";
import { publishedRoundTrips, roundTripsIn } from "../../../../src/core/traffic/distance/round-trips.ts";
import { compile, facts, topology } from "../tables.ts";

const roundTripOf = roundTripsIn(topology, {
  west: { record: { roundTripMs: { central: 70, east: 80 } } },
  east: { record: { roundTripMs: { central: 140 } } },
});
const far = { ...facts, roundTripOf };

function preferenceOf(service: Partial<Service>, known: RoutingFacts = far, more: Partial<Topology> = {}) {
  const services = [{ ...topology.services[0]!, ...service }];
  return compile({ topology: { ...topology, services, ...more }, facts: known }).services.orders!.prefer;
}
const balance = (regions: BalanceRules["regions"], pick: BalanceRules["pick"] = "weight") => ({
  traffic: { balance: { regions, pick, overprovisioning: 1.4, panicBelow: 0.5 } },
});
const withRegion = (name: string, change: Partial<Region>) => ({
  regions: topology.regions.map((region) => (region.name === name ? { ...region, ...change } : region)),
});
const west = { regions: ["west"] };
const ifFaster = { ...west, overflowIn: ["central"] };

test("a service's balancing settings determine its preferred regions, for a nearby and for a distant primary", () => {
  const writes = { ...west, writesOnly: true };
  for (const [service, ...expected] of [
    [{}, undefined, ifFaster],
    [{ traffic: { affinity: { kind: "client" } } }, undefined, ifFaster],
    [balance("local-first"), undefined, undefined],
    [balance("shared"), undefined, undefined],
    [balance("shared", "latency"), undefined, ifFaster],
    [balance("follow-primary"), ifFaster, ifFaster],
    [balance("writes-follow-primary"), writes, writes],
  ] as const)
    assert.deepEqual([preferenceOf(service, facts), preferenceOf(service)], expected);
});

test("after a promotion the routing table prefers the new primary's region, even if it is a standby region", () => {
  const standby = { ...topology, ...withRegion("central", { role: "standby" }) };
  const previous = compile({ topology: standby, facts: far });
  const stores = { "orders-db": { epoch: 4, writer: "pg-central", changing: false } };
  const promoted = { topology: standby, facts: { ...far, stores } };
  const next = compile({ ...promoted, previous });
  assert.deepEqual(next.services.orders!.prefer, { regions: ["central"], overflowIn: ["west"] });
  assert.equal(compile({ ...promoted, previous: next }), next);
});

test("a region close to the primary is preferred along with the primary's region", () => {
  const known = { ...facts, roundTripOf: (from: string) => (from === "east" ? 80 : 0) };
  const preference = preferenceOf({}, known, withRegion("east", { role: "active" }));
  assert.deepEqual(preference, { regions: ["west", "central"], overflowIn: ["east"] });
});

test("the primary's region is not preferred if sovereignty, health, capacity or mode observe forbids it, but is despite a local read address", () => {
  assert.equal(preferenceOf({ dataStores: [] }), undefined);
  assert.equal(preferenceOf({ allow: ["central", "east"] }), undefined);
  assert.equal(preferenceOf({}, { ...far, health: { orders: { west: "down" } } }), undefined);
  assert.equal(preferenceOf({}, far, { mode: "observe" }), undefined);
  const small = withRegion("west", { capacityRps: 100 });
  assert.equal(preferenceOf({ demandRps: 101 }, far, small), undefined);
  assert.deepEqual(preferenceOf({ demandRps: 100 }, far, small), ifFaster);
  const admin = { host: "127.0.0.1", port: 1 };
  const edge: Edge = { name: "e", region: "central", http: null, admin, tcp: {}, stateDir: "/e" };
  assert.deepEqual(
    preferenceOf({}, far, { edges: [{ ...edge, tcpReads: { "orders-db": admin } }] }),
    ifFaster,
  );
});

test("the published round-trip time is rounded, and does not change with jitter around a rounding boundary", () => {
  let published: ReturnType<typeof publishedRoundTrips>;
  const seen = [4, 7, 8, 4, 16, 72, 76, 1].map((ms) => {
    published = publishedRoundTrips(topology, new Map([["central", ms]]), published);
    return published?.central;
  });
  assert.deepEqual(seen, [undefined, undefined, 10, 10, 10, 70, 70, 0]);
});

test("a service that is down in its primary's region prefers a region that is much nearer than the others", () => {
  const regionsAt = (centralMs: number) => {
    const roundTripOf = (from: string) => (from === "central" ? centralMs : 140);
    const known = { ...facts, roundTripOf, health: { orders: { west: "down" as const } } };
    return preferenceOf({}, known, withRegion("east", { role: "active" }))?.regions;
  };
  assert.deepEqual([regionsAt(10), regionsAt(100)], [["central"], undefined]);
});
