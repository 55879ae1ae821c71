/** What a host reports about its copy of following state. */
import assert from "node:assert/strict";
import { test } from "node:test";
import * as fc from "fast-check";
import {
  copyDiagnostics,
  newHistory,
  problemOf,
  withObservation,
} from "../../../src/features/singletons/decisions/copy-health.ts";
import { parseStatus, unobserved } from "../../../src/runtime/status-output.ts";

const spec = { name: "uploads", maxLagMs: 30_000, syncTimeoutMs: 20_000 };
const replica = (lagSeconds: number | null, more = {}) =>
  parseStatus(JSON.stringify({ role: "replica", lagSeconds, ...more }));

/** Observes every 2 s, and reports at the time of the last observation. */
function report(
  observations: readonly ReturnType<typeof replica>[],
  { isPrimary = false, hasPrimary = true, laterMs = 0 } = {},
) {
  let [history, now] = [newHistory(0), 0];
  for (const seen of observations) {
    now += 2000;
    history = withObservation(history, seen, {
      problem: problemOf(seen, isPrimary ? "primary" : "replica"),
      startedAt: now,
      now,
    });
  }
  return copyDiagnostics(spec, history, {
    isPrimary,
    primaryLostAt: hasPrimary ? null : now,
    now: now + laterMs,
  });
}
const summary = (...args: Parameters<typeof report>) =>
  report(...args).map(({ code, urgency, lagMs }) => [code, urgency, lagMs])[0];
const times = <T>(count: number, value: T) => Array.from({ length: count }, () => value);

test("the bound of a copy that is renewed every 6 s does not change between rounds", () => {
  const rounds = times(20, [1, 3, 5])
    .flat()
    .map((lag) => replica(lag));
  const bounds = new Set(rounds.slice(3).map((_, index) => summary(rounds.slice(0, index + 4))?.join()));
  assert.deepEqual([...bounds], ["healthy,,10000"]);
});

test("the bound is never below the age of the last complete copy", async () => {
  const lag = fc.option(fc.integer({ min: 0, max: 5000 }));
  await fc.assert(
    fc.property(
      fc.array(lag, { minLength: 1, maxLength: 30 }),
      fc.integer({ min: 0, max: 100_000 }),
      (lags, laterMs) => {
        const last = lags.findLastIndex((one) => one !== null);
        const lagMs = report(
          lags.map((one) => replica(one)),
          { laterMs },
        )[0]?.lagMs;
        if (last < 0) return lagMs === undefined;
        return (lags[last] ?? 0) * 1000 + (lags.length - 1 - last) * 2000 + laterMs <= (lagMs ?? -1);
      },
    ),
  );
});

test("a short trouble raises no alert, and one that lasts does", () => {
  assert.deepEqual(summary([replica(0), ...times(3, replica(null))]), ["healthy", null, 10_000]);
  assert.deepEqual(summary([replica(0), ...times(9, replica(null))]), ["failing", "look", 20_000]);
  assert.deepEqual(summary(times(3, replica(null))), ["starting", null, undefined]);
  assert.deepEqual(summary(times(9, replica(0, { problem: "wrong password" })))?.[0], "failing");
  assert.deepEqual(summary([], { laterMs: 20_000 }), ["failing", "look", undefined]);
  assert.deepEqual(summary([replica(40)]), ["behind", "look", 45_000]);
});

test("a copy that was down, or has another role, may be empty, so its lag is unknown", () => {
  for (const seen of [unobserved("down", "exit code 1"), parseStatus('{"role":"fenced"}')])
    assert.equal(report([replica(0), seen, replica(null)])[0]?.lagMs, undefined);
});

test("the primary's copy pages, and no copy alerts while there is no primary", () => {
  const down = times(9, unobserved("down", "exit code 1"));
  assert.deepEqual(summary(down, { isPrimary: true }), ["failing", "page", undefined]);
  assert.deepEqual(summary(down, { hasPrimary: false }), ["failing", null, undefined]);
});

test("data that was set aside is a warning of its own, and the copy stays healthy", () => {
  const found = report([replica(0, { setAside: "/var/lib/shop/set-aside" })]);
  assert.deepEqual(
    found.map(({ key, urgency }) => [key, urgency]),
    [
      ["state-copy-uploads", null],
      ["state-set-aside-uploads", "look"],
    ],
  );
});

test("the bound does not grow while a failover waits for an approval", () => {
  assert.equal(report([replica(7)], { hasPrimary: false, laterMs: 600_000 })[0]?.lagMs, 10_000);
});
