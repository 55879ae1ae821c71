/** The admission of edges on virtual time, with users who give up and retry. This file replaces the timers: @own-process */
import assert from "node:assert/strict";
import { test } from "node:test";
import { Upstream } from "../../../src/edge/upstreams/upstream.ts";
import { startExactLimit } from "./overload/exact-limit.ts";
import { compareWithNoLimit, judgeWorld, play } from "./overload/simulation.ts";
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
  "DEMAND-3: more users, and workers that have become slower": { utilization: 0.3, factor: 3, alsoSlower: 3 },
  "DEMAND-3: a lost region, and a more distant primary": {
    event: "lost-region",
    eventMs: 6000,
    regions: 2,
    utilization: 0.3,
    alsoSlower: 3,
  },
  "slow requests among the others": { routes: "hidden", meanMs: 100, workers: 6, afterMs: 180_000 },
  "POLL-2: slow reports that their users give up on": {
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

const formerlyWrong = {
  "LIMIT-6: six edges share each processor": 691,
  "POLL-2: slow reports do not flood a shared processor": 101706,
  "a region's instances are watched together": 7563,
  "POLL-2: reports take no more than their share of the workers": 101749,
  "LIMIT-4: workers that have become three times slower stay busy": 102346,
  "LINGER-2: a service that cancels may drop abandoned requests": 102250,
  "LINGER-2: closed requests do not fill a bulkhead": 4621,
  "an instance with overtaken requests does not look idle": 404117,
  "LIMIT-7: short responses of a shared processor do not raise the limit": 700492,
  "ROUTE-1: a path for each page does not displace the route of the files": 700969,
  "WATCH-5: a shared processor whose queue grows slowly": 301876,
  "WATCH-5: a shared processor after a lost region, with few requests at each edge": 300173,
  "OVERLOAD-3: keystrokes do not shorten the wait of users": 513392,
  "ROUTE-1: files are exempt although the limit began first, after a lost region": 809759,
  "OUTLIER-2: an ejection that leaves one instance with all the queue is undone": 513086,
  "DEMAND-1: an edge whose share of a processor shrinks does not flood it": 1001973,
  "DEMAND-1: late responses after a rise do not become the usual": 1000141,
  "DEMAND-4: slow requests finish on a shared processor": 511201,
  "POLL-1: long polls are recognized although their own responses are late": 1206936,
  "keystrokes are no measure of the users' patience": 1001964,
  "SAMPLE-4: two regions near their capacity do not overload each other": 701434,
  "SLOW-1: a service without a queue takes as long as its users wait": 605059,
  "SLOW-1: the same, and most of its users give up": 801023,
};
for (const [name, seed] of Object.entries(formerlyWrong))
  test(`world ${seed} neither stays collapsed, nor is served worse than without a limit: ${name}`, async () => {
    const { isCollapsed, isWorse } = await judgeWorld(overloadWorldOf(seed));
    assert.deepEqual({ isCollapsed, isWorse }, { isCollapsed: false, isWorse: false });
  });

test("POLL-1: long polls that fill an enforced limit are recognized, and leave their places to the pages", async () => {
  assert.ok(0.9 <= (await compareWithNoLimit(overloadWorldOf(710707))).share);
});

test("POLL-1: pages that a few prompt ones overtake on a shared processor are no long polls", async () => {
  assert.ok(0.6 <= (await compareWithNoLimit(overloadWorldOf(1340323))).lastShare);
});

test("LIMIT-3: with a path for each slow page, and static files, the limit leaves no worker idle", async () => {
  assert.ok(0.98 <= (await compareWithNoLimit(overloadWorldOf(1108720))).lastShare);
});

test("OUTLIER-1, OUTLIER-4: queues in which users give up, or tries time out, eject no instance", async (t) => {
  const ejections = t.mock.method(Upstream.prototype, "markOutlier");
  for (const world of [701093, 701457, 1106503, 1350331].map(overloadWorldOf))
    await play(world, usersOf(world));
  assert.equal(ejections.mock.callCount(), 0);
});

test("the reference limit keeps every worker busy with requests that are served", async () => {
  assert.ok(0.99 <= (await compareWithNoLimit({ ...small, factor: 5 }, startExactLimit)).share);
});

test("with overloadProtection off, the service collapses", async () => {
  assert.ok((await compareWithNoLimit({ ...small, setting: "off" })).lastShare < 0.1);
});

test("OVERLOAD-3: a refusal arrives within half of the time that users wait", async () => {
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
  "LIMIT-2: an edge that starts under the load of a slow service with classes": {
    ...overloadWorldOf(1004927),
    factor: 1,
    afterMs: 20_000,
  },
  "DEMAND-1: more users, and a service that becomes slower without a queue": {
    server: "unbounded",
    alsoSlower: 5,
  },
  "long polls": { factor: 1, extra: "long-polls" },
  "a backlog that its users wait out": { event: "stall", eventMs: 8000, patienceMs: 30_000 },
  "OVERLOAD-6: the backlog of a frozen primary, with users who retry after 1 s": {
    event: "stall",
    eventMs: 5000,
    patienceMs: 1000,
    meanMs: 20,
    workers: 4,
    utilization: 0.3,
  },
  "OVERLOAD-6: the backlog of a lost region, with users who retry after 1 s": {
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
  test(`WATCH-1: a client that abandons 200 requests a second to ${path}, which need no worker, gets no user refused`, async () => {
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

test("random worlds neither stay collapsed, nor are served worse than without a limit", async () => {
  for (let seed = 1; seed <= (process.env.HOLDFAST_TEST_THOROUGH ? 75 : 10); seed++) {
    const { isCollapsed, isWorse } = await judgeWorld(overloadWorldOf(seed));
    assert.deepEqual({ seed, isCollapsed, isWorse }, { seed, isCollapsed: false, isWorse: false });
  }
});
