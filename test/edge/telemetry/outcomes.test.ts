/** What an edge counts as served, failed, overdue and abandoned. */

import assert from "node:assert/strict";
import { test } from "node:test";
import { HttpProber } from "../../../src/adapters/http/prober.ts";
import { latencyBoundsMs } from "../../../src/core/model/review/outcomes.ts";
import { Counter, Metrics } from "../../../src/edge/telemetry/metrics.ts";
import { outcomesIn } from "../../../src/edge/telemetry/outcomes.ts";
import { type PendingRequest, PendingRequests } from "../../../src/edge/telemetry/pending-requests.ts";
import { SqlLogins } from "../../../src/edge/telemetry/sql-logins.ts";
import { TrafficCounters } from "../../../src/edge/telemetry/traffic-counters.ts";
import { edgeReading } from "../../../src/features/outcomes/routes.ts";
import { edgeConfig, folder, startHere } from "../parts/edges.ts";
import { startOrigin } from "../parts/origins.ts";
import { patient, service, signed, table, target } from "../parts/tables.ts";

const read = { waitingSince: 0, isRead: true, wasHeld: false };

test("a request is overdue, or abandoned early, only if it is stalled", () => {
  const cases: [string, Partial<PendingRequest>, waitMs: number, overdue: number, abandoned: number][] = [
    ["a user navigates away", {}, 2000, 0, 0],
    ["a client times out", {}, 5000, 0, 1],
    ["one read hangs", {}, 15_000, 0, 1],
    ["all writes hang", { isRead: false }, 5000, 1, 1],
    ["the edge holds it", { wasHeld: true }, 1000, 0, 1],
    ["a declared long poll", { waitingSince: Number.POSITIVE_INFINITY, isRead: false }, 60_000, 0, 0],
  ];
  for (const [name, change, waitMs, ...expected] of cases) {
    const abandoned = new Counter();
    const pending = new PendingRequests(abandoned);
    const request = { ...read, ...change };
    pending.arrived(request);
    pending.responded({ ...read }, true, 1);
    const overdue = pending.overdue(waitMs);
    pending.left(request, waitMs);
    assert.deepEqual([overdue, abandoned.value], expected, name);
    assert.equal(pending.overdue(waitMs), 0);
  }
});

test("a user who leaves a slow route before its usual response is no error, unless all is slow", () => {
  const left = { ...read, route: "GET /report", waitingSince: 20_000 };
  const cases: [string, Partial<PendingRequest>, waitMs: number, otherMs: number, abandoned: number][] = [
    ["within the usual time", {}, 5000, 10, 0],
    ["beyond it", {}, 12_000, 10, 1],
    ["another route", { route: "GET /cart" }, 5000, 10, 1],
    ["long after its last success", { waitingSince: 400_000 }, 5000, 10, 1],
    ["under overload", {}, 5000, 8000, 1],
    ["the edge holds it", { wasHeld: true }, 5000, 10, 1],
    ["its client is a service", { isCall: true }, 5000, 10, 1],
  ];
  for (const [name, change, waitMs, otherMs, expected] of cases) {
    const abandoned = new Counter();
    const pending = new PendingRequests(abandoned);
    pending.responded({ ...left, waitingSince: 0 }, true, 11_000);
    const request = { ...left, ...change };
    const otherAt = request.waitingSince + 100;
    pending.arrived(request);
    pending.responded({ ...read, route: "GET /", waitingSince: otherAt - otherMs }, true, otherAt);
    pending.left(request, request.waitingSince + waitMs);
    assert.equal(abandoned.value, expected, name);
  }
});

test("a 503 with Retry-After is no error for a sheddable class, but is for any other", async () => {
  using state = folder();
  await using origin = await startOrigin(({ url }, response) => {
    response.writeHead(503, url?.endsWith("plain") ? {} : { "retry-after": "10" }).end();
  });
  await using edge = await startHere(edgeConfig(state.path));
  const classes = [{ name: "crawlers", paths: ["/crawl/*"], priority: "sheddable" }] as const;
  const orders = service([target("west", origin.port)], { rules: patient, classes });
  await edge.apply(signed(table(1, { services: { orders } })));
  const failedAfter = async (path: string) => {
    const response = await fetch(new URL(path, edge.http));
    await response.text();
    assert.equal(response.status, 503);
    const { counters } = edgeReading.parse(await (await fetch(new URL("/v1/outcomes", edge.admin))).json());
    return counters[0]?.failed;
  };
  assert.equal(await failedAfter("/crawl/page"), 0);
  assert.equal(await failedAfter("/crawl/plain"), 1);
  assert.equal(await failedAfter("/page"), 2);
});

test("a service's outcomes are summed over all routing tables, and kept separate from those of a data store with the same name", () => {
  const metrics = new Metrics();
  const counters = new TrafficCounters(metrics);
  for (const [generation, status] of [200, 404, 503, 200].entries())
    counters.responded(
      { service: "shop", region: "west", class: "", generation },
      { status, code: "", seconds: generation, isLate: false },
    );
  const logins = new SqlLogins(metrics, "shop");
  for (const outcome of ["served", "failed", "abandoned"] as const) {
    const session = {};
    logins.began(session);
    logins.finished(session, outcome);
    logins.finished(session, "failed");
  }
  const rows = outcomesIn(metrics.read());
  assert.deepEqual(
    rows.map(({ kind, served, failed }) => [kind, served, failed]),
    [
      ["http", 3, 1],
      ["sql", 1, 1],
    ],
  );
  assert.equal(rows[0]?.slowerThan[latencyBoundsMs.indexOf(1000)], 2);
});

test("an edge reports the requests of users, without those of synthetic checks", async (t) => {
  using state = folder();
  await using origin = await startOrigin((_request, response) => void setTimeout(() => response.end(), 5));
  await using edge = await startHere(edgeConfig(state.path));
  await edge.apply(
    signed(table(1, { services: { orders: service([target("west", origin.port)], { rules: patient }) } })),
  );
  const prober = new HttpProber();
  t.after(() => prober.close());
  const step = { method: "GET", path: "/", headers: {}, body: null, expectStatus: 200 };
  assert.equal((await prober.journey(new URL(edge.http).origin, [step, step], 30_000)).problem, "");
  await (await fetch(edge.http)).text();
  const { counters } = edgeReading.parse(await (await fetch(new URL("/v1/outcomes", edge.admin))).json());
  assert.deepEqual(
    counters.map(({ served, slowerThan }) => [served, slowerThan[0]]),
    [[1, 1]],
  );
});

test("requests may finish in any order, and each is removed once", () => {
  const pending = new PendingRequests(new Counter());
  const [first, second, third] = [{ ...read }, { ...read }, { ...read }] as const;
  for (const request of [first, second, third]) pending.arrived(request);
  const overdueAfter = (request: PendingRequest) => {
    pending.responded(request, false, 1);
    return pending.overdue(20_000);
  };
  assert.deepEqual([first, first, third, second].map(overdueAfter), [2, 2, 1, 0]);
});
