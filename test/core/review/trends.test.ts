/** Monthly trends: each incident counts once, and small samples are shown as such. */
import assert from "node:assert/strict";
import { test } from "node:test";
import type { AlertRecord } from "../../../src/core/model/notification.ts";
import type { DrillRecord } from "../../../src/core/model/review/drill.ts";
import { emptyTimeline, type IncidentRecord } from "../../../src/core/review/incident.ts";
import {
  changesDuring,
  describeBudget,
  describeSpread,
  type TrendFacts,
  trendsOf,
} from "../../../src/core/review/trends.ts";

const now = Date.UTC(2026, 11, 22);
const monthOf = (at: number) => new Date(at).toISOString().slice(0, 7);
const nothing: TrendFacts = { incidents: [], evidence: [], drills: [], availabilities: [], now, monthOf };

function failover(impactAt: number, writableMs: number, kind: IncidentRecord["kind"] = "failover") {
  const chronicle = { ...emptyTimeline, t1Detected: 900, t5Writable: writableMs };
  return { id: `orders-${impactAt}`, kind, impactAt, chronicle } as unknown as IncidentRecord;
}

function alarm(openedAt: number): AlertRecord {
  return {
    schema: 1,
    id: `alarm-${openedAt}`,
    openedAt,
    conditions: {
      "region-silent/west": { urgency: "page", text: "", since: openedAt, until: openedAt + 600_000 },
    },
    acknowledged: { by: "on-call", at: openedAt + 60_000 },
    closedAt: openedAt + 700_000,
    told: {},
  };
}

const drill = (at: number, outcome: DrillRecord["outcome"], recoveredMs: number) =>
  ({ id: `drill-${at}`, at, outcome, recoveredMs, detectedMs: null }) as DrillRecord;

test("an alert, its evidence from two regions, and its failover count as one incident", () => {
  const at = now - 3_600_000;
  const seen = (region: string, failed: number) =>
    ({ region, alarm: alarm(at), requests: { answered: 100, failed, held: 0 } }) as never;
  const { months } = trendsOf({
    ...nothing,
    incidents: [failover(at - 3000, 2000), failover(at - 9_000_000, 4000, "switchover")],
    evidence: [seen("east", 2), seen("north", 3)],
    availabilities: [0.99, 0.999],
  });
  assert.equal(months.length, 1);
  const incidents = months[0]?.incidents;
  assert.deepEqual([incidents?.count, incidents?.failedRequests, incidents?.hurtMs], [1, 5, 2000]);
  assert.deepEqual(incidents?.acknowledged, { of: 1, medianMs: 63_000, worstMs: 63_000 });
  // 0.1 % of 30 days are 2592 s.
  assert.equal(incidents?.budget?.toFixed(6), (2 / 2592).toFixed(6));
});

test("a failover that was failed back before an alert is a separate incident", () => {
  const at = now - 3_600_000;
  const incidents = [
    failover(at - 40_000, 5000),
    failover(at - 12_000, 500, "failback"),
    failover(at - 3000, 5000),
  ];
  assert.deepEqual(changesDuring(alarm(at), incidents, now), incidents.slice(2));
  assert.deepEqual(changesDuring(alarm(at), incidents.toSpliced(1, 1), now), incidents.toSpliced(1, 1));
});

test("trends start at the first month with data, and exclude unproven drills", () => {
  const day = 86_400_000;
  const { months, availability } = trendsOf({
    ...nothing,
    drills: [drill(now - 60 * day, "met", 1000), drill(now, "missed", 9000), drill(now, "unproven", 1)],
  });
  assert.equal(availability, null);
  assert.deepEqual(
    months.map(({ month, drills }) => [month, drills.count, drills.missed]),
    [
      ["2026-12", 1, 1],
      ["2026-11", 0, 0],
      ["2026-10", 1, 0],
    ],
  );
  assert.deepEqual(trendsOf(nothing).months, []);
});

test("trends skip no month, on any day of the year", () => {
  for (let day = 0; day < 366; day++) {
    const at = Date.UTC(2027, 0, 1) + day * 86_400_000;
    const { months } = trendsOf({ ...nothing, now: at, drills: [drill(at - 300 * 86_400_000, "met", 1)] });
    const numbers = months.map(({ month }) => Number(month.slice(0, 4)) * 12 + Number(month.slice(5)));
    assert.deepEqual(
      numbers,
      numbers.map((_, index) => (numbers[0] ?? 0) - index),
      new Date(at).toISOString(),
    );
    assert.ok(months.at(-1)?.drills.count === 1);
  }
});

test("one duration is shown alone, two are both shown, and more are shown as the median and the worst", () => {
  const spread = (of: number) => describeSpread({ of, medianMs: 1600, worstMs: 4000 });
  assert.deepEqual(
    [describeSpread(null), spread(1), spread(2), spread(7)],
    ["", "1.6 s", "1.6 s and 4 s", "1.6 s, at worst 4 s"],
  );
  assert.deepEqual([0, 0.0001, 0.0123, 1.5].map(describeBudget), ["0 %", "< 0.1 %", "1.2 %", "150 %"]);
});

test("each outage of an alert uses error budget, and overlaps count once", () => {
  const at = now - 3_600_000;
  const stopped = { urgency: "page", text: "", since: at + 3000, until: at + 11_000 } as const;
  const { conditions, ...rest } = alarm(at);
  const reported = { ...rest, conditions: { ...conditions, "writes-stopped/orders": stopped } };
  const { months } = trendsOf({
    ...nothing,
    incidents: [failover(at, 10_000), failover(at + 60_000, 5000)],
    evidence: [{ schema: 1, region: "east", alarm: reported, changes: [], requests: null }],
  });
  assert.equal(months.at(-1)?.incidents.hurtMs, 16_000);
});

test("an outage whose alert opened late is one incident, detected at the first sign that any agent saw", () => {
  const at = now - 3_600_000;
  const since = at + 3000;
  const stopped = { urgency: "page", text: "", since, until: at + 105_000 } as const;
  const late = { ...alarm(at + 62_000), conditions: { "writes-stopped/orders": stopped } };
  const change = failover(at, 105_000);
  const chronicle = { ...change.chronicle, t1Detected: null, t3Decided: 104_000 };
  const { months } = trendsOf({
    ...nothing,
    incidents: [{ ...change, chronicle }],
    evidence: [{ region: "east", alarm: late, requests: null } as never],
  });
  const { count, hurtMs, detected } = months[0]?.incidents ?? {};
  assert.deepEqual([count, hurtMs, detected?.worstMs], [1, 105_000, 3000]);
});
