/** The estimate of the time that a member's replay needs. */
import assert from "node:assert/strict";
import { test } from "node:test";
import { delayClass, delayedFromMs } from "../../../src/core/model/database/time-to-serve.ts";
import type { MemberInspection } from "../../../src/core/model/inspection.ts";
import { observeReplay, type ReplayRate } from "../../../src/core/observe/replay.ts";

/** The estimate after `ms` of inspections. */
function leftAfter(ms: number, inspect: (at: number) => Partial<MemberInspection>): number {
  let rate: ReplayRate | undefined;
  for (let at = 0; at <= ms; at += 100)
    rate = observeReplay(rate, { state: "standby", ...inspect(at) } as MemberInspection, at);
  return Math.round(rate?.leftMs ?? 0);
}

const backlog = (replayed: number, end: number) => ({ backlog: { replayed, end } });

test("the same backlog takes as long as the measured rate says", () => {
  for (const bytesPerMs of [400, 400_000])
    assert.equal(
      leftAfter(3000, (at) => backlog(at * bytesPerMs, 3000 * bytesPerMs + 24e6)),
      24e6 / bytesPerMs,
    );
});

test("the low write rate of a standby that keeps up is not taken for its replay rate", () => {
  assert.ok(leftAfter(5000, (at) => backlog(2 * at, 2 * at + (at < 5000 ? 200 : 10e6))) < 1000);
});

test("a brief stall does not make a member delayed, and a long one does", () => {
  assert.equal(
    leftAfter(1000, () => backlog(0, 1e6)),
    delayedFromMs,
  );
  assert.ok(delayedFromMs < leftAfter(2000, () => backlog(0, 1e6)));
});

test("the time of a pause does not count, because a failover ends it", () => {
  const replay = { behindBytes: 1e6, behindMs: 0, heldBy: "a pause" };
  assert.ok(leftAfter(60_000, () => ({ ...backlog(0, 1e6), replay })) < 1000);
});

test("a crashed member is expected to recover at its last measured rate", () => {
  const crashed = { state: "stopped", ...backlog(0, 50e6) } as const;
  assert.equal(
    leftAfter(6000, (at) => (at < 4000 ? backlog(at * 1000, 50e6) : crashed)),
    50_000,
  );
});

test("only large differences between estimates change a ranking", () => {
  const classes = [0, 2900, 3100, 5900, 60_000].map((ms) => delayClass({ timeToServe: { ms, walBytes: 1 } }));
  assert.deepEqual(classes, [0, 0, 1, 1, 5]);
});

test("one slow record does not set the rate of a standby that keeps pace afterwards", () => {
  for (const backlogEveryMs of [100, 500]) {
    const leftMs = leftAfter(10_000, (at) => {
      if (at <= 4000) return backlog(at < 4000 ? 0 : 20_000, 100_000);
      const replayed = (at - 4000) * 20_000;
      return at % backlogEveryMs === 0 ? backlog(replayed, replayed + 1e6) : {};
    });
    assert.equal(leftMs, 50);
  }
});
