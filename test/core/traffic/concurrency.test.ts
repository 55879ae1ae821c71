/** Adaptive concurrency limits of an upstream, and admission by priority. */
import assert from "node:assert/strict";
import { test } from "node:test";
import { ConcurrencyLimit, concurrencyRules } from "../../../src/core/traffic/admission/concurrency.ts";
import { newLimit, respond, serve, usualMsOf } from "./pool.ts";

const twentyMs = { workers: 16, serviceMs: () => 20 };
/** A quarter of that upstream's capacity without queueing, which is 800 requests a second. */
const lightLoad = { fromMs: 0, forMs: 5000, perSecond: 200, priority: "standard" } as const;

/** A limit after requests that took 1 ms alone have each waited 100 ms for every other one. */
function shrunk(most: number): ConcurrencyLimit {
  const limit = new ConcurrencyLimit({ ...concurrencyRules, most });
  for (let n = 0; n < 100; n++) respond(limit, n * 10, 1, 1);
  for (let n = 10; n < 400 && concurrencyRules.least < limit.limit; n++)
    respond(limit, n * 100, 100 * limit.limit, limit.limit);
  return limit;
}

test("an idle upstream's limit is unchanged, and a fast, busy upstream's limit grows with demand", () => {
  assert.equal(serve(newLimit(), twentyMs, lightLoad).limit.limit, 64);
  const busy = serve(
    newLimit(),
    { workers: 1000, serviceMs: () => 20 },
    { ...lightLoad, perSecond: 10_000, forMs: 10_000 },
  );
  assert.ok(200 < busy.limit.limit && busy.limit.limit < 500, `${busy.limit.limit}`);
  assert.equal(busy.longestMs, 20);
});

test("ten minutes of overload do not raise the baseline: responses stay fast, and the upstream stays busy", () => {
  for (const priority of ["sheddable", "critical"] as const) {
    const before = serve(newLimit(), twentyMs, lightLoad);
    const load = { fromMs: 5000, forMs: 600_000, perSecond: 2400, priority };
    const after = serve(before.limit, twentyMs, load);
    assert.ok(after.longestMs <= 80, `${priority}: ${after.longestMs} ms`);
    assert.ok(0.97 * 800 * 600 <= after.answered, `${priority}: ${after.answered} answers`);
  }
});

test("at three times the capacity, higher priorities are admitted and the upstream stays busy", () => {
  const before = serve(newLimit(), twentyMs, lightLoad);
  // 0.4 of the capacity critical, 0.4 standard, and 2.2 sheddable.
  const priority = (n: number) => (n % 15 < 2 ? "critical" : n % 15 < 4 ? "standard" : "sheddable");
  // With equal times the workers would finish in bursts.
  const varied = { ...twentyMs, serviceMs: (n: number) => 15 + ((7 * n) % 11) };
  const after = serve(before.limit, varied, { fromMs: 5000, forMs: 120_000, perSecond: 2400, priority });
  // At the limit, an edge holds all but sheddable requests for some milliseconds.
  assert.ok(after.refusedBy.critical <= 0.003 * 320 * 120, `critical: ${after.refusedBy.critical}`);
  assert.ok(after.refusedBy.standard <= 0.02 * 320 * 120, `standard: ${after.refusedBy.standard}`);
  assert.ok(0.97 * 800 * 120 <= after.answered, `${after.answered} answers`);
  assert.ok(after.longestMs <= 80, `${after.longestMs} ms`);
});

test("an edge that starts during an overload does not take the queue for the usual latency", () => {
  const load = { fromMs: 0, forMs: 60_000, perSecond: 2400, priority: "critical" as const };
  const after = serve(newLimit(), twentyMs, load);
  assert.ok(after.longestMs <= 80, `${after.longestMs} ms, usual ${usualMsOf(after.limit)}`);
});

test("a usual latency that includes a queue is corrected once clients give up", () => {
  const jammed = newLimit();
  for (let n = 0; n < 200; n++) respond(jammed, n * 10, 3000, 8);
  const slow = { workers: 2, serviceMs: () => 100 };
  const load = { ...lightLoad, fromMs: 2000, perSecond: 60, patienceMs: 1000, forMs: 20_000 };
  const after = serve(serve(jammed, slow, load).limit, slow, { ...load, fromMs: 22_000 });
  assert.ok(0.9 * 20 * 20 <= after.answered, `${after.answered} answers, usual ${usualMsOf(jammed)}`);
});

test("an upstream with a few slow workers keeps responding, because requests do not queue past the clients' timeout", () => {
  // Two sessions to a database whose commits slow down from 5 ms to 300 ms.
  const quick = { workers: 2, serviceMs: () => 5 };
  const before = serve(newLimit(), quick, { ...lightLoad, perSecond: 40 });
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
  const before = serve(newLimit(), { workers: 1000, serviceMs: () => 20 }, lightLoad);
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
  const before = serve(newLimit(), mixed, load);
  const grown = serve(before.limit, mixed, { ...load, fromMs: 5000, forMs: 10_000 });
  const after = serve(grown.limit, mixed, { ...load, fromMs: 15_000, forMs: 20_000 });
  assert.equal(after.refused, 0, `limit ${after.limit.limit}, usual ${usualMsOf(after.limit)}`);
});

test("a fast upstream with 64 concurrent requests is not throttled by a few extra milliseconds", () => {
  const limit = newLimit();
  for (let n = 0; n < 20_000; n++) respond(limit, n / 20, n < 5000 ? 0.3 : 2, n < 5000 ? 1 : 64);
  assert.ok(128 <= limit.limit, `${limit.limit}`);
});

test("the limit stays within its bounds for any responses", () => {
  const limit = shrunk(concurrencyRules.most);
  assert.equal(limit.limit, concurrencyRules.least);
  for (let n = 0; n < 200_000; n++) respond(limit, 50_000 + n, 0, 1000);
  assert.equal(limit.limit, concurrencyRules.most);
});

test("the usual latency follows a service that has become faster", () => {
  const limit = newLimit();
  for (let n = 0; n < 100; n++) respond(limit, 0, 2000, 1);
  serve(limit, twentyMs, lightLoad);
  assert.ok(usualMsOf(limit) < 30, `${usualMsOf(limit)}`);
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
  const fixed = (limit: number) => new ConcurrencyLimit({ least: limit, most: limit });
  for (const [load, priority, expected] of rows) assert.equal(fixed(100).admits(load, priority, 0), expected);
  assert.equal(fixed(1).admits(0, "sheddable", 0), true);
});

test("a failover raises a limit that its outage has shrunk, within the configured maximum", () => {
  const after = (limit: ConcurrencyLimit) => {
    limit.primaryChanged();
    return limit.limit;
  };
  assert.deepEqual([shrunk(512), newLimit(), shrunk(8)].map(after), [16, 64, 8]);
});

test("within two seconds a backlog occupies all workers of a service, and then leaves it only a short queue", () => {
  for (const workers of [10, 35, 300]) {
    const limit = newLimit();
    for (let n = 0; n < 100; n++) respond(limit, n * 10 - 1000, 100, 1);
    for (let now = 0; now < 8000; now += 100 / Math.min(workers, limit.limit)) {
      const load = Math.floor(0.9 * limit.limit);
      const tookMs = 100 * Math.max(1, load / workers);
      if (2000 < now) assert.ok(workers <= load && tookMs < 500, `${workers} workers: ${load} at ${now} ms`);
      respond(limit, now, tookMs, load, true);
    }
  }
});
