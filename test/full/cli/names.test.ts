/**
 * `doctor dns` and `probe` against an edge configured from its topology, a delegating parent zone, and a
 * resolver.
 */
import assert from "node:assert/strict";
import { mkdirSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { after, test } from "node:test";
import { findFreePorts, loadOrMakeSecrets, signerOf } from "../../../src/adapters/adapters.ts";
import { writeEdgeConfig } from "../../../src/agent/units.ts";
import { compileTable } from "../../../src/core/traffic/compile.ts";
import { readConfig } from "../../../src/edge/config.ts";
import { startEdge } from "../../../src/edge/edge.ts";
import { composeTopology } from "../../../src/lab/compose.ts";
import { holdfast } from "../../cli/run.ts";
import { sha256, topologyOf } from "../../core/config/text.ts";
import { missing, startKnot, startUnbound } from "../../edge/dns/parts/peers.ts";
import { folder } from "../../edge/parts/edges.ts";

const dir = folder();
after(() => dir[Symbol.dispose]());
const [
  agentPort = 0,
  httpPort = 0,
  adminPort = 0,
  tcpPort = 0,
  dnsPort = 0,
  servicePort = 0,
  port = 0,
  gatePort = 0,
] = await findFreePorts(8);
const file = join(dir.path, "holdfast.yaml");
const text = composeTopology({
  store: { kind: "embedded", path: join(dir.path, "store.db") },
  domain: "orders.example",
  regions: [
    {
      name: "eu-west",
      agentPort,
      servicePort,
      member: { name: "pg-west", port, gatePort, dataDir: join(dir.path, "pg") },
      edge: { name: "edge-west", httpPort, adminPort, tcpPort, dnsPort, stateDir: join(dir.path, "edge") },
    },
  ],
});
writeFileSync(file, text);
const topology = topologyOf(text);
const secrets = loadOrMakeSecrets(join(dir.path, "secrets"));
const config = writeEdgeConfig({ topology, region: "eu-west", stateDir: dir.path }, secrets, null);
const edge = await startEdge(readConfig(config));
after(() => edge.close());
const facts = { stores: {}, regions: {}, health: {}, modes: {} };
const table = compileTable({
  topology,
  facts,
  previous: null,
  issuedAt: 0,
  issuedBy: "eu-west",
  digest: sha256,
});
const applied = await fetch(`http://127.0.0.1:${adminPort}/v1/table`, {
  method: "POST",
  headers: { authorization: `Bearer ${secrets.token}` },
  body: JSON.stringify(signerOf(secrets.signingKey)(table)),
});
assert.equal(applied.status, 200);

interface Line {
  readonly what: string;
  readonly fit: string;
  readonly measured: string;
}

async function doctor(...more: readonly string[]) {
  const { code, stdout } = await holdfast(["doctor", "dns", file, "--json", ...more]);
  return { code, lines: (JSON.parse(stdout) as { lines: readonly Line[] }).lines };
}

test("probe tries every entry point, and its exit code shows whether all of them respond", async () => {
  const { code, stdout } = await holdfast(["probe", file, "--json", "--timeout", "5s"]);
  const { entrances, isCutOff } = JSON.parse(stdout) as {
    entrances: readonly { what: string; sight: string }[];
    isCutOff: boolean;
  };
  const observations = new Map(entrances.map(({ what, sight }) => [what, sight]));
  assert.deepEqual(
    [...observations.keys()],
    ["edge-west http", "edge-west orders-db", "edge-west orders.example"],
  );
  assert.deepEqual(
    [observations.get("edge-west http"), observations.get("edge-west orders.example")],
    ["up", "up"],
    stdout,
  );
  // PostgreSQL is not running, so only the edge decides whether its clients wait.
  assert.deepEqual(
    [code, isCutOff],
    [observations.get("edge-west orders-db") === "up" ? 0 : 1, false],
    stdout,
  );
});

test("probe --near measures the round trip to each region, and prints a routing rule for the given network", async () => {
  const near = (network: string) => holdfast(["probe", file, "--near", network]);
  const { code, stdout } = await near("198.51.100.0/24");
  const [distance, , ...rule] = stdout.trimEnd().split("\n");
  assert.match(distance ?? "", /^eu-west +\d+\.\d ms$/);
  assert.deepEqual([code, ...rule], [0, "near:", '  - { network: "198.51.100.0/24", regions: [eu-west] }']);
  const wrong = await near("198.51.100.0/33");
  assert.deepEqual([wrong.code, wrong.stdout], [3, ""]);
});

test("doctor dns checks delegation, glue and a resolver's cache", {
  skip: missing("knotd", "unbound"),
}, async () => {
  const parents = join(dir.path, "parent");
  mkdirSync(parents);
  const delegating = (address: string) => `$TTL 300
@ SOA ns hostmaster 1 3600 600 86400 5
@ NS ns
ns A 127.0.0.1
orders NS ns1.orders
ns1.orders A ${address}
`;
  writeFileSync(join(parents, "example.zone"), delegating("127.0.0.1"));
  const zones = "zone:\n  - domain: example\n    file: example.zone\n";
  await using parent = await startKnot(parents, zones, "example");
  await using resolver = await startUnbound(join(dir.path, "unbound"), {
    zone: "orders.example",
    ports: [dnsPort],
  });
  const options = ["--parent", `127.0.0.1:${parent.port}`, "--resolver", `127.0.0.1:${resolver.port}`];
  const { code, lines } = await doctor(...options);
  assert.deepEqual(
    [code, ...lines.map(({ what, fit }) => `${fit}: ${what}`)],
    [
      0,
      "ok: orders.example: ns1",
      "ok: orders.example: delegation",
      "ok: orders.example: glue",
      "ok: orders.example at 127.0.0.1",
    ],
    JSON.stringify(lines),
  );
  assert.match(lines[3]?.measured ?? "", /^127\.0\.0\.1 for another \d s$/);

  const wrong = join(dir.path, "wrong");
  mkdirSync(wrong);
  writeFileSync(join(wrong, "example.zone"), delegating("192.0.2.1"));
  await using other = await startKnot(wrong, zones, "example");
  const found = await doctor("--parent", `127.0.0.1:${other.port}`);
  assert.equal(found.code, 7);
  assert.match(found.lines[2]?.measured ?? "", /ns1\.orders\.example is 192\.0\.2\.1/);
});

test("when nothing responds, probe blames no region and doctor reports a problem", async () => {
  await edge.close();
  const { code, stdout } = await holdfast(["probe", file]);
  assert.equal(code, 4);
  assert.match(stdout, /no entry point responds: the whole topology is on this machine, and is not running/);
  const { code: judged, lines } = await doctor();
  assert.deepEqual([judged, lines[0]?.fit], [7, "problem"]);
});
