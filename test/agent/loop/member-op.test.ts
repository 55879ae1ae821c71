/** Time limits of operations on a member. */
import assert from "node:assert/strict";
import { test } from "node:test";
import { systemClock } from "../../../src/adapters/system/clock.ts";
import { withDeadline } from "../../../src/agent/loop/member-op.ts";

test("a shutdown outlasts its time limit while its checkpoint progresses, and is aborted when that stalls", async (t) => {
  t.mock.timers.enable({ apis: ["setTimeout"] });
  let now = 0;
  let abortedAt = 0;
  const { signal: never } = new AbortController();
  const checkpoints = { progress: () => String(Math.min(now, 120_000)) };
  const limits = { timeoutMs: 15_000, superseded: never, stopping: never, checkpoints };
  const outcome = withDeadline(
    { ...systemClock, now: () => now },
    { kind: "stop-in-order" },
    limits,
    (signal) => {
      signal.addEventListener("abort", () => {
        abortedAt = now;
      });
      return new Promise(() => undefined);
    },
  );
  for (now = 1000; now < 200_000; now += 1000) t.mock.timers.tick(1000);
  assert.equal(abortedAt, 135_000);
  assert.equal((await outcome).kind, "unknown");
});
