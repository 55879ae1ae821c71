/** What an agent adds to a member's report from the gate's responses, or from their absence. */

import assert from "node:assert/strict";
import { test } from "node:test";
import { EdgeError } from "../../src/adapters/edge/admin-client.ts";
import { systemClock } from "../../src/adapters/system/clock.ts";
import { withGateObservation } from "../../src/agent/checks/gate-observation.ts";
import { inspectionOf } from "../core/parts/member.ts";

const unreachable = (cause: unknown) => new EdgeError("HOLDFAST_EDGE_UNREACHABLE", "no sessions", cause);
const refused = unreachable({ code: "ECONNREFUSED" });

/** The urgency of the warning after each inspection. Inspections are 5 s apart, and each gets the next of these results. */
async function urgenciesAfter(errors: readonly Error[], state: "primary" | "standby" = "primary") {
  let at = 0;
  const complete = withGateObservation(
    "pg-west",
    { sessions: () => Promise.reject(errors[at]) },
    { ...systemClock, now: () => 5000 * at },
  );
  const urgencies = [];
  for (; at <= errors.length; at++) {
    urgencies.push(complete(inspectionOf("w#1", { state })).remarks?.[0]?.urgency ?? "");
    await new Promise(setImmediate);
  }
  return urgencies;
}

test("a gate is reported down after 15 s of refused connections, until it sends any response", async () => {
  const errors = [...Array(4).fill(refused), new EdgeError("HOLDFAST_EDGE_ANSWER", "unknown route")];
  assert.deepEqual(await urgenciesAfter(errors), ["", "", "", "", "page", ""]);
  assert.equal((await urgenciesAfter(errors, "standby"))[4], "look");
});

test("a gate that times out is reported after a minute, and one with an untrusted certificate pages no operator", async () => {
  const late = unreachable(new DOMException("too late", "TimeoutError"));
  assert.equal((await urgenciesAfter(Array(13).fill(late))).indexOf("page"), 12);
  const distrusted = unreachable({ code: "CERT_HAS_EXPIRED" });
  assert.equal((await urgenciesAfter(Array(13).fill(distrusted))).indexOf("page"), -1);
});

test("a primary's inspection lists sessions with long-running work, but not idle sessions that cannot move", async () => {
  const session = (backendPid: number, isWork: boolean) => ({
    backendPid,
    address: "10.0.0.1",
    region: "west",
    busy: isWork,
    forMs: 0,
    atRisk: { because: "test", isWork },
  });
  const sessions = [session(7, true), session(8, false)];
  let now = 0;
  const complete = withGateObservation(
    "pg-west",
    { sessions: async () => sessions },
    { ...systemClock, now: () => now },
  );
  const namedPids = async () => {
    const primary = inspectionOf("w#1", { state: "primary" });
    now += 5000;
    complete(primary);
    await new Promise(setImmediate);
    return complete(primary).sessionWork?.match(/PID \d+/g);
  };
  assert.deepEqual(await namedPids(), ["PID 7"]);
  sessions.shift();
  assert.equal(await namedPids(), undefined);
});

test("a restarted edge is noticed within half a second, so that a switchover to its host is not refused", async () => {
  let now = 0;
  const complete = withGateObservation(
    "pg-west",
    { sessions: () => (now < 21_000 ? Promise.reject(refused) : Promise.resolve([])) },
    { ...systemClock, now: () => now },
  );
  const missedAt = [];
  for (; now < 30_000; now += 500) {
    if (complete(inspectionOf("w#1", { state: "standby" })).remarks) missedAt.push(now);
    await new Promise(setImmediate);
  }
  assert.equal(missedAt.at(-1), 21_000);
});
