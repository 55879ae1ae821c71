/** Exported OTLP metrics have the names and values of `/metrics`. */
import assert from "node:assert/strict";
import { test } from "node:test";
import { Metrics } from "../../src/edge/telemetry/metrics.ts";
import { MetricsExporter } from "../../src/host/telemetry/metrics-exporter.ts";
import { Collector, valuesOf } from "./collector.ts";

const resource = { "service.name": "holdfast-edge", "holdfast.region": "west" };

function counted(): Metrics {
  const metrics = new Metrics();
  metrics.counter("holdfast_edge_requests_total", { service: 'a "quoted"\\\nname', class: "2xx" }).add(3);
  metrics.gauge("holdfast_edge_held", {}, () => 0);
  const seconds = metrics.histogram("holdfast_edge_request_seconds", { service: "orders" });
  for (const each of [0.0005, 0.0007, 0.3, 100]) seconds.observe(each);
  return metrics;
}

test("counters, gauges and histograms keep their types, and match the official protocol buffers", async () => {
  using collector = await Collector.start();
  const metrics = counted();
  const exporter = new MetricsExporter({
    url: collector.url,
    resource,
    everyMs: 60_000,
    read: () => metrics.text(),
  });
  await exporter.close(5000);
  assert.deepEqual(collector.problems, []);
  const [requests, held, seconds] = collector.metrics;
  assert.deepEqual(
    [requests?.name, requests?.sum?.isMonotonic, requests?.sum?.dataPoints[0]?.asDouble, requests?.resource],
    ["holdfast_edge_requests_total", true, 3, resource],
  );
  assert.deepEqual(valuesOf(requests?.sum?.dataPoints[0]?.attributes ?? []), {
    service: 'a "quoted"\\\nname',
    class: "2xx",
  });
  assert.deepEqual([held?.name, held?.gauge?.dataPoints[0]?.asDouble], ["holdfast_edge_held", 0]);
  const point = seconds?.histogram?.dataPoints[0];
  const counts = point?.bucketCounts?.map(Number) ?? [];
  assert.deepEqual([point?.count, counts[0], counts.at(-1)], ["4", 2, 1]);
  assert.equal(counts.length, (point?.explicitBounds?.length ?? 0) + 1);
  assert.equal(
    counts.reduce((sum, each) => sum + each, 0),
    4,
  );
});

test("an unresponsive collector blocks nothing, and gets one export at a time", async (context) => {
  context.mock.timers.enable({ apis: ["setInterval", "setTimeout"] });
  let reads = 0;
  const exporter = new MetricsExporter({
    url: "http://127.0.0.1:1",
    resource,
    everyMs: 1000,
    read: () => {
      reads++;
      return new Promise(() => undefined);
    },
  });
  context.mock.timers.tick(60_000);
  assert.equal(reads, 1);
  const closed = exporter.close(50);
  context.mock.timers.tick(50);
  await closed;
});
