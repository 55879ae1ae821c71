/** Request counters are complete, and their cardinality is bounded for any input. */
import assert from "node:assert/strict";
import { test } from "node:test";
import * as fc from "fast-check";
import { Metrics } from "../../../src/edge/telemetry/metrics.ts";
import { TrafficCounters } from "../../../src/edge/telemetry/traffic-counters.ts";

const seriesOf = (metrics: Metrics, name: string): readonly (readonly [labels: string, value: number])[] =>
  [...metrics.text().matchAll(new RegExp(`^${name}\\{(.*)\\} (\\S+)$`, "gm"))].map(([, labels, value]) => [
    labels as string,
    Number(value),
  ]);
const sumOf = (series: readonly (readonly [string, number])[]) =>
  series.reduce((sum, [, value]) => sum + value, 0);

test("COUNTER-1: no count is lost across generations, and only the newest have their own series", async () => {
  await fc.assert(
    fc.property(
      fc.array(fc.record({ newer: fc.nat(3), status: fc.constantFrom(200, 404, 500, 503) }), {
        maxLength: 60,
      }),
      (asked) => {
        const metrics = new Metrics();
        const counters = new TrafficCounters(metrics);
        let generation = 1;
        for (const { newer, status } of asked) {
          generation += newer;
          const about = { service: "shop", region: "west", class: "other", generation };
          counters.responded(about, {
            status,
            code: status === 503 ? "HOLDFAST_SHED" : "",
            seconds: 0.01,
            isLate: false,
          });
        }
        const requests = seriesOf(metrics, "holdfast_edge_requests_total");
        const errors = seriesOf(metrics, "holdfast_edge_errors_total");
        assert.equal(sumOf(requests), asked.length);
        assert.equal(sumOf(errors), asked.filter(({ status }) => 500 <= status).length);
        const generations = new Set(requests.map(([labels]) => /generation="(\w+)"/.exec(labels)?.[1]));
        assert.ok(generations.size <= 3, [...generations].join());
        if (asked.length > 0) assert.ok(generations.has(String(generation)));
      },
    ),
  );
});

test("COUNTER-2: the number of series is limited, and requests beyond the limit are still counted", () => {
  const metrics = new Metrics();
  const counters = new TrafficCounters(metrics);
  for (let index = 0; index < 6000; index++)
    counters.responded(
      { service: "shop", region: "west", class: `class-${index}`, generation: 1 },
      { status: 200, code: "", seconds: 0.01, isLate: false },
    );
  const series = seriesOf(metrics, "holdfast_edge_requests_total");
  assert.equal(sumOf(series), 6000);
  assert.equal(series.length, 5001 * 5);
  assert.equal(
    metrics.valueOf("holdfast_edge_requests_total", {
      service: "shop",
      region: "west",
      class: "beyond",
      generation: 1,
      status: "2xx",
    }),
    1000,
  );
});

test("statuses above 504 share one error series", () => {
  const metrics = new Metrics();
  const counters = new TrafficCounters(metrics);
  for (let status = 500; status < 600; status++)
    counters.responded(
      { service: "shop", region: "west", class: "other", generation: 1 },
      { status, code: "", seconds: 0.01, isLate: false },
    );
  assert.equal(seriesOf(metrics, "holdfast_edge_errors_total").length, 6);
});
