/** What an agent adds to its report of a member from the answers of its gate, or from their absence. */
import assert from "node:assert/strict";
import { test } from "node:test";
import { EdgeError } from "../../src/adapters/edge/admin-client.ts";
import { withGateSight } from "../../src/agent/gate-sight.ts";
import { inspectionOf } from "../core/parts/member.ts";

test("a gate is missed after 15 s without an answer, and no longer once it gives any", async () => {
  let code: EdgeError["code"] = "HOLDFAST_EDGE_UNREACHABLE";
  let now = 0;
  const sessions = () => Promise.reject(new EdgeError(code, "no sessions"));
  const complete = withGateSight("pg-west", { sessions }, () => now);
  const urgencies = [];
  for (; now <= 30_000; now += 5000) {
    if (now === 25_000) code = "HOLDFAST_EDGE_ANSWER";
    const state = now < 25_000 ? "standby" : "primary";
    urgencies.push(complete(inspectionOf("w#1", { state })).remarks?.[0]?.urgency ?? "");
    await new Promise(setImmediate);
  }
  assert.deepEqual(urgencies, ["", "", "", "", "look", "page", ""]);
});
