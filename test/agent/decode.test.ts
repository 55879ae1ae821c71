/**
 * Decoding records of a newer version: unknown fields are preserved, unknown enum values become `unknown`,
 * and anything else invalid is rejected.
 */
import assert from "node:assert/strict";
import { test } from "node:test";
import { decodeRecord } from "../../src/agent/store/decode.ts";
import type { AgentRecord, LeaseRecord, RequestRecord } from "../../src/core/model/record.ts";
import { committedLease } from "../core/parts/lease.ts";

const request: RequestRecord = {
  schema: 1,
  id: "a",
  kind: "switchover",
  dataStore: "db",
  toRegion: null,
  ifEpoch: 0,
  by: "somebody",
  why: "",
  at: 1,
  status: "pending",
  detail: "",
};

const order = { number: 1, level: 2, by: "somebody", why: "", at: 1, forMs: 0, ended: null };

const report = {
  state: "standby",
  incarnation: "c#1",
  timeline: 1,
  position: 100,
  epoch: 3,
  floor: 3,
  seal: null,
  streaming: true,
};

const agent = {
  schema: 1,
  region: "central",
  boot: "b",
  beat: 1,
  expired: {},
  members: { "pg-central": report },
  sees: { "shop/west": "up" },
  applied: 4,
  topology: "t",
  holding: {},
};

function decode<T>(key: string, record: object): T {
  const decoded = decodeRecord(key, JSON.stringify(record));
  assert.equal(decoded.kind, "decoded", JSON.stringify(decoded));
  return (decoded as unknown as { readonly record: T }).record;
}

/** Adds an unknown field to every object in `record`. */
function grown(record: unknown): unknown {
  if (Array.isArray(record)) return record.map(grown);
  if (record === null || typeof record !== "object") return record;
  const fields = Object.entries(record).map(([name, value]) => [name, grown(value)]);
  return { ...Object.fromEntries(fields), later: { since: 7 } };
}

const fork = { timeline: 2, parent: 1, at: 90 };
for (const [key, record] of [
  ["lease/db", { ...committedLease, primary: { ...committedLease.primary, fork } }],
  ["lease/db", { ...committedLease, handover: { to: "pg-east", request: "a" } }],
  ["request/a", request],
  [
    "level/shop",
    { schema: 1, service: "shop", order, before: [{ ...order, ended: { at: 2, because: "" } }] },
  ],
  ["incident/db-3", { schema: 1, id: "db-3", status: "declared", chronicle: { t0: 0 } }],
] as const)
  test(`unknown fields of ${key} are preserved at every depth`, () => {
    assert.deepEqual(decode(key, grown(record) as object), grown(record));
  });

test("an unrecognized lease phase is decoded as unknown", () => {
  assert.equal(decode<LeaseRecord>("lease/db", { ...committedLease, phase: "resting" }).phase, "unknown");
});

test("an unrecognized request kind or status is decoded as unknown", () => {
  assert.equal(decode<RequestRecord>("request/a", { ...request, kind: "split" }).kind, "unknown");
  assert.equal(decode<RequestRecord>("request/a", { ...request, status: "scheduled" }).status, "unknown");
});

test("in an agent record, an unrecognized member state becomes unknown and an unrecognized observation becomes suspected", () => {
  const members = { "pg-central": { ...report, state: "delayed" } };
  const read = decode<AgentRecord>("agent/central", { ...agent, members, sees: { "shop/west": "slow" } });
  assert.equal(read.members["pg-central"]?.state, "unknown");
  assert.deepEqual(read.sees, { "shop/west": "suspected" });
});

test("fields omitted from an agent record default to empty", () => {
  const { schema, region, boot, beat } = agent;
  const read = decode<AgentRecord>("agent/central", { schema, region, boot, beat });
  assert.deepEqual([read.expired, read.members, read.sees, read.holding], [{}, {}, {}, {}]);
});

for (const [what, change] of [
  ["no epoch", { epoch: undefined }],
  ["a null phase", { phase: null }],
  ["another schema", { schema: 2 }],
  ["a null holder", { holder: null }],
] as const)
  test(`a lease with ${what} is rejected`, () => {
    const text = JSON.stringify({ ...committedLease, ...change });
    assert.equal(decodeRecord("lease/db", text).kind, "poisoned");
  });
