/** Incident durations and titles, derived from the incident timeline. */
import assert from "node:assert/strict";
import { test } from "node:test";
import { leaseProfiles } from "../../../src/core/model/profile.ts";
import {
  emptyTimeline,
  type IncidentRecord,
  incidentDurations,
  isSilence,
  recoveryWithoutApprovalMs,
  titleOf,
} from "../../../src/core/review/incident.ts";

test("a duration is null until both of its marks are reached", () => {
  assert.deepEqual(incidentDurations(emptyTimeline), {
    ttdMs: null,
    ttaMs: null,
    writableMs: null,
    recoveryMs: null,
  });
  assert.deepEqual(incidentDurations({ ...emptyTimeline, t0Impact: 0, t1Detected: 900 }), {
    ttdMs: 900,
    ttaMs: null,
    writableMs: null,
    recoveryMs: null,
  });
});

test("recovery counts from the impact, not from its detection", () => {
  const chronicle = {
    ...emptyTimeline,
    t0Impact: 10,
    t1Detected: 900,
    t2Acknowledged: 950,
    t5Writable: 1500,
    t7Validated: 1800,
  };
  assert.deepEqual(incidentDurations(chronicle), {
    ttdMs: 890,
    ttaMs: 50,
    writableMs: 1490,
    recoveryMs: 1790,
  });
});

test("a failover to the same member is titled a restart", () => {
  const change = { kind: "failover", dataStore: "orders-db", from: "pg-west", to: "pg-west" } as const;
  assert.equal(titleOf(change), "restart of orders-db: pg-west is primary again");
  assert.equal(titleOf({ ...change, to: "pg-north" }), "failover of orders-db from pg-west to pg-north");
  assert.equal(titleOf({ ...change, kind: "bootstrap", from: null }), "bootstrap of orders-db to pg-west");
});

test("a region loss is distinguished from a crash by the profile's lease, even a short fitted one", () => {
  const after = (t1Detected: number) => ({ chronicle: { ...emptyTimeline, t1Detected } });
  const { balanced, fitted } = leaseProfiles;
  assert.deepEqual(
    [400, 1520, 5050].map((ms) => isSilence(after(ms), { profile: fitted })),
    [false, true, true],
  );
  assert.equal(isSilence(after(1520), { profile: balanced }), false);
});

test("the failover duration excludes the time spent waiting for approval", () => {
  const chronicle = { ...emptyTimeline, t1Detected: 5000, t2Acknowledged: 24_000, t5Writable: 24_500 };
  assert.equal(recoveryWithoutApprovalMs({ chronicle } as IncidentRecord), 24_500);
  assert.equal(recoveryWithoutApprovalMs({ chronicle, isApproved: true } as IncidentRecord), 5500);
});
