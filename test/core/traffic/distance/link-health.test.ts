/** When an edge uses a second path, and through which regions. */
import assert from "node:assert/strict";
import { test } from "node:test";
import type { Topology } from "../../../../src/core/model/topology.ts";
import {
  afterProbe,
  afterRefusal,
  afterResponse,
  choosePaths,
  costsByRegion,
  directPaths,
  type LinkHealth,
  linkCostMs,
  unknownLink,
} from "../../../../src/core/traffic/distance/link-health.ts";
import { destinationsOf } from "../../../../src/core/traffic/distance/sites.ts";
import { compile, topology } from "../tables.ts";

/** `roundTripAt` returns null for a probe without a response. */
function probed(from: LinkHealth, count: number, roundTripAt: (at: number) => number | null): LinkHealth {
  let link = from;
  for (let at = 0; at < count; at++) {
    const ms = roundTripAt(at);
    link = ms === null ? afterProbe(link) : afterResponse(afterProbe(link), ms, Math.floor(ms / 100));
  }
  return link;
}

const good = probed(unknownLink, 100, () => 70);
const silentFor = (probes: number) => probed(good, probes, () => null);
const east = { region: "east", admin: { host: "east", port: 1 } };
const pathsWith = (health: LinkHealth, reaches: Record<string, number> = { west: 80 }) =>
  choosePaths([
    { region: "west", admin: { host: "west", port: 1 }, health, reaches: {} },
    { ...east, health: good, reaches },
  ]);

test("a region 70 ms away counts as silent after four lost probes, and is reached through a third region after thirty", () => {
  assert.deepEqual(pathsWith(silentFor(3)), directPaths);
  assert.deepEqual(pathsWith(silentFor(4)), { ...directPaths, silent: ["west"] });
  assert.deepEqual(pathsWith(silentFor(30)), { silent: ["west"], cut: ["west"], detours: { west: [east] } });
  assert.deepEqual(pathsWith(silentFor(30), {}).detours, {});
  assert.deepEqual(pathsWith(probed(silentFor(30), 50, () => 70)).detours, { west: [east] });
  assert.deepEqual(pathsWith(probed(silentFor(30), 101, () => 70)), directPaths);
});

test("packet loss causes a detour through another region, but a link that never worked, a stall or higher latency does not", () => {
  assert.deepEqual(pathsWith(probed(good, 100, (at) => (at % 4 ? 70 : 240))).detours, { west: [east] });
  assert.deepEqual(pathsWith(probed(unknownLink, 100, () => null)), directPaths);
  assert.deepEqual(pathsWith(probed(good, 100, (at) => Math.max(70, 2500 - 100 * at))), directPaths);
  assert.deepEqual(pathsWith(probed(good, 200, () => 250)), directPaths);
});

test("responses that are read together after a stall do not make a long link look silent", () => {
  for (const before of [probed(unknownLink, 100, () => 320), unknownLink]) {
    let link = before;
    for (const inFlight of [3, 2, 1, 0]) link = afterResponse(link, 2000 + 100 * inFlight, inFlight);
    link = probed(link, 1, () => 320);
    assert.deepEqual(pathsWith(afterProbe(link)), directPaths);
    assert.equal(linkCostMs(probed(link, 20, () => 320)), 320);
  }
});

test("a dead region is found within a bounded number of probes, although every response was read after a stall", () => {
  for (const [before, probes] of [
    [good, 4],
    [unknownLink, 10],
  ] as const) {
    let link = before;
    for (let at = 0; at < 200; at++) link = afterResponse(afterProbe(link), 60_000, 0);
    assert.deepEqual(pathsWith(probed(link, probes, () => null)).silent, ["west"]);
    assert.deepEqual(pathsWith(probed(link, 30, () => null)).cut, ["west"]);
  }
});

test("a detour with packet loss is used instead of a broken link, but not instead of a link that also has packet loss", () => {
  const lossy = probed(good, 100, (at) => (at % 4 ? 70 : 240));
  const reaches = { west: linkCostMs(lossy)! };
  assert.deepEqual(pathsWith(silentFor(30), reaches).detours, { west: [east] });
  assert.deepEqual(pathsWith(lossy, reaches).detours, {});
  const nearlyLossy = probed(good, 100, (at) => (at % 7 ? 70 : 240));
  assert.deepEqual(pathsWith(lossy, { west: linkCostMs(nearlyLossy)! }).detours, {});
});

test("a second path stays within the sovereignty of data stores, services and requests (SAFE-14)", () => {
  const regions = topology.regions.slice(0, 3).map((region) => ({
    ...region,
    jurisdiction: region.name === "east" ? "us" : "eu",
    agent: { host: region.name, port: 1 },
  }));
  const edges = regions.map(({ name, agent }) => ({
    name,
    region: name,
    http: null,
    admin: agent,
    tcp: {},
    stateDir: "/e",
  }));
  const via = (port: number, more: Partial<Topology>) =>
    destinationsOf(
      compile({ topology: { ...topology, regions, edges, ...more } }),
      (url) => new URL(url).host,
    ).get(`127.0.0.1:${port}`)?.via;
  const [store, orders] = [topology.dataStores[0]!, topology.services[0]!];
  const limits = [{ when: { kind: "path", prefix: "/eu" }, regions: ["west", "central"] }] as const;

  for (const port of [5002, 8001]) assert.deepEqual(via(port, {}), ["central", "east"]);
  assert.deepEqual(via(5002, { dataStores: [{ ...store, jurisdictions: ["eu"] }] }), ["central"]);
  assert.deepEqual(via(8001, { services: [{ ...orders, name: "eu", allow: ["west", "central"] }, orders] }), [
    "central",
  ]);
  assert.deepEqual(
    via(8001, { services: [{ ...orders, traffic: { sovereignty: { limits, others: "allow" } } }] }),
    ["central"],
  );
});

test("the best edge of a region sets the cost of reaching it", () => {
  const links = [good, { ...good, holdDownProbes: 1 }, silentFor(10)].map((health) => ({
    region: "west",
    health,
  }));
  for (const order of [links, links.toReversed()]) assert.deepEqual(costsByRegion(order), { west: 70 });
});

test("a link is unstable after a cut or a second interruption, until it has been good for ten seconds", () => {
  const flapping = (probes: number) => probed(good, probes, (at) => (at % 60 < 25 ? null : 70));
  const unstableAfter = (link: LinkHealth, probes: number) =>
    pathsWith(
      probed(link, probes, () => 70),
      {},
    ).unstable;
  assert.equal(unstableAfter(flapping(25), 5), undefined);
  const booting = probed(afterRefusal(silentFor(30)), 200, () => null);
  assert.deepEqual(pathsWith(booting).unstable, ["west"]);
  for (const link of [flapping(85), silentFor(30), booting]) {
    assert.deepEqual(unstableAfter(link, 95), ["west"]);
    assert.equal(unstableAfter(link, 105), undefined);
  }
});
