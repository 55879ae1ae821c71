/** The verdict when user requests are measured. */
import assert from "node:assert/strict";
import { test } from "node:test";
import type { TrafficView } from "../../../src/core/model/traffic/traffic-failover.ts";
import { trafficConditions } from "../../../src/core/review/conditions/traffic.ts";
import { verdictOf } from "../../../src/core/review/verdict.ts";
import { seen } from "../../features/plans/decisions/seen.ts";

function verdictWith(traffic: Partial<TrafficView>) {
  const view = {
    ...seen({}),
    traffic: { clients: [], succeededMsAgo: 0, failing: [], held: [], ...traffic },
  };
  return verdictOf(view, trafficConditions(view));
}

test("customers count as served only while their requests succeed", () => {
  const about = { service: "web", region: "west" };
  const held = { ...about, cause: "errors", evidence: "9 of 9", because: "a brake" };
  assert.equal(verdictWith({}).served, "yes");
  assert.equal(verdictWith({}).basis, "requests");
  assert.equal(verdictWith({ succeededMsAgo: null }).basis, "health-checks");
  assert.equal(verdictWith({ held: [{ ...held, brake: "capacity" }] }).served, "no");
  assert.equal(verdictWith({ held: [{ ...held, brake: "one-route" }] }).served, "unknown");
  assert.equal(
    verdictWith({ failing: [{ ...about, responses: 9, failed: 9, meanMs: 1 }] }).served,
    "unknown",
  );
  assert.notEqual(verdictWith({ succeededMsAgo: null }).text, verdictWith({}).text);
});
