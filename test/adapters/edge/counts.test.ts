/** Parsing an edge's request counts from its Prometheus metrics. */
import assert from "node:assert/strict";
import { test } from "node:test";
import { countsIn } from "../../../src/adapters/edge/counts.ts";
import { Metrics } from "../../../src/edge/telemetry/metrics.ts";
import { TrafficCounters } from "../../../src/edge/telemetry/traffic-counters.ts";

test("requests are summed over classes, tables and statuses, by service and region", () => {
  const metrics = new Metrics();
  const counters = new TrafficCounters(metrics);
  const asked = { service: "orders", region: "eu-west", class: "buy", generation: 3 };
  const answered = { status: 200, code: "", seconds: 0.01, isLate: false };
  counters.responded(asked, { ...answered, isLate: true });
  counters.responded({ ...asked, class: "look", generation: 4 }, answered);
  counters.responded(asked, { ...answered, status: 503 });
  counters.responded({ ...asked, region: "none" }, { ...answered, status: 503, code: "no-target" });
  counters.held("primary changes");
  metrics.gauge("holdfast_edge_held", {}, () => 2);
  metrics.gauge("holdfast_edge_hold_capacity", {}, () => 17_000);
  assert.deepEqual(countsIn(metrics.text()), {
    requests: [
      { service: "orders", region: "eu-west", answered: 3, failed: 1 },
      { service: "orders", region: "none", answered: 1, failed: 1 },
    ],
    holdCapacity: 17_000,
    holding: 2,
    held: 1,
    late: 1,
    errors: { "no-target": 1, "status-503": 1 },
  });
});

test("attempts, failures and latencies are counted separately for each version", () => {
  const metrics = new Metrics();
  const counters = new TrafficCounters(metrics);
  const old = { service: "orders", region: "eu-west", version: "" };
  counters.canaryAttempt(old, 200, 0.004);
  counters.canaryAttempt(old, 200, 0.04);
  counters.canaryAttempt({ ...old, version: "2.1" }, 500, 7);
  const { versions = [] } = countsIn(metrics.text());
  assert.deepEqual(
    versions.map(({ version, answered, failed }) => [version, answered, failed]),
    [
      ["", 2, 0],
      ["2.1", 1, 1],
    ],
  );
  const within = (at: number, seconds: number) => new Map(versions[at]?.within).get(seconds);
  assert.deepEqual([within(0, 0.005), within(0, 0.05), within(1, 5), within(1, 10)], [1, 2, 0, 1]);
});
