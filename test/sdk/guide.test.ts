/** Compares the SDK guide with the code. */
import assert from "node:assert/strict";
import { readFileSync } from "node:fs";
import { test } from "node:test";
import * as sdk from "../../src/sdk/sdk.ts";

const guide = readFileSync(new URL("../../docs/guide/sdk.md", import.meta.url), "utf8");

test("the SQL in the guide equals the SDK's idempotency migration", () => {
  const [, sql] = /```sql\n([\s\S]*?)```/.exec(guide) ?? [];
  assert.equal(sql, sdk.idempotencyMigration());
});

test("the guide mentions every export of the SDK except onRequestContext", () => {
  const untold = Object.keys(sdk).filter((name) => !guide.includes(name));
  assert.deepEqual(untold, ["onRequestContext"]);
});

test("one page lists each header that the edge sends to a service, and each value of x-holdfast-retry", () => {
  const read = (file: string) => readFileSync(new URL(`../../${file}`, import.meta.url), "utf8");
  const page = read("docs/guide/application-requirements.md");
  const sources = read("src/edge/requests/outgoing-request.ts") + read("src/sdk/context.ts");
  const headers = new Set(sources.match(/(?<=")x-holdfast-[a-z-]+(?=")/g));
  assert.ok(7 <= headers.size);
  const wanted = [...headers, "x-holdfast-retry: nothing-done", "x-holdfast-retry: writer-changing"];
  assert.deepEqual(
    wanted.filter((name) => !page.includes(`\`${name}\``)),
    [],
  );
});
