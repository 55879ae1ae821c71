/** Many instances in a region: how they are found, balanced, checked and drained, by an edge and by an agent's probes. */
import assert from "node:assert/strict";
import { test } from "node:test";
import { HttpProber } from "../../../src/adapters/http/prober.ts";
import type { Endpoint } from "../../../src/core/model/topology.ts";
import { shareWithCanaries } from "../../../src/core/traffic/canary.ts";
import { targetOf } from "../../../src/core/traffic/endpoints/instances.ts";
import { DnsRecords } from "../../../src/host/instances/dns-records.ts";
import { edgeConfig, folder, startHere, type TestEdge, until } from "../parts/edges.ts";
import {
  endpointOf,
  listedSource,
  srvName,
  srvRecords,
  srvSource,
  startDns,
  startInstances,
  TestInstance,
} from "../parts/instances.ts";
import { patient, service, signed, table, target } from "../parts/tables.ts";

const route = (edge: TestEdge, ...endpoints: readonly Endpoint[]) =>
  edge.apply(
    signed(table(1, { services: { orders: service(endpoints.map(targetOf), { rules: patient }) } })),
  );

async function upstreamsOf(edge: TestEdge) {
  return (await edge.state()).upstreams as readonly { url: string; ejected: boolean }[];
}

async function ask(edge: TestEdge, times: number): Promise<ReadonlySet<number>> {
  const all = Array.from({ length: times }, async () => Number(await (await fetch(edge.http)).text()));
  return new Set(await Promise.all(all));
}

test("listed instances share the requests, except one that is unhealthy and one with weight 0", async () => {
  await using all = await startInstances(4);
  const [one, two, sick, drained] = all;
  assert.ok(one && two && sick && drained);
  sick.isReady = false;
  using state = folder();
  await using edge = await startHere(edgeConfig(state.path));
  await route(
    edge,
    endpointOf(
      "west",
      all.map((each) => listedSource(each, each === drained ? 0 : 1)),
    ),
  );
  await until(async () => (await upstreamsOf(edge)).some(({ ejected }) => ejected), "one is ejected");
  assert.deepEqual(await ask(edge, 40), new Set([one.port, two.port]));
});

test("a request leaves a region after two of its instances have failed", async () => {
  await using west = await startInstances(6);
  await using central = await startInstances(1);
  using state = folder();
  await using edge = await startHere(edgeConfig(state.path));
  await route(
    edge,
    endpointOf(
      "west",
      west.map((one) => listedSource(one)),
    ),
    endpointOf(
      "central",
      central.map((one) => listedSource(one)),
    ),
  );
  await until(() => west.every(({ checked }) => checked > 0), "all are checked");
  await west[Symbol.asyncDispose]();
  const { headers } = await fetch(edge.http);
  assert.deepEqual([headers.get("x-holdfast-region"), headers.get("x-holdfast-tries")], ["central", "3"]);
});

test("an instance that leaves DNS finishes its request, and a new one gets none before it is ready", async () => {
  await using dns = await startDns();
  await using all = await startInstances(3);
  const [old, ready, starting] = all;
  assert.ok(old && ready && starting);
  starting.isReady = false;
  dns.records.set(srvName, srvRecords([old]));
  using state = folder();
  const config = edgeConfig(state.path);
  {
    await using edge = await startHere(config);
    await route(edge, endpointOf("west", [srvSource(dns)]));
    const slow = fetch(`${edge.http}/slow`, { method: "POST" });
    await until(() => old.slow.length === 1, "the request has arrived");
    dns.records.set(srvName, srvRecords([ready, starting]));
    const isReplaced = async () => {
      const upstreams = await upstreamsOf(edge);
      return upstreams.length === 2 && upstreams.some(({ ejected }) => !ejected);
    };
    await until(isReplaced, "the edge has the new instances");
    assert.deepEqual(await ask(edge, 20), new Set([ready.port]));
    old.slow[0]?.();
    assert.equal(await (await slow).text(), String(old.port));
    assert.doesNotMatch(await edge.metrics(), new RegExp(`:${old.port}"`));
  }
  // DISCOVER-3
  dns.fails = true;
  await using restarted = await startHere(config);
  assert.equal((await fetch(restarted.http)).status, 200);
});

test("a DNS name with three addresses yields three instances, and the other two serve while the first is unhealthy", async () => {
  await using dns = await startDns();
  await using first = await Object.assign(new TestInstance(), { isReady: false }).start();
  const { port } = first;
  await using second = await Object.assign(new TestInstance(), { host: "127.0.0.2", port }).start();
  await using third = await Object.assign(new TestInstance(), { host: "127.0.0.3", port }).start();
  dns.records.set(
    "orders.test",
    [1, 2, 3].map((last) => ({ type: "A", bytes: [127, 0, 0, last] })),
  );
  using state = folder();
  await using edge = await startHere(edgeConfig(state.path));
  const source = { ...srvSource(dns), url: `http://orders.test:${port}`, discover: "addresses" } as const;
  await route(edge, endpointOf("west", [source]));
  await until(
    async () => (await upstreamsOf(edge)).filter(({ ejected }) => !ejected).length === 2,
    "two are healthy",
  );
  await ask(edge, 50);
  assert.deepEqual([first.served, second.served + third.served], [0, 50]);
  assert.ok(second.served > 0 && third.served > 0);
});

test("a DNS failure changes no instance, and a name without records loses them after half a minute", async () => {
  await using dns = await startDns();
  const v6 = [...Array.from({ length: 15 }, () => 0), 1];
  const records = [
    { type: "A", bytes: [127, 0, 0, 2] },
    { type: "A", bytes: [127, 0, 0, 3] },
    { type: "AAAA", bytes: v6 },
  ] as const;
  dns.records.set("orders.test", records);
  const name = new DnsRecords({ ...srvSource(dns), url: "https://orders.test:8443", discover: "addresses" });
  const urlsAt = async (now: number) => (await name.instances(now))?.map(({ url }) => url);
  const urls = ["https://127.0.0.2:8443", "https://127.0.0.3:8443", "https://[::1]:8443"];
  dns.fails = true;
  assert.equal(await urlsAt(0), undefined);
  dns.fails = false;
  assert.deepEqual([await urlsAt(0), await urlsAt(1)], [urls, urls]);
  assert.equal((await name.instances(2))?.[0]?.serverName, "orders.test");
  dns.fails = true;
  assert.deepEqual(await urlsAt(1e9), urls);
  assert.match(name.problem, /SERVFAIL/);
  dns.fails = false;
  dns.records.delete("orders.test");
  assert.deepEqual([await urlsAt(2e9), await urlsAt(2e9 + 30_000)], [urls, []]);
  dns.records.set("orders.test", records);
  assert.deepEqual(await urlsAt(3e9), urls);
});

test("SRV records with a worse priority get requests only when the better ones fail", async () => {
  await using dns = await startDns();
  await using all = await startInstances(2);
  const [first, backup] = all;
  assert.ok(first && backup);
  const records = all.map(
    ({ port }, at) => ({ type: "SRV", target: "host.test", port, priority: 10 + at }) as const,
  );
  dns.records.set(srvName, records);
  using state = folder();
  await using edge = await startHere(edgeConfig(state.path));
  await route(edge, endpointOf("west", [srvSource(dns)]));
  assert.deepEqual(await ask(edge, 20), new Set([first.port]));
  await first[Symbol.asyncDispose]();
  assert.deepEqual(await ask(edge, 5), new Set([backup.port]));
});

test("an agent's probe passes while any instance is healthy, and then checks only that one", async () => {
  await using all = await startInstances(5);
  const prober = new HttpProber();
  const group = endpointOf(
    "west",
    all.map((one) => listedSource(one)),
  );
  const probe = () => prober.http("", 20_000, group);
  try {
    for (const healthy of all) {
      for (const one of all) one.isReady = one === healthy;
      assert.equal((await probe()).problem, "");
    }
    const step = { method: "GET", path: "/", headers: {}, body: null, expectStatus: 200 };
    assert.equal((await prober.journey("", [step], 20_000, group)).problem, "");
    assert.deepEqual(
      all.map(({ served }) => served),
      [0, 0, 0, 0, 1],
    );
    const checks = () => all.reduce((sum, { checked }) => sum + checked, 0);
    const before = checks();
    await probe();
    assert.equal(checks(), before + 1);
    for (const one of all) one.isReady = false;
    assert.match((await probe()).problem, /none of 5 instances.*status 503/);
  } finally {
    await prober.close();
  }
});

test("a canary keeps its share of a region whatever the numbers of instances", () => {
  const instances = (count: number, total: number, isTrial?: true) =>
    Array.from({ length: count }, (_, at) => ({
      target: { ...target("west", at, total / count), isTrial },
      isEjected: false,
    }));
  const shared = shareWithCanaries([...instances(4, 1), ...instances(2, 0.25, true)]);
  assert.deepEqual(
    shared.map((each) => each.target.weight),
    [0.1875, 0.1875, 0.1875, 0.1875, 0.125, 0.125],
  );
});
