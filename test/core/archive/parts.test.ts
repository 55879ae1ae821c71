/** How the parts of a WAL segment replace one another. */
import assert from "node:assert/strict";
import { test } from "node:test";
import * as fc from "fast-check";
import { rangeToStore, withoutCovered, withoutGap } from "../../../src/core/archive/layout.ts";

const segmentBytes = 2 ** 22;
const part = (from: number, to: number) => ({ name: "", timeline: 1, from, to });
const inOrder = (parts: readonly ReturnType<typeof part>[]) =>
  parts.toSorted((a, b) => a.from - b.from || a.to - b.to);

test("for any sequence of writes to a WAL segment, a restore reads at most one part per 256 KiB plus 95 parts", async () => {
  const writeBytes = fc.oneof(
    fc.constantFrom(8, 24, 256, 8192, 2 ** 18),
    fc.integer({ min: 1, max: 2000 }).map((n) => 8 * n),
  );
  const writes = fc.array(fc.tuple(writeBytes, fc.integer({ min: 1, max: 1500 })), { maxLength: 8 });
  await fc.assert(
    fc.property(writes, (runs) => {
      const stored = [];
      let at = 0;
      for (const [bytes, count] of runs)
        for (let left = count; 0 < left && at + bytes < segmentBytes; left--) {
          const { from, to } = rangeToStore(at, at + bytes, segmentBytes);
          assert.ok(at - 2 ** 18 < from && from <= at && to === at + bytes);
          stored.push(part(from, to));
          at = to;
        }
      const kept = withoutCovered(inOrder(stored));
      assert.ok(kept.length <= Math.floor(at / 2 ** 18) + 95);
      assert.equal(withoutGap(kept, 0).at(-1)?.to ?? 0, at);
    }),
  );
});

test("a segment that is complete is stored whole", () => {
  assert.deepEqual(rangeToStore(segmentBytes + 80, 3 * segmentBytes, segmentBytes), {
    from: segmentBytes,
    to: 2 * segmentBytes,
  });
});

test("a part is dropped only if a longer retained part covers it", async () => {
  const parts = fc.array(fc.tuple(fc.nat(12), fc.integer({ min: 1, max: 6 })));
  await fc.assert(
    fc.property(parts, (ranges) => {
      const all = inOrder(ranges.map(([from, length]) => part(from, from + length)));
      const kept = withoutCovered(all);
      for (const { from, to } of all.filter((one) => !kept.includes(one)))
        assert.ok(kept.some((one) => one.from <= from && to <= one.to && to - from < one.to - one.from));
    }),
  );
});
