/** The field `routes` of a service. */
import assert from "node:assert/strict";
import { test } from "node:test";
import { compileTopology } from "../../../src/core/config/spec.ts";
import { serviceLosingRequests } from "../../../src/core/traffic/service.ts";

function compile(...fields: readonly string[]) {
  const documents = [
    "Topology\nmetadata: { name: shop }\nspec: { store: { embedded: { path: /nowhere/store.db } } }",
    'Region\nmetadata: { name: west }\nspec: { jurisdiction: eu, agent: "127.0.0.1:1000" }',
    ...fields.map(
      (more, at) =>
        `Service\nmetadata: { name: web${at} }\nspec: { objectives: { availability: 99%, rto: 1m, rpo: 0s }, endpoints: [{ region: west, url: "http://127.0.0.1:${1300 + at}" }], ${more} }`,
    ),
  ];
  const text = documents.map((one) => `apiVersion: holdfast/v1\nkind: ${one}\n`).join("---\n");
  return compileTopology({ text, file: "test", baseDir: "/" }, () => "digest");
}

function servicesOf(...fields: readonly string[]) {
  const compiled = compile(...fields);
  assert.ok(compiled.kind === "valid", JSON.stringify(compiled));
  return compiled.topology.services;
}

test("a synthetic check gets the host of its route", () => {
  const [web] = servicesOf(
    "routes: [{ host: shop.test, path: /api/ }], journeys: [{ name: list, steps: [{ path: /api/items }] }]",
  );
  assert.deepEqual(web?.routes, [{ host: "shop.test", prefix: "/api" }]);
  assert.deepEqual(web?.journeys[0]?.steps[0]?.headers, { host: "shop.test" });
});

test("two services cannot have the same route", () => {
  assert.notEqual(compile("routes: [{ path: /api }]", "routes: [{ path: /api/ }]").kind, "valid");
  assert.equal(
    compile("routes: [{ path: /api }]", "routes: [{ host: shop.test, path: /api }]").kind,
    "valid",
  );
});

test("adding a second service is reported as taking requests from the first, unless the first has routes or is addressed by name", () => {
  const named = "journeys: [{ name: list, steps: [{ path: /web0/items }] }]";
  assert.equal(serviceLosingRequests(servicesOf(named), servicesOf(named, "")), null);
  assert.equal(serviceLosingRequests(servicesOf(""), servicesOf("", "")), "web0");
  assert.equal(serviceLosingRequests(servicesOf(""), servicesOf("routes: [{ path: / }]", "")), null);
  assert.equal(serviceLosingRequests(servicesOf("", ""), servicesOf("", "", "")), null);
});

test("a broad route takes the requests of services that are selected by name, and a narrow one does not", () => {
  const loserTo = (route: string) =>
    serviceLosingRequests(servicesOf("", ""), servicesOf("", "", `routes: [{ ${route} }]`));
  assert.deepEqual(
    ["path: /", 'host: "*.shop.test"', "path: /web1", "path: /docs", "host: shop.test"].map(loserTo),
    ["web0", "web0", "web1", null, null],
  );
});
