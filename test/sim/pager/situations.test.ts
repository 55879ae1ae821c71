/** Which situations page, with the production rules from the edge's counters to the notification. @own-process */
import assert from "node:assert/strict";
import { test } from "node:test";
import type { SilenceScope } from "../../../src/core/model/review/silence.ts";
import type { StatusView } from "../../../src/core/model/status.ts";
import type { Service } from "../../../src/core/model/topology.ts";
import { changeAtMs, type Load, notificationsIn, type Reply, type Situation } from "./world.ts";

const users: Load = { everyMs: 200 };
const fails: Reply = { status: 500 };
const hangs: Reply = { afterMs: 3_600_000 };
const poll: Reply = { status: 204, afterMs: 50_000 };
const workers: Load = { workers: 4, method: "POST", path: "/jobs", before: poll };
const bot: Load = { address: "10.9.9.9", path: "/feed", fromMs: changeAtMs, after: fails };
const upload: Load = { everyMs: 2000, method: "POST", uploadMs: 3000 };
const stream = (type: string, forMs: number) => ({ body: { type, forMs, breaksOff: true } }) as const;
const every = (nth: number, reply: Reply) => (count: number) => (count % nth === 0 ? reply : {});
const during = (ms: number, reply: Reply) => (_: number, sinceMs: number) => (sinceMs < ms ? reply : {});

const fast = {
  objectives: { availability: 0.999, rtoMs: 30_000, rpoMs: 0, latency: { withinMs: 500, share: 0.99 } },
};
const declared: Partial<Service> = {
  classes: [{ name: "jobs", priority: "standard", paths: ["/jobs"], isLongRunning: true }],
};
const level = { flags: {}, classes: {}, saves: 0 };
const withLevels: Partial<Service> = {
  classes: [{ name: "search", priority: "standard", paths: ["/search"] }],
  levels: {
    automatic: 0,
    flags: {},
    page: { status: 503, contentType: "text/plain", body: "back soon" },
    steps: [
      { ...level, name: "lean", mode: "rw", classes: { search: "refuse" } },
      { ...level, name: "read-only", mode: "ro" },
      { ...level, name: "maintenance", mode: "static" },
    ],
  },
};

const silence =
  (scope: SilenceScope, forMs = Number.POSITIVE_INFINITY, fromMs = 0) =>
  (_: StatusView, sinceMs: number) => ({
    silences: fromMs <= sinceMs && sinceMs < forMs ? [{ ...scope, by: "ana", why: "a test", until: 0 }] : [],
  });
const failsChecks = ({ services }: StatusView) => ({
  services: services.map((one) => ({ ...one, isDown: true })),
});
const checkGets =
  (result: string) =>
  ({ outcomes }: StatusView, failingMs: number) => {
    const problem = `step 1 of 1: GET /: ${result}`;
    const checks = [{ service: "orders", name: "buy", region: "west", failingMs, problem }];
    return { outcomes: { ...outcomes!, checks } };
  };
const failsSyntheticCheck = checkGets("status 503, expected 200");
const losesEast = ({ regions }: StatusView) => ({
  regions: regions.map((one) => (one.name === "east" ? { ...one, agentAlive: false } : one)),
});
const outage = { loads: [{ ...users, after: fails }] };

/** Each pages within the given seconds of the change. */
const paging: Readonly<Record<string, readonly [withinS: number, Situation]>> = {
  "every request fails": [45, outage],
  "every request fails, behind a proxy with one address": [
    45,
    { loads: [{ ...users, address: "10.1.1.1", after: fails }] },
  ],
  "every request fails behind a proxy, while a monitor gets its own page": [
    45,
    {
      loads: [
        { ...users, address: "10.1.1.1", after: fails },
        { everyMs: 10_000, address: "10.2.2.2", path: "/ping" },
      ],
    },
  ],
  "every request of a quiet service fails": [70, { loads: [{ everyMs: 20_000, after: fails }] }],
  "a fifth of the requests fail": [200, { loads: [{ ...users, after: every(5, fails) }] }],
  "all writes fail, and reads succeed": [
    200,
    { loads: [users, { everyMs: 1000, method: "POST", after: fails }] },
  ],
  "one of two busy regions fails": [45, { loads: [users, { ...users, region: "central", after: fails }] }],
  "a region with a thirtieth of the traffic fails": [
    60,
    { loads: [users, { everyMs: 6000, region: "central", after: fails }] },
  ],
  "requests pile up, while the health check passes": [45, { loads: [{ ...users, after: hangs }] }],
  "every request hangs, and clients give up": [
    55,
    { loads: [{ ...users, after: hangs, givesUpAfterMs: 10_000 }] },
  ],
  "a few workers hang until the response timeout": [
    130,
    { loads: [{ workers: 4, before: { afterMs: 500 }, after: hangs }] },
  ],
  "a few workers hang, against a latency objective": [
    55,
    { service: fast, loads: [{ workers: 4, before: { afterMs: 400 }, after: hangs }] },
  ],
  "one route hangs, and its clients give up": [
    200,
    { loads: [users, { everyMs: 1000, path: "/cart", after: hangs, givesUpAfterMs: 10_000 }] },
  ],
  "every page takes 20 s, against a latency objective": [
    220,
    { service: fast, loads: [{ ...users, after: { afterMs: 20_000 } }] },
  ],
  "queries take 2 s on a route that also has exports": [
    200,
    {
      service: fast,
      loads: [
        { ...users, after: { afterMs: 2000 } },
        { everyMs: 100_000, before: { afterMs: 16_000 } },
      ],
    },
  ],
  "every response breaks off": [45, { loads: [{ ...users, after: stream("application/json", 20) }] }],
  "uploads hang, and clients give up": [75, { loads: [{ ...upload, after: hangs, givesUpAfterMs: 30_000 }] }],
  "declared long polls fail": [
    45,
    { service: declared, loads: [{ everyMs: 1000, path: "/jobs", after: fails }] },
  ],
  "pages hang beside declared long polls": [
    60,
    { service: declared, loads: [workers, { ...users, after: hangs }] },
  ],
  "one client's errors go on burning the budget": [200, { loads: [users, { ...bot, everyMs: 100 }] }],
  "requests that an ordered level allows fail": [45, { ...outage, service: withLevels, level: 1 }],
  "the health check fails, and there are no requests": [10, { loads: [], view: failsChecks }],
  "a synthetic check fails everywhere": [40, { loads: [], view: failsSyntheticCheck }],
  "a synthetic check gets a server error at an ordered level": [
    40,
    { service: withLevels, level: 1, loads: [], view: checkGets("status 500, expected 200") },
  ],
  "a synthetic check times out at an ordered level that holds nothing": [
    40,
    { service: withLevels, level: 1, loads: [], view: checkGets("no answer within 5000 ms") },
  ],
  "a region is lost": [10, { loads: [users], view: losesEast }],
  "an outage outlasts its silence": [105, { ...outage, view: silence({ service: "orders" }, 100_000) }],
  "another service is silenced": [45, { ...outage, view: silence({ service: "stock" }) }],
  "a data store with the service's name is silenced": [
    45,
    { ...outage, view: silence({ dataStore: "orders" }) },
  ],
  "one of two failing regions is silenced": [
    45,
    {
      loads: [...outage.loads, { ...users, region: "central", after: fails }],
      view: silence({ region: "central" }),
    },
  ],
};

const quiet: Readonly<Record<string, Situation>> = {
  "every request succeeds": { loads: [users] },
  "clients get status 404": { loads: [{ ...users, after: { status: 404 } }] },
  "one request fails": { loads: [users, { ...bot, everyMs: 3_600_000 }] },
  "all requests fail for 20 s": { loads: [{ ...users, after: during(20_000, fails) }] },
  "users navigate away from slow pages": {
    loads: [users, { everyMs: 500, before: { afterMs: 3000 }, givesUpAfterMs: 2000 }],
  },
  "every page takes 20 s, without a latency objective": { loads: [{ ...users, after: { afterMs: 20_000 } }] },
  "undeclared long polls reach an edge that has just started": { loads: [workers] },
  "only undeclared long polls remain at night": { loads: [{ ...users, untilMs: changeAtMs }, workers] },
  "undeclared long polls wait beside rare requests": { loads: [{ everyMs: 70_000 }, workers] },
  "declared long polls, with a latency objective": { service: { ...fast, ...declared }, loads: [workers] },
  "clients leave declared long polls": {
    service: declared,
    loads: [{ ...workers, workers: 20, givesUpAfterMs: 20_000 }],
  },
  "event streams begin late, with a latency objective": {
    service: fast,
    loads: [
      {
        workers: 20,
        accept: "text/event-stream",
        before: { afterMs: 45_000, body: { type: "text/event-stream", forMs: 30_000 } },
      },
    ],
  },
  "event streams are cut and reconnect": {
    loads: [{ workers: 20, before: stream("text/event-stream", 10_000) }],
  },
  "clients cancel long downloads": {
    loads: [
      { everyMs: 1000, before: { body: { type: "video/mp4", forMs: 600_000 } }, givesUpAfterMs: 10_000 },
    ],
  },
  "slow uploads, with a latency objective": { service: fast, loads: [{ ...upload, uploadMs: 90_000 }] },
  "clients cancel uploads that make progress": {
    loads: [{ ...upload, uploadMs: 90_000, givesUpAfterMs: 20_900 }],
  },
  "a bot gets errors at an idle edge": {
    loads: [{ everyMs: 100 }, { ...bot, region: "central", everyMs: 15_000 }],
  },
  "one client gets most errors for a minute": {
    loads: [users, { ...bot, everyMs: 100, untilMs: changeAtMs + 60_000 }],
  },
  "an operator turns a class off": { service: withLevels, level: 1, loads: [{ ...users, path: "/search" }] },
  "an operator turns writes off": { service: withLevels, level: 2, loads: [{ ...users, method: "POST" }] },
  "an operator orders the maintenance page, and stops the service": {
    service: withLevels,
    level: 3,
    loads: [users],
    view: (view, ms) => ({ ...failsChecks(view), ...failsSyntheticCheck(view, ms) }),
  },
  "an ordered level refuses a step of a synthetic check": {
    service: withLevels,
    level: 1,
    loads: [],
    view: failsSyntheticCheck,
  },
  "only the health check fails, and users are served": {
    loads: [users],
    view: (view) => ({
      ...failsChecks(view),
      traffic: {
        held: [],
        failing: [],
        succeededMsAgo: 0,
        clients: [{ service: "orders", region: "west", responses: 50, failed: 0, meanMs: 5 }],
      },
    }),
  },
  "the failing service is silenced": { ...outage, view: silence({ service: "orders" }) },
  "the failing service and its data store are silenced together": {
    ...outage,
    view: silence({ service: "orders", dataStore: "orders-db" }),
  },
  "requests fail for a minute in a silenced region": {
    loads: [users, { ...users, region: "central", after: during(58_000, fails) }],
    view: silence({ region: "central" }),
  },
  "the lost region is silenced": {
    loads: [users],
    view: (view, ms) => ({ ...losesEast(view), ...silence({ region: "east" })(view, ms) }),
  },
  "all alerts are silenced": { ...outage, view: silence({}) },
};

for (const [name, [withinS, situation]] of Object.entries(paging))
  test(`pages within ${withinS} s: ${name}`, async () => {
    const [first] = await notificationsIn(situation, 1000 * withinS);
    assert.equal(first?.about, "opened");
    assert.ok(0 <= first.atMs, `paged before the fault: ${first.title}`);
  });

for (const [name, situation] of Object.entries(quiet))
  test(`does not page: ${name}`, async () => {
    assert.deepEqual(await notificationsIn(situation, 300_000), []);
  });

test("ALARM-8: a silenced page is neither repeated nor resolved while its problem lasts", async () => {
  const view = silence({ service: "orders" }, Number.POSITIVE_INFINITY, 50_000);
  const sent = await notificationsIn({ loads: [{ everyMs: 5000, after: fails }], view }, 3_700_000);
  assert.deepEqual(
    sent.map(({ about }) => about),
    ["opened"],
  );
});
