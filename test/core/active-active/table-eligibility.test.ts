/** Tables that cannot converge are rejected, but their changes are still captured where possible. */
import assert from "node:assert/strict";
import { test } from "node:test";
import { checkEligibility, type TableFacts } from "../../../src/core/active-active/table-eligibility.ts";

const column = { isArray: false, isLoose: false, isGenerated: false, sequence: null };
const carts: TableFacts = {
  kind: "table",
  isLogged: true,
  key: ["id"],
  isKeyDeferrable: false,
  columns: [
    { ...column, name: "id", type: "uuid", base: "uuid" },
    { ...column, name: "note", type: "text", base: "text" },
  ],
  uniques: [],
  hazards: [],
  references: [],
  checks: [],
};
const refusalsOf = (facts: Partial<TableFacts>) =>
  checkEligibility("carts", { row: "last-writer", columns: {} }, { ...carts, ...facts });

test("changes are still captured after a unique index or foreign key is added, but not without a primary key", () => {
  assert.deepEqual(refusalsOf({}), []);
  const unique = refusalsOf({ uniques: ["carts_note_idx"], references: [{ name: "own", on: "carts" }] });
  assert.deepEqual(
    unique.map(({ canCapture }) => canCapture),
    [true, true],
  );
  assert.deepEqual(
    refusalsOf({ key: [] }).map(({ canCapture }) => canCapture),
    [false],
  );
});
