/** A program that follows the last release's manual keeps working: no name that the manual shows is taken away. */
import assert from "node:assert/strict";
import { test } from "node:test";
import { fileURLToPath } from "node:url";
import { offeredBy, released } from "./offered.ts";

test("every command, flag, route, field, metric and export of a release is still offered", async () => {
  const now = await offeredBy(fileURLToPath(new URL("../..", import.meta.url)));
  const before = released();
  assert.ok(before.get("holdfast switchover")?.has("--to"));
  const gone = [...before].flatMap(([place, names]) =>
    [...names].filter((name) => !now.get(place)?.has(name)).map((name) => `${place}: ${name}`),
  );
  assert.deepEqual(gone, []);
});
