/** Topology files that are well-formed but cannot work, or probably not as intended. */
import assert from "node:assert/strict";
import { test } from "node:test";
import * as fc from "fast-check";
import { accept } from "../../../src/core/traffic/accept.ts";
import { compileTable } from "../../../src/core/traffic/compile.ts";
import { isThorough } from "../../thorough.ts";
import { topologyArb } from "./arbitrary.ts";
import { compile, dropDocument, edit, exampleNames, exampleText, sha256 } from "./text.ts";
import { writeTopology } from "./write.ts";

const three = exampleText("three-regions.yaml");
const spread = three
  .replace(
    /embedded:\n.*$/m,
    "etcd: { endpoints: [http://10.1.0.5:2379, http://10.2.0.5:2379, http://10.3.0.5:2379] }",
  )
  // The ports identify the region: 7402, 5421, 8121, 8002.
  .replaceAll(/127\.0\.0\.1:(740|800|54|64|81)(\d)/g, "10.$2.0.5:$1$2");

function doubtsOf(text: string) {
  const compiled = compile(text);
  assert.ok(compiled.kind === "valid", JSON.stringify(compiled));
  return compiled.warnings.map(({ severity, line, message, hint }) => ({ severity, line, message, hint }));
}

const limit = (prefix: string) =>
  edit(
    three,
    "  demand:\n",
    `  sovereignty: { requests: { limits: [{ when: { path: { prefix: "${prefix}" } }, regions: [eu-west] }] } }\n  demand:\n`,
  );
const etcd = (...hosts: readonly string[]) =>
  edit(
    spread,
    "http://10.1.0.5:2379, http://10.2.0.5:2379, http://10.3.0.5:2379",
    hosts.map((host) => `"${host}"`).join(", "),
  );
const journey = "path: /orders/journey\n  rules";

const rows: readonly (readonly [
  text: string,
  severity: "error" | "warning",
  message: RegExp,
  hint: RegExp,
])[] = [
  [
    edit(three, "  members:", '  hba: ["host all analyst all reject"]\n  members:'),
    "warning",
    /does not reject analyst/,
    /NOLOGIN/,
  ],
  [
    edit(three, "  members:", '  hba: ["hostssl orders analyst samehost cert"]\n  members:'),
    "warning",
    /matches no client of an edge/,
    /write host with a password method/,
  ],
  [
    edit(three, "  members:", '  hba: ["host orders analyst 10.2.0.0/16 scram-sha-256"]\n  members:'),
    "warning",
    /matches no client of an edge while the primary is at 127\.0\.0\.1$/,
    /write samehost instead of 10\.2\.0\.0\/16/,
  ],
  [
    edit(three, "127.0.0.1:7402", "010.000.000.005:7402"),
    "error",
    /the system reads 010\.000\.000\.005 as 8\.0\.0\.5, because a leading zero means an octal number/,
    /write 10\.0\.0\.5:7402/,
  ],
  [
    edit(three, "127.0.0.1:7402", "127.0.0.300:7402"),
    "error",
    /127\.0\.0\.300 is not a valid IPv4 address/,
    /write its IP address/,
  ],
  [
    edit(three, "127.0.0.1:7402", "[2001:db8:::5]:7402"),
    "error",
    /2001:db8:::5 is not a valid IPv6 address/,
    /write its IP address/,
  ],
  [
    edit(spread, "agent: 10.2.0.5:7402", "agent: 10.2.0:7402"),
    "error",
    /10\.2\.0 lacks a number: an IPv4 address has four, and the system reads this as 10\.2\.0\.0/,
    /write its IP address/,
  ],
  [
    edit(three, "127.0.0.1:7402", "db.5:7402"),
    "error",
    /db\.5 is not a valid host name, since a host name cannot end in a number/,
    /write its IP address or host name/,
  ],
  [
    edit(three, "http: 127.0.0.1:8110", "http: 0.0.0.0:7401"),
    "warning",
    /0\.0\.0\.0:7401 is used twice/,
    /each listener needs its own port/,
  ],
  [
    edit(three, "acknowledgements: 1", "acknowledgements: 3"),
    "warning",
    /standbys, but there are only/,
    /write 1/,
  ],
  [limit("/nl/*"), "error", /so this limit has no effect/, /write \/nl$/],
  [limit("/nl*"), "error", /so this limit has no effect/, /write \/nl$/],
  [
    limit("/cart?land=nl"),
    "error",
    /so this limit has no effect/,
    /the comparison ignores the query of a URL: write \/cart/,
  ],
  [limit("/caf%C3%A9"), "error", /so this limit has no effect/, /after decoding escapes/],
  [
    edit(three, "99.99%", "0.9995%"),
    "error",
    /an availability of 0\.9995% allows most requests to fail/,
    /^write 99.95%$/,
  ],
  [
    edit(three, "99.99%", "0.3"),
    "warning",
    /an availability of 30% allows most requests to fail/,
    /99.9%, or as 0.999/,
  ],
  [
    edit(three, "./state/store.db", "~/store.db"),
    "warning",
    /a directory named ~ beside/,
    /write the whole path, such as \/home\/you\/store\.db, or \.\/~\/store\.db if you mean that directory/,
  ],
  [edit(three, "./data/pg-west", "/srv/$STAGE/pg"), "warning", /is used literally/, /whole path/],
  [
    edit(three, "./data/pg-west", "$HOME/pg"),
    "warning",
    /is used literally: variables are not expanded/,
    /whole path/,
  ],
  [
    edit(three, "./data/pg-west", "C:\\data"),
    "warning",
    /is a single file name on Linux, including the backslashes/,
    /with \//,
  ],
  [
    edit(three, "agent: 127.0.0.1", "agent: 0.0.0.0"),
    "warning",
    /agents of other regions connect to this address, but 0\.0\.0\.0 refers to the local host for each of them/,
    /write the address of the host; only an edge's listeners for clients may keep this address/,
  ],
  [
    edit(spread, "agent: 10.1.0.5", "agent: 0.0.0.0"),
    "error",
    /agents of other regions connect/,
    /write the address of the host; only an edge's listeners for clients may keep this address/,
  ],
  [
    edit(spread, "address: 10.1.0.5", "address: localhost"),
    "error",
    /standbys connect/,
    /write an address of the host that the others can reach/,
  ],
  [
    edit(spread, "http://10.1.0.5:8001", "http://127.0.0.1:8001"),
    "error",
    /edges of other regions/,
    /write an address of the host that the others can reach/,
  ],
  [
    etcd("http://10.1.0.5:2379", "http://10.1.0.5:2379", "http://10.1.0.5:2379"),
    "warning",
    /more than once/,
    /list each etcd member once: a single member survives no failure/,
  ],
  [etcd("http://10.1.0.5:2380"), "warning", /port 2380 is for traffic between etcd members/, /2379/],
  [
    etcd("http://10.1.0.5"),
    "warning",
    /means port 80/,
    /add the port; the default of etcd is 2379: http:\/\/10\.1\.0\.5:2379/,
  ],
  [
    three.replaceAll(", healthPath: /healthz", ", weight: 0"),
    "error",
    /has weight 0, so none would serve it/,
    /above 0/,
  ],
  [
    three.replaceAll(/(dataDir: .*)/g, "$1\n      promotable: false"),
    "error",
    /may become primary/,
    /promotable/,
  ],
  [
    edit(three, "  members:", "  seeding: { megabytesPerSecondMax: 0.01 }\n  members:"),
    "error",
    /0.04 megabytes/,
    /use 0\.04 or more, or 0 for no limit/,
  ],
  [
    edit(
      three,
      "  members:",
      "  settings: { Shared_Bufers: 1GB, auto_explain.log_min_duration: 1s, jit: off }\n  members:",
    ),
    "error",
    /PostgreSQL 15 to 19 has no setting "Shared_Bufers"/,
    /did you mean shared_buffers/,
  ],
  [
    edit(
      three,
      "  members:",
      "  settings: { work_mem: 64mb, shared_buffers: 1 GB, wal_buffers: 16MB }\n  members:",
    ),
    "error",
    /work_mem cannot be "64mb": PostgreSQL has no unit "mb"/,
    /^write 64MB$/,
  ],
  [
    edit(
      three,
      "  members:",
      "  databases: [{ name: orders, extensions: [citext, pg_stat_statements] }]\n  members:",
    ),
    "warning",
    /^pg_stat_statements works only if/,
    /preload: \[pg_stat_statements\]/,
  ],
  [edit(three, "99.99%", "100%"), "warning", /leaves no budget for errors/, /99\.99%/],
  [
    edit(three, "  members:", "  settings: { xyzzy: 1 }\n  members:"),
    "warning",
    /PostgreSQL 15 to 19 has no setting "xyzzy"/,
    /leave it out, or correct its name/,
  ],
  ...["logging_collector: 'on'", "log_destination: syslog", "lc_messages: de_DE.UTF-8"].map(
    (setting): (typeof rows)[number] => [
      edit(
        edit(three, "  members:", `  settings: { ${setting} }\n  members:`),
        "  mode: auto",
        "  logs: { collector: 'http://127.0.0.1:4318' }\n  mode: auto",
      ),
      "warning",
      /errors do not reach the collector/,
      /leave the setting out/,
    ],
  ),
  [edit(three, "expectStatus: 200", "expectStatus: 100"), "warning", /never has status 100/, /200/],
  [
    edit(edit(three, "mode: auto", "mode: approve"), "mode: manual", "mode: auto"),
    "warning",
    /failback.mode has no effect in mode approve/,
    /holdfast failback/,
  ],
  [
    edit(three, "  rules:\n", "  levels: { flags: { beta: true } }\n  rules:\n"),
    "warning",
    /levels has no effect/,
    /steps/,
  ],
  [
    dropDocument(three, "edge-north"),
    "warning",
    /has no edge to run this gate, so SQL clients can connect only from the member's own host/,
    /add an Edge/,
  ],
  [
    `${three}---\napiVersion: holdfast/v1\nkind: Region\nmetadata: { name: eu-south }\nspec: { jurisdiction: eu, agent: "127.0.0.1:7404" }\n`,
    "warning",
    /"eu-south" has no member, no endpoint and no edge/,
    /role: witness/,
  ],
  [
    edit(
      `${three}---\napiVersion: holdfast/v1\nkind: Service\nmetadata: { name: stock }\nspec: { objectives: { availability: 0.99, rto: 15s, rpo: 0s }, endpoints: [{ region: eu-west, url: "http://127.0.0.1:8009" }] }\n`,
      journey,
      journey.replace("/orders/journey", "/journey"),
    ),
    "warning",
    /edges cannot tell that \/journey belongs to "orders", because there are several services: this/,
    /or add a Host header that starts with/,
  ],
];

test("an unworkable setting is an error, a questionable one is a warning, and each is reported once", () => {
  for (const [text, severity, message, hint] of rows) {
    const reported = doubtsOf(text);
    assert.equal(reported.length, 1, `${message}: ${JSON.stringify(reported)}`);
    assert.equal(reported[0]?.severity, severity, String(message));
    assert.match(reported[0]?.message ?? "", message);
    assert.match(reported[0]?.hint ?? "", hint);
  }
});

test("working files raise no warning", () => {
  for (const text of [...exampleNames.map(exampleText), spread, limit("/nl"), limit("/nl/"), limit("/")])
    assert.deepEqual(doubtsOf(text), []);
  // An edge's listeners may accept clients from anywhere.
  assert.deepEqual(doubtsOf(spread.replaceAll(/(http|orders-db): 10\.\d\.0\.5/g, "$1: 0.0.0.0")), []);
});

test("a synthetic check that a route of its service selects raises no warning", () => {
  const withRoute = (route: string) =>
    `${edit(three, journey, `path: /journey\n  routes: [${route}]\n  rules`)}---\napiVersion: holdfast/v1\nkind: Service\nmetadata: { name: stock }\nspec: { objectives: { availability: 0.99, rto: 15s, rpo: 0s }, endpoints: [{ region: eu-west, url: "http://127.0.0.1:8009" }] }\n`;
  for (const route of ["{ host: shop.example.com }", '{ host: "*.example.com" }', "{ path: / }"])
    assert.deepEqual(doubtsOf(withRoute(route)), [], route);
  assert.equal(doubtsOf(withRoute("{ path: /api }")).length, 1);
});

test("a repeated problem is reported at its first occurrence, with the lines of the others", () => {
  const [reported, ...more] = doubtsOf(three.replaceAll(/\.\/(data|state)/g, "~/$1"));
  assert.deepEqual(more, []);
  assert.equal(reported?.line, 12);
  assert.match(reported?.hint ?? "", /; also in line 67, 72, 77, /);
});

test("edges accept the first routing table of every valid topology", async () => {
  await fc.assert(
    fc.property(topologyArb, (written) => {
      const compiled = compile(writeTopology(written));
      assert.ok(compiled.kind === "valid");
      const { topology, warnings } = compiled;
      if (warnings.some(({ severity }) => severity === "error")) return;
      if (topology.services.length + topology.dataStores.length === 0) return;
      const facts = { regions: {}, stores: {}, health: {}, modes: {} };
      const request = { topology, facts, previous: null, issuedAt: 0, issuedBy: "r", digest: sha256 };
      assert.deepEqual(accept(null, compileTable(request), sha256), { kind: "take" });
    }),
    { numRuns: isThorough ? 100 : 30 },
  );
});

test("a data directory in a temporary location raises a warning, and a secret there does not", () => {
  const [reported, ...more] = doubtsOf(three.replaceAll("./data/", "/tmp/data/"));
  assert.deepEqual(more, []);
  assert.match(
    `${reported?.message}; ${reported?.hint}`,
    /removes files in \/tmp: .*; use a persistent directory, .* 72, 77$/,
  );
  const tls =
    "  tls: { listen: 127.0.0.1:8444, certificates: [{ certFile: /run/secrets/a, keyFile: /run/secrets/b }] }\n";
  assert.deepEqual(
    doubtsOf(edit(three, "  stateDir: ./state/edge-west\n", `  stateDir: ./state/edge-west\n${tls}`)),
    [],
  );
});

test("an external DNS server with an incomplete IPv4 address is reported", () => {
  const zone = (address: string) => `${three}---
apiVersion: holdfast/v1
kind: DnsZone
metadata: { name: shop }
spec:
  domain: shop.example.com
  regions: { eu-west: [203.0.113.8] }
  names: { "@": { service: orders } }
  updates: [{ address: "${address}", keyFile: ./key, edges: [edge-west] }]
`;
  assert.deepEqual(
    doubtsOf(zone("10.1.0:53")).map(({ message }) => message),
    ["10.1.0 lacks a number: an IPv4 address has four, and the system reads this as 10.1.0.0"],
  );
  assert.deepEqual(doubtsOf(zone("127.1:53")), []);
});

test("exceeding Let's Encrypt's weekly limit of duplicate certificates raises one warning", () => {
  const edges = (count: number, directory: string, more = "") =>
    Array.from(
      { length: count },
      (_, at) => `---
apiVersion: holdfast/v1
kind: Edge
metadata: { name: edge-${at} }
spec:
  region: eu-west
  http: 127.0.0.${at + 2}:80
  admin: 127.0.0.${at + 2}:7480
  stateDir: ./state/edge-${at}
  tls: { listen: "127.0.0.${at + 2}:443", acme: { directory: "${directory}", names: [${at % 2 ? "a.example, B.example" : "b.example, a.example"}${at === 0 ? more : ""}] } }
`,
    ).join("");
  const real = "https://acme-v02.api.letsencrypt.org/directory";
  const [reported, ...more] = doubtsOf(three + edges(6, real));
  assert.deepEqual(more, []);
  assert.equal(reported?.severity, "warning");
  assert.match(reported?.message ?? "", /would issue only 5 of these 6 certificates within seven days/);
  assert.match(
    reported?.hint ?? "",
    /an additional host name, or your own certificate files .*; also in line/,
  );
  for (const fine of [
    edges(5, real),
    edges(6, real, ", c.example"),
    edges(6, "https://acme-staging-v02.api.letsencrypt.org/directory"),
  ])
    assert.deepEqual(doubtsOf(three + fine), []);
});

test("a numeric host name is reported, because the system reads it as an IP address", () => {
  const [reported, ...more] = doubtsOf(edit(three, "agent: 127.0.0.1:7401", "agent: 12:30"));
  assert.deepEqual(more, []);
  assert.equal(reported?.message, "the system reads the host 12 as 0.0.0.12");
});

test("a locale or role that PostgreSQL cannot create is rejected at compile time", () => {
  const withIt = (field: string) => doubtsOf(edit(three, "  members: #", `  ${field}\n  members: #`));
  const [locale] = withIt("locale: { name: de_DE.UTF-8 }");
  assert.equal(locale?.severity, "error");
  assert.match(locale?.hint ?? "", /write \{ provider: libc, name: de_DE.UTF-8 \}/);
  assert.match(withIt("roles: [{ name: public }]")[0]?.message ?? "", /"public" cannot be a role/);
  for (const fine of [
    "locale: { name: C.UTF-8 }",
    "locale: { provider: icu, name: de-AT }",
    "roles: [{ name: user }]",
  ])
    assert.deepEqual(withIt(fine), [], fine);
});

test("an edge that trusts every network as a proxy is reported", () => {
  const [reported, ...more] = doubtsOf(
    edit(
      three,
      "  stateDir: ./state/edge-west\n",
      "  stateDir: ./state/edge-west\n  trustedProxies: [10.0.0.0/8, 0.0.0.0/0]\n",
    ),
  );
  assert.deepEqual(more, []);
  assert.equal(reported?.message, "with 0.0.0.0/0 every client may claim to have any address");
});
