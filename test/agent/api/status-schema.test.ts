/** The status has one definition, its type. */
import assert from "node:assert/strict";
import { readFileSync, writeFileSync } from "node:fs";
import { test } from "node:test";
import { statusSchemaText } from "../../../scripts/status-schema.ts";

test("the schema of the status matches its type (UPDATE=1 regenerates it)", () => {
  const [file, text] = [
    new URL("../../../src/agent/api/status.schema.json", import.meta.url),
    statusSchemaText(),
  ];
  if (process.env.UPDATE === "1") writeFileSync(file, text);
  assert.equal(readFileSync(file, "utf8"), text);
});
