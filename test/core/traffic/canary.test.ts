/** Canary routing: the new version's share of requests, and that failover traffic never reaches it. */
import assert from "node:assert/strict";
import { test } from "node:test";
import type { RoutingTable } from "../../../src/core/model/routing.ts";
import type { Topology } from "../../../src/core/model/topology.ts";
import type { CanaryRelease } from "../../../src/core/model/traffic/drain.ts";
import { orderTargets } from "../../../src/core/traffic/choose.ts";
import type { RoutingFacts } from "../../../src/core/traffic/compile.ts";
import {
  defaultRankingRules,
  pickByWeight,
  type RankingRules,
  rankUpstreams,
} from "../../../src/core/traffic/priority-levels.ts";
import { hashOf } from "../../../src/core/traffic/rendezvous.ts";
import { compile, facts, topology } from "./tables.ts";

const next = "http://127.0.0.1:9002";
const versions = [{ region: "west", url: next, healthPath: "/healthz", weight: 1, version: "2" }];
const two: Topology = {
  ...topology,
  services: topology.services.map((one) => (one.name === "orders" ? { ...one, versions } : one)),
};
const trial = (percent: number, version = "2"): CanaryRelease => ({
  region: "west",
  service: "orders",
  percent,
  number: 4,
  version,
});
const tableWith = (canaries: readonly CanaryRelease[], more: Partial<RoutingFacts> = {}) =>
  compile({ topology: two, previous: compile({ topology: two }), facts: { ...facts, ...more, canaries } });

/** Sends 1000 requests at an edge of `ownRegion`, and counts them by address. */
function sharesOf(
  table: RoutingTable,
  {
    ownRegion = "west",
    dead = [],
    rules = defaultRankingRules,
  }: { ownRegion?: string; dead?: readonly string[]; rules?: RankingRules } = {},
): Readonly<Record<string, number>> {
  const { targets = [], allow = [] } = table.services.orders ?? {};
  const ordered = orderTargets({ table, targets, allow, ownRegion, isEjected: () => false });
  const candidates = ordered.map((target) => ({
    upstream: target.url === next ? "new" : target.region,
    target,
    ramp: 1,
    hash: hashOf(target.url),
    state: table.regions[target.region] ?? ("active" as const),
    isEjected: dead.includes(target.url),
  }));
  const arrangement = rankUpstreams(candidates, rules);
  const found: Record<string, number> = {};
  for (let at = 0; at < 1000; at++) {
    const upstream = pickByWeight(arrangement, () => (at + 0.5) / 1000) ?? "nobody";
    found[upstream] = (found[upstream] ?? 0) + 1;
  }
  return found;
}

test("a 10 % canary gets a tenth of its region's requests, and none from other regions", () => {
  const table = tableWith([trial(10)]);
  assert.deepEqual(sharesOf(table), { west: 900, new: 100 });
  assert.equal(sharesOf(table, { ownRegion: "central" }).new, undefined);
  const shared = { ...defaultRankingRules, regions: "shared" } as const;
  assert.deepEqual(sharesOf(table, { rules: shared }), {
    ...sharesOf(compile(), { rules: shared }),
    west: 450,
    new: 50,
  });
  assert.match(table.because, /requests of west\/orders go to another version/);
  assert.deepEqual(table.drains, { "west/orders": 4 });
});

test("at 100 % the new version serves all requests, and without the order the old version does again", () => {
  const table = tableWith([trial(100)]);
  assert.deepEqual(sharesOf(table), { new: 1000 });
  assert.deepEqual(
    sharesOf(table, { ownRegion: "central", dead: ["http://127.0.0.1:8002"] }).west,
    undefined,
  );
  const back = compile({ topology: two, previous: table });
  assert.deepEqual(sharesOf(back), { west: 1000 });
  assert.deepEqual(sharesOf(tableWith([trial(50, "3")])), { west: 1000 }, "no agent runs that version");
});

test("an unproven version gets no requests while another region is lost or drained", () => {
  const lost: readonly Partial<RoutingFacts>[] = [
    { health: { orders: { central: "down" } } },
    { drains: [{ region: "central", service: null, percent: 100, number: 1 }] },
    { drains: [{ region: "central", service: "orders", percent: 10, number: 1 }] },
    { regions: { central: "fenced" } },
  ];
  for (const more of lost) {
    assert.deepEqual(sharesOf(tableWith([trial(10)], more)), { west: 1000 }, JSON.stringify(more));
    assert.deepEqual(sharesOf(tableWith([trial(100)], more)), { new: 1000 }, "it is proven");
  }
});

test("a table names each region's declared version, also without a canary", () => {
  const services = topology.services.map((one) => ({
    ...one,
    endpoints: one.endpoints.map((endpoint) =>
      endpoint.region === "west" ? { ...endpoint, version: "1" } : endpoint,
    ),
  }));
  assert.deepEqual(compile({ topology: { ...topology, services } }).services.orders?.versions, { west: "1" });
  assert.equal(compile({ topology }).services.orders?.versions, undefined);
});

test("if the old version is down, its requests go to other regions, not to the canary", () => {
  const table = tableWith([trial(10)]);
  const old =
    table.services.orders?.targets.find(({ region, isTrial }) => region === "west" && !isTrial)?.url ?? "";
  assert.deepEqual(sharesOf(table, { dead: [old] }), { central: 1000 });
});
