/**
 * From outside, only public addresses are reachable: `probe` must not report a region as down because of a
 * private or local address.
 */
import assert from "node:assert/strict";
import { test } from "node:test";
import {
  dnsServerAddresses,
  isPrivate,
  listenerAddresses,
  NetworkLocation,
  probeAddresses,
} from "../../src/cli/listener-addresses.ts";
import type { Address } from "../../src/core/model/topology.ts";
import { edit, exampleText, topologyOf } from "../core/config/text.ts";

const three = exampleText("three-regions.yaml");
const zone = `---
apiVersion: holdfast/v1
kind: DnsZone
metadata: { name: shop }
spec:
  domain: shop.example.com
  servers: [{ name: ns1, edge: edge-west, addresses: [203.0.113.8] }]
  regions: { eu-west: [203.0.113.8, "2001:db8:1::8"] }
  names: { "@": { service: orders } }
`;

function places(http: string, agent: string): readonly string[] {
  const dns = '  stateDir: ./state/edge-west\n  dns: { listen: "127.0.0.1:8153" }';
  const text = [
    ["http: 127.0.0.1:8110", `http: ${http}`],
    ["agent: 127.0.0.1:7401", `agent: ${agent}`],
    ["  stateDir: ./state/edge-west", dns],
  ].reduce((sum, [from = "", to = ""]) => edit(sum, from, to), three + zone);
  const topology = topologyOf(text);
  const [edge] = topology.edges;
  const [server] = topology.dnsZones?.[0]?.servers ?? [];
  assert.ok(edge?.http && edge.dns && server);
  return [
    ...listenerAddresses(topology, edge, edge.http),
    ...dnsServerAddresses(topology, edge, server, edge.dns.listen),
  ].map(({ host, port }) => `${host} ${port}`);
}

test("an edge is probed at its own address, and at its region's public addresses", () => {
  const entered = ["203.0.113.8 80", "2001:db8:1::8 80"];
  const asked = ["203.0.113.8 53"];
  assert.deepEqual(places("10.1.0.8:80", "10.1.0.8:7401"), ["10.1.0.8 80", ...entered, ...asked]);
  // `0.0.0.0` stands for the host of that region, not for this one.
  assert.deepEqual(places("0.0.0.0:80", "10.1.0.8:7401"), ["10.1.0.8 80", ...entered, ...asked]);
  assert.deepEqual(places("127.0.0.1:80", "10.1.0.8:7401"), [...entered, ...asked]);
});

test("one responding address suffices, and otherwise the first address's error is reported", async () => {
  const look =
    (...good: readonly string[]) =>
    async ({ host }: Address) => ({ ok: good.includes(host), tookMs: 1, problem: host });
  const both = ["a", "b"].map((host) => ({ host, port: 80 }));
  assert.deepEqual(await probeAddresses(both, look("b")), { ok: true, tookMs: 1, problem: "b" });
  assert.deepEqual(await probeAddresses(both, look()), { ok: false, tookMs: 1, problem: "a" });
});

test("a probe location counts as internal once any private address has responded", async () => {
  const answers: Record<string, boolean> = { "203.0.113.8": true, "10.1.0.8": false, "10.2.0.8": false };
  const surroundings = new NetworkLocation();
  const look = surroundings.listen(async ({ host }) => {
    await new Promise((resolve) => setImmediate(resolve));
    return { ok: answers[host] === true, tookMs: 1, problem: "" };
  });
  const lookAtAll = () => void Object.keys(answers).map((host) => look({ host, port: 80 }));
  lookAtAll();
  assert.equal(await surroundings.isInside(), false);
  answers["10.2.0.8"] = true;
  lookAtAll();
  assert.equal(await surroundings.isInside(), true);
  answers["10.2.0.8"] = false;
  lookAtAll();
  assert.equal(await surroundings.isInside(), true, "what responded before has failed since");
});

test("loopback, public addresses and names are not private", () => {
  for (const host of ["10.1.0.8", "172.31.0.1", "192.168.1.1", "100.64.0.1", "fd00::8"])
    assert.ok(isPrivate(host), host);
  for (const host of ["127.0.0.1", "::1", "172.32.0.1", "203.0.113.8", "2001:db8::8", "db.example"])
    assert.ok(!isPrivate(host), host);
});
