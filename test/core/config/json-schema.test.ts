/** The JSON Schema for editors agrees with the compiler. */
import assert from "node:assert/strict";
import { test } from "node:test";
import * as fc from "fast-check";
import { parseAllDocuments } from "yaml";
import { z } from "zod";
import { topologySchema } from "../../../src/core/config/json-schema.ts";
import { topologyArb } from "./arbitrary.ts";
import { compile, edit, exampleNames, exampleText } from "./text.ts";
import { writeTopology } from "./write.ts";

const { definitions } = topologySchema() as { definitions: Record<string, z.core.JSONSchema.BaseSchema> };
const schemas = new Map(
  Object.entries(definitions).map(([kind, schema]) => [kind, z.fromJSONSchema(schema)]),
);

function fits(text: string): boolean {
  const documents = parseAllDocuments(text).map((document) => document.toJS() as { kind: string });
  return documents.every((document) => schemas.get(document.kind)?.safeParse(document).success ?? false);
}

for (const name of exampleNames) {
  test(`the example ${name} matches the JSON Schema`, () => assert.ok(fits(exampleText(name))));
}

test("every generated topology matches the JSON Schema", async () => {
  // toJS drops a header named `__proto__`, but our decoder does not.
  await fc.assert(
    fc.property(topologyArb, (topology) => assert.ok(fits(writeTopology(topology)))),
    { numRuns: 50 },
  );
});

test("the compiler and the JSON Schema both reject single-field errors", () => {
  const three = exampleText("three-regions.yaml");
  for (const [from, to] of [
    ["jurisdiction: eu", "juristiction: eu"],
    ["mode: auto", "mode: automatic"],
    ["rto: 15s", "rto: 15"],
    ["99.99%", "99.99"],
    ["  region: eu-west\n", ""],
    ["tier: 0", "tier: 10"],
    ["name: orders-db", "name: Orders"],
    ["agent: 127.0.0.1:7401", "agent: 127.0.0.1"],
    ["http://127.0.0.1:8003", "http://127.0.0.1:8003/x"],
    ["    embedded:", "    etcd: { endpoints: [] }\n    embedded:"],
  ] as const) {
    const text = edit(three, from, to);
    assert.equal(compile(text).kind, "invalid", to);
    assert.equal(fits(text), false, to);
  }
});
