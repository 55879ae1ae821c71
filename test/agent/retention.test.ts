/** Old records move from a real control store to a real audit log, and stay available to operators. */
import assert from "node:assert/strict";
import { type TestContext, test } from "node:test";
import { startRetention } from "../../src/agent/history/retention.ts";
import { createReviews } from "../../src/agent/history/reviews.ts";
import type { AgentParts } from "../../src/agent/parts.ts";
import { parseAuditEntry } from "../../src/core/auth/chain.ts";
import { initialState } from "../../src/core/machine/state.ts";
import type { AgentRecord, RequestRecord } from "../../src/core/model/record.ts";
import { votersOf } from "../../src/core/model/voters.ts";
import { copyOf, evidenceOf, keepsEvidence } from "../../src/core/review/evidence.ts";
import { emptyTimeline, type IncidentRecord } from "../../src/core/review/incident.ts";
import { expiredKeys, type RetentionFacts, retained } from "../../src/core/review/retention.ts";
import { createEvidence } from "../../src/features/auth/evidence.ts";
import { createRuntime } from "../../src/runtime/runtime.ts";
import { openRegion, openSharedStore } from "../features/auth/region.ts";
import { temporaryDirectory } from "../temporary-directory.ts";
import { threeRegions } from "./three-regions.ts";

const topology = threeRegions();
const dataStore = topology.dataStores[0]?.name ?? "";
const dayMs = 86_400_000;
const start = Date.now() - 400 * dayMs;
const { signal } = new AbortController();
const days = (count: number) => Array.from({ length: count }, (_, day) => day);

const incidentOn = (day: number, more: Partial<IncidentRecord> = {}): IncidentRecord => ({
  schema: 1,
  id: `${dataStore}-${day + 2}`,
  kind: "switchover",
  dataStore,
  epochBefore: day + 1,
  epoch: day + 2,
  from: "pg-west",
  to: "pg-central",
  writtenBy: "central",
  impactAt: start + day * dayMs,
  chronicle: { ...emptyTimeline, t5Writable: 400, t8Mitigated: 900 },
  because: "planned",
  steps: [{ at: 300, name: "promote", outcome: "succeeded", because: "" }],
  status: "declared",
  redundancy: 1,
  request: `r${day}`,
  ...more,
});

const requestOn = (day: number): RequestRecord => ({
  schema: 1,
  id: `r${day}`,
  kind: "switchover",
  dataStore,
  toRegion: "central",
  ifEpoch: 0,
  by: "ada",
  why: `reason ${day}`,
  at: start + day * dayMs - 100,
  status: "succeeded",
  detail: "",
});

/** Sixty days, each with a switchover, an alert and a review. No record is in the audit log yet. */
async function aged(t: TestContext, reads = ["retention"]) {
  const root = temporaryDirectory();
  const store = await openSharedStore(root);
  const region = await openRegion(root, "west", store);
  t.after(async () => {
    await region.close();
    await store.close();
  });
  const put = (key: string, record: object) => store.compareAndSwap(key, 0, JSON.stringify(record), signal);
  for (const day of days(60)) {
    const { id, impactAt } = incidentOn(day);
    await put(`incident/${id}`, incidentOn(day));
    await put(`request/r${day}`, requestOn(day));
    await put(`review/${id}`, {
      schema: 1,
      notes: [{ at: impactAt, by: "ada", text: "first" }],
      actions: [],
    });
    const openedAt = impactAt + dayMs / 2;
    const times = { openedAt, closedAt: openedAt + 1000 };
    const alarm = {
      schema: 1,
      id: `alarm-${100 + day}`,
      ...times,
      conditions: {},
      acknowledged: null,
      told: {},
    };
    await put(`evidence/${alarm.id}/west`, { schema: 1, region: "west", alarm, changes: [], requests: null });
  }
  const { audit, clock } = region;
  const kept = createEvidence({ topology, region: "west", audit, clock, isLoaded: () => true });
  const parts = { store, clock, kept, log() {} } as unknown as AgentParts;
  const agent = { record: { reads } as unknown as AgentRecord, revision: 1, seenAt: 0, aliveSince: 0 };
  const agents = Object.fromEntries(votersOf(topology).map((host) => [host, agent]));
  const state = { ...initialState({ self: "west", boot: "b", topology, at: 0 }), agents };
  let round = (): unknown => undefined;
  const every = (_name: string, _pause: unknown, given: () => unknown) => {
    round = given;
    return { wake() {} };
  };
  startRetention({ ...createRuntime(parts, signal), every }, () => state, kept);
  const reviews = createReviews({
    topology,
    region: "west",
    parts,
    measure: () => null,
    recentHistory: { recent: () => ({ since: 0, changes: [], samples: [] }), activeConditions: () => [] },
    alarm: () => null,
  });
  const count = async (prefix: string) => (await store.list(prefix, signal)).records.length;
  return {
    audit,
    kept,
    reviews,
    counts: () => Promise.all(["incident/", "evidence/", "review/", "request/"].map(count)),
    async prune() {
      await round();
      await audit.reconcile();
    },
  };
}

test("PAST-2: old records leave the store only after the audit log has them, and reviews do not change", async (t) => {
  const { audit, reviews, counts, prune } = await aged(t);
  const [oldest] = [incidentOn(0)];
  const read = async () => ({
    incidents: (await reviews.incidents()).map(({ id }) => id),
    alerts: await reviews.alerts(),
    incident: await reviews.incident(oldest.id),
    review: await reviews.review(oldest.id),
    alertReview: await reviews.review("alarm-100"),
  });
  const before = await read();
  assert.deepEqual(before.incident, oldest);
  assert.match(JSON.stringify(before.review), /reason 0/);

  await prune();
  assert.deepEqual(await counts(), [60, 60, 60, 60]);
  await prune();
  assert.deepEqual(await counts(), [
    retained.incidents,
    retained.alerts,
    retained.reviews,
    retained.requests,
  ]);
  assert.deepEqual(await read(), before);

  const entries = (await audit.read(0, 1000)).flatMap((line) => parseAuditEntry(line) ?? []);
  const kinds = evidenceOf(entries, { from: 0, until: Date.now() }).map(({ kind }) => kind);
  assert.equal(kinds.filter((kind) => kind === "switchover").length, 60 - retained.incidents);
  assert.ok(!kinds.includes("restore"), "a copied switchover request is not a restore");

  assert.equal(await reviews.change(oldest.id, { add: "note", text: "second" }, "ben", signal), "");
  const notes = (await reviews.review(oldest.id))?.notes.map(({ text }) => text);
  assert.deepEqual(notes, ["first", "second"]);
});

test("PAST-4: a record archived long after its event is not given the versions, objectives or end time of the day it was archived", async (t) => {
  const { audit, kept } = await aged(t);
  const restoreOn = (day: number) => ({ ...requestOn(day), kind: "restore" });
  const stored = (key: string, record: object) => ({ key, value: JSON.stringify(record), revision: 1 });
  const items = async () => {
    await audit.reconcile();
    const entries = (await audit.read(0, 1000)).flatMap((line) => parseAuditEntry(line) ?? []);
    return evidenceOf(entries, { from: 0, until: Date.now() });
  };
  await kept.keep(stored("incident/a", incidentOn(0)));
  await kept.keep(stored("request/r1", restoreOn(1)));
  const [change, restore] = await items();
  assert.equal(restore?.lastedMs, null);
  assert.equal(change?.versions, "Holdfast unknown, topology unknown");
  assert.deepEqual(
    change?.objectives.map(({ unit }) => unit),
    ["count"],
  );

  // A new host copies a record again, before it has fetched the first copy.
  const recent = stored("request/r2", restoreOn(2));
  kept.receive(recent);
  const before = await items();
  const again = {
    who: "agent east",
    how: "rule",
    act: keepsEvidence,
    on: "",
    outcome: "done",
    epoch: 0,
  } as const;
  await audit.note({ ...again, ...copyOf(recent.key, recent.value) });
  assert.deepEqual(await items(), before);
});

const nothing: RetentionFacts = {
  topology,
  incidents: [],
  evidence: [],
  reviews: [],
  requests: [],
  leaseRequests: [],
  now: start + 400 * dayMs,
};

test("PAST-1: the incidents that readiness reads stay, however old", () => {
  const records = [
    incidentOn(0),
    incidentOn(1, { from: "pg-central", to: "pg-west" }),
    incidentOn(2, { kind: "failover" }),
    ...days(retained.incidents).map((day) => incidentOn(day + 3)),
  ];
  const incidents = records.map((record, index) => ({ key: String(index), record }));
  assert.deepEqual(expiredKeys({ ...nothing, incidents }), ["0"]);
});

test("PAST-1: a request stays while it is open, recent, named by a lease, or in an unknown state", () => {
  const { now } = nothing;
  const old = { done: "succeeded", open: "pending", named: "succeeded", newer: "paused" };
  const requests = [
    ...Object.entries(old).map(([id, status]) => ({ key: `request/${id}`, record: { at: 0, status } })),
    ...days(200).map((n) => ({ key: `request/${n}`, record: { at: now - dayMs + n, status: "failed" } })),
  ];
  assert.deepEqual(expiredKeys({ ...nothing, requests, leaseRequests: ["named"] }), ["request/done"]);
});

test("PAST-1: a review stays while it has an open action", () => {
  const action = { number: 1, text: "", owner: "", due: "", by: "", at: 0, done: null };
  const reviews = days(retained.reviews + 2).map((at) => ({
    key: `review/${at}`,
    record: { notes: [{ at, by: "", text: "" }], actions: at === 0 ? [action] : [] },
  }));
  assert.deepEqual(expiredKeys({ ...nothing, reviews }), ["review/1"]);
});
