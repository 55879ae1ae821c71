/** Collections with a size limit. */
import assert from "node:assert/strict";
import { test } from "node:test";
import { BoundedMap } from "../../src/host/bounded.ts";

test("a full map drops the key that was set longest ago", () => {
  const map = new BoundedMap<string, number>(2);
  for (const [index, key] of ["a", "b", "a", "c"].entries()) map.set(key, index);
  assert.deepEqual(Object.fromEntries(map), { a: 2, c: 3 });
});
