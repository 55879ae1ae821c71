/**
 * An edge's serving settings: absent by default, compiled to the edge's format, and rejected when invalid.
 */
import assert from "node:assert/strict";
import { test } from "node:test";
import { servingFields } from "../../../src/core/config/fields/edge.ts";
import { compileTopology } from "../../../src/core/config/spec.ts";
import { compile, edit, exampleText, topologyOf } from "./text.ts";
import { writeTopology } from "./write.ts";

const three = exampleText("three-regions.yaml");

/** Lines below the `spec` of the first edge. */
function withEdge(...lines: readonly string[]): string {
  const stateDir = "  stateDir: ./state/edge-west";
  return edit(three, stateDir, [stateDir, ...lines.map((line) => `  ${line}`)].join("\n"));
}

const tls = (listen: string, more = "") =>
  `tls: { listen: "${listen}", certificates: [{ certFile: ./tls/a.crt, keyFile: /tls/a.key }]${more} }`;

test("an edge has no serving settings by default", () => {
  const [edge] = topologyOf(three).edges;
  for (const word of Object.keys(servingFields)) assert.ok(!Object.hasOwn(edge ?? {}, word), word);
});

test("configured serving settings get their defaults and absolute paths", () => {
  const text = withEdge(
    "processes: auto",
    tls("127.0.0.1:8443"),
    "tcpTls: { certificates: [{ certFile: ./tls/a.crt, keyFile: /tls/a.key }], required: true }",
    "cache: true",
    "concurrency: { most: 64 }",
    "trustedProxies: [10.0.0.0/8]",
  );
  const {
    processes,
    tls: listener,
    tcpTls,
    cache,
    concurrency,
    trustedProxies,
  } = topologyOf(text).edges[0] ?? {};
  assert.equal(processes, "auto");
  assert.deepEqual(listener?.listen, { host: "127.0.0.1", port: 8443 });
  assert.match(String(listener?.certificates[0]?.certFile), /^\/.*\/tls\/a\.crt$/);
  assert.equal(listener?.certificates[0]?.keyFile, "/tls/a.key");
  assert.equal(listener?.minVersion, "TLSv1.2");
  assert.deepEqual(tcpTls, {
    certificates: listener?.certificates,
    minVersion: "TLSv1.2",
    required: true,
  });
  assert.equal(cache, true);
  assert.deepEqual(concurrency, { least: 3, most: 64 });
  assert.deepEqual(trustedProxies, ["10.0.0.0/8"]);
});

test("unused edge fields do not affect a file's digest", () => {
  let digested = "";
  compileTopology({ text: three, file: "holdfast.yaml", baseDir: "/srv" }, (text) => {
    digested = text;
    return "";
  });
  assert.match(digested, /"stateDir":/);
  for (const word of Object.keys(servingFields)) assert.ok(!digested.includes(`"${word}":`), word);
});

/** Each line causes one problem: its marked text, its message and its suggestion. */
function check(line: string, mark: string, message: RegExp, hint: RegExp, text = withEdge(line)) {
  test(`rejected with its location: ${line}`, () => {
    const compiled = compile(text);
    assert.ok(compiled.kind === "invalid", "it was taken for valid");
    assert.equal(compiled.problems.length, 1, compiled.problems.map((one) => one.message).join("\n"));
    const [problem] = compiled.problems;
    const marked = text.split("\n")[(problem?.line ?? 0) - 1]?.slice((problem?.column ?? 0) - 1);
    assert.ok(marked?.startsWith(mark), `marked: ${marked}`);
    assert.match(String(problem?.message), message);
    assert.match(String(problem?.hint), hint);
  });
}

check("processes: 0", "0", /found the number 0/, /a whole number from 1 to 64, or auto/);
check("processes: many", "many", /found "many"/, /or auto/);
check("processes: 1.5", "1.5", /found the number 1.5/, /a whole number/);
check("cache: maybe", "maybe", /found "maybe"/, /true or false/);
check(
  "tls without certificates",
  "certificates",
  /spec\.tls\.certificates is empty/,
  /1 or more/,
  withEdge('tls: { listen: "127.0.0.1:8443", certificates: [] }'),
);
check(
  "tls on the address of the plain listener",
  '"127.0.0.1:8110"',
  /the address 127\.0\.0\.1:8110 is used twice/,
  /each listener needs its own port/,
  withEdge(tls("127.0.0.1:8110")),
);
check(tls("127.0.0.1:8443", ", minVersion: TLSv1.1"), "TLSv1.1", /found "TLSv1.1"/, /TLSv1\.2/);
check("trustedProxies: [10.0.0.0/33]", "10.0.0.0/33", /"10\.0\.0\.0\/33" is not a network/, /such as 10\.2/);
check("trustedProxies: [balancer]", "balancer", /found "balancer"/, /an address or a network/);
check(
  "concurrency: { least: 9, most: 8 }",
  "9",
  /"least" \(9\) is greater than "most" \(8\)/,
  /the edge adjusts its limit between these two values/,
);
check(
  "a bulkhead that cannot be divided",
  "3",
  /^3 cannot be divided among 4 processes of "edge-west"$/,
  /use at least 4, or give the edge fewer processes/,
  edit(
    withEdge("processes: 4"),
    "  dataStores: [orders-db]",
    "  dataStores: [orders-db]\n  bulkhead: { requests: 3 }",
  ),
);

const acme = (names: string, more = "") =>
  `tls: { listen: "127.0.0.1:8443", acme: { directory: "https://ca.example/dir", names: [${names}]${more} } }`;
const ofHost = /a full host name without a wildcard/;
check(acme('"*.example.com"'), '"*.example.com"', /found "\*\.example\.com"/, ofHost);
check(acme("10.1.0.8"), "10.1.0.8", /found "10\.1\.0\.8"/, ofHost);
check(acme("a.example, A.example"), "A.example", /"a\.example" is listed twice/, /remove one/);
check('tls: { listen: "127.0.0.1:8443" }', "tls:", /tls has no certificate/, /\(acme\)/);
check(
  "an order without a plain listener",
  "acme:",
  /no listener for plain HTTP/,
  /such as http: 0\.0\.0\.0:80/,
  edit(withEdge(acme("a.example")), "  http: 127.0.0.1:8110\n", ""),
);

test("ACME settings compile and round-trip, with a warning if the edge does not listen on port 80", () => {
  const compiled = compile(withEdge(acme("a.example", ", authorityFile: ./root.crt")));
  assert.ok(compiled.kind === "valid");
  const { tls: listener } = compiled.topology.edges[0] ?? {};
  assert.deepEqual(listener?.certificates, []);
  assert.match(String(listener?.acme?.authorityFile), /^\/.*\/root\.crt$/);
  assert.deepEqual(topologyOf(writeTopology(compiled.topology)).edges, compiled.topology.edges);
  assert.ok(
    compiled.warnings.some(({ message }) =>
      /ACME CA connects to port 80, but this edge listens on 8110/.test(message),
    ),
  );
});
