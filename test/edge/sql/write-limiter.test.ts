/** Which writes count towards the limit while a primary warms up. */
import assert from "node:assert/strict";
import { test } from "node:test";
import { WriteLimiter } from "../../../src/edge/sql/write-limiter.ts";
import { monotonicNow } from "../../../src/host/monotonic.ts";

test("writes that hang at the old primary do not block the first write to the new one", () => {
  const writes = new WriteLimiter();
  const hanging = { since: monotonicNow() - 500 };
  for (let count = 0; count < 8; count++) writes.began();
  writes.primaryChanged();
  assert.equal(writes.hasCapacity, true);

  // The most that the limit reaches by time alone.
  for (let count = 0; count < 8; count++) writes.began();
  assert.equal(writes.hasCapacity, false);
  writes.ended(hanging);
  assert.equal(writes.hasCapacity, false, "the end of an older one makes no room");
});

test("slow writes keep the limit low, unless they have queued behind reads", () => {
  const hasCapacityAfter = (requestsAtTarget: number) => {
    const writes = new WriteLimiter();
    writes.primaryFailed();
    for (let count = 0; count < 12; count++) writes.began();
    for (const elapsedMs of [100, 700, 700, 700, 700, 700])
      writes.succeeded({ since: monotonicNow(), elapsedMs, timeoutMs: 2000 }, requestsAtTarget);
    return writes.hasCapacity;
  };
  assert.deepEqual([12, 120].map(hasCapacityAfter), [false, true]);
});
