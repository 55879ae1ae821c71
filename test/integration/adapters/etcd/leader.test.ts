/** The replacement of a slow leader, in a real etcd cluster. */
import assert from "node:assert/strict";
import { once } from "node:events";
import { type AddressInfo, connect, createServer } from "node:net";
import { test } from "node:test";
import { replaceSlowLeader, resignNearestLeader } from "../../../../src/adapters/etcd/leader.ts";
import { hasEtcd, leaveOut, startCluster } from "../../../adapters/etcd/cluster.ts";

test("a leader behind a slow or lossy link hands over, and does not as a follower", async (t) => {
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
