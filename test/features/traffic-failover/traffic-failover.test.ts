/** Traffic failover in agents that share a real control store, on a virtual clock: drains, limits on evacuations, and probes. */

import assert from "node:assert/strict";
import { mkdtempSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { test } from "node:test";
import { openStore } from "../../../src/adapters/adapters.ts";
import { desiredStateOf } from "../../../src/adapters/haproxy/desired-state.ts";
import type { HaproxyLayout } from "../../../src/adapters/haproxy/layout.ts";
import { systemClock } from "../../../src/adapters/system/clock.ts";
import type { AgentParts } from "../../../src/agent/parts.ts";
import { viewDrains } from "../../../src/agent/status/drains-view.ts";
import { decodeRecord } from "../../../src/agent/store/decode.ts";
import { compileTopology } from "../../../src/core/config/spec.ts";
import { types } from "../../../src/core/dns/record.ts";
import { compileZone, plainView } from "../../../src/core/dns/service-zone.ts";
import { drainsOf } from "../../../src/core/machine/drains.ts";
import { type AgentState, initialState } from "../../../src/core/machine/state.ts";
import { alertJson } from "../../../src/core/model/diagnostic-json.ts";
import type { StatusView } from "../../../src/core/model/status.ts";
import { fullDrain } from "../../../src/core/model/status.ts";
import type { DrainRecord } from "../../../src/core/model/traffic/drain.ts";
import type { RequestSample, ServiceTraffic } from "../../../src/core/model/traffic/traffic-failover.ts";
import { overloadConditions } from "../../../src/core/review/conditions/overload.ts";
import { trafficConditions } from "../../../src/core/review/conditions/traffic.ts";
import { orderTargets } from "../../../src/core/traffic/choose.ts";
import { compileTable } from "../../../src/core/traffic/compile.ts";
import { createTrafficFailover } from "../../../src/features/traffic-failover/traffic-failover.ts";
import { orderDrain } from "../../../src/features/traffic-orders/drains.ts";
import { sha256 } from "../../agent/three-regions.ts";
import { agentRecord } from "../../core/parts/member.ts";
import { manualRuntime } from "../../runtime/runtimes.ts";

const names = ["west", "central", "north"];
const soon = () => AbortSignal.timeout(20_000);

function topologyWith(fields: string, mode = "auto") {
  const endpoints = names.map((region, at) => `{ region: ${region}, url: "http://127.0.0.1:${1300 + at}" }`);
  const members = names.map(
    (region, at) =>
      `{ name: pg-${region}, region: ${region}, dataDir: /nowhere/pg-${region}, address: "127.0.0.1:${1100 + at}", gate: "127.0.0.1:${1200 + at}" }`,
  );
  const documents = [
    `Topology\nmetadata: { name: shop }\nspec: { mode: ${mode}, store: { embedded: { path: /nowhere/store.db } } }`,
    ...names.flatMap((name, at) => [
      `Region\nmetadata: { name: ${name} }\nspec: { jurisdiction: eu, agent: "127.0.0.1:${1000 + at}", capacity: { requestsPerSecond: 100 } }`,
      `Edge\nmetadata: { name: edge-${name} }\nspec: { region: ${name}, http: "127.0.0.1:${1400 + at}", admin: "127.0.0.1:${1500 + at}", stateDir: /nowhere/${name} }`,
    ]),
    ...(fields.includes("dataStores")
      ? [
          `DataStore\nmetadata: { name: db }\nspec:\n  engine: postgresql\n  replication: { synchronous: {} }\n  members: [${members.join(", ")}]`,
        ]
      : []),
    `Service\nmetadata: { name: web }\nspec:\n  objectives: { availability: 99%, rto: 1m, rpo: 0s }\n  endpoints: [${endpoints.join(", ")}]\n  ${fields}`,
  ];
  const text = documents.map((one) => `apiVersion: holdfast/v1\nkind: ${one}\n`).join("---\n");
  const compiled = compileTopology({ text, file: "test", baseDir: "/" }, sha256);
  assert.ok(compiled.kind === "valid", JSON.stringify(compiled));
  return compiled.topology;
}

/** The report of an edge whose region fails all requests, while `other` serves them. */
function failingIn(region: string, other: string): ServiceTraffic {
  const samples = Array.from({ length: 60 }, (_, n): RequestSample => {
    const common = { ageMs: n * 100, route: n % 3, client: n, isRandomized: true, tookMs: 5 };
    return n % 2 === 0
      ? { ...common, region, outcome: "failed" }
      : { ...common, region: other, outcome: "ok" };
  });
  const totals = { responses: 30, failed: 30, sumMs: 150 };
  return {
    service: "web",
    clients: totals,
    succeededMsAgo: 0,
    slowed: [],
    regions: [{ region, ...totals }],
    samples,
  };
}

async function deployment(fields = "", mode = "auto") {
  const topology = topologyWith(fields, mode);
  const folder = mkdtempSync(join(tmpdir(), "holdfast-traffic-"));
  const store = await openStore(
    { ...topology, store: { ...topology.store, path: join(folder, "store.db") } as typeof topology.store },
    folder,
    20_000,
  );
  let now = 0;
  const clock = { ...systemClock, now: () => now, wall: () => 1e12 + now } as AgentParts["clock"];
  const agents = names.map((name) => [name, { record: agentRecord(name) }]);
  let state: AgentState = {
    ...initialState({ self: "west", boot: "b", topology, at: 0 }),
    agents: Object.fromEntries(agents),
  };
  /** `seen`: the regions whose regular checks have noticed the fault. */
  const faults = {
    traffic: new Map<string, ServiceTraffic>(),
    journeys: [] as string[],
    dependency: [] as string[],
    seen: names,
  };
  const sample = (ok: boolean) =>
    Promise.resolve({ ok, tookMs: 5, problem: ok ? "" : "status 500", certificateEndsAt: null });
  const viewOf = (region: string) => {
    const failed = (where: string[]) => Number(where.includes(region) && faults.seen.includes(region));
    return {
      region,
      storeSeenMsAgo: 0,
      dataStores: [],
      services: [],
      regions: names.map((name) => ({
        name,
        agentAlive: true,
        beatMsAgo: 0,
        sees: {},
        ...viewDrains(state, name),
      })),
      journeys: [{ service: "web", failed: failed(faults.journeys) }],
      dependencies: [{ service: "web", name: "pay", failed: failed(faults.dependency) }],
    } as unknown as StatusView;
  };
  const all = names.map((region) => {
    const planes = {
      traffic: async () => new Map([[`edge-${region}`, [faults.traffic.get(region) ?? []].flat()]]),
    };
    const prober = {
      journey: (url: string) => sample(!faults.journeys.includes(names[Number(url.at(-1))] ?? "")),
      dependency: () => sample(!faults.dependency.includes(region)),
    };
    const log = () => undefined;
    const parts = { store, clock, planes, prober, log } as unknown as AgentParts;
    const runtime = manualRuntime(parts);
    const failover = createTrafficFailover(runtime, {
      topology,
      region,
      parts,
      state: () => state,
      view: () => viewOf(region),
    });
    return { ...failover, hear: runtime.hear };
  });
  const follow = async () => {
    const { records } = await store.list("", soon());
    const drains: Record<string, { record: DrainRecord; revision: number }> = {};
    for (const stored of records) {
      const decoded = decodeRecord(stored.key, stored.value);
      if (decoded.kind === "decoded")
        drains[stored.key.slice(6)] = { record: decoded.record as DrainRecord, revision: stored.revision };
      else for (const one of all) one.hear(stored);
    }
    const stores = { db: { epoch: 1, writer: "pg-west", changing: false } };
    const facts = { stores, regions: {}, health: {}, modes: {}, drains: drainsOf({ drains }) };
    const table = compileTable({
      topology,
      facts,
      previous: null,
      issuedAt: 0,
      issuedBy: "west",
      digest: sha256,
    });
    state = { ...state, drains, routing: { ...state.routing, signed: { table, keyId: "", signature: "" } } };
  };
  await follow();
  return {
    faults,
    /** Runs rounds of all agents at once, `everyMs` apart. */
    async run(rounds: number, everyMs = 1000) {
      for (let round = 0; round < rounds; round++) {
        now += everyMs;
        await Promise.all(all.map((one) => one.reconcile()));
        await follow();
      }
    },
    table: () => state.routing.signed?.table,
    drains: () => drainsOf(state).map(({ region, percent }) => `${region} ${percent}`),
    targets: () => state.routing.signed?.table.services.web?.targets.map(({ region }) => region),
    /** As seen by the agent of north, which never has the fault. */
    brakes: () => all[2]?.view(names)?.held.map(({ brake }) => brake),
    alerts: () =>
      trafficConditions({ ...viewOf("north"), traffic: all[2]?.view(names) } as StatusView)
        .map(alertJson)
        .map(({ key, urgency }) => `${urgency} ${key}`),
    overloads: () => overloadConditions({ ...viewOf("north"), traffic: all[2]?.view(names) } as StatusView),
    async order(percent: number) {
      await orderDrain(
        { store, clock },
        state,
        "west",
        { ...fullDrain, service: "web", percent, by: "operator" },
        soon(),
      );
      await follow();
    },
    async [Symbol.asyncDispose]() {
      await store.close();
      rmSync(folder, { recursive: true });
    },
  };
}

test("a service without the field compiles as before, and the field has the documented defaults", () => {
  assert.equal(topologyWith("").services[0]?.traffic, undefined);
  assert.deepEqual(topologyWith("trafficFailover: {}").services[0]?.traffic?.failover, {
    enabled: true,
    errorRate: 0.05,
    slowdown: 3,
    slowAboveMs: 100,
    holdDownMs: 120_000,
    movesPerDay: 4,
  });
});

test("of two regions that are found worse at once only one is evacuated, and the other pages", async () => {
  await using world = await deployment();
  world.faults.traffic.set("west", failingIn("west", "north")).set("central", failingIn("central", "north"));
  await world.run(3);
  assert.equal(world.drains().length, 1);
  assert.equal(world.targets()?.length, 2);
  assert.deepEqual(world.brakes(), ["other-region"]);
  assert.deepEqual(
    world.alerts().map((one) => one.split("/")[0]),
    ["page region-worse", "look evacuated"],
  );
});

test("traffic returns in steps, and the daily limit blocks the next evacuation", async () => {
  await using world = await deployment("trafficFailover: { movesPerDay: 1 }");
  world.faults.traffic.set("west", failingIn("west", "central"));
  await world.run(1);
  world.faults.traffic.clear();
  const seen = new Set<string>();
  for (let round = 0; round < 20; round++) {
    seen.add(world.drains().join());
    await world.run(1, 30_000);
  }
  assert.deepEqual([...seen], ["west 100", "west 95", "west 75", "west 50", ""]);
  world.faults.traffic.set("west", failingIn("west", "central"));
  await world.run(2);
  assert.deepEqual([world.drains(), world.brakes()], [[], ["daily-limit"]]);
  await world.run(1, 86_400_000);
  assert.deepEqual(world.drains(), ["west 100"]);
});

test("an operator's undrain blocks an automatic evacuation, and an operator's drain is never removed automatically", async () => {
  await using world = await deployment();
  world.faults.traffic.set("west", failingIn("west", "central"));
  await world.run(1);
  await world.order(0);
  await world.run(2);
  assert.deepEqual([world.drains(), world.brakes()], [[], ["operator"]]);
  await world.order(30);
  await world.run(5, 600_000);
  assert.deepEqual(world.drains(), ["west 30"]);
});

for (const [brake, fields, mode] of [
  [
    "sovereignty",
    "sovereignty: { requests: { limits: [{ when: { path: { prefix: /w } }, regions: [west] }] } }",
    "auto",
  ],
  ["capacity", "demand: { requestsPerSecond: 350 }", "auto"],
  ["approval", "", "approve"],
  ["advice", "", "advise"],
] as const)
  test(`an evacuation that the topology blocks (${brake}) drains nothing, is shown with that reason, and pages`, async () => {
    await using world = await deployment(fields, mode);
    world.faults.traffic.set("west", failingIn("west", "central"));
    await world.run(2);
    assert.deepEqual(
      [world.drains(), world.brakes(), world.alerts()],
      [[], [brake], ["page region-worse/web/west"]],
    );
  });

test("an overloaded region is not evacuated for its latency, and every agent reports the rates of all edges", async () => {
  await using world = await deployment();
  const failing = failingIn("west", "central");
  const samples = failing.samples.map((one) => ({
    ...one,
    outcome: "ok" as const,
    tookMs: one.region === "west" ? 900 : 5,
  }));
  const totals = { responses: 30, failed: 0, sumMs: 27_000 };
  const slow = {
    ...failing,
    samples,
    slowed: ["west"],
    clients: totals,
    regions: [{ region: "west", ...totals }],
  };
  const overload = { demand: 50, refused: 15, served: { west: 35 } };
  world.faults.traffic.set("west", { ...slow, queued: ["west"], overload });
  world.faults.traffic.set("central", {
    ...slow,
    slowed: [],
    samples: [],
    overload: { ...overload, served: { west: 5, central: 30 } },
  });
  await world.run(2);
  assert.deepEqual([world.drains(), world.brakes()], [[], ["overloaded"]]);
  assert.deepEqual(
    world.overloads().map(({ key, severity, params }) => [key, severity, params]),
    [["overloaded/web", "error", { demandRps: 100, capacityRps: 70, refusedShare: 0.3 }]],
  );
  world.faults.traffic.set("west", slow);
  world.faults.traffic.delete("central");
  await world.run(2);
  assert.deepEqual([world.drains(), world.overloads()], [["west 100"], []]);
});

test("a failing region is drained only as far as the other regions' declared capacity allows", async () => {
  await using world = await deployment("demand: { requestsPerSecond: 250 }");
  world.faults.traffic.set("west", failingIn("west", "central"));
  await world.run(16);
  assert.deepEqual([world.drains(), world.brakes()], [["west 80"], ["capacity"]]);
});

test("an evacuation is partly reversed when requests at another region's edges begin to fail", async () => {
  await using world = await deployment();
  world.faults.traffic.set("west", failingIn("west", "central"));
  await world.run(1);
  const atCentral = (failed: number) => {
    const totals = { responses: 100, failed, sumMs: 500 };
    return {
      ...failingIn("west", "central"),
      clients: totals,
      regions: [{ region: "central", ...totals }],
      samples: [],
    };
  };
  world.faults.traffic.set("west", atCentral(0)).set("central", atCentral(40));
  await world.run(15);
  assert.deepEqual(world.drains(), ["west 60"]);
});

test("a service with one request a minute is reported as failing from its fifth failure until a success", async () => {
  await using world = await deployment();
  const request = async (failed: number) => {
    const clients = { responses: 1, failed, sumMs: 5 };
    world.faults.traffic.set("west", { ...failingIn("west", "central"), clients, regions: [], samples: [] });
    await world.run(2);
    world.faults.traffic.clear();
    await world.run(1, 58_000);
    return world.alerts().length;
  };
  const alerts = [];
  for (const failed of [1, 0, 1, 1, 1, 1, 1, 1, 0]) alerts.push(await request(failed));
  assert.deepEqual(alerts, [0, 0, 0, 0, 0, 0, 1, 1, 0]);
});

const journey = "journeys: [{ name: browse, steps: [{ path: / }] }]";

test("a synthetic check that fails in one region evacuates it until it passes, and one that fails everywhere does not", async () => {
  await using world = await deployment(`${journey}\n  trafficFailover: { holdDown: 5s }`);
  world.faults.journeys = names;
  await world.run(20);
  assert.deepEqual(world.drains(), []);
  world.faults.journeys = ["west"];
  await world.run(1, 120_000);
  await world.run(25);
  assert.deepEqual(world.drains(), ["west 100"]);
  world.faults.journeys = [];
  await world.run(35);
  assert.deepEqual(world.drains(), ["west 95"]);
});

test("a region is evacuated if a dependency fails only from there, but not if it fails everywhere and other regions have yet to report it", async () => {
  await using world = await deployment('dependsOn: [{ name: pay, url: "http://127.0.0.1:1" }]');
  await world.run(1);
  Object.assign(world.faults, { dependency: names, seen: ["west"] });
  await world.run(20);
  assert.deepEqual(world.drains(), []);
  world.faults.dependency = ["west"];
  await world.run(25);
  assert.deepEqual(world.drains(), ["west 100"]);
  await world.run(3, 600_000);
  assert.deepEqual(world.drains(), ["west 100"]);
});

test("a region that is cut off from the primary is evacuated until it reaches it, but not if no region reaches it", async () => {
  await using world = await deployment("dataStores: [db]");
  await world.run(1);
  world.faults.traffic.set("central", { ...failingIn("central", "north"), samples: [], unreached: ["db"] });
  world.faults.dependency = ["central", "north"];
  await world.run(20);
  assert.deepEqual(world.drains(), []);
  world.faults.dependency = ["central"];
  await world.run(6);
  assert.deepEqual(world.drains(), ["central 100"]);
  world.faults.traffic.clear();
  await world.run(3, 600_000);
  assert.deepEqual(world.drains(), ["central 100"]);
  world.faults.dependency = [];
  await world.run(3);
  assert.deepEqual(world.drains(), ["central 95"]);
});

test("traffic returns to a region that reaches the primary only by a second path", async () => {
  await using world = await deployment("dataStores: [db]");
  await world.run(1);
  const report = { ...failingIn("central", "north"), samples: [], detoured: ["db"] };
  world.faults.traffic.set("central", { ...report, unreached: ["db"] });
  world.faults.dependency = ["central"];
  await world.run(26);
  await world.run(3, 600_000);
  assert.deepEqual(world.drains(), ["central 100"]);
  world.faults.traffic.set("central", report);
  await world.run(3);
  assert.deepEqual(world.drains(), ["central 95"]);
});

test("an automatic evacuation takes the region out of DNS and HAProxy, and the return puts it back", async () => {
  await using world = await deployment();
  const plan = {
    domain: "shop.example",
    servers: [],
    near: [],
    secondaries: [],
    failingTtlMs: 1000,
    regions: Object.fromEntries(names.map((name, at) => [name, [`192.0.2.${at}`]])),
    names: { "@": { service: "web", allow: names, runsIn: names } },
  };
  const layout: HaproxyLayout = {
    name: "balancer",
    region: "west",
    bind: { host: "127.0.0.1", port: 1 },
    folder: "/nowhere",
    services: [{ name: "web", targets: world.table()?.services.web?.targets ?? [], tryTimeoutMs: 1000 }],
  };
  const regionsIn = () => {
    const table = world.table();
    assert.ok(table);
    const zone = compileZone({ plan, records: [], table, serialOffset: 0 }, plainView);
    const addresses = zone.nodes.get(zone.origin)?.get(types.A)?.data ?? [];
    const wanted = desiredStateOf(layout, table, (_, { targets, allow }) =>
      orderTargets({ table, targets, allow, ownRegion: "west", isEjected: () => false }),
    );
    assert.ok(typeof wanted !== "string");
    const ready = [...wanted.slots].filter(([, { kind }]) => kind === "ready");
    return {
      dns: addresses.map((address) => names[address.charCodeAt(3)]).sort(),
      haproxy: ready.map(([{ target }]) => target.region).sort(),
    };
  };
  world.faults.traffic.set("west", failingIn("west", "central"));
  await world.run(1);
  assert.deepEqual(regionsIn(), { dns: ["central", "north"], haproxy: ["central", "north"] });
  world.faults.traffic.clear();
  await world.run(20, 30_000);
  assert.deepEqual(regionsIn(), { dns: names.toSorted(), haproxy: names.toSorted() });
});
