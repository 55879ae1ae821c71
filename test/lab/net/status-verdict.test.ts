/** The lab compares what the agents' status reports with what its clients observed. */
import assert from "node:assert/strict";
import { test } from "node:test";
import type { Objective } from "../../../src/lab/report/report.ts";
import {
  failureBounds,
  type StatusEvidence,
  withStatusChecks,
} from "../../../src/lab/scenarios/status-verdict.ts";

/** Ten requests a second for a minute. The 200 from 20 s to 40 s fail. */
const requests = Array.from({ length: 600 }, (_, index) => {
  const isFailed = 200 <= index && index < 400;
  return {
    edge: "west",
    lastTryAt: index * 100,
    doneAt: index * 100,
    kind: "list" as const,
    status: isFailed ? 500 : 200,
    failure: isFailed ? "status-500" : "",
  };
});

function missed(change: Partial<StatusEvidence>): readonly string[] {
  const evidence = {
    groups: [{ inside: null, history: { requests } }],
    edges: new Map([["west", "west"]]),
    samples: [],
    incident: null,
    ...change,
  };
  const verdict = { met: true, checks: [] as readonly Objective[], violations: [] };
  const { checks } = withStatusChecks(verdict, {
    ...evidence,
    bounds: failureBounds(evidence, evidence.incident),
  });
  return checks.flatMap(({ id, met }) => (met ? [] : id));
}

test("a healthy status fails the check while requests fail at an edge that the agent can reach", () => {
  const sample = { agent: "east", at: 30_000, reaches: ["west"], reassurance: "OK" };
  assert.deepEqual(missed({ samples: [sample] }), ["status-true"]);
  for (const change of [{ at: 22_000 }, { at: 51_000 }, { reaches: [] }, { reassurance: null }])
    assert.deepEqual(missed({ samples: [{ ...sample, ...change }] }), []);
  assert.deepEqual(missed({ samples: [sample], edges: new Map() }), []);
});

test("an incident's count of failed requests must be within 5 % of the clients'", () => {
  const isAccepted = (failed: number) =>
    missed({ incident: { id: "a", from: 0, to: 60_000, failed } }).length === 0;
  assert.deepEqual([189, 190, 210, 211].map(isAccepted), [false, true, true, false]);
});

test("abandoned attempts must be counted as failures during a stall, and attempts that never connected must not", () => {
  const bounds = (sentAt: number | null, doneAt: number) => {
    const history = { requests, failedTries: [{ edge: "west", isRead: true, sentAt, doneAt }] };
    const clients = { groups: [{ inside: null, history }], edges: new Map([["west", "west"]]) };
    return failureBounds(clients, { id: "a", from: 0, to: 60_000, failed: 0 });
  };
  assert.deepEqual(bounds(25_000, 27_000), { certain: 201, possible: 201 });
  assert.deepEqual(bounds(5000, 7000), { certain: 200, possible: 201 });
  assert.deepEqual(bounds(null, 27_000), { certain: 200, possible: 200 });
});
