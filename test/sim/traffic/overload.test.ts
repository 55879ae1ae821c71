/** The admission of edges on virtual time, with users who give up and retry. This file replaces the timers: @own-process */
import assert from "node:assert/strict";
import { test } from "node:test";
import { mean } from "../../../src/core/model/primitives/sum.ts";
import { Upstream } from "../../../src/edge/upstreams/upstream.ts";
import { startExactLimit } from "./overload/exact-limit.ts";
import { compareWithNoLimit, play } from "./overload/simulation.ts";
import { type OverloadWorld, overloadWorldOf, type User, usersOf } from "./overload/world.ts";

/** Eight workers serve 40 requests a second, and get 24. */
const small: OverloadWorld = {
  seed: 1,
  server: "workers",
  workers: 8,
  cancels: "nothing",
  routes: "even",
  meanMs: 200,
  extra: "none",
  regions: 1,
  instances: 1,
  edges: 1,
  setting: "default",
  utilization: 0.6,
  patienceMs: 2000,
  patientShare: 0,
  tries: 3,
  event: "surge",
  factor: 2.2,
  eventMs: 0,
  afterMs: 60_000,
};

const collapsing: Readonly<Record<string, Partial<OverloadWorld>>> = {
  "130 % of its capacity": {},
  "five times its load": { factor: 5 },
  "a stall of 8 s": { event: "stall", eventMs: 8000 },
  "a spike of 10 s": { event: "spike", eventMs: 10_000, factor: 3 },
  "a lost region": { event: "lost-region", eventMs: 6000, regions: 2 },
  classes: { setting: "classes" },
  "a bulkhead": { setting: "bulkhead" },
  "three edges": { edges: 3 },
  "two instances": { instances: 2, workers: 4 },
  "a shared processor": { server: "cpu", workers: 2, meanMs: 50 },
  "workers that have become slower": { event: "slowdown", factor: 2.5 },
  "more users, and workers that have become slower": { utilization: 0.3, factor: 3, alsoSlower: 3 },
  "a lost region, and a more distant primary": {
    event: "lost-region",
    eventMs: 6000,
    regions: 2,
    utilization: 0.3,
    alsoSlower: 3,
  },
  "slow requests among the others": { routes: "hidden", meanMs: 100, workers: 6, afterMs: 180_000 },
  "PACE-5: slow reports that their users give up on": {
    routes: "mixed",
    meanMs: 400,
    workers: 12,
    factor: 4.4,
    tries: 1,
  },
  "a path for each page": { routes: "pages" },
  "long polls beside the pages": { extra: "long-polls" },
  "users who wait 10 s": { patienceMs: 10_000, factor: 5 },
  "users who wait 300 ms": { patienceMs: 300, meanMs: 25, workers: 2 },
};
for (const [name, change] of Object.entries(collapsing))
  test(`a service that collapses without a limit serves 90 % of what is possible: ${name}`, async () => {
    const { share, lastShareWithoutLimit } = await compareWithNoLimit({ ...small, ...change });
    assert.ok(
      0.9 <= share && lastShareWithoutLimit < 0.1,
      `${share}, without a limit ${lastShareWithoutLimit}`,
    );
  });

test("OUTLIER-4: the queues of an overloaded service eject none of its instances", async (t) => {
  const ejections = t.mock.method(Upstream.prototype, "markOutlier");
  for (const server of ["workers", "cpu"] as const) {
    const world = { ...small, server, instances: 3, workers: 2, edges: 2, factor: 4 };
    await play(world, usersOf(world));
  }
  assert.equal(ejections.mock.callCount(), 0);
});

test("the reference limit keeps every worker busy with requests that are served", async () => {
  assert.ok(0.99 <= (await compareWithNoLimit({ ...small, factor: 5 }, startExactLimit)).share);
});

test("with overloadProtection off, the service collapses", async () => {
  assert.ok((await compareWithNoLimit({ ...small, setting: "off" })).lastShare < 0.1);
});

test("OVERLOAD-4: a refusal arrives within half of the time that users wait", async () => {
  const { refusedAfterMs } = await play(small, usersOf(small));
  assert.ok(100 < refusedAfterMs.length);
  assert.ok(Math.max(...refusedAfterMs) <= small.patienceMs / 2);
});

test("ROUTE-1: files that need no worker are served while pages are refused", async () => {
  assert.ok(0.95 <= (await compareWithNoLimit({ ...small, factor: 5, extra: "files" })).share);
});

const harmless: Readonly<Record<string, Partial<OverloadWorld>>> = {
  "a rise in traffic that the service can carry": { utilization: 0.15, factor: 5 },
  "a service that becomes five times slower without a queue": {
    server: "unbounded",
    event: "slowdown",
    factor: 5,
  },
  "the same, when some users give up": {
    server: "unbounded",
    event: "slowdown",
    factor: 5,
    routes: "varied",
    tries: 1,
  },
  "a type-ahead search": { factor: 1, extra: "type-ahead" },
  "an edge that starts under the load of a slow service with classes": {
    setting: "classes",
    workers: 24,
    meanMs: 2000,
    patienceMs: 10_000,
    factor: 1,
    afterMs: 20_000,
  },
  "more users, and a service that becomes slower without a queue": {
    server: "unbounded",
    alsoSlower: 5,
  },
  "long polls": { factor: 1, extra: "long-polls" },
  "a backlog that its users wait out": { event: "stall", eventMs: 8000, patienceMs: 30_000 },
  "OVERLOAD-4: the backlog of a frozen primary, with users who retry after 1 s": {
    event: "stall",
    eventMs: 5000,
    patienceMs: 1000,
    meanMs: 20,
    workers: 4,
    utilization: 0.3,
  },
  "OVERLOAD-4: the backlog of a lost region, with users who retry after 1 s": {
    event: "lost-region",
    eventMs: 6000,
    regions: 2,
    patienceMs: 1000,
    meanMs: 40,
    workers: 4,
    utilization: 0.35,
  },
};
for (const [name, change] of Object.entries(harmless))
  test(`no request is refused: ${name}`, async () => {
    const world = { ...small, ...change };
    assert.deepEqual((await play(world, usersOf(world))).refusedAfterMs, []);
  });

for (const path of ["/events", "/page"])
  test(`OVERLOAD-2: a client that abandons 200 requests a second to ${path}, which need no worker, gets no user refused`, async () => {
    const world = { ...small, factor: 1, tries: 1 };
    const own = { kind: "long-poll", path, workMs: 5000, patienceMs: 1500, region: 0, edge: 0 } as const;
    const abandoned = Array.from({ length: 12_000 }, (_, index): User => ({ ...own, at: 5 * index }));
    const users = usersOf(world);
    const { servedAt } = await play(
      world,
      [...users, ...abandoned].toSorted((a, b) => a.at - b.at),
    );
    assert.equal(
      servedAt.filter((at) => at < 55_000).length,
      (await play(world, users)).servedAt.filter((at) => at < 55_000).length,
    );
  });

/** `bench -- overload-worlds` measures the rates. So few worlds show only that a change has broken none of the common ones. */
test("random worlds serve 90 % of what is possible on average", async () => {
  const shares: number[] = [];
  for (let seed = 1; seed <= (process.env.HOLDFAST_TEST_THOROUGH ? 75 : 10); seed++)
    shares.push(Math.min(1, (await compareWithNoLimit(overloadWorldOf(seed))).share));
  assert.ok(0.9 <= mean(shares), `${shares}`);
});
