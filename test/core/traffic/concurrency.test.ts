/** Adaptive concurrency limits of an upstream, and admission by priority. */
import assert from "node:assert/strict";
import { test } from "node:test";
import {
  afterFailover,
  afterResponse,
  type ConcurrencyLimit,
  concurrencyRules,
  initialLimit,
  isWithinLimit,
} from "../../../src/core/traffic/concurrency.ts";
import { serve } from "./pool.ts";

const twentyMs = { workers: 16, serviceMs: () => 20 };
/** A quarter of that upstream's capacity without queueing, which is 800 requests a second. */
const lightLoad = { fromMs: 0, forMs: 5000, perSecond: 200, priority: "standard" } as const;

test("an idle upstream's limit is unchanged, and a fast, busy upstream's limit grows with demand", () => {
  assert.equal(serve(initialLimit, twentyMs, lightLoad).limit.limit, initialLimit.limit);
  const busy = serve(
    initialLimit,
    { workers: 1000, serviceMs: () => 20 },
    { ...lightLoad, perSecond: 10_000, forMs: 10_000 },
  );
  assert.ok(200 < busy.limit.limit && busy.limit.limit < 500, `${busy.limit.limit}`);
  assert.equal(busy.longestMs, 20);
});

test("ten minutes of overload do not raise the baseline: responses stay fast, and the upstream stays busy", () => {
  const before = serve(initialLimit, twentyMs, lightLoad);
  for (const priority of ["sheddable", "critical"] as const) {
    const load = { fromMs: 5000, forMs: 600_000, perSecond: 2400, priority };
    const after = serve(before.limit, twentyMs, load);
    assert.ok(after.longestMs <= 80, `${priority}: ${after.longestMs} ms`);
    assert.ok(0.97 * 800 * 600 <= after.answered, `${priority}: ${after.answered} answers`);
  }
});

test("at three times the capacity, higher priorities are admitted and the upstream stays busy", () => {
  const before = serve(initialLimit, twentyMs, lightLoad);
  // 0.4 of the capacity critical, 0.4 standard, and 2.2 sheddable.
  const priority = (n: number) => (n % 15 < 2 ? "critical" : n % 15 < 4 ? "standard" : "sheddable");
  const after = serve(before.limit, twentyMs, { fromMs: 5000, forMs: 120_000, perSecond: 2400, priority });
  // At the limit, an edge holds all but sheddable requests for some milliseconds.
  assert.ok(after.refusedBy.critical <= 0.003 * 320 * 120, `critical: ${after.refusedBy.critical}`);
  assert.ok(after.refusedBy.standard <= 0.02 * 320 * 120, `standard: ${after.refusedBy.standard}`);
  assert.ok(0.97 * 800 * 120 <= after.answered, `${after.answered} answers`);
  assert.ok(after.longestMs <= 80, `${after.longestMs} ms`);
});

test("briefly lowering the limit corrects a baseline latency that was learned during an overload", () => {
  const load = { fromMs: 0, forMs: 60_000, perSecond: 2400, priority: "critical" as const };
  assert.ok(serve(initialLimit, twentyMs, load).longestMs <= 80);
  const jammed = { ...initialLimit, limit: 512, baselineMs: 640, baselineWindows: 100 };
  const after = serve(jammed, twentyMs, load);
  assert.ok(after.longestMs <= 80, `${after.longestMs} ms, usual ${after.limit.baselineMs}`);
});

test("an upstream with a few slow workers keeps responding, because requests do not queue past the clients' timeout", () => {
  // Two sessions to a database whose commits slow down from 5 ms to 300 ms.
  const quick = { workers: 2, serviceMs: () => 5 };
  const before = serve(initialLimit, quick, { ...lightLoad, perSecond: 40 });
  const slow = { workers: 2, serviceMs: () => 300 };
  const load = { ...lightLoad, fromMs: 5000, perSecond: 40, patienceMs: 1000 };
  const first = serve(before.limit, slow, { ...load, forMs: 5000 });
  const after = serve(first.limit, slow, { ...load, fromMs: 10_000, forMs: 20_000 });
  const capacity = (20 * 2) / 0.3;
  assert.ok(0.8 * capacity <= after.answered, `${after.answered} of ${capacity}`);
  const again = serve(after.limit, quick, { ...lightLoad, fromMs: 30_000, perSecond: 300, forMs: 4000 });
  assert.ok(again.refused <= 0.25 * 1200, `quick again: ${again.refused} of 1200 refused`);
});

test("the limit recovers for a service that became slower without losing concurrency", () => {
  const before = serve(initialLimit, { workers: 1000, serviceMs: () => 20 }, lightLoad);
  const slower = { workers: 1000, serviceMs: () => 200 };
  // 200 requests are always in flight.
  const load = { ...lightLoad, fromMs: 5000, perSecond: 1000 };
  const after = serve(before.limit, slower, { ...load, forMs: 30_000 });
  const later = serve(after.limit, slower, { ...load, fromMs: 35_000, forMs: 10_000 });
  assert.equal(later.refused, 0, `limit ${after.limit.limit}`);
});

test("response times that naturally vary a hundredfold are not mistaken for queueing", () => {
  const mixed = { workers: 1000, serviceMs: (n: number) => (n % 2 === 0 ? 1 : 100) };
  const load = { ...lightLoad, perSecond: 2000 };
  const before = serve(initialLimit, mixed, load);
  const grown = serve(before.limit, mixed, { ...load, fromMs: 5000, forMs: 10_000 });
  const after = serve(grown.limit, mixed, { ...load, fromMs: 15_000, forMs: 20_000 });
  assert.equal(after.refused, 0, `limit ${after.limit.limit}, usual ${after.limit.baselineMs}`);
});

test("a fast upstream with 64 concurrent requests is not throttled by a few extra milliseconds", () => {
  let limit: ConcurrencyLimit = { ...initialLimit, baselineMs: 0.3, baselineWindows: 100 };
  for (let n = 0; n < 20_000; n++)
    limit = afterResponse(limit, { now: n / 20, tookMs: 2, inFlight: 64, dropped: false }, concurrencyRules);
  assert.ok(128 <= limit.limit, `${limit.limit}`);
});

test("the limit stays within its bounds for any responses", () => {
  let limit = initialLimit;
  for (let n = 0; n < 1000; n++)
    limit = afterResponse(limit, { now: n, tookMs: 1, inFlight: 1, dropped: true }, concurrencyRules);
  assert.equal(limit.limit, concurrencyRules.least);
  for (let n = 0; n < 200_000; n++)
    limit = afterResponse(limit, { now: n, tookMs: 0, inFlight: 1000, dropped: false }, concurrencyRules);
  assert.equal(limit.limit, concurrencyRules.most);
});

test("the baseline latency recovers after an overload", () => {
  const after = serve({ ...initialLimit, baselineMs: 2000, baselineWindows: 100 }, twentyMs, lightLoad);
  assert.ok(after.limit.baselineMs < 25, `${after.limit.baselineMs}`);
});

test("sheddable requests leave headroom for standard ones, and standard requests for critical ones", () => {
  const rows = [
    [69, "sheddable", true],
    [70, "sheddable", false],
    [89, "standard", true],
    [90, "standard", false],
    [99, "critical", true],
    [100, "critical", false],
  ] as const;
  for (const [inFlight, priority, expected] of rows)
    assert.equal(isWithinLimit(100, inFlight, priority), expected);
  assert.equal(isWithinLimit(1, 0, "sheddable"), true);
});

test("a failover raises a limit that its outage has shrunk, within the configured maximum", () => {
  const after = (limit: number, most: number) =>
    afterFailover({ ...initialLimit, limit }, { ...concurrencyRules, most }).limit;
  assert.deepEqual([after(3, 512), after(40, 512), after(3, 8)], [16, 40, 8]);
});
