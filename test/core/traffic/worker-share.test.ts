/** Dividing a limit among worker processes. */
import assert from "node:assert/strict";
import { test } from "node:test";
import * as fc from "fast-check";
import { fullShare, shareOfLimit } from "../../../src/core/traffic/worker-share.ts";

test("the shares of a limit sum to it, and differ by at most 1", async () => {
  const arb = fc
    .integer({ min: 1, max: 64 })
    .chain((of) => fc.record({ of: fc.constant(of), total: fc.integer({ min: of, max: 100_000 }) }));
  await fc.assert(
    fc.property(arb, ({ of, total }) => {
      const parts = Array.from({ length: of }, (_, index) => shareOfLimit(total, { index, of }));
      assert.equal(
        parts.reduce((sum, part) => sum + part, 0),
        total,
      );
      assert.ok(Math.max(...parts) - Math.min(...parts) <= 1);
    }),
  );
});

test("every worker gets at least 1, and zero, unlimited and undivided limits are unchanged", () => {
  assert.equal(shareOfLimit(1, { index: 0, of: 4 }), 1);
  assert.equal(shareOfLimit(0, { index: 3, of: 4 }), 0);
  assert.equal(shareOfLimit(Number.POSITIVE_INFINITY, { index: 1, of: 2 }), Number.POSITIVE_INFINITY);
  assert.equal(shareOfLimit(7, fullShare), 7);
});
