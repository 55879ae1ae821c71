/** Which service the status names when several fail, and why no region is evacuated for a callee. */
import assert from "node:assert/strict";
import { test } from "node:test";
import {
  type Failing,
  noOutcomes,
  type RegionOutcomes,
  type SubjectOutcomes,
} from "../../../src/core/model/review/outcomes.ts";
import type { StatusView } from "../../../src/core/model/status.ts";
import { conditionsOf } from "../../../src/core/review/conditions.ts";
import { faultyCallee } from "../../../src/core/traffic/failover/callee-fault.ts";
import { seen } from "../../features/plans/decisions/seen.ts";

const healthy = seen({});
const [store] = healthy.dataStores as [StatusView["dataStores"][number]];
const calls = [{ service: "api" }, { service: "ads", isOptional: true }];
const services = [
  { name: "web", calls },
  { name: "api", calls: [{ service: "login" }] },
  { name: "login", calls: [], dataStores: [store.name] },
  { name: "ads", calls: [] },
].map((one) => ({ ...healthy.services[0]!, ...one }));

function outcomesOf(name: string, counts: Partial<RegionOutcomes>): SubjectOutcomes {
  const regions = [{ ...noOutcomes, region: "west", waiting: 0, ...counts }];
  return { kind: "http", name, regions, budgetLeft: 1, burns: [] };
}

const failing = (name: string, failed = 100, level: Failing["level"] = "outage") =>
  outcomesOf(name, { failed, failing: { level, forMs: 40_000, errors: failed, total: 100 } });

const burning = (name: string): SubjectOutcomes => ({
  ...outcomesOf(name, { served: 100 }),
  burns: [{ objective: "availability", window: "1h", isUrgent: true, rate: 20 }],
});

/** The keys that page, and each affected service with the one that it blames. */
function blamed(subjects: readonly SubjectOutcomes[], more: Partial<StatusView> = {}): readonly string[] {
  const view = { ...healthy, services, outcomes: { subjects, checks: [], unmeasured: [] }, ...more };
  return conditionsOf(view).flatMap(({ key, subject, severity, params }) => {
    if (params.callee) return `${subject} < ${params.callee}`;
    return severity === "error" ? key : [];
  });
}

test("only the deepest failing service pages", () => {
  const all = ["web", "api", "login"];
  assert.deepEqual(blamed(all.map((name) => failing(name))), [
    "service-failing/login",
    "web < login",
    "api < login",
  ]);
  assert.deepEqual(blamed([failing("web"), failing("api")]), ["service-failing/api", "web < api"]);
  assert.deepEqual(blamed(all.map(burning)), [
    "budget-burn/login/availability",
    "web < login",
    "api < login",
  ]);
});

test("a callee that is down, or has no primary, is blamed although no call reaches it", () => {
  const down = services.map((one) => ({ ...one, isDown: one.name === "login" }));
  assert.deepEqual(blamed([failing("web")], { services: down }), ["service-down/login", "web < login"]);
  const dataStores = [{ ...store, primary: null, phase: "vacant" as const }];
  assert.deepEqual(blamed([failing("web")], { dataStores }), [`writes-stopped/${store.name}`, "web < login"]);
});

test("BLAME-1: neither an optional callee nor a few errors of a required one hide the caller's own fault", () => {
  assert.deepEqual(blamed([failing("web"), failing("ads")]), ["service-failing/web", "service-failing/ads"]);
  assert.deepEqual(blamed([failing("web"), failing("login", 10, "lasting")]), ["service-failing/web"]);
});

test("BLAME-1: held writes of a callee explain requests that wait, but not the caller's own outage", () => {
  const dataStores = [{ ...store, frozen: true }];
  const held = `writes-held/${store.name}`;
  const down = services.map((one) => ({ ...one, isDown: one.name === "web" }));
  const waiting = outcomesOf("web", { ...failing("web").regions[0], failed: 0, abandoned: 100 });
  assert.deepEqual(blamed([waiting], { dataStores }), [held, "web < login"]);
  assert.deepEqual(blamed([failing("web")], { dataStores }), [held, "service-failing/web"]);
  assert.deepEqual(blamed([], { dataStores, services: down }), [held, "service-down/web"]);
});

test("BLAME-1: a callee's errors do not explain the burn rate of a caller that has none", () => {
  for (const level of ["brief", "lasting"] as const) {
    const login = failing("login", 1, level);
    assert.deepEqual(blamed([burning("web"), login]), ["budget-burn/web/availability"]);
    const web = { ...outcomesOf("web", { failed: 1 }), burns: burning("web").burns };
    assert.deepEqual(blamed([web, login]), ["service-failing/login", "web < login"]);
  }
});

test("a callee's own outage explains a quiet caller's errors before a few errors further down do", () => {
  for (const level of ["brief", "lasting"] as const)
    assert.deepEqual(blamed([failing("web", 10), failing("api"), failing("login", 6, level)]), [
      "service-failing/api",
      "web < api",
    ]);
});

test("BLAME-2: a callee that would not page does so for its caller", () => {
  for (const level of ["brief", "lasting"] as const)
    assert.deepEqual(blamed([failing("web"), failing("login", 100, level)]), [
      "service-failing/login",
      "web < login",
    ]);
});

test("split primaries are reported with their distance and a command, except while one moves", () => {
  const splitWith = (primary: (typeof store)["primary"]) =>
    conditionsOf({
      ...healthy,
      dataStores: [store, { ...store, name: "login-db", primary }],
      storeGroups: [{ dataStores: ["login-db", store.name], roundTripMs: 140, regions: ["far"] }],
    }).flatMap(({ code, advice, params }) =>
      code === "primaries-split" ? [advice, params.roundTripMs] : [],
    );
  assert.deepEqual(splitWith({ member: "login-far", region: "far" }), [
    "holdfast switchover login-db --together --to far",
    140,
  ]);
  assert.deepEqual([store.primary, null].flatMap(splitWith), []);
});

test("EVACUATE-6: a region keeps a service's traffic only if calls from that region explain its errors or latency", () => {
  const totals = { responses: 100, failed: 50, sumMs: 100_000 };
  const rows = [
    ["errors", "api", { failed: 50 }, "api"],
    ["errors", "api", { abandoned: 50 }, "api"],
    ["errors", "api", { failed: 5 }, undefined],
    ["errors", "api", { failed: 50, region: "east" }, undefined],
    ["errors", "ads", { failed: 50 }, undefined],
    ["latency", "ads", { served: 100, sumMs: 90_000 }, "ads"],
    ["latency", "api", { served: 100, sumMs: 1000 }, undefined],
    ["dependency", "api", { failed: 50 }, undefined],
  ] as const;
  for (const [cause, callee, counts, expected] of rows) {
    const facts = { calls, outcomes: [outcomesOf(callee, counts)], failingChecks: [], suspectedMs: 0 };
    assert.equal(
      faultyCallee(facts, { region: "west", cause, totals }),
      expected,
      JSON.stringify([cause, callee, counts]),
    );
  }
});
