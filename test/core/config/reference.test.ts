/** The topology reference page is generated from the field definitions. */
import assert from "node:assert/strict";
import { readdirSync, readFileSync, writeFileSync } from "node:fs";
import { test } from "node:test";
import { referencePage } from "../../../scripts/topology-reference.ts";
import { topologySchema } from "../../../src/core/config/json-schema.ts";
import { apiVersion } from "../../../src/core/config/language.ts";

const page = new URL("../../../docs/reference/topology.md", import.meta.url);

test("the reference page matches the field definitions (UPDATE=1 regenerates it)", () => {
  if (process.env.UPDATE === "1") writeFileSync(page, referencePage());
  assert.equal(readFileSync(page, "utf8"), referencePage());
});

test("the reference has every field of the JSON Schema, and no other", () => {
  const documented = [...readFileSync(page, "utf8").matchAll(/^## (\w+)$|^\| (`spec\.[^|]+`) \|/gm)];
  const fields = new Set<string>();
  let kind = "";
  for (const [, heading, paths = ""] of documented) {
    if (heading !== undefined) kind = heading;
    else for (const path of paths.split(", ")) fields.add(`${kind} ${path.slice(1, -1)}`);
  }
  const inSchema = new Set<string>();
  const definitions = topologySchema().definitions as Record<string, Schema>;
  for (const [name, definition] of Object.entries(definitions)) walk(definition, name, inSchema);
  const cases =
    /(store\.(embedded|etcd)|replication\.(a?synchronous)|plane\.haproxy|to\.\w+|affinity\.(header|cookie|client)|when\.(header|host|path|network)|(do|undo|until|for|refuse)\.\w+)$/;
  const expected = [...inSchema].filter((path) => path.includes(" spec.") && !cases.test(path));
  assert.deepEqual([...fields].sort(), expected.sort());
});

interface Schema {
  readonly properties?: Readonly<Record<string, Schema>>;
  readonly anyOf?: readonly Schema[];
  readonly items?: Schema;
  readonly additionalProperties?: Schema | boolean;
}

function walk(schema: Schema, path: string, found: Set<string>): void {
  for (const [key, below] of Object.entries(schema.properties ?? {})) {
    const at = `${path}${path.includes(" ") ? "." : " "}${key}`;
    found.add(at);
    walk(below, at, found);
  }
  for (const choice of schema.anyOf ?? []) walk(choice, path, found);
  if (schema.items) walk(schema.items, `${path}[]`, found);
  if (typeof schema.additionalProperties === "object") walk(schema.additionalProperties, `${path}.*`, found);
}

test("examples in the guides use the current apiVersion", () => {
  const guide = new URL("../../../docs/guide/", import.meta.url);
  const named = readdirSync(guide).flatMap((file) =>
    [...readFileSync(new URL(file, guide), "utf8").matchAll(/^ *apiVersion: (holdfast\S*)/gm)].map(
      ([, version]) => `${file}: ${version}`,
    ),
  );
  assert.ok(named.length > 0);
  assert.deepEqual(
    named.filter((each) => !each.endsWith(`: ${apiVersion}`)),
    [],
  );
});
