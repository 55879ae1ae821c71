/** Aggregating the metrics of several processes: which are summed, and which never decrease. */
import assert from "node:assert/strict";
import { test } from "node:test";
import { Metrics, metricsText } from "../../../src/edge/telemetry/metrics.ts";
import { MetricsSum } from "../../../src/edge/telemetry/metrics-sum.ts";

const requests = "holdfast_edge_requests_total";

function counted(generation: number | string, count: number): Metrics {
  const metrics = new Metrics();
  metrics.counter(requests, { service: "orders", generation, status: "2xx" }).add(count);
  return metrics;
}

const lines = (sum: MetricsSum, ...living: readonly Metrics[]) =>
  metricsText(
    sum.total(
      new Metrics().read(),
      living.map((metrics) => metrics.read()),
    ),
  )
    .split("\n")
    .filter((line) => !line.startsWith("#") && line !== "");

test("counters, histograms and gauges are summed, except for gauges that take the worst value", () => {
  const make = (by: number): Metrics => {
    const metrics = counted(3, by);
    metrics.histogram("holdfast_edge_request_seconds").observe(by === 1 ? 0.002 : 7);
    metrics.gauge("holdfast_edge_connections", {}, () => by);
    metrics.gauge("holdfast_edge_level", { service: "orders" }, () => by);
    metrics.gauge("holdfast_edge_certificate_not_after_seconds", {}, () => by);
    return metrics;
  };
  const reported = lines(new MetricsSum(), make(1), make(2));
  for (const line of [
    `${requests}{service="orders",generation="3",status="2xx"} 3`,
    "holdfast_edge_connections 3",
    'holdfast_edge_level{service="orders"} 2',
    "holdfast_edge_certificate_not_after_seconds 1",
    'holdfast_edge_request_seconds_bucket{le="0.0025"} 1',
    'holdfast_edge_request_seconds_bucket{le="5"} 1',
    'holdfast_edge_request_seconds_bucket{le="+Inf"} 2',
    "holdfast_edge_request_seconds_sum 7.002",
    "holdfast_edge_request_seconds_count 2",
  ])
    assert.ok(reported.includes(line), `${line} in\n${reported.join("\n")}`);
});

test("the counters of an exited process are retained, and its gauges are dropped", () => {
  const sum = new MetricsSum();
  const gone = counted(3, 5);
  gone.gauge("holdfast_edge_connections", {}, () => 9);
  sum.addExited(gone.read());
  assert.deepEqual(lines(sum, counted(3, 2)), [
    `${requests}{service="orders",generation="3",status="2xx"} 7`,
  ]);
  sum.addExited(counted(3, 2).read());
  assert.deepEqual(lines(sum), [`${requests}{service="orders",generation="3",status="2xx"} 7`]);
});

test("once running processes count a generation under the label 'older', the counts of exited processes move there too", () => {
  const sum = new MetricsSum();
  sum.addExited(counted(3, 5).read());
  sum.addExited(counted(8, 4).read());
  assert.deepEqual(lines(sum, counted(7, 2)).sort(), [
    `${requests}{service="orders",generation="7",status="2xx"} 2`,
    `${requests}{service="orders",generation="8",status="2xx"} 4`,
    `${requests}{service="orders",generation="older",status="2xx"} 5`,
  ]);
});

test("a label value that looks like a generation label is not treated as one", () => {
  const sum = new MetricsSum();
  const odd = new Metrics();
  odd.counter(requests, { service: 'x,generation="3"', status: "2xx" }).add(1);
  sum.addExited(odd.read());
  assert.deepEqual(
    lines(sum, counted(7, 2))[1],
    `${requests}{service="x,generation=\\"3\\"",status="2xx"} 1`,
  );
});
