/** The percentile function that doctor, the lab and the benchmarks share. */
import assert from "node:assert/strict";
import { test } from "node:test";
import * as fc from "fast-check";
import { percentile } from "../../../src/core/model/primitives/percentile.ts";

test("a percentile is the measured value at the nearest rank", async () => {
  assert.equal(percentile([], 0.99), null);
  await fc.assert(
    fc.property(
      fc.array(fc.integer(), { minLength: 1 }),
      fc.double({ min: 0.01, max: 1, noNaN: true }),
      (values, share) => {
        const found = percentile(
          values.toSorted((a, b) => a - b),
          share,
        );
        assert.ok(found !== null && values.includes(found));
        assert.ok(share * values.length <= values.filter((value) => value <= found).length + 1e-9);
      },
    ),
  );
});
