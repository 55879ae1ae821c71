/** Which times an agent may record in the incident timeline of an outage. */
import assert from "node:assert/strict";
import { test } from "node:test";
import { advanceIncident, openIncident } from "../../../src/core/machine/incident.ts";
import { emptyTimeline } from "../../../src/core/review/incident.ts";
import { threeRegions } from "../../agent/three-regions.ts";

/** West is primary until 10 s, and claims again at 23 s. Its agent started at `startedAt`. */
function detectedBy(startedAt: number) {
  const topology = threeRegions();
  const agents = { central: { seenAt: 23_000, record: { unledMs: { "orders-db": 13_000 } } } };
  const profile = { ...topology.profile, leaseMs: 5000 };
  const state = {
    self: "west",
    topology: { ...topology, profile },
    agents,
    startedAt,
    timing: { silentMs: 5000 },
  };
  const draft = {
    dataStore: { name: "orders-db", members: [] },
    lastRenewalSeenAt: 10_000,
    leaseEndedAt: 15_000,
    local: {},
  };
  const primary = { member: "pg-west", epoch: 1 };
  const before = { phase: "committed", holder: "pg-west", primary, because: "" };
  const claimed = { ...before, phase: "claimed", epoch: 2, handover: null };
  const given = [{ at: 23_000, wall: 0, state }, draft, before, { record: claimed }] as unknown;
  const [context, opened, ...leases] = given as Parameters<typeof openIncident>;
  openIncident(context, opened, ...leases);
  return opened.incident?.record.chronicle.t1Detected;
}

test("a new primary does not count as writable while its only standby has confirmed no position", () => {
  const writableWith = (more: object) => {
    const record = { epoch: 2, status: "running", chronicle: emptyTimeline, steps: [] };
    const draft = {
      incident: { record, pending: null, startedAt: 0 },
      holderState: { epoch: 2, configured: { acknowledgements: 1, standbys: [{ member: "pg-east" }] } },
      lease: { record: { phase: "committed" } },
      local: {
        inspection: { state: "primary", replicas: [{ member: "pg-east", streaming: true, ...more }] },
      },
    };
    const context = { at: 2000, state: { routing: {} } };
    advanceIncident(...([context, draft] as unknown as Parameters<typeof advanceIncident>));
    return draft.incident.record.chronicle.t5Writable;
  };
  assert.deepEqual([writableWith({}), writableWith({ isMute: true })], [2000, null]);
});

test("an agent that was down when the outage began records no detection time", () => {
  assert.deepEqual([detectedBy(0), detectedBy(14_000)], [5000, null]);
});
