/** DNS zones in `holdfast.yaml`: what compiles, and what is rejected with its location. */
import assert from "node:assert/strict";
import { test } from "node:test";
import { compile, edit, exampleText, topologyOf } from "./text.ts";

const three = exampleText("three-regions.yaml");
const regions = topologyOf(three).regions.filter(({ role }) => role !== "witness");
const service = topologyOf(three).services[0]?.name ?? "";

function withZone(...changes: readonly (readonly [from: string, to: string])[]): string {
  const stateDir = "  stateDir: ./state/edge-west";
  const text = `${edit(three, stateDir, `${stateDir}\n  dns: { listen: "127.0.0.1:8153" }`)}---
apiVersion: holdfast/v1
kind: DnsZone
metadata:
  name: shop
spec:
  domain: shop.example.com
  servers:
    - { name: ns1, edge: edge-west, addresses: [203.0.113.8] }
  regions:
    ${regions.map(({ name }) => `${name}: [203.0.113.8]`).join("\n    ")}
  names:
    "@": { service: ${service} }
`;
  return changes.reduce((sum, [from, to]) => edit(sum, from, to), text);
}

test("a DNS zone gets its defaults, and a topology without one has no dnsZones", () => {
  assert.ok(!("dnsZones" in topologyOf(three)));
  const [zone] = topologyOf(withZone()).dnsZones ?? [];
  assert.deepEqual(
    [zone?.domain, zone?.failingTtlMs, zone?.names["@"]],
    ["shop.example.com", 5000, { service }],
  );
});

/** Each mistake causes one problem: its message and its suggestion. */
function check(what: string, from: string, to: string, message: RegExp, hint: RegExp) {
  test(`rejected with its location: ${what}`, () => {
    const compiled = compile(withZone([from, to]));
    assert.ok(compiled.kind === "invalid", "it was taken for valid");
    assert.equal(compiled.problems.length, 1, compiled.problems.map((one) => one.message).join("\n"));
    assert.match(String(compiled.problems[0]?.message), message);
    assert.match(String(compiled.problems[0]?.hint), hint);
  });
}

check(
  "a server that does not listen",
  'dns: { listen: "127.0.0.1:8153" }',
  "",
  /does not listen/,
  /dns: \{ listen/,
);
check(
  "an edge that is not there",
  "edge: edge-west,",
  "edge: edge-wets,",
  /unknown Edge "edge-wets"/,
  /edge-west/,
);
check(
  "a service that is not there",
  `{ service: ${service} }`,
  "{ service: nobody }",
  /unknown Service/,
  /orders/,
);
check(
  "an address that is none",
  "addresses: [203.0.113.8]",
  "addresses: [203.0.113.800]",
  /not an IP address/,
  /such as/,
);
check("a dot at the end", "domain: shop.example.com", "domain: shop.example.com.", /found/, /without a dot/);
check("a name that is a server too", '"@": {', "ns1: {", /a DNS server and a service at once/, /of its own/);
check(
  "a name that leads nowhere",
  regions.map(({ name }) => `${name}: [203.0.113.8]`).join("\n    "),
  "{}",
  /has no target/,
  /spec\.regions/,
);
check(
  "nobody who answers",
  "servers:\n    - { name: ns1, edge: edge-west, addresses: [203.0.113.8] }",
  "servers: []",
  /no DNS server serves this domain/,
  /updates/,
);

test("a fully qualified name inside the zone raises a warning, because the domain would appear twice", () => {
  const text = withZone(['names:\n    "@"', 'names:\n    "www.shop.example.com"']);
  const compiled = compile(text);
  assert.ok(compiled.kind === "valid");
  const found = compiled.warnings.map(({ message, hint }) => `${message}; ${hint}`);
  assert.deepEqual(
    found.filter((one) => one.includes("below the domain")),
    [
      '"www.shop.example.com" means www.shop.example.com.shop.example.com: names are below the domain; write "www"',
    ],
  );
});

const names = 'names:\n    "@"';
const atProvider = (url: string) =>
  `providers: [{ kind: route53, zoneId: Z1, credentialsFile: ./key, edges: [edge-west], url: "${url}" }]\n  ${names}`;

test("a zone may be hosted only at a provider, whose credentials file is relative to the topology", () => {
  const servers = "servers:\n    - { name: ns1, edge: edge-west, addresses: [203.0.113.8] }";
  const text = withZone([names, atProvider("https://dns.example.net")], [servers, "servers: []"]);
  const [found] = topologyOf(text).dnsZones?.[0]?.providers ?? [];
  assert.equal(found?.url, "https://dns.example.net");
  assert.match(found?.credentialsFile ?? "", /^\/.*\/key$/);
});
check(
  "credentials that would travel in plain text",
  names,
  atProvider("http://dns.example.net"),
  /found/,
  /https:/,
);
