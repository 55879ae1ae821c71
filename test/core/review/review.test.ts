/** An incident review merges the evidence of several regions into one timeline, and escapes user text. */
import assert from "node:assert/strict";
import { test } from "node:test";
import type { AlertRecord } from "../../../src/core/model/notification.ts";
import type { RequestRecord } from "../../../src/core/model/record.ts";
import type { EvidenceRecord, ReviewBody, ReviewRecord } from "../../../src/core/model/review/review.ts";
import type { Run } from "../../../src/core/model/run.ts";
import { changedReview, emptyReview, entriesMax } from "../../../src/core/review/entries.ts";
import { emptyTimeline, type IncidentRecord } from "../../../src/core/review/incident.ts";
import { reviewMarkdown, reviewOf } from "../../../src/core/review/review.ts";

const alarm: AlertRecord = {
  schema: 1,
  id: "alarm-1",
  openedAt: 10_000,
  conditions: {
    "region-silent/west": { urgency: "page", text: "west is silent", since: 9000, until: 50_000 },
  },
  acknowledged: { by: "lead", at: 70_000 },
  closedAt: 170_000,
  told: {},
};
const change = { kind: "began", key: "region-silent/west", urgency: "page", text: "west is silent" } as const;
const seenBy = (region: string, at: number): EvidenceRecord => ({
  schema: 1,
  region,
  alarm,
  changes: [{ at, ...change }],
  requests: { answered: 100, failed: 2, held: 5, late: 3 },
});
const facts = {
  id: "alarm-1",
  evidence: [seenBy("east", 9500), seenBy("central", 9100)],
  incidents: [],
  record: null,
  regions: ["west", "central", "east"],
  now: 200_000,
};

test("a review merges two regions' observations, sums their requests, and names the lost region", () => {
  const review = reviewOf(facts);
  assert.deepEqual(review?.timeline, [
    { at: 9100, text: "west is silent", kind: "began", seenBy: ["central", "east"] },
    { at: 70_000, text: "lead acknowledged the alert", kind: "happened", seenBy: [] },
  ]);
  assert.deepEqual(review?.requests, { answered: 200, failed: 4, held: 10, late: 6 });
  assert.deepEqual([review?.silent, review?.acknowledgedAfterMs], [["west"], 61_000]);
  assert.equal(review?.endedAt, 50_000, "the alarm stays open while it waits for calm");
  assert.equal(
    review?.summary?.join(" "),
    "Writes were accepted all the time. After the alert opened, edges answered 200 HTTP requests, 4 with an error; 10 were held; 6 were answered late. Requests that clients abandoned, or that reached no edge, are not counted. lead acknowledged the alert after 61 s.",
  );
  assert.equal(reviewOf({ ...facts, evidence: [] }), null);
});

test("a review falls back on the alert record if no agent recorded the changes", () => {
  const review = reviewOf({ ...facts, evidence: [{ ...seenBy("east", 0), changes: [] }] });
  assert.deepEqual(
    review?.timeline.slice(0, 2).map(({ kind, text }) => `${kind}: ${text}`),
    ["began: west is silent", "ended: west is silent"],
  );
});

test("the timeline includes an alert's first condition, even if agents recorded only its recurrence", () => {
  const review = reviewOf({ ...facts, evidence: [seenBy("east", 40_000)] });
  const began = review?.timeline.filter(({ kind }) => kind === "began").map(({ at }) => at);
  assert.deepEqual(began, [9000, 40_000]);
});

test("a condition resolves with the text that it started with", () => {
  const evidence = seenBy("east", 9000);
  const ended = { ...change, at: 50_000, kind: "ended", text: "west was last heard long ago" } as const;
  const review = reviewOf({ ...facts, evidence: [{ ...evidence, changes: [...evidence.changes, ended] }] });
  assert.equal(review?.timeline.find(({ kind }) => kind === "ended")?.text, "west is silent");
});

test("a review reports an edge that switched noticeably later than the new primary accepted writes", () => {
  const summaryWith = (t6Routed: number) => {
    const chronicle = { ...emptyTimeline, t5Writable: 2000, t6Routed };
    const incident = { kind: "switchover", dataStore: "orders", impactAt: 9000, chronicle, steps: [] };
    return reviewOf({ ...facts, evidence: [], incidents: [incident as unknown as IncidentRecord] })?.summary;
  };
  assert.equal(summaryWith(2330)?.[1], "The last edge confirmed the new primary up to 330 ms after that.");
  assert.doesNotMatch(summaryWith(2003)?.join() ?? "edge", /edge/);
});

test("a review identifies an in-place restore and who requested it", () => {
  const restore: IncidentRecord = {
    schema: 1,
    id: "orders-2",
    kind: "switchover",
    dataStore: "orders",
    epochBefore: 1,
    epoch: 2,
    from: "pg-west",
    to: "pg-west",
    writtenBy: "west",
    impactAt: 9000,
    chronicle: emptyTimeline,
    because: "orders begins again with old data",
    steps: [],
    status: "declared",
    redundancy: 0,
    request: "a",
    isRestore: true,
  };
  const order: RequestRecord = {
    schema: 1,
    id: "a",
    kind: "restore",
    dataStore: "orders",
    toRegion: null,
    ifEpoch: 1,
    by: "lead",
    why: "wrong migration",
    at: 2000,
    status: "succeeded",
    detail: "",
  };
  const refused: RequestRecord = {
    ...order,
    id: "b",
    kind: "failback",
    why: "",
    at: 9000,
    status: "refused",
  };
  const review = reviewOf({ ...facts, evidence: [], incidents: [restore], requests: [order, refused] });
  assert.equal(review?.title, "restore of orders in place, on pg-west");
  assert.match(review?.summary?.join(" ") ?? "", /with old data; its previous data was set aside/);
  assert.deepEqual(
    review?.timeline.map(({ text }) => text),
    [
      "lead requested a restore of orders: wrong migration",
      "lead requested a failback of orders (it was refused)",
    ],
  );
});

test("a review shows who approved a failover, and how long it waited", () => {
  const chronicle = { ...emptyTimeline, t1Detected: 900, t3Decided: 24_000, t5Writable: 24_700 };
  const failover: IncidentRecord = {
    schema: 1,
    id: "orders-2",
    kind: "failover",
    dataStore: "orders",
    epochBefore: 1,
    epoch: 2,
    from: "pg-west",
    to: "pg-east",
    writtenBy: "east",
    impactAt: 9000,
    chronicle,
    because: "it has the most",
    steps: [],
    status: "declared",
    redundancy: 1,
  };
  const approval: RequestRecord = {
    schema: 1,
    id: "a",
    kind: "approve",
    dataStore: "orders",
    toRegion: null,
    ifEpoch: 1,
    by: "lead",
    why: "west is dead",
    at: 32_000,
    status: "succeeded",
    detail: "",
  };
  const first: IncidentRecord = { ...failover, id: "orders-1", kind: "bootstrap", impactAt: 1000 };
  const review = reviewOf({
    ...facts,
    incidents: [failover, first],
    availabilities: [0.99, 0.9999],
    requests: [approval, { ...approval, at: 1 }],
  });
  assert.equal(review?.beganAt, 9000);
  assert.deepEqual(review?.summary?.slice(2, 6), [
    "The outage, 24.7 s, took 9.5 % of a month's error budget; commits that only waited for a standby are not counted.",
    "What changed: failover of orders from pg-west to pg-east.",
    "The failover waited until lead approved it after 23 s.",
    "Holdfast noticed the fault within 900 ms.",
  ]);
  assert.deepEqual(
    review?.timeline.flatMap(({ text, seenBy }) => (seenBy.length === 0 ? [text] : [])),
    ["lead approved the failover of orders: west is dead", "lead acknowledged the alert"],
  );
});

test("a review includes a plan that overlaps the incident", () => {
  const run: Run = {
    schema: 1,
    id: "west.1",
    request: "a",
    writes: 9,
    plan: "leave west",
    region: "west",
    now: "unplanned",
    by: "olga",
    why: "the power fails",
    at: 8000,
    steps: [],
    progress: {},
    answers: [{ step: "call", answer: "done", by: "ben", why: "", at: 30_000 }],
    isBack: false,
    ended: { how: "done", at: 60_000, because: "customers are served" },
  };
  const others: readonly Run[] = [
    { ...run, plan: "return west", at: 51_000 },
    { ...run, plan: "return west", at: 1, ended: { how: "done", at: 7000, because: "" } },
  ];
  const review = reviewOf({ ...facts, evidence: [seenBy("east", 9500)], runs: [run, ...others] });
  assert.deepEqual(
    review?.timeline.map(({ at, text }) => [at, text]),
    [
      [8000, "olga started the plan leave west: the power fails"],
      [9500, "west is silent"],
      [30_000, "ben answered done to call of the plan leave west"],
      [60_000, "the plan leave west finished: customers are served"],
      [70_000, "lead acknowledged the alert"],
    ],
  );
  assert.ok(review?.summary?.includes("olga started the plan leave west: customers are served."));

  const failover: IncidentRecord = {
    schema: 1,
    id: "a",
    kind: "failover",
    dataStore: "orders",
    epochBefore: 1,
    epoch: 2,
    from: "pg-a",
    to: "pg-b",
    writtenBy: "east",
    impactAt: 1000,
    because: "",
    status: "declared",
    redundancy: 1,
    chronicle: emptyTimeline,
    steps: [],
  };
  const runs = [run, { ...run, by: "ben", now: "planned" as const }, { ...run, by: "eva", at: 3_600_000 }];
  const alone = reviewOf({ ...facts, evidence: [], id: "a", incidents: [failover], runs });
  assert.deepEqual(
    alone?.summary?.filter((line) => line.includes("started the plan")),
    ["olga started the plan leave west: customers are served."],
    "the plan that answers a failover begins after it",
  );
});

test("a review counts repeated changes, and omits internal steps", () => {
  const step = (name: string) => ({ at: 1, name, outcome: "succeeded", because: "" }) as const;
  const restart = (id: string): IncidentRecord => ({
    schema: 1,
    id,
    kind: "failover",
    dataStore: "orders",
    epochBefore: 1,
    epoch: 2,
    from: "pg-a",
    to: "pg-a",
    writtenBy: "east",
    impactAt: 9000,
    because: "",
    status: "declared",
    redundancy: 1,
    chronicle: { ...emptyTimeline, t5Writable: 700 },
    steps: [step("promote"), step("set-quorum")],
  });
  const review = reviewOf({ ...facts, evidence: [], id: "a", incidents: [restart("a"), restart("b")] });
  assert.deepEqual(review?.summary, [
    "Writes stopped 2 times, for about 700 ms at the longest.",
    "What changed: restart of orders: pg-a is primary again (2 times).",
  ]);
  assert.equal(review?.timeline.length, 2);
});

test("repeated failures of test requests are one timeline entry", () => {
  const step = (at: number, outcome: "failed" | "succeeded") => ({
    at,
    name: "validate",
    outcome,
    because: "",
  });
  const failover: IncidentRecord = {
    schema: 1,
    id: "a",
    kind: "failover",
    dataStore: "orders",
    epochBefore: 1,
    epoch: 2,
    from: "pg-a",
    to: "pg-b",
    writtenBy: "east",
    impactAt: 9000,
    because: "",
    status: "declared",
    redundancy: 1,
    chronicle: emptyTimeline,
    steps: [step(1, "failed"), step(2, "failed"), step(3, "succeeded")],
  };
  const review = reviewOf({ ...facts, evidence: [], id: "a", incidents: [failover] });
  assert.deepEqual(
    review?.timeline.map(({ text }) => text),
    ["orders: test requests failed, and were repeated", "orders: test requests passed"],
  );
});

function added(record: ReviewRecord, body: ReviewBody, by: string, at: number): ReviewRecord {
  const next = changedReview(record, body, { by, at });
  return typeof next === "string" ? assert.fail(next) : next;
}

test("a full review refuses the next entry, and drops none", () => {
  const entries: readonly ReviewBody[] = [
    { add: "action", text: "a", owner: "dba", due: "" },
    { add: "note", text: "a" },
    { add: "role", role: "lead" },
  ];
  for (const body of entries) {
    let record = emptyReview;
    for (let at = 0; at < entriesMax; at++) record = added(record, body, "lead", at);
    assert.match(JSON.stringify(changedReview(record, body, { by: "lead", at: 0 })), /at most 200/);
  }
});

test("notes and actions are escaped in Markdown, and an action can be completed only once", () => {
  const noted = added(emptyReview, { add: "note", text: "<img src=x> [a](http://b)\n# no" }, "lead", 1);
  const planned = added(noted, { add: "action", text: "a | b", owner: "deputy", due: "" }, "lead", 2);
  const done = added(planned, { add: "done", number: 1, how: "a drill" }, "deputy", 3);
  assert.equal(
    typeof changedReview(done, { add: "done", number: 1, how: "again" }, { by: "deputy", at: 4 }),
    "string",
  );
  const review = reviewOf({ ...facts, record: done });
  assert.ok(review);
  const text = reviewMarkdown(review, String);
  assert.match(text, /\\<img src=x\\> \\\[a\\\]\(http:\/\/b\) \\# no/);
  assert.match(text, /- \[x\] a \\\| b \(deputy; added by lead\): a drill.*, says deputy/);
});

test("a role shows its latest assignee, and the timeline shows each assignment", () => {
  const led = added(emptyReview, { add: "role", role: "Lead" }, "first", 80_000);
  const handed = added(led, { add: "role", role: "lead", person: "a | b" }, "first", 90_000);
  const both = added(handed, { add: "role", role: "scribe" }, "third", 95_000);
  const review = reviewOf({ ...facts, record: both });
  assert.deepEqual(
    review?.roles?.map(({ role, person }) => [role, person]),
    [
      ["lead", "a | b"],
      ["scribe", "third"],
    ],
  );
  assert.deepEqual(
    review?.timeline.slice(2).map(({ text }) => text),
    ["first took the role Lead", "first gave a | b the role lead", "third took the role scribe"],
  );
  assert.match(reviewMarkdown(review, String), /^\| Role: lead \| a \\\| b \|$/m);
});

test("a review counts stopped or held writes without a change of primary, even while they are ongoing", () => {
  const stopped = {
    urgency: "page",
    text: "writes to orders are not served",
    since: 9000,
    until: null,
  } as const;
  for (const key of ["writes-stopped/orders", "writes-held/orders"]) {
    const evidence = [{ ...seenBy("east", 9000), alarm: { ...alarm, conditions: { [key]: stopped } } }];
    assert.equal(reviewOf({ ...facts, evidence })?.withoutWritesMs, 191_000, key);
  }
  assert.equal(reviewOf(facts)?.withoutWritesMs, null);
});

test("an incident finishes with its last problem, not after the alert's quiet period", () => {
  const endOf = (until: number | null, incidents: readonly IncidentRecord[] = []) => {
    const conditions = { a: { urgency: "page", text: "west is silent", since: 9000, until } } as const;
    const evidence = [{ ...seenBy("east", 9500), alarm: { ...alarm, conditions, closedAt: null } }];
    return reviewOf({ ...facts, evidence, incidents })?.endedAt;
  };
  assert.deepEqual([endOf(50_000), endOf(null)], [50_000, null]);
  const later = { kind: "failback", impactAt: 80_000, chronicle: { t8Mitigated: 2000 }, steps: [] };
  assert.equal(endOf(50_000, [later as unknown as IncidentRecord]), 82_000);
  const endWith = (from: number, to: number) => {
    const short = { ...change, key: "unprotected/orders" };
    const changes = [{ ...short, at: from }, { ...short, kind: "ended", at: to } as const];
    return reviewOf({ ...facts, evidence: [{ ...seenBy("east", 9000), changes }] })?.endedAt;
  };
  assert.deepEqual([endWith(30_000, 57_000), endWith(60_000, 67_000)], [57_000, 50_000]);
});
