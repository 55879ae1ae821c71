/** Staleness limits for reads from a standby. */
import assert from "node:assert/strict";
import { test } from "node:test";
import {
  freshAt,
  type ObservedPosition,
  readTerms,
  recordPosition,
} from "../../../src/core/traffic/standby-lag.ts";

const received: readonly ObservedPosition[] = [
  [1000, 10],
  [2000, 20],
  [3000, 20],
  [4000, 30],
];

test("a standby is as fresh as the latest primary position that it has replayed", () => {
  for (const [replayed, expected] of [
    [9, null],
    [10, 1000],
    [19, 1000],
    [20, 3000],
    [35, 4000],
  ] as const)
    assert.equal(freshAt(received, replayed), expected, `replayed up to ${replayed}`);
});

test("without reports from its primary a standby becomes stale, even if it has replayed all of its WAL", () => {
  assert.deepEqual(readTerms(freshAt(received, 30), 10_000, 5000), { until: 14_000, leave: false });
  assert.deepEqual(readTerms(freshAt(received, 30), 10_000, 12_001), { until: 14_000, leave: true });
  assert.equal(readTerms(freshAt(received, 30), 10_000, 14_000), null);
  assert.equal(readTerms(null, 10_000, 0), null);
});

test("a duplicate position is recorded once, and old positions are dropped", () => {
  assert.equal(recordPosition(received, [4000, 30]), received);
  let track: readonly ObservedPosition[] = [];
  for (let at = 0; at < 1000; at++) track = recordPosition(track, [at, at]);
  assert.ok(track.length < 1000);
  assert.equal(freshAt(track, 5000), 999);
});
