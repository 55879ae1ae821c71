/** After a primary fails or changes, concurrent writes ramp up as fast as it can handle them. */
import assert from "node:assert/strict";
import { test } from "node:test";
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
  assert.equal(limitAt(returning, 60_000), 8);
  assert.equal(limitAt(afterPrimaryFailed(5000), 60_000), 8);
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
