/** Calls between services and internal services in `holdfast.yaml`, on edits of the example shop. */
import assert from "node:assert/strict";
import { readFileSync } from "node:fs";
import { test } from "node:test";
import { callGraphOf } from "../../../src/core/model/traffic/call-graph.ts";
import { compile, edit, topologyOf } from "./text.ts";

const shop = readFileSync(new URL("../../../examples/shop/holdfast.yaml", import.meta.url), "utf8");
const document = (kind: string, name: string, spec: string) =>
  `---\napiVersion: holdfast/v1\nkind: ${kind}\nmetadata: { name: ${name} }\nspec: { ${spec} }\n`;
const chainOf = (length: number) =>
  shop +
  Array.from({ length }, (_, at) =>
    document(
      "Service",
      `s${at}`,
      `objectives: { availability: 99%, rto: 1m, rpo: 0s }, endpoints: [{ region: eu-west, url: "http://127.0.1.1:${19_000 + at}" }], calls: [${at + 1 < length ? `{ service: s${at + 1} }` : ""}]`,
    ),
  ).join("");
const withName = (service: string) =>
  edit(
    shop,
    "  stateDir: ./eu-west/edge",
    '  dns: { listen: "127.0.1.1:18053" }\n  stateDir: ./eu-west/edge',
  ) +
  document(
    "DnsZone",
    "shop",
    `domain: shop.example, servers: [{ name: ns1, edge: edge-west, addresses: [127.0.1.1] }], regions: { eu-west: [127.0.1.1] }, names: { www: { service: ${service} } }`,
  );

const invalid: Readonly<Record<string, readonly [text: string, faultyLine: string]>> = {
  "an unknown callee": [edit(shop, "service: login }", "service: logn }"), "logn"],
  "a cycle": [
    edit(shop, "[login-db]\n", "[login-db]\n  calls: [{ service: storefront, optional: true }]\n"),
    "service: storefront",
  ],
  "a call to itself": [edit(shop, "service: login }", "service: storefront }"), "service: storefront"],
  "a callee that is listed twice": [edit(shop, "service: recommendations", "service: login"), "optional"],
  "a chain of eleven services": [chainOf(11), "service: s10"],
  "a call without internal networks": [shop.replace(/ {2}internalNetworks.*\n/, ""), "calls:"],
  "a malformed network": [edit(shop, "127.0.0.1]", "10.0.0.0/33]"), "/33"],
  "the whole internet as an internal network": [edit(shop, "127.0.0.1]", "0.0.0.0/0]"), "0/0"],
  "an internal route below a public one": [
    edit(shop, "path: /sessions", "path: /login/admin"),
    "/login/admin",
  ],
  "a private route of a public service": [
    edit(shop, "{ path: / }", "{ path: /, public: false }"),
    "public: false",
  ],
  "a class that writes and only reads": [
    edit(shop, "writes: true", "writes: true, readOnly: true"),
    "readOnly",
  ],
  "a DNS name of an internal service": [withName("recommendations"), "www"],
};

for (const [name, [text, faultyLine]] of Object.entries(invalid))
  test(`${name} is an error with its location`, () => {
    const compiled = compile(text);
    const lines =
      compiled.kind === "valid" ? [] : compiled.problems.map(({ line }) => text.split("\n")[line - 1]);
    assert.deepEqual(
      lines.map((line) => line?.includes(faultyLine)),
      [true],
      lines.join("\n"),
    );
  });

test("a chain of ten services is valid, and so is a DNS name for the public routes of an internal service", () => {
  assert.equal(callGraphOf(topologyOf(chainOf(10))).routeOf("s4")?.chainLength, 10);
  assert.equal(topologyOf(withName("login")).dnsZones?.length, 1);
});

test("required calls connect data stores, also through a service without one, and optional calls do not", () => {
  const requires = (...names: string[]) => names.map((service) => ({ service }));
  const services = [
    { name: "web", dataStores: ["a"], calls: [...requires("gateway"), { service: "ads", isOptional: true }] },
    { name: "admin", dataStores: ["c"], calls: requires("login") },
    { name: "gateway", calls: requires("login") },
    { name: "login", dataStores: ["b"] },
    { name: "ads", dataStores: ["d"] },
    { name: "alone", dataStores: ["e", "f"] },
  ];
  assert.deepEqual(callGraphOf({ services }).storeGroups, [["a", "b", "c"]]);
});
