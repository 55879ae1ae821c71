/** Finished control store records become an evidence list for auditors, with their latest annotations. */
import assert from "node:assert/strict";
import { test } from "node:test";
import type { AuditEntry } from "../../../src/core/model/access/audit.ts";
import type { ReviewRecord } from "../../../src/core/model/review/review.ts";
import { articles } from "../../../src/core/review/articles.ts";
import {
  evidenceIn,
  evidenceOf,
  incompleteBefore,
  keepsEvidence,
} from "../../../src/core/review/evidence.ts";
import { emptyTimeline, type IncidentRecord } from "../../../src/core/review/incident.ts";

const march = Date.parse("2026-03-10T09:00:00Z");
const incident = (kind: IncidentRecord["kind"], epoch: number, impactAt: number): IncidentRecord => ({
  schema: 1,
  id: `orders-db-${epoch}`,
  kind,
  dataStore: "orders-db",
  epochBefore: epoch - 1,
  epoch,
  from: "pg-west",
  to: "pg-central",
  writtenBy: "central",
  impactAt,
  because: "the lease has expired",
  chronicle: { ...emptyTimeline, t1Detected: 900, t5Writable: 2300, t8Mitigated: 4000 },
  steps: [{ at: 950, name: "claim", outcome: "succeeded", because: "" }],
  status: "declared",
  redundancy: 1,
});

function audit(...records: readonly (readonly [key: string, record: object])[]): readonly AuditEntry[] {
  return records.flatMap(([key, record], index) => {
    const kept = evidenceIn(key, JSON.stringify(record));
    if (kept === null) return [];
    const more = { version: "0.3.0", topology: "a1b2", rtoMs: 5000 };
    return {
      schema: 1,
      n: index + 1,
      before: "",
      hash: "",
      id: String(index),
      at: march + 60_000,
      epoch: 0,
      region: "west",
      who: "agent west",
      how: "rule",
      act: keepsEvidence,
      on: "",
      outcome: "done",
      why: kept.why,
      evidence: { ...kept.evidence, ...more },
    } as const;
  });
}

const year = { from: Date.parse("2026-01-01"), until: Date.parse("2027-01-01") };

test("evidence includes only finished records, and each trial restore separately", () => {
  const value = (record: object) => JSON.stringify(record);
  assert.equal(evidenceIn("incident/x", value({ status: "running" })), null);
  assert.equal(evidenceIn("run/x", value({ ended: null })), null);
  assert.equal(evidenceIn("archive/orders-db/far", value({ beat: 7 })), null);
  assert.equal(evidenceIn("lease/orders-db", value({})), null);
  assert.equal(evidenceIn("incident/x", "{"), null);
  const run = { id: "x", at: 5, steps: '[{"headers":{"x-key":"s3cret"}}]', ended: { how: "done" } };
  assert.doesNotMatch(JSON.stringify(evidenceIn("run/x", value(run))), /s3cret/, "auditors get no keys");
  const proof = { at: 7, to: 3, problem: "", copyRate: 1, replayRate: 1, tables: 2, rows: 9 };
  assert.equal(
    evidenceIn("archive/orders-db/far", value({ beat: 8, proof }))?.why,
    "archive/orders-db/far/7",
  );
});

test("an incident's evidence has its objectives, its current findings and its audit entries", () => {
  const open = { number: 1, text: "a third copy", owner: "ada", due: "", by: "ben", at: march, done: null };
  const closed = { ...open, done: { at: march, by: "ada", how: "it streams" } };
  const review = (action: ReviewRecord["actions"][number]) => ({ schema: 1, notes: [], actions: [action] });
  const items = evidenceOf(
    audit(
      ["incident/orders-db-2", incident("failover", 2, march)],
      ["review/orders-db-2", review(open)],
      ["review/orders-db-2", review(closed)],
      ["incident/orders-db-3", incident("switchover", 3, march + 7_200_000)],
      ["incident/orders-db-1", incident("failover", 1, Date.parse("2025-12-31T23:59:00Z"))],
    ),
    year,
  );
  assert.deepEqual(
    items.map(({ id, kind }) => [id, kind]),
    [
      ["orders-db-2", "incident"],
      ["orders-db-3", "switchover"],
    ],
  );
  const [first] = items;
  assert.deepEqual(first?.findings, [closed]);
  assert.deepEqual(first?.entries, [1, 3]);
  assert.deepEqual(
    first?.objectives.map(({ measured, met }) => [measured, met]),
    [
      [2300, true],
      [0, true],
    ],
  );
});

test("without a service, the evidence has no RTO objective", () => {
  const entries = audit(["incident/orders-db-2", incident("failover", 2, march)]);
  // A JSON round trip, because the strictest of no objectives is infinite.
  const kept = entries.map((one) => ({ ...one, evidence: { ...one.evidence, rtoMs: null as never } }));
  const [first] = evidenceOf(kept, year);
  assert.deepEqual(
    first?.objectives.map(({ label, met }) => [label, met]),
    [["Losses of acknowledged writes", true]],
  );
});

test("a finished in-place restore is recorded with its requester and reason", () => {
  const wish = {
    id: "r",
    kind: "restore",
    dataStore: "orders-db",
    at: march,
    by: "ada",
    why: "a lost table",
  };
  const entries = audit(
    ["request/r", { ...wish, status: "running" }],
    ["request/s", { ...wish, kind: "reseed", status: "succeeded" }],
    ["request/r", { ...wish, status: "succeeded", detail: "it leads", restore: { to: 5, from: null } }],
  );
  assert.deepEqual(
    evidenceOf(entries, year).map((one) => [one.kind, one.reason, one.people, one.lastedMs, one.entries]),
    [["restore", "a lost table", ["ada: requested it"], 60_000, [3]]],
  );
});

test("a drill is labelled as simulated unless its record says that it ran here", () => {
  const drill = {
    schema: 1,
    by: "ada",
    at: march,
    failure: "primary-crash",
    text: "",
    outcome: "met",
    version: "0.3.0",
    problems: [],
    objectives: [],
    recoveredMs: 1,
    events: [],
  };
  const kept = audit(
    ["drill/old", { ...drill, id: "old" }],
    ["drill/live", { ...drill, id: "live", isSimulated: false }],
  );
  assert.deepEqual(
    evidenceOf(kept, year).map(({ isSimulated }) => isSimulated),
    [true, false],
  );
});

test("each kind of record maps to a regulation article", () => {
  const answered = new Set(articles.flatMap(({ kinds }) => kinds));
  assert.deepEqual([...answered].toSorted(), ["drill", "incident", "plan", "restore", "switchover"]);
});

test("a period is incomplete if the log has dropped entries since its beginning", () => {
  assert.equal(incompleteBefore({ n: 900, at: 2000 }, 1000), 2000);
  assert.equal(incompleteBefore({ n: 900, at: 2000 }, 3000), undefined);
  assert.equal(
    incompleteBefore({ n: 1, at: 2000 }, 1000),
    undefined,
    "a young installation has lost nothing",
  );
});
