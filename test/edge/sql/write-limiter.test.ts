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
