/** When lost connections count as a session's failure, which allows trying that session in another region. */
import assert from "node:assert/strict";
import { test } from "node:test";
import { ServiceBaseline } from "../../../../src/core/traffic/service-habits.ts";

test("connection resets from one restart do not mark a session as failed, but repeated resets do", () => {
  const habits = new ServiceBaseline();
  const hasFailed = [0, 10, 100_000, 100_600, 101_200].map((now) => {
    habits.recordLoss(1, now);
    return habits.hasFailed(1, now);
  });
  assert.deepEqual(hasFailed, [false, false, false, false, true]);
});
