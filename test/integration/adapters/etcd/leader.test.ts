/** Transfers of the leadership, in a real etcd cluster. */
import assert from "node:assert/strict";
import { once } from "node:events";
import { type AddressInfo, connect, createServer } from "node:net";
import { test } from "node:test";
import { openEtcdStore } from "../../../../src/adapters/etcd/etcd.ts";
import {
  attractLeader,
  replaceSlowLeader,
  resignNearestLeader,
} from "../../../../src/adapters/etcd/leader.ts";
import { hasEtcd, leaveOut, startCluster } from "../../../adapters/etcd/cluster.ts";

test("an etcd leader behind a slow link transfers its leadership, and no transfer happens once that member is a follower", async (t) => {
  if (!hasEtcd) return leaveOut(t);
  await using cluster = await startCluster({ size: 3 });
  const { url } = await cluster.leader();
  const slowLink = createServer((client) => {
    const server = connect(Number(new URL(url).port), "127.0.0.1").on("error", () => client.destroy());
    client
      .on("error", () => undefined)
      .on("close", () => server.destroy())
      .pipe(server);
    server.on("data", (bytes) => setTimeout(() => client.write(bytes), 700));
  }).unref();
  await once(slowLink.listen(0, "127.0.0.1"), "listening");
  const slowUrl = `http://127.0.0.1:${(slowLink.address() as AddressInfo).port}`;
  const endpoints = cluster.endpoints.map((endpoint) => (endpoint === url ? slowUrl : endpoint));

  const successor = await replaceSlowLeader({ endpoints }, AbortSignal.timeout(30_000));
  assert.notEqual(successor, url);
  assert.equal((await cluster.leader()).url, successor);
  assert.equal(await replaceSlowLeader({ endpoints }, AbortSignal.timeout(30_000)), null);

  const nearest = { endpoints: [slowUrl, successor!] };
  assert.equal(await resignNearestLeader(nearest, AbortSignal.timeout(30_000)), true);
  assert.notEqual((await cluster.leader()).url, successor);
  assert.equal(await resignNearestLeader(nearest, AbortSignal.timeout(30_000)), false);
});

test("LEADER-1: the member on an agent's host becomes the leader, and writes report the new term", async (t) => {
  if (!hasEtcd) return leaveOut(t);
  await using cluster = await startCluster({ size: 3 });
  const store = await openEtcdStore({ endpoints: cluster.endpoints, topology: "placed" });
  t.after(() => store.close());
  const termOf = async (key: string) => {
    const outcome = await store.compareAndSwap(key, 0, "1", AbortSignal.timeout(10_000));
    assert.ok(outcome.kind === "succeeded" && outcome.term);
    return outcome.term;
  };
  const termBefore = await termOf("a");
  const { url: first } = await cluster.leader();
  const follower = cluster.endpoints.find((url) => url !== first) as string;
  const named = follower.replace("127.0.0.1", "localhost");
  const endpoints = cluster.endpoints.map((url) => (url === follower ? named : url));
  const attract = (host: string, withinMs: number) =>
    attractLeader({ endpoints }, { host, withinMs }, AbortSignal.timeout(30_000));

  assert.equal(await attract("127.0.0.1", 0), null, "two members have this address");
  assert.equal(await attract("elsewhere", 2000), null, "the leader is near enough");
  assert.equal(await termOf("b"), termBefore);
  assert.equal(await attract("localhost", 0), named);
  assert.equal((await cluster.leader()).url, follower);
  assert.equal(await attract("localhost", 0), null);
  assert.ok(termBefore < (await termOf("c")));
});
