/** Storing silences, and which problems they cover. */
import assert from "node:assert/strict";
import { test } from "node:test";
import { systemClock } from "../../../src/adapters/system/clock.ts";
import { actionOf } from "../../../src/agent/api/actions.ts";
import type { UsersRecord } from "../../../src/core/model/access/users.ts";
import { diagnostic } from "../../../src/core/model/diagnostic.ts";
import type { SilenceScope } from "../../../src/core/model/review/silence.ts";
import { covers } from "../../../src/core/review/silences.ts";
import { watchSilences } from "../../../src/features/alerts/silences.ts";
import type { Store } from "../../../src/ports/store.ts";
import { topology } from "../../core/traffic/tables.ts";
import { manualRuntime } from "../../runtime/runtimes.ts";
import { seen } from "../plans/decisions/seen.ts";

function start() {
  const time = { now: 0 };
  const store = {
    compareAndSwap: async (_key: string, expect: number) => ({ kind: "succeeded", revision: expect + 1 }),
  } as unknown as Store;
  const runtime = manualRuntime({ store, clock: { ...systemClock, wall: () => time.now } });
  const silences = watchSilences(runtime, topology);
  const isAccepted = async (scope: SilenceScope, forMs: number) =>
    (await silences.change({ ...scope, forMs, by: "ana", why: "a test" }, runtime.signal)) === "";
  return { time, isAccepted, ends: () => silences.active().map(({ until }) => until) };
}

test("a silence replaces that of the same scope, and stops at its end or on request", async () => {
  const { time, isAccepted, ends } = start();
  for (const forMs of [1000, 2000]) assert.ok(await isAccepted({ service: "orders" }, forMs));
  assert.ok(await isAccepted({ region: "west" }, 3000));
  assert.deepEqual(ends(), [2000, 3000]);
  time.now = 2000;
  assert.deepEqual(ends(), [3000]);
  assert.ok(await isAccepted({ region: "west" }, 0));
  assert.deepEqual(ends(), []);
  assert.equal(await isAccepted({ region: "west" }, 0), false);
});

test("a silence is refused for an unknown name", async () => {
  for (const scope of [{ service: "ordres" }, { region: "wset" }, { dataStore: "db" }])
    assert.equal(await start().isAccepted(scope, 1000), false);
});

test("the audit entry of a silence names its duration and scope", () => {
  const body = { service: "orders", forMs: 7_200_000, by: "ana", why: "a test" };
  assert.deepEqual(actionOf("silence", ["silence"], "", body, {} as UsersRecord), {
    act: "silence",
    on: { service: "orders" },
    did: "silence, for 2 h, alerts of service orders",
  });
});

test("a silence covers the problems of its whole scope, and never break-glass access", () => {
  const view = seen({});
  const store = view.dataStores[0]?.name ?? "";
  const problems = [
    ["service-failing", "web"],
    ["service-down", "web/west"],
    ["writes-stopped", store],
    ["disk", "pg-west"],
    ["region-silent", "east"],
    ["emergency-access", "ana"],
  ].map(([code = "", subject = ""]) => diagnostic(code, subject, "error", ""));
  const codesIn = (scope: SilenceScope) =>
    problems.filter((one) => covers(scope, one, view)).map(({ code }) => code);
  assert.deepEqual(codesIn({ service: "web" }), ["service-failing", "service-down"]);
  assert.deepEqual(codesIn({ dataStore: store }), ["writes-stopped", "disk"]);
  assert.deepEqual(codesIn({ region: "west" }), ["service-down", "disk"]);
  assert.deepEqual(codesIn({ region: "west", code: "disk" }), ["disk"]);
  assert.equal(codesIn({}).length, problems.length - 1);
});

test("a silence tells apart a service, a data store and a host that have the same name", () => {
  const view = seen({});
  const name = view.dataStores[0]?.name ?? "";
  const problems = ["service-failing", "writes-stopped", "sql-failing", "host-silent"];
  const codesIn = (scope: SilenceScope) =>
    problems.filter((code) => covers(scope, diagnostic(code, name, "error", ""), view));
  assert.deepEqual(codesIn({ service: name }), ["service-failing"]);
  assert.deepEqual(codesIn({ dataStore: name }), ["writes-stopped", "sql-failing"]);
  assert.deepEqual(codesIn({ service: name, dataStore: name }), problems.slice(0, 3));
});

test("a silence of a region covers its member of the control store, and its edges", () => {
  const healthy = seen({});
  const regions = healthy.regions.map((one, at) => ({
    ...one,
    agent: `http://10.0.0.${at}:7070`,
    silentPlanes: [`edge-${at}`],
  }));
  const region = regions[0]?.name ?? "";
  const clientCertificates = [{ edge: "local-edge", file: "a.pem", endsAt: 0 }];
  const view = { ...healthy, region, regions, clientCertificates };
  for (const [code, subject] of [
    ["store-member-silent", "10.0.0.0"],
    ["plane-silent", "edge-0"],
    ["client-certificate", "local-edge/a.pem"],
  ] as const) {
    const problem = diagnostic(code, subject, "error", "");
    const covering = regions.filter(({ name }) => covers({ region: name }, problem, view));
    assert.deepEqual(covering, regions.slice(0, 1), code);
  }
});
