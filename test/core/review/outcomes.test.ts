/** Burn rates, error budgets and the impact of incidents, on simulated traffic. */
import assert from "node:assert/strict";
import { test } from "node:test";
import { noOutcomes } from "../../../src/core/model/review/outcomes.ts";
import { dayMs, minuteMs } from "../../../src/core/review/outcomes/buckets.ts";
import { impactOf } from "../../../src/core/review/outcomes/impact.ts";
import { emptyLedger } from "../../../src/core/review/outcomes/ledger.ts";
import { OutcomeTracker, type TrackedSubject } from "../../../src/core/review/outcomes/tracker.ts";

interface Step {
  readonly served?: number;
  readonly failed?: number;
  readonly slow?: number;
  readonly waiting?: number;
  readonly hasPrimary?: boolean;
}

const stepMs = 15_000;

function simulate(objectives: Partial<TrackedSubject["objectives"]> = {}) {
  const subject = {
    kind: "http",
    name: "web",
    dataStores: ["db"],
    objectives: { availability: 0.999, rtoMs: 30_000, ...objectives },
  } as const;
  const tracker = new OutcomeTracker(subject, emptyLedger());
  const counters = { ...subject, ...noOutcomes, waiting: 0, oneClientErrors: 0, slowerThan: [0] };
  const now = { at: 0, wall: 1000 * dayMs };
  /** Returns the time until the first page, or null. */
  const run = (forMs: number, stepAt: (index: number) => Step): number | null => {
    let pagedAfterMs: number | null = null;
    for (let index = 0; index * stepMs < forMs; index++) {
      const { served = 0, failed = 0, slow = 0, waiting = 0, hasPrimary = true } = stepAt(index);
      now.at += stepMs;
      now.wall += stepMs;
      counters.served += served;
      counters.failed += failed;
      counters.waiting = waiting;
      counters.slowerThan[0] = (counters.slowerThan[0] ?? 0) + slow;
      if (!hasPrimary)
        tracker.followPrimaries([{ name: "db", epoch: 1, primary: null, phase: "vacant" }], now);
      tracker.add({ edge: "edge", boot: "a", uptimeMs: now.at, counters: [] }, "west", counters, now);
      if (now.at % minuteMs === 0) tracker.evaluateBudget(now.wall);
      const { regions, burns } = tracker.view(now);
      if (
        regions.some(({ failing }) => failing?.level === "outage") ||
        burns.some(({ isUrgent }) => isUrgent)
      )
        pagedAfterMs ??= (index + 1) * stepMs;
    }
    return pagedAfterMs;
  };
  return { tracker, now, run, view: () => tracker.view(now) };
}

const healthy = () => ({ served: 1000 });
const onceAMinute = (step: Step) => (index: number) => (index % 4 === 0 ? step : {});

test("a week with errors at half the budget pages no one, at 1 request a minute or 1,000 a second", () => {
  let seed = 123_456_789;
  const random = () => {
    seed = (seed * 48_271) % 2_147_483_647;
    return seed / 2_147_483_647;
  };
  for (const requestsAt of [(index: number) => Number(index % 4 === 0), () => stepMs]) {
    const { run, view } = simulate();
    const gap = () => Math.ceil(Math.log(random()) / Math.log(1 - 0.0005));
    let untilError = gap();
    const pagedAfterMs = run(7 * dayMs, (index) => {
      let failed = 0;
      for (untilError -= requestsAt(index); untilError <= 0; untilError += gap()) failed++;
      return { served: requestsAt(index) - failed, failed };
    });
    assert.equal(pagedAfterMs, null);
    // Half of the budget of 7 days in 30.
    assert.ok(Math.abs(Number(view().budgetLeft) - (1 - 3.5 / 30)) < 0.1, String(view().budgetLeft));
  }
});

test("a total outage pages within a minute, whether requests fail or hang", () => {
  for (const step of [
    () => ({ failed: 1000 }),
    () => ({ failed: 1 }),
    (index: number) => ({ waiting: 20 + index }),
  ]) {
    const { run } = simulate();
    run(60 * minuteMs, healthy);
    assert.notEqual(run(minuteMs, step), null);
    run(stepMs, healthy);
    assert.equal(run(30 * minuteMs, healthy), null);
  }
});

test("on a quiet service one failed request does not page, and three in a row do", () => {
  const { run, view } = simulate({ availability: 0.9999 });
  assert.equal(run(minuteMs, onceAMinute({ failed: 1 })), null);
  assert.equal(run(60 * minuteMs, onceAMinute({ served: 1 })), null);
  assert.notEqual(run(3 * minuteMs, onceAMinute({ failed: 1 })), null);
  assert.equal(view().regions[0]?.failing?.level, "outage");
});

test("a failover pages only if it exceeds the recovery time objective, and uses budget either way", () => {
  for (const [rtoMs, isPaged] of [
    [300_000, false],
    [30_000, true],
  ] as const) {
    const { run, view } = simulate({ availability: 0.9999, rtoMs });
    run(60 * minuteMs, healthy);
    const pagedAfterMs = run(60 * minuteMs, (index) =>
      index < 16 ? { failed: 1000, hasPrimary: false } : healthy(),
    );
    assert.equal(pagedAfterMs !== null, isPaged);
    // 240 s of the 259 s that 99.99 % allows.
    assert.equal(view().budgetLeft?.toFixed(1), "0.1");
  }
});

test("3 % of errors page after half an hour, and the incident counts them from their start", () => {
  const { run, view, tracker, now } = simulate();
  run(360 * minuteMs, healthy);
  assert.equal(
    run(30 * minuteMs, () => ({ served: 970, failed: 30 })),
    29 * minuteMs,
  );
  assert.equal(view().burns[0]?.window, "1h");
  assert.equal(impactOf([tracker], { from: now.wall, to: now.wall }, now.wall)?.http.failed, 3600);
  run(5 * minuteMs, healthy);
  assert.equal(run(30 * minuteMs, healthy), null);
});

test("slow responses page only with a latency objective", () => {
  const slow = () => ({ served: 1000, slow: 500 });
  assert.equal(simulate().run(5 * minuteMs, slow), null);
  const { run, view } = simulate({ latency: { withinMs: 1, share: 0.99 } });
  assert.notEqual(run(5 * minuteMs, slow), null);
  assert.equal(view().burns[0]?.objective, "latency");
});

test("on a quiet service, a single failure shortly after a burst of failures does not page", () => {
  const steps: Record<number, Step> = { 0: { failed: 10, served: 20 }, 32: { failed: 1 } };
  assert.equal(
    simulate().run(10 * minuteMs, (index) => steps[index] ?? {}),
    null,
  );
});

test("a low-traffic region whose requests all fail pages, unless other regions serve far more", () => {
  for (const elsewhere of [0, 1000]) {
    const { run, tracker, now } = simulate();
    const pagedAfterMs = run(60 * minuteMs, (index) => {
      const at = { at: now.at + stepMs, wall: now.wall + stepMs };
      const counters = {
        ...tracker.subject,
        ...noOutcomes,
        served: elsewhere * index,
        waiting: 0,
        oneClientErrors: 0,
        slowerThan: [],
      };
      tracker.add({ edge: "busy", boot: "a", uptimeMs: at.at, counters: [] }, "east", counters, at);
      return { failed: Number(index % 80 === 0) };
    });
    assert.equal(pagedAfterMs === null, 0 < elsewhere);
  }
});
