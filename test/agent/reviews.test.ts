/** The evidence of past alerts, and operators' notes, in the control store. */

import assert from "node:assert/strict";
import { test } from "node:test";
import { systemClock } from "../../src/adapters/system/clock.ts";
import { createReviews } from "../../src/agent/history/reviews.ts";
import { createImpactSharing } from "../../src/agent/history/shared-impacts.ts";
import type { AlertRecord } from "../../src/core/model/notification.ts";
import { type Impact, noOutcomes } from "../../src/core/model/review/outcomes.ts";
import type { Run } from "../../src/core/model/run.ts";
import type { IncidentRecord } from "../../src/core/review/incident.ts";
import type { CasOutcome, Store, StoredRecord } from "../../src/ports/store.ts";
import { threeRegions } from "./three-regions.ts";

const now = 2_000_000_000_000;
const signal = new AbortController().signal;

function alarmOf(id: string): AlertRecord {
  const told = {};
  return {
    schema: 1,
    id,
    openedAt: now - 9000,
    conditions: {},
    acknowledged: null,
    closedAt: now - 1000,
    told,
  };
}

/** An agent that started observing at `since`, with an in-memory store. */
function agent(
  records: Map<string, string>,
  alarm: AlertRecord | null,
  since = 0,
  impact: Impact | null = null,
) {
  const read = (key: string) => ({ key, value: records.get(key) ?? "", revision: 1 });
  const store = {
    get: async (key: string) => (records.has(key) ? read(key) : null),
    list: async (prefix: string) => ({
      records: [...records.keys()]
        .filter((key) => key.startsWith(prefix))
        .sort()
        .map(read),
      revision: 1,
    }),
    compareAndSwap: async (key: string, expect: number, value: string | null): Promise<CasOutcome> => {
      if ((expect === 0) === records.has(key)) return { kind: "conflict", current: read(key) };
      if (value === null) records.delete(key);
      else records.set(key, value);
      return { kind: "succeeded", revision: 1 };
    },
  } as unknown as Store;
  const planes = { view: async () => ({ region: "west", wanted: null, tookMs: 1, planes: [] }) };
  const clock = { ...systemClock, now: () => now, wall: () => now };
  const reviews = createReviews({
    topology: threeRegions(),
    measure: () => impact,
    region: "west",
    parts: {
      store,
      clock,
      planes: planes as unknown as Parameters<typeof createReviews>[0]["parts"]["planes"],
      log: () => undefined,
    },
    recentHistory: { recent: () => ({ since, changes: [], samples: [] }), activeConditions: () => [] },
    alarm: () => alarm,
  });
  const listeners = new Set<(stored: StoredRecord) => void>();
  const share = createImpactSharing(
    { store, clock, listeners },
    () => impact,
    () => alarm,
  );
  for (const key of records.keys()) for (const listener of listeners) listener(read(key));
  return { ...reviews, share };
}

test("a region that was down during the whole alert stores no evidence", async () => {
  const records = new Map<string, string>();
  await agent(records, alarmOf("alarm-1"), now).collect();
  assert.equal(records.size, 0);
});

test("a review record that predates roles is readable, and accepts a role", async () => {
  const old = { schema: 1, notes: [{ at: 1, by: "lead", text: "a" }], actions: [], later: "kept" };
  const records = new Map([["review/alarm-1", JSON.stringify(old)]]);
  const reviews = agent(records, alarmOf("alarm-1"));
  assert.deepEqual((await reviews.review("alarm-1"))?.roles, []);
  assert.equal(await reviews.change("alarm-1", { add: "role", role: "lead" }, "deputy", signal), "");
  const role = { role: "lead", person: "deputy", by: "deputy", at: now };
  assert.deepEqual(JSON.parse(records.get("review/alarm-1") ?? ""), { ...old, roles: [role] });
});

test("notes that this version cannot read are not overwritten", async () => {
  const newer = JSON.stringify({ schema: 2, notes: "elsewhere" });
  const records = new Map([["review/alarm-1", newer]]);
  const refused = await agent(records, null).change("alarm-1", { add: "note", text: "a" }, "lead", signal);
  assert.match(refused, /cannot be read/);
  assert.equal(records.get("review/alarm-1"), newer);
});

const failover: IncidentRecord = {
  schema: 1,
  id: "orders-db-2",
  kind: "failover",
  dataStore: "orders-db",
  epochBefore: 1,
  epoch: 2,
  from: "pg-west",
  to: "pg-central",
  because: "a test",
  writtenBy: "central",
  status: "declared",
  impactAt: now - 10_000,
  redundancy: 1,
  steps: [],
  chronicle: {
    t0Impact: 0,
    t1Detected: 1000,
    t2Acknowledged: null,
    t3Decided: 1500,
    t4Fenced: 1600,
    t5Writable: 2000,
    t6Routed: 2100,
    t7Validated: 2200,
    t8Mitigated: 2200,
  },
};

const measured = (failed: number, total: number): Impact => ({
  http: { ...noOutcomes, failed, served: total - failed },
  sql: noOutcomes,
  budget: null,
});

test("every agent gives one review and one set of figures for an outage, by the ID of its alert or its failover", async () => {
  const open = { ...alarmOf("alarm-1"), closedAt: null };
  for (const alarm of [null, open, alarmOf("alarm-1")]) {
    const records = new Map([["incident/orders-db-2", JSON.stringify(failover)]]);
    // The last one was down, and has missed errors.
    const impacts = [measured(19, 938), measured(19, 502), measured(3, 497)];
    const agents = impacts.map((impact) => agent(records, alarm, 0, impact));
    for (const one of agents) await one.share();
    await agents[0]?.collect();
    for (const one of agents)
      for (const id of alarm ? ["alarm-1", "orders-db-2"] : ["orders-db-2"]) {
        const review = await one.review(id);
        assert.equal(review?.id, alarm?.id ?? "orders-db-2");
        assert.deepEqual(
          [review.requests?.failed, review.requests?.answered, review.withoutWritesMs],
          [19, 938, 2000],
        );
      }
  }
});

test("entries that a failover got before its alert opened stay in the review, and their actions can be completed", async () => {
  const records = new Map([["incident/orders-db-2", JSON.stringify(failover)]]);
  const action = (text: string) => ({ add: "action", text, owner: "dba", due: "" }) as const;
  assert.equal(await agent(records, null).change("orders-db-2", action("early"), "ann", signal), "");
  const reviews = agent(records, alarmOf("alarm-1"));
  assert.equal(await reviews.change("alarm-1", action("late"), "bob", signal), "");
  assert.equal(await reviews.change("alarm-1", { add: "done", number: 1, how: "fixed" }, "bob", signal), "");
  const { actions = [] } = (await reviews.review("alarm-1")) ?? {};
  assert.deepEqual(actions.map(({ number, text, by, done }) => [number, text, by, done?.by]).sort(), [
    [1, "early", "ann", "bob"],
    [2, "late", "bob", undefined],
  ]);
});

test("a repeated request adds its entry once, also through another agent", async () => {
  const records = new Map<string, string>();
  const note = { add: "note", text: "a", request: "r1" } as const;
  for (const body of [note, note, { ...note, request: "r2" }])
    assert.equal(await agent(records, alarmOf("alarm-1")).change("alarm-1", body, "ann", signal), "");
  assert.equal((await agent(records, alarmOf("alarm-1")).review("alarm-1"))?.notes.length, 2);
});

test("a review has the plan that followed its failover, and describes the steps that operators answered", async () => {
  const records = new Map([["incident/orders-db-2", JSON.stringify(failover)]]);
  const run = {
    plan: "lose-region west",
    now: "unplanned",
    by: "ann",
    why: "",
    at: now + 60_000,
    steps: [{ id: "s1", after: [], act: { kind: "person", text: "call the provider" } }],
    answers: [{ step: "s1", answer: "done", by: "bob", why: "", at: now + 70_000 }],
    ended: null,
  } as unknown as Run;
  const review = await agent(records, alarmOf("alarm-1")).review("orders-db-2", [run]);
  assert.equal(
    review?.timeline.at(-1)?.text,
    'bob answered done to the step "call the provider" of the plan lose-region west',
  );
});
