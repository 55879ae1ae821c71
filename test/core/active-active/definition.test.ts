/** What a region reports and repairs when its definition of a table differs from another region's. */
import assert from "node:assert/strict";
import { test } from "node:test";
import {
  type Definition,
  differences,
  type Part,
  repairs,
} from "../../../src/core/active-active/definition.ts";

const part = (kind: string, name = "", make = "sql"): Part => ({
  kind,
  name: `${kind} ${name}`.trim(),
  make,
});
const table = (...parts: Part[]): Definition => ({ table: "public.notes", owner: "app", parts });
const names = (parts: readonly Part[]) => parts.map(({ name }) => name);

test("access differences are marked as such, and schemas may differ", () => {
  const here = table(part("index", "a"), part("policy", "own", "old"), part("schema", "crm"));
  assert.deepEqual(differences(here, table(part("policy", "own", "new"), part("constraint", "c"))), [
    { part: "index a", found: "only here", isAccess: false },
    { part: "policy own", found: "different", isAccess: true },
    { part: "constraint c", found: "only there", isAccess: false },
  ]);
});

test("a region copies missing row security and pending constraints, but nothing that grants access", () => {
  const there = table(
    part("function", "f"),
    part("constraint", "c"),
    part("policy", "own"),
    part("row security"),
    part("privileges"),
  );
  const secured = table(part("row security"));
  assert.deepEqual(names(repairs(table(), there, false)), ["function f", "policy own", "row security"]);
  assert.deepEqual(names(repairs(secured, there, false)), []);
  assert.deepEqual(names(repairs(secured, there, true)), ["function f", "constraint c"]);
  assert.deepEqual(repairs({ ...table(), owner: "other" }, there, true), []);
});
