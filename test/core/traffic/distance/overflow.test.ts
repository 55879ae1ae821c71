/** When users stay local because of a queue in the primary's region. */
import assert from "node:assert/strict";
import { test } from "node:test";
import { Overflow } from "../../../../src/core/traffic/distance/overflow.ts";

/** The shares of new users and of sessions, after ten responses a second for a page of 100 ms. */
function sharesAfter(seconds: number, delayAt: (now: number) => number, localMs?: number) {
  const overflow = new Overflow();
  overflow.recordForwarded("page", 100, 0);
  for (let now = 100; now <= 1000 * seconds; now += 100) {
    overflow.recordForwarded("page", 100 + delayAt(now), now);
    if (localMs) overflow.recordLocal("page", localMs, now);
  }
  return [overflow.newUserShare(1000 * seconds), Math.ceil(overflow.sessionShare(1000 * seconds))];
}

test("OVERFLOW-1: users are still sent to the primary's region if some of its responses are fast", () => {
  assert.deepEqual(
    sharesAfter(60, (now) => (now % 500 === 0 ? 0 : 30_000)),
    [0, 0],
  );
});

test("OVERFLOW-2: some new users are served locally if queueing makes the primary's region slower than the local one", () => {
  assert.deepEqual(
    sharesAfter(10, () => 300),
    [0.5, 0],
  );
  assert.deepEqual(
    sharesAfter(10, () => 800, 1500),
    [0, 0],
  );
});

test("OVERFLOW-3: sessions move for a queue that keeps growing, and not for a backlog that shrinks", () => {
  assert.deepEqual(
    sharesAfter(15, (now) => now / 2),
    [1, 1],
  );
  assert.deepEqual(
    sharesAfter(15, (now) => 20_000 - now),
    [1, 0],
  );
});

test("OVERFLOW-3: a few slow requests at a quiet edge move no session", () => {
  const overflow = new Overflow();
  overflow.recordForwarded("report", 10, 0);
  for (let count = 1; count <= 40; count++) overflow.recordForwarded("report", 12_000 + count, 3000 * count);
  assert.equal(overflow.sessionShare(120_000), 0);
});

test("OVERFLOW-2: users return within half a minute after a short queue, even at a quiet edge", () => {
  for (const everyMs of [100, 1000, 5000]) {
    const overflow = new Overflow();
    overflow.recordForwarded("page", 100, 0);
    for (let now = 500; now <= 4000; now += 500) overflow.recordForwarded("page", 2000 + now, now);
    assert.equal(overflow.newUserShare(4000), 1);
    for (let now = 4000; now < 34_000; now += everyMs) overflow.recordLocal("page", 500, now);
    assert.equal(overflow.newUserShare(34_000), 0, `a request every ${everyMs} ms`);
  }
});
