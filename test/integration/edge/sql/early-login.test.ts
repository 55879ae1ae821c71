/** Early logins at the next primary, when the switchover does not go as planned. */
import assert from "node:assert/strict";
import { once } from "node:events";
import { type AddressInfo, createServer } from "node:net";
import { after, before, test } from "node:test";
import type { RoutingTable } from "../../../../src/core/model/routing.ts";
import type { Address } from "../../../../src/core/model/topology.ts";
import { MemberGate } from "../../../../src/edge/sql/gate/gate.ts";
import { GateDialer } from "../../../../src/edge/sql/gate-dialer.ts";
import { TcpProxy } from "../../../../src/edge/sql/proxy/tcp-proxy.ts";
import { Metrics } from "../../../../src/edge/telemetry/metrics.ts";
import { LiveTrust } from "../../../../src/host/trust/live-trust.ts";
import { until } from "../../../edge/parts/edges.ts";
import { clientOf } from "../../../edge/parts/postgres.ts";
import { SqlWorld } from "../../../edge/parts/sql-world.ts";
import { table } from "../../../edge/parts/tables.ts";

const anyPort = { host: "127.0.0.1", port: 0 };
const forEver = { holdAt: Number.POSITIVE_INFINITY, cutAt: Number.POSITIVE_INFINITY };
const world = new SqlWorld();
before(() => world.start());
after(() => world.end());

async function countSessions(): Promise<number> {
  const { rows } = await world.observer.query(
    "select count(*)::int as n from pg_stat_activity where usename = 'app'",
  );
  return rows[0].n;
}

test("when the primary is lost before the change, each client has one session at the next one, and not two", async () => {
  const clients = await Promise.all(Array.from({ length: 5 }, () => world.connect()));
  await world.prepare();
  await until(async () => (await countSessions()) === 10, "each has another session");
  await world.open();
  for (const client of clients) assert.deepEqual((await client.query("select 1 as it")).rows, [{ it: 1 }]);
  await until(async () => (await countSessions()) === 5, "the others are gone");
  await Promise.all(clients.map((client) => client.end()));
});

test("a client that the next primary refused before the change logs in after it", async () => {
  const client = await world.connect();
  await world.observer.query("alter role app nologin");
  await world.prepare();
  await world.drain();
  await world.observer.query("alter role app login");
  await world.open();
  assert.deepEqual((await client.query("select 1 as it")).rows, [{ it: 1 }]);
  await client.end();
});

test("a read-only client that found no standby cannot write after a switchover either", async () => {
  const client = await world.connect({ port: world.edge.tcpReads["orders-db"]?.port });
  const ask = "select current_setting('default_transaction_read_only') as it";
  assert.deepEqual((await client.query(ask)).rows, [{ it: "on" }]);
  await world.change();
  assert.deepEqual((await client.query(ask)).rows, [{ it: "on" }]);
  await client.end();
});

test("an edge notices that the gate of the next primary is down, and does not wait for it", async () => {
  let closed = 0;
  const server = createServer((socket) => {
    socket
      .on("error", () => undefined)
      .on("close", () => closed++)
      // As the kernel does for a process that was killed.
      .once("data", () => socket.end());
  }).listen(0, "127.0.0.1");
  await once(server, "listening");
  const client = await world.connect();
  await world.prepare({ host: "127.0.0.1", port: (server.address() as AddressInfo).port });
  await until(() => closed === 1, "the edge closes its side as well");
  await client.end();
  server.close();
});

test("a session that is connecting to the next primary keeps that connection when a table confirms it", async () => {
  const metrics = new Metrics();
  await using stack = new AsyncDisposableStack();
  const target = { host: "127.0.0.1", port: world.postgres.port };
  const gateOf = (member: string): MemberGate =>
    stack.adopt(
      new MemberGate({ member, dataStore: "orders-db", listen: anyPort, target }, metrics),
      (gate) => gate.close(),
    );
  const [one, two] = [gateOf("one"), gateOf("two")];
  const ledBy = (member: string, epoch: number, gate: Address): RoutingTable => {
    const writer = { member, region: "west", gate };
    return table(epoch, { epoch, services: {}, stores: { "orders-db": { epoch, writer, changing: false } } });
  };
  const gates = new GateDialer(new LiveTrust(null), "west");
  const limits = { holdMaxMs: 10_000, sessionsMax: 10, tls: null, cancel: async () => null };
  const proxy = stack.adopt(
    new TcpProxy(
      { store: "orders-db", region: "west", listen: anyPort, gates, ...limits },
      metrics,
      () => undefined,
    ),
    (listener) => listener.close(),
  );
  proxy.setRoleKeys(await world.terms());
  one.order({ epoch: 1, mode: "open", ...forEver });
  proxy.follow(ledBy("one", 1, await one.listen()));
  const next = await two.listen();
  const client = clientOf((await proxy.listen()).port, { user: "app" });
  await client.connect();
  await client.query("select 1");
  assert.equal(await one.writers.drain(5000), 0);
  await until(() => one.sessions()[0]?.backendPid === null, "it waits for another session");

  two.order({ epoch: 2, mode: "login", ...forEver });
  proxy.expectPrimary({ member: "two", epoch: 2, gate: next });
  proxy.follow(ledBy("two", 2, next));
  two.order({ epoch: 2, mode: "open", ...forEver });
  // Longer than an edge waits for a connection.
  assert.deepEqual((await client.query("select 1 as it from pg_sleep(1)")).rows, [{ it: 1 }]);
  await client.end();
});
