/** An edge's configuration merges topology settings with file settings, and rejects duplicates. */
import assert from "node:assert/strict";
import { readdirSync, statSync } from "node:fs";
import { test } from "node:test";
import { awaitedByEdges, renewEdgeConfigs, writeEdgeConfig } from "../../src/agent/units.ts";
import { readConfig } from "../../src/edge/config.ts";
import { edit, exampleText, topologyOf } from "../core/config/text.ts";
import { temporaryDirectory } from "../temporary-directory.ts";

const stateDir = "  stateDir: ./state/edge-west";
const serving = [
  "processes: 2",
  'tls: { listen: "127.0.0.1:8443", certificates: [{ certFile: /tls/a.crt, keyFile: /tls/a.key }] }',
  "tcpTls: { certificates: [{ certFile: /tls/a.crt, keyFile: /tls/a.key }] }",
  "cache: true",
  "concurrency: { least: 4, most: 64 }",
  "trustedProxies: [10.0.0.0/8]",
].map((line) => `  ${line}`);
const three = exampleText("three-regions.yaml");
const secrets = { token: "a-token-for-tests-only", publicKeys: {}, acmeAccount: "the account" };

function written(text: string, clients: object) {
  const folder = temporaryDirectory();
  const place = { topology: topologyOf(text), region: "eu-west", stateDir: folder };
  return readConfig(writeEdgeConfig(place, secrets, null, clients));
}

test("an edge's configuration has the topology's serving settings, and defaults for the rest", () => {
  const config = written(edit(three, stateDir, [stateDir, ...serving].join("\n")), { graceMs: 1 });
  assert.equal(config.processes, 2);
  assert.deepEqual(config.tls, {
    listen: { host: "127.0.0.1", port: 8443 },
    certificates: [{ certFile: "/tls/a.crt", keyFile: "/tls/a.key" }],
    minVersion: "TLSv1.2",
    reloadEveryMs: 10_000,
  });
  assert.deepEqual(config.tcpTls, {
    certificates: [{ certFile: "/tls/a.crt", keyFile: "/tls/a.key" }],
    minVersion: "TLSv1.2",
    reloadEveryMs: 10_000,
    required: false,
  });
  assert.equal(config.cache, true);
  assert.deepEqual(config.concurrency, { least: 4, most: 64 });
  assert.deepEqual(config.trustedProxies, ["10.0.0.0/8"]);
  assert.equal(config.graceMs, 1);
});

test("only an edge that uses ACME gets the ACME account, wherever ACME is configured", () => {
  const acme = { directory: "https://ca.example/directory", names: ["shop.example.com"] };
  const tls = { listen: { host: "127.0.0.1", port: 8443 }, acme };
  assert.equal(written(three, { tls }).acmeAccount, "the account");
  const line = `  tls: { listen: "127.0.0.1:8443", acme: ${JSON.stringify(acme)} }`;
  const config = written(edit(three, stateDir, [stateDir, line].join("\n")), {});
  assert.deepEqual([config.acmeAccount, config.tls?.acme], ["the account", acme]);
  assert.equal(written(three, {}).acmeAccount, undefined);
});

test("a file can add edge settings that the topology omits", () => {
  const config = written(three, { processes: 3, cache: true });
  assert.equal(config.processes, 3);
  assert.equal(config.cache, true);
  assert.equal(config.tls, undefined);
});

test("a setting in both the topology and the file is rejected by name", () => {
  const text = edit(three, stateDir, [stateDir, "  processes: 2"].join("\n"));
  assert.throws(
    () => written(text, { processes: 2 }),
    /^Error: processes of edge-west is set both in the topology and/,
  );
});

test("an agent updates only the SQL addresses and the cache setting, and only for the edges on its host", () => {
  const stateDir = temporaryDirectory();
  const place = { topology: topologyOf(three), region: "eu-west", stateDir };
  const path = writeEdgeConfig(place, secrets, null, { graceMs: 1 });
  const before = readConfig(path);
  const { mtimeMs } = statSync(path);
  renewEdgeConfigs(place);
  assert.equal(statSync(path).mtimeMs, mtimeMs);

  const edges = place.topology.edges.map((edge) => {
    const listen = { host: "127.0.0.1", port: 5439 };
    return { ...edge, cache: true, tcp: { ...edge.tcp, "orders-db": listen }, tcpReads: {} };
  });
  const [store] = place.topology.dataStores;
  assert.ok(store);
  const billing = { ...store, name: "billing-db" };
  renewEdgeConfigs({
    ...place,
    topology: { ...place.topology, edges, dataStores: [store, billing] },
  });
  const after = readConfig(path);
  assert.equal(after.tcp["orders-db"]?.port, 5439);
  assert.deepEqual(
    after.gates.map(({ dataStore }) => dataStore),
    ["orders-db", "billing-db"],
  );
  assert.deepEqual({ ...after, tcp: before.tcp, gates: before.gates }, { ...before, cache: true });
  assert.deepEqual(readdirSync(stateDir), ["edge-west.json"], "edges of other hosts have theirs there");
});

test("an agent lists the changed fields that need an edge restart", async () => {
  const stateDir = temporaryDirectory();
  const text = edit(
    three,
    "  stateDir: ./state/edge-west",
    ["  stateDir: ./state/edge-west", ...serving].join("\n"),
  );
  const place = { topology: topologyOf(text), region: "eu-west", stateDir };
  assert.deepEqual(await awaitedByEdges(place), {}, "an edge on another host");
  writeEdgeConfig(place, secrets, null, { graceMs: 1 });
  assert.deepEqual(await awaitedByEdges(place), {});
  const changed = edit(
    edit(text, "http: 127.0.0.1:8110", "http: 127.0.0.1:8119"),
    "/tls/a.crt",
    "/tls/b.crt",
  );
  const next = { ...place, topology: topologyOf(edit(changed, "Second: 3000", "Second: 3001")) };
  assert.deepEqual(await awaitedByEdges(next), { "edge-west": ["http", "tls"] });
  renewEdgeConfigs(next);
  assert.deepEqual(await awaitedByEdges(next), { "edge-west": ["http", "tls"] });
  writeEdgeConfig(next, secrets, null, {});
  assert.deepEqual(await awaitedByEdges(next), {});
});

const zone = `---
apiVersion: holdfast/v1
kind: DnsZone
metadata: { name: shop }
spec:
  domain: shop.example.com
  servers: [{ name: ns1, edge: edge-west, addresses: [203.0.113.8] }]
  regions: { eu-west: [203.0.113.8], eu-central: [198.51.100.8] }
  names: { "@": { service: orders } }
`;

test("an edge that serves DNS probes the edges of other hosts, never its own loopback address", () => {
  const answering = [stateDir, '  dns: { listen: "127.0.0.1:8153" }'].join("\n");
  const entrances = (...changes: readonly (readonly [string, string])[]) => {
    const text = edit(three, stateDir, answering) + zone;
    const { dns } = written(
      changes.reduce((sum, [from, to]) => edit(sum, from, to), text),
      {},
    );
    return Object.entries(dns?.entrances ?? {}).map(([region, [at]]) => `${region} ${at?.host}:${at?.port}`);
  };
  const apart = [
    ["agent: 127.0.0.1:7401", "agent: 10.1.0.8:7401"],
    ["agent: 127.0.0.1:7402", "agent: 10.2.0.8:7402"],
  ] as const;
  assert.deepEqual(entrances(), ["eu-central 127.0.0.1:8120", "eu-north 127.0.0.1:8130"]);
  assert.deepEqual(
    entrances(
      ...apart,
      ["http: 127.0.0.1:8120", "http: 0.0.0.0:80"],
      ["http: 127.0.0.1:8130", "http: 10.3.0.8:80"],
    ),
    ["eu-central 10.2.0.8:80", "eu-north 10.3.0.8:80"],
  );
  // The edge is behind a balancer on its own host, which other hosts cannot verify.
  assert.deepEqual(entrances(...apart, ["http: 127.0.0.1:8130", "http: 10.3.0.8:80"]), [
    "eu-north 10.3.0.8:80",
  ]);
});
