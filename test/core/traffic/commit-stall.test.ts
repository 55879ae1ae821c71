/** When commits count as stalled. */
import assert from "node:assert/strict";
import { test } from "node:test";
import { type CommitStall, trackCommitStall } from "../../../src/core/model/database/commit-stall.ts";

/** Returns one character for each inspection, half a second apart. */
function stalls(flushed: readonly number[], confirmed: readonly number[]): string {
  let stall: CommitStall | null = null;
  const marks = flushed.map((position, index) => {
    stall = trackCommitStall(stall, { at: 500 * index, flushed: position, confirmed: confirmed[index]! });
    return stall.isStalled ? "x" : ".";
  });
  return marks.join("");
}

test("a bulk write and a silent standby stall commits, and a steady lag of a second does not", () => {
  assert.equal(stalls([0, 9, 9, 9, 9, 9, 9, 9], [0, 1, 2, 3, 4, 5, 6, 7]), "..xxxxx.");
  assert.equal(stalls([1, 2, 2, 2], [1, 1, 1, 2]), "..x.");
  assert.equal(stalls([2, 3, 4, 5], [0, 1, 2, 3]), "....");
  assert.equal(stalls([1, 1, 1, 2], [1, 1, 1, 1]), "....");
});
