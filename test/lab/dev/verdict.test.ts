/** The verdict on a service names exactly the routes that failed. */
import assert from "node:assert/strict";
import { test } from "node:test";
import type { Route } from "../../../src/lab/dev/routes.ts";
import type { Visit } from "../../../src/lab/dev/traffic.ts";
import { type DrillObservations, judge } from "../../../src/lab/dev/verdict.ts";

const route = (name: string, more: Partial<Route> = {}): Route => {
  const [method = "", path = ""] = name.split(" ");
  const shape = { method, path, headers: {}, body: null };
  return {
    name,
    template: shape,
    status: 200,
    complaint: null,
    firstMs: 10,
    isEndless: false,
    rows: null,
    needsKey: false,
    isIdempotent: null,
    ...more,
  };
};

const visit = (of: string, at: number, more: Partial<Visit> = {}): Visit => ({
  route: of,
  at,
  ms: 10,
  status: 200,
  failure: "",
  region: "eu-west",
  heldMs: 0,
  code: null,
  word: null,
  complaint: null,
  ...more,
});

const routes = [route("GET /todos"), route("POST /todos", { status: 201, rows: 1 })];
const before = [visit("GET /todos", 100), visit("POST /todos", 200, { status: 201, word: "w0" })];
const rows = new Map([["w0", 1]]);
const story = (visits: readonly Visit[], more: Partial<DrillObservations> = {}): DrillObservations => ({
  fault: "region-kill",
  region: "eu-west",
  faultAt: 1000,
  holdMaxMs: 10_000,
  change: { leader: "eu-north", afterMs: 4800 },
  visits: [...before, ...visits],
  routes,
  rows,
  ended: [],
  keepsData: true,
  troubles: new Map(),
  ...more,
});
const hurts = (of: DrillObservations) =>
  judge(of).findings.flatMap(({ kind, route: name, text }) => (kind === "hurt" ? [[name, text]] : []));

test("a service whose requests wait and succeed has survived", () => {
  const verdict = judge(story([visit("POST /todos", 1100, { status: 201, ms: 5000, heldMs: 4900 })]));
  assert.equal(verdict.headline, "your service survived the loss of eu-west");
  assert.deepEqual(
    verdict.findings.map(({ kind, text }) => [kind, text]),
    [
      ["good", "no database write was lost or done twice (1 acknowledged)"],
      ["good", "successful requests: 1 of 1; 1 waited, 5.0 s at most"],
      ["good", "the database had a new primary after 4.8 s, in eu-north"],
    ],
  );
});

test("local files fail the loss of a region only if rows refer to them, and otherwise qualify the headline", () => {
  const written = [
    { path: "media/2027/a/photo-of-tea.png", at: 5205 },
    { path: "media/2027/b/photo-of-milk.png", at: 6105 },
  ];
  const verdictOf = (referenced: readonly string[], more: Partial<DrillObservations> = {}) =>
    judge(
      story([visit("POST /todos", 1100, { status: 201, region: "eu-north" })], {
        files: { written, referenced: new Set(referenced), clockOffsetMs: 5000 },
        ...more,
      }),
    );
  const uploads = verdictOf(["photo-of-tea.png"]);
  assert.equal(uploads.survived, false);
  assert.match(
    uploads.findings[0]?.text ?? "",
    /2 files in media\/2027\/.* about 1 would be lost with eu-west/,
  );
  const unknown = verdictOf([]);
  assert.deepEqual([unknown.survived, unknown.findings[0]?.kind], [true, "note"]);
  assert.match(unknown.headline, /local files/);
  assert.equal(verdictOf(["photo-of-tea.png"], { fault: "switchover" }).survived, true);
});

test("a drill without requests during the fault is inconclusive", () => {
  const verdict = judge(story([]));
  assert.deepEqual(
    [verdict.survived, verdict.headline],
    [false, "the loss of eu-west is inconclusive: no request was sent meanwhile"],
  );
});

test("a request with its route's usual latency does not count as held", () => {
  const slow = story([visit("GET /todos", 1100, { ms: 900 })], {
    routes: [route("GET /todos", { firstMs: 800 })],
  });
  assert.ok(judge(slow).findings.some(({ text }) => text.endsWith("no request had to wait")));
});

test("if no write was sent, the verdict says that it covers only reads", () => {
  const [first] = judge(story([visit("GET /todos", 1100)])).findings;
  assert.match(first?.text ?? "", /^no write was sent, so this result covers reads only/);
});

test("each kind of failure is reported separately, with its route", () => {
  const cases: readonly (readonly [Partial<Visit>, RegExp])[] = [
    [
      { status: 500 },
      /^GET \/todos answered 500 to 1 of 2 requests in eu-west, until 110 ms after the fault\. Answer 503/,
    ],
    [
      { status: 503, ms: 12_000 },
      /^GET \/todos answered 503 .* longer than edges hold a request \(10\.0 s, rules\.holdMax\)$/,
    ],
    [{ status: 302 }, /^GET \/todos answered 302 .* If it keeps sessions in one region/],
    [{ status: 0, failure: "ECONNRESET" }, /^GET \/todos: 1 of 2 requests got no answer \(ECONNRESET\)/],
    [{ status: 503, code: "HOLDFAST_HOLD_ENDED" }, /^GET \/todos: 1 of 2 requests timed out at the edge/],
  ];
  for (const [more, reported] of cases) {
    const found = hurts(story([visit("GET /todos", 1050), visit("GET /todos", 1100, more)]));
    assert.deepEqual(
      found.map(([name]) => name),
      ["GET /todos"],
    );
    assert.match(found[0]?.[1] ?? "", reported);
  }
});

test("an error page with status 200 counts as a failure, but not as a lost write", () => {
  const apology = "An error occurred.";
  const visits = [
    visit("POST /todos", 1100, { word: "w1", complaint: apology, region: "eu-north" }),
    visit("GET /todos", 1100, { complaint: "Try again later" }),
  ];
  const troubles = new Map([["eu-north", "error: terminating connection"]]);
  const found = story(visits, { routes: [route("GET /todos", { complaint: "Try again later" })], troubles });
  assert.deepEqual(hurts(found), [
    [
      "POST /todos",
      'POST /todos answered 200 to 1 of 1 requests in eu-north, until 110 ms after the fault, and said "An error occurred." (0 of them were done): an edge cannot see an error behind this status. Its log says "error: terminating connection". Answer 503 with "x-holdfast-retry: nothing-done" while the database is unavailable, and edges hold the request instead',
    ],
  ]);
});

test("a status that a route has always had is no failure", () => {
  const visits = [visit("GET /todos", 500, { status: 404 }), visit("GET /todos", 1100, { status: 404 })];
  assert.deepEqual(hurts(story(visits)), []);
});

test("a write with an unknown outcome only adds a note, which says whether it was committed", () => {
  const unknown = { status: 502, code: "HOLDFAST_OUTCOME_UNKNOWN" };
  const visits = [
    visit("POST /todos", 1000, { ...unknown, word: "w1" }),
    visit("POST /todos", 1000, { ...unknown, word: "w2" }),
  ];
  const verdict = judge(story(visits, { rows: new Map([...rows, ["w1", 1]]) }));
  assert.equal(verdict.survived, true);
  assert.match(
    verdict.findings[0]?.text ?? "",
    /^POST \/todos: 2 of 2 requests got no answer.*\(1 of them were done\)/,
  );
});

test("a 503 only adds a note for a write, but counts as a failure for a read", () => {
  const busy = [
    visit("POST /todos", 1100, { status: 503, word: "w1" }),
    visit("GET /todos", 1100, { status: 503 }),
  ];
  assert.deepEqual(
    hurts(story(busy)).map(([name]) => name),
    ["GET /todos"],
  );
  const [, note] = judge(story(busy)).findings;
  assert.match(
    note?.text ?? "",
    /^POST \/todos answered 503 to 1 of 1 requests in eu-west, .* \(0 of them were done\)/,
  );
});

test("an acknowledged write without a row is lost, and one with two rows is duplicated", () => {
  const written = (word: string) => visit("POST /todos", 1100, { status: 201, word });
  const found = hurts(story([written("w1"), written("w2")], { rows: new Map([...rows, ["w2", 2]]) }));
  assert.deepEqual(found, [
    ["POST /todos", "POST /todos: the writes of 1 of 3 requests are lost, although they were acknowledged"],
    [
      "POST /todos",
      "POST /todos: 1 of 3 requests were done twice. Store the Idempotency-Key in the transaction that writes the row",
    ],
  ]);
});

test("injected errors do not fail the verdict, but a missing evacuation does", () => {
  const visits = [
    visit("GET /todos", 1100, { status: 500 }),
    visit("GET /todos", 9000, { region: "eu-north" }),
  ];
  const survived = (evacuatedAfterMs: number | null) =>
    judge(story(visits, { fault: "region-errors", change: null, evacuatedAfterMs })).survived;
  assert.deepEqual([survived(6000), survived(null)], [true, false]);
});

test("over a slow link, a route with many sequential queries is reported with their number", () => {
  const far = { region: "eu-north" };
  const visits = [visit("GET /todos", 300, far), visit("GET /todos", 1100, { ...far, ms: 810 })];
  const { survived, findings } = judge(story(visits, { fault: "link-slow", change: null, roundTripMs: 80 }));
  assert.equal(survived, true);
  assert.match(
    findings[0]?.text ?? "",
    /^GET \/todos takes 810 ms instead of 10 ms where .* it waits for the database 10 times, one after/,
  );
});

test("an external request counts as failed only if its status differs from that before the fault", () => {
  const guest = visit("GET /cart", 1100, { status: 500 });
  assert.deepEqual(
    hurts(story([guest])).map(([name]) => name),
    ["GET /cart"],
  );
  assert.deepEqual(hurts(story([visit("GET /cart", 300, { status: 500 }), guest])), []);
});
