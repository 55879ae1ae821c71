/** Long lists print one line per item while they are short, and group identical items otherwise. */
import assert from "node:assert/strict";
import { test } from "node:test";
import { rowLines } from "../../src/cli/output/rows.ts";

const rows = (count: number, textOf: (index: number) => string = () => "rw") =>
  Array.from({ length: count }, (_, index) => ({ mark: "●", name: `s${index}`, text: textOf(index) }));

test("twenty services have a line each", () => {
  assert.equal(rowLines(rows(20)).length, 20);
});

test("among two thousand services, the one that differs gets its own line", () => {
  assert.deepEqual(rowLines(rows(2000, (index) => (index === 700 ? "ro" : "rw"))), [
    "● s0, s1, s2 and 1996 more rw",
    "● s700           ro",
  ]);
});
