/** Traffic rules in a topology: compiled into tables, absent by default, and rejected when invalid. */
import assert from "node:assert/strict";
import { test } from "node:test";
import { trafficFields } from "../../../src/core/config/fields/traffic.ts";
import { compileTopology } from "../../../src/core/config/spec.ts";
import type { TrafficRules } from "../../../src/core/model/traffic/traffic.ts";
import { compile, edit, exampleText, topologyOf } from "./text.ts";

const three = exampleText("three-regions.yaml");

/** Lines below the `spec` of the service. */
function withService(...lines: readonly string[]): string {
  return edit(
    three,
    "  dataStores: [orders-db]",
    `  dataStores: [orders-db]\n${lines.map((line) => `  ${line}`).join("\n")}`,
  );
}

function trafficOf(text: string): TrafficRules | undefined {
  return topologyOf(text).services[0]?.traffic;
}

test("readYourWrites needs writes-follow-primary, one data store and an address for reads", () => {
  const setting = (regions: string, value = true) =>
    withService(`balance: { regions: ${regions}, readYourWrites: ${value} }`);
  const withReads = (text: string) =>
    text.replace(/^ {2}tcp:/m, '  tcpReads: { orders-db: "127.0.0.1:7999" }\n  tcp:');
  const valid = withReads(setting("writes-follow-primary"));
  assert.equal(trafficOf(valid)?.balance?.readYourWrites, true);
  assert.ok(!Object.hasOwn(trafficOf(setting("local-first", false))?.balance ?? {}, "readYourWrites"));
  for (const text of [
    withReads(setting("follow-primary")),
    setting("writes-follow-primary"),
    edit(valid, "  dataStores: [orders-db]", "  dataStores: []"),
  ]) {
    const compiled = compile(text);
    const paths = compiled.kind === "invalid" ? compiled.problems.map(({ path }) => path) : [];
    assert.equal(paths.filter((path) => path.endsWith("balance.readYourWrites")).length, 1);
  }
});

test("a service has no traffic rules by default, and each configured rule gets its defaults", () => {
  assert.equal(trafficOf(three), undefined);
  assert.ok(!Object.hasOwn(topologyOf(three).services[0] ?? {}, "traffic"));
  assert.deepEqual(trafficOf(withService("deadline: 5s")), { deadlineMs: 5000 });
  assert.deepEqual(
    trafficOf(
      withService(
        "balance: { pick: latency }",
        "affinity: { cookie: { name: sid } }",
        "slowStart: 30s",
        "outliers: {}",
        "checks: { path: /ready }",
        "bulkhead: { requests: 20 }",
        "hedge: { after: 99% }",
      ),
    ),
    {
      balance: { regions: "local-first", pick: "latency", overprovisioning: 1.4, panicBelow: 0.5 },
      affinity: { kind: "cookie", name: "sid" },
      slowStartMs: 30_000,
      outliers: { failures: 5, count: "gateway", ejectionMs: 500, ejectionMaxMs: 10_000, shareMax: 0.5 },
      checks: {
        path: "/ready",
        everyMs: 2000,
        jitter: 0.2,
        timeoutMs: 1000,
        healthyAfter: 2,
        unhealthyAfter: 3,
      },
      bulkhead: { connections: 512, pending: 1024, requests: 20 },
      hedge: { after: 0.99 },
    } satisfies TrafficRules,
  );
});

test("unused traffic fields do not affect a file's digest", () => {
  let digested = "";
  const source = { text: three, file: "holdfast.yaml", baseDir: "/srv" };
  compileTopology(source, (text) => {
    digested = text;
    return "";
  });
  assert.match(digested, /"rules":/);
  for (const word of [...Object.keys(trafficFields), "requests"])
    assert.ok(!digested.includes(`"${word}":`), word);
});

test("sovereignty limits compile to the regions that may serve the service", () => {
  const limits = [
    "- { when: { header: { name: X-Tenant, value: acme } }, jurisdictions: [eu] }",
    "- { when: { network: { cidr: 10.2.0.0/16 } }, regions: [eu-west, eu-north] }",
  ];
  const text = withService(
    "sovereignty:",
    "  regions: [eu-west, eu-central]",
    "  requests:",
    "    others: refuse",
    "    limits:",
    ...limits.map((line) => `      ${line}`),
  );
  // A third endpoint is in a region that the service may not use.
  const narrowed = edit(
    text,
    '    - { region: eu-north, url: "http://127.0.0.1:8003", healthPath: /healthz }\n',
    "",
  );
  assert.deepEqual(trafficOf(narrowed)?.sovereignty, {
    others: "refuse",
    limits: [
      { when: { kind: "header", name: "X-Tenant", value: "acme" }, regions: ["eu-west", "eu-central"] },
      { when: { kind: "network", cidr: "10.2.0.0/16" }, regions: ["eu-west"] },
    ],
  });
});

const requests = (limit: string) => `sovereignty: { requests: { limits: [${limit}] } }`;
const router = `---
apiVersion: holdfast/v1
kind: Router
metadata:
  name: haproxy-west
spec:
  region: eu-west
  plane: { haproxy: { http: "127.0.0.1:9999", stateDir: ./state/haproxy-west } }
`;

test("with HAProxy, a TLS endpoint needs a host name instead of an IP address", () => {
  const over = (url: string) => `${edit(withService(""), "http://127.0.0.1:8002", url).trimEnd()}\n${router}`;
  assert.equal(compile(over("https://orders.example:8443")).kind, "valid");
  for (const url of ["https://10.0.0.5", "https://[2001:db8::5]:8443"]) {
    assert.equal(compile(edit(withService(""), "http://127.0.0.1:8002", url)).kind, "valid");
    const compiled = compile(over(url));
    const reported = compiled.kind === "invalid" ? compiled.problems : [];
    assert.deepEqual(
      reported.map(({ path, message }) => [path, message]),
      [["Service/orders spec.endpoints[1].url", "haproxy cannot verify the certificate of an IP address"]],
    );
  }
});

test("invalid sovereignty limits are reported with their path", () => {
  const tenant = "{ when: { header: { name: X-T, value: a } }, regions: [eu-west] }";
  const rows: readonly (readonly [string, RegExp])[] = [
    [withService(requests("{ when: { path: { prefix: /eu } } }")), /this limit has no effect/],
    [
      withService(requests("{ when: { network: { cidr: 10.0.0.0/99 } }, regions: [eu-west] }")),
      /"10\.0\.0\.0\/99" is not a network/,
    ],
    [withService(requests("{ when: { moon: {} }, regions: [eu-west] }")), /moon/],
    [
      edit(
        withService(
          "sovereignty: { regions: [eu-west], requests: { limits: [{ when: { path: { prefix: /n } }, regions: [eu-north] }] } }",
        ),
        '    - { region: eu-central, url: "http://127.0.0.1:8002", healthPath: /healthz }\n    - { region: eu-north, url: "http://127.0.0.1:8003", healthPath: /healthz }\n',
        "",
      ),
      /this limit allows none of the regions that may serve "orders"/,
    ],
    [
      `${withService(requests(tenant)).trimEnd()}\n${router}`,
      /haproxy cannot apply limits to single requests/,
    ],
  ];
  assert.equal(compile(withService(requests(tenant))).kind, "valid");
  for (const [text, expected] of rows) {
    const compiled = compile(text);
    assert.equal(compiled.kind, "invalid", String(expected));
    const reported = compiled.kind === "invalid" ? compiled.problems : [];
    assert.ok(
      reported.some(({ message, path }) => expected.test(message) && path.startsWith("Service/orders")),
      `${expected} in ${reported.map(({ path, message }) => `${path}: ${message}`).join("; ")}`,
    );
  }
});
