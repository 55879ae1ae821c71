/** Writes return to a writer that failed or changed few by few, as fast as it can take them, and never for long. */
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

test("after a failure eight writes may be under way, to a new writer four", () => {
  assert.equal(limitAt(afterPrimaryFailed(1000), 1000), 8);
  assert.equal(limitAt(afterPrimaryChanged(1000), 1000), 4);
  assert.equal(limitAt(unlimited, 1000), Number.POSITIVE_INFINITY);
});

/** Each took so long, one after the other; a try may take a second. */
function afterAll(returning: WriteRamp, tooks: readonly number[], inFlight = 8): WriteRamp {
  let now = returning.since;
  let next = returning;
  for (const tookMs of tooks) {
    now += tookMs;
    next = afterWriteSucceeded(next, { now, tookMs, timeoutMs: 1000, inFlight });
  }
  return next;
}

test("each success lets one more in, until there is no limit", () => {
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

test("writes that wait for a good part of their time let in one more a round; those that nearly time out, fewer", () => {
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

test("what is halved is halved once for all that were under way, not once for each of them", () => {
  const halved = afterAll(afterAll(afterPrimaryFailed(0), [20]), [600], 40);
  const before = { now: halved.halvedAt + 10, tookMs: 600, timeoutMs: 1000, inFlight: 39 };
  assert.equal(afterWriteSucceeded(halved, before).limit, 20);
  assert.equal(afterPrimaryBusy(halved, before), halved);
});

test("a service whose writes always take long is not taken for a busy one", () => {
  assert.equal(afterAll(afterPrimaryFailed(0), [700, 800, 900]).limit, 11);
});

test("the first slow writes do not wait for one another, and time alone lets in no flood", () => {
  const returning = afterPrimaryChanged(5000);
  assert.equal(limitAt(returning, 5050), 4 * Math.SQRT2);
  assert.equal(limitAt(returning, 5100), 8);
  assert.equal(limitAt(returning, 60_000), 8);
  assert.equal(limitAt(afterPrimaryFailed(5000), 60_000), 8);
});

test("a writer that cannot keep up gets half of what was under way, from every region, and never fewer than eight", () => {
  const failed = afterPrimaryFailed(0);
  const busy = (inFlight: number) =>
    afterPrimaryBusy(failed, { now: 1000, tookMs: 900, timeoutMs: 1000, inFlight });
  assert.equal(limitAt(busy(61), 1000), 30);
  assert.equal(limitAt(busy(3), 1000), 8);
  assert.equal(prefersPrimaryRegion(failed), true);
  assert.equal(prefersPrimaryRegion(busy(3)), false);
});

test("a writer that fails again begins anew, and a clock that stands before the change lets in no less", () => {
  assert.equal(limitAt(afterPrimaryFailed(9000), 9000), 8);
  assert.equal(limitAt(afterPrimaryChanged(9000), 8000), 4);
});
