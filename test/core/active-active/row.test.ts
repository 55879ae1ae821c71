/** Rows with equal versions but different values converge, and lose no value. */
import assert from "node:assert/strict";
import { test } from "node:test";
import { mergeRows, type Row } from "../../../src/core/active-active/row.ts";

const seen = [3201, 1602];
const row = (values: Row["values"]): Row => ({
  seen,
  isGone: false,
  values,
  at: {},
  shares: {},
  members: {},
});

for (const rule of ["last-writer", "last-writer-per-column"] as const)
  test(`a column with a value in only one region keeps it under the rule ${rule}`, () => {
    const [here, there] = [row({ id: "a", label: "tea" }), row({ label: null, id: "a" })];
    for (const [one, other] of [
      [here, there],
      [there, here],
    ] as const)
      assert.deepEqual(mergeRows({ row: rule, columns: {} }, one, other).row.values, {
        id: "a",
        label: "tea",
      });
  });

for (const rule of ["last-writer", "last-writer-per-column"] as const)
  test(`of two values with the same version, the overwritten one is recorded under the rule ${rule}`, () => {
    const { row: joined, lost } = mergeRows(
      { row: rule, columns: {} },
      row({ city: "Bern" }),
      row({ city: "none" }),
    );
    assert.deepEqual(joined.values, { city: "none" });
    assert.deepEqual(
      lost.map(({ values, instead }) => [values, instead]),
      [[{ city: "Bern" }, { city: "none" }]],
    );
    assert.deepEqual(mergeRows({ row: rule, columns: {} }, joined, joined).lost, []);
  });
