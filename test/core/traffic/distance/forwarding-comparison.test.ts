/** Whether an edge forwards a service to a primary that is 70 ms away. */
import assert from "node:assert/strict";
import { test } from "node:test";
import { ForwardingComparison } from "../../../../src/core/traffic/distance/forwarding-comparison.ts";

/** How many of 2,000 requests, ten a second, are served locally. `queriesOf` null: a local request fails. */
function servedLocally(
  queriesOf: (request: number) => number | null,
  forwardedMs: (request: number) => number = () => 75,
): number {
  const trial = new ForwardingComparison();
  let local = 0;
  for (let request = 0; request < 2000; request++) {
    const [now, queries] = [100 * request, queriesOf(request)];
    const isSample = trial.wantsSample(now, true);
    const mode = (trial.mode === "local") === isSample ? "forwarded" : "local";
    const tookMs = mode === "local" ? 5 + 70 * (queries ?? 0) : forwardedMs(request);
    if (mode === "local") local++;
    if (isSample) {
      trial.beginSample();
      assert.ok(!trial.wantsSample(now, true));
      trial.endSample(mode, queries === null ? null : tookMs, now);
    } else trial.count(mode, tookMs, now);
  }
  return local;
}

test("a service with no or few queries stays local", () => {
  assert.equal(
    servedLocally(() => 0),
    1971,
  );
  assert.equal(
    servedLocally((request) => (request % 10 === 0 ? 3 : 0)),
    1971,
  );
});

test("one slow or failed local response ends the trial", () => {
  assert.deepEqual([servedLocally(() => 20), servedLocally(() => null)], [1, 1]);
});

test("static files do not keep slow pages local", () => {
  assert.equal(
    servedLocally((request) => (request % 100 === 99 ? 20 : 0)),
    80,
  );
});

test("forwarding resumes after the primary's region was slow during the trial", () => {
  assert.ok(
    servedLocally(
      () => 20,
      (request) => (request < 20 ? 2000 : 75),
    ) < 500,
  );
});
