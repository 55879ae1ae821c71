/** The WAL that a primary retains follows the lag of its standbys. */
import assert from "node:assert/strict";
import { test } from "node:test";
import { WalDemand } from "../../../../src/adapters/postgres/replication/wal-demand.ts";

const MB = 2 ** 20;

/** The demand after each second, in which the standbys have the given lag. */
function demands(lagsMb: readonly number[]) {
  const demand = new WalDemand(60_000);
  return lagsMb.map((lagMb, second) => {
    demand.observe(lagMb * MB, 1000 * second);
    return demand.megabytes;
  });
}

test("the amount of WAL to retain stays small and constant during an hour of small, varying lag", () => {
  const lags = Array.from({ length: 3600 }, (_, second) => (second % 20 === 0 ? 50 : second % 7));
  assert.deepEqual(new Set(demands(lags)), new Set([512]));
});

test("a growing lag raises the amount of WAL to retain at once", () => {
  assert.deepEqual(demands([0, 32, 33, 700, Number.POSITIVE_INFINITY]), [
    1,
    256,
    512,
    8192,
    Number.POSITIVE_INFINITY,
  ]);
});

test("after an absent standby returns, WAL retention stays unlimited for a minute, and then follows the lag", () => {
  const seen = demands([...Array(60).fill(Number.POSITIVE_INFINITY), ...Array(61).fill(40)]);
  assert.deepEqual(seen.slice(-2), [Number.POSITIVE_INFINITY, 512]);
});
