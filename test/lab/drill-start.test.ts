/** The wait for the first orders, before a drill injects its fault. */
import assert from "node:assert/strict";
import { test } from "node:test";
import { untilAcknowledged } from "../../src/lab/drill.ts";

/** A load whose reports are ten seconds apart. The last count repeats. */
function waitFor(counts: readonly number[]) {
  let reports = 0;
  const latest = () => ({ totals: { acknowledged: counts[reports++] ?? counts.at(-1) } });
  const done = untilAcknowledged([{ latest } as never], new AbortController().signal, () => reports * 10_000);
  return { done, reports: () => reports };
}

test("a drill waits for a slow start while orders are acknowledged", async () => {
  const { done, reports } = waitFor([0, 5, 14, 14, 14, 17, 20]);
  await done;
  assert.equal(reports(), 7);
});

test("a drill does not start if no order is acknowledged for 30 s", async () => {
  const { done, reports } = waitFor([5, 14]);
  await assert.rejects(done, /"acknowledged":14/);
  assert.equal(reports(), 6);
});
