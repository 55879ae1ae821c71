/** Which failures let a comparison of regions move a session. */
import assert from "node:assert/strict";
import { test } from "node:test";
import { ServiceBaseline } from "../../../../src/core/traffic/service-habits.ts";

test("connections that one restart resets are no failure of a session, but repeated losses are", () => {
  const habits = new ServiceBaseline();
  const hasFailed = [0, 10, 100_000, 100_600, 101_200].map((now) => {
    habits.recordLoss(1, now);
    return habits.hasFailed(1, now);
  });
  assert.deepEqual(hasFailed, [false, false, false, false, true]);
});
