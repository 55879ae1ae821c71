/** After a primary fails or changes, concurrent writes ramp up as fast as it can handle them. */

import assert from "node:assert/strict";
import { test } from "node:test";
import { UsualLatency } from "../../../src/core/traffic/usual-latency.ts";
import {
  afterPrimaryBusy,
  afterPrimaryChanged,
  afterPrimaryFailed,
  afterWriteSucceeded,
  limitAt,
  prefersPrimaryRegion,
  unlimited,
  type WriteRamp,
} from "../../../src/core/traffic/write-ramp.ts";

test("the ramp starts at eight writes after a failure, and at four for a new primary", () => {
  assert.equal(limitAt(afterPrimaryFailed(1000), 1000), 8);
  assert.equal(limitAt(afterPrimaryChanged(1000), 1000), 4);
  assert.equal(limitAt(unlimited, 1000), Number.POSITIVE_INFINITY);
});

/** Completes writes with this latency, in sequence. An attempt times out after one second. */
function afterAll(returning: WriteRamp, tooks: readonly number[], inFlight = 8): WriteRamp {
  let now = returning.since;
  let next = returning;
  for (const tookMs of tooks) {
    now += tookMs;
    next = afterWriteSucceeded(next, { now, tookMs, timeoutMs: 1000, inFlight });
  }
  return next;
}

test("each successful write raises the limit by one, until the limit is removed", () => {
  const returning = afterAll(afterPrimaryChanged(0), [20]);
  assert.equal(limitAt(returning, 0), 5);
  assert.equal(
    afterAll(
      returning,
      Array.from({ length: 508 }, () => 20),
    ),
    unlimited,
  );
  assert.equal(afterAll(unlimited, [999]), unlimited);
});

test("slow writes raise the limit by one per round, and writes near their timeout lower it", () => {
  const eight = afterAll(afterPrimaryFailed(0), [20]);
  assert.equal(eight.limit, 9);
  assert.equal(afterAll(eight, [200]).limit, 10);
  const round = afterAll(
    eight,
    Array.from({ length: 9 }, () => 300),
  );
  assert.ok(9.9 < round.limit && round.limit < 10, `${round.limit}`);
  assert.equal(afterAll(eight, [600], 40).limit, 20);
});

test("the limit is halved once for all writes in flight, not once for each", () => {
  const halved = afterAll(afterAll(afterPrimaryFailed(0), [20]), [600], 40);
  const before = { now: halved.halvedAt + 10, tookMs: 600, timeoutMs: 1000, inFlight: 39 };
  assert.equal(afterWriteSucceeded(halved, before).limit, 20);
  assert.equal(afterPrimaryBusy(halved, before), halved);
});

test("a service whose writes are always slow is not treated as overloaded", () => {
  assert.equal(afterAll(afterPrimaryFailed(0), [700, 800, 900]).limit, 11);
});

test("time alone raises the initial limit, but only to eight", () => {
  const returning = afterPrimaryChanged(5000);
  assert.equal(limitAt(returning, 5050), 4 * Math.SQRT2);
  assert.equal(limitAt(returning, 5100), 8);
  assert.equal(limitAt(returning, 30_000), 8);
  assert.equal(limitAt(afterPrimaryFailed(5000), 30_000), 8);
});

test("an overloaded primary's limit is half of the writes in flight, from any region, and at least eight", () => {
  const failed = afterPrimaryFailed(0);
  const busy = (inFlight: number) =>
    afterPrimaryBusy(failed, { now: 1000, tookMs: 900, timeoutMs: 1000, inFlight });
  assert.equal(limitAt(busy(61), 1000), 30);
  assert.equal(limitAt(busy(3), 1000), 8);
  assert.equal(prefersPrimaryRegion(failed), true);
  assert.equal(prefersPrimaryRegion(busy(3)), false);
});

test("another failure restarts the ramp, and an earlier clock reading does not lower the limit", () => {
  assert.equal(limitAt(afterPrimaryFailed(9000), 9000), 8);
  assert.equal(limitAt(afterPrimaryChanged(9000), 8000), 4);
});

test("writes that are as slow as usual raise the limit, although others are fast", () => {
  const usual = new UsualLatency();
  for (let now = 0; now < 20_000; now += 25) usual.add(now % 250 === 0 ? 20 : 1200, now);
  for (let now = 20_000; now < 22_000; now++) usual.add(9000, now);
  assert.equal(usual.ms, 1200, "a brief stall is not usual");
  const ramp = afterAll(afterPrimaryFailed(0), [20]);
  const write = { now: 5000, timeoutMs: 2000, inFlight: 9, usualMs: usual.ms };
  assert.deepEqual(
    [1200, 3000].map((tookMs) => afterWriteSucceeded(ramp, { ...write, tookMs }).limit),
    [10, 8],
  );
});

test("after 30 s the limit is lifted in steps whatever the latency, and a busy primary can set a new one", () => {
  const ramp = afterAll(afterPrimaryFailed(0), [20, 900]);
  assert.deepEqual(
    [30_000, 32_000, 34_000, 43_000].map((now) => limitAt(ramp, now)),
    [8, 16, 32, Number.POSITIVE_INFINITY],
  );
  const write = { now: 43_000, tookMs: 900, timeoutMs: 1000, inFlight: 40 };
  assert.equal(afterWriteSucceeded(ramp, write), unlimited);
  for (const before of [ramp, unlimited]) assert.equal(limitAt(afterPrimaryBusy(before, write), 44_000), 20);
});
