/** When the primary changes, a client gets an error if its outcome is known, and a reset otherwise. */
import assert from "node:assert/strict";
import { once } from "node:events";
import { type AddressInfo, createServer } from "node:net";
import { test } from "node:test";
import { fatal, notExecuted, rolledBack, sessionLossOffset } from "../../../src/edge/sql/session-end.ts";
import { monotonicNow } from "../../../src/host/monotonic.ts";
import { edgeConfig, folder, startHere, type TestEdge, until } from "../parts/edges.ts";
import { service, signed, table, target } from "../parts/tables.ts";
import {
  done,
  query,
  ready,
  sslRequest,
  startup,
  startWireClient,
  startWireServer,
  type WireClient,
  type WireServer,
} from "../parts/wire-server.ts";

const anyPort = { host: "127.0.0.1", port: 0 };

function gateConfig(stateDir: string, port: number) {
  const gate = {
    member: "pg-west",
    dataStore: null,
    listen: anyPort,
    target: { host: "127.0.0.1", port },
  };
  return edgeConfig(stateDir, { gates: [gate] });
}

async function order(edge: TestEdge, mode: string, holdAt: number | null = null): Promise<void> {
  const reported = { member: "pg-west", epoch: 1, mode, holdAt, cutAt: null };
  assert.equal((await edge.post("/v1/gate", reported)).status, 200);
}

async function logIn(edge: TestEdge): Promise<WireClient> {
  const client = startWireClient(edge.gates["pg-west"]?.port ?? 0);
  await until(() => client.received().endsWith("I"), "it is in");
  return client;
}

/** Sends `sql`, and makes the server report the transaction status `status`. */
async function run(client: WireClient, postgres: WireServer, sql: string, status: "I" | "T"): Promise<void> {
  const before = postgres.queries.length;
  client.socket.write(query(sql));
  await until(() => before < postgres.queries.length, `${sql} arrives`);
  postgres.queries.at(-1)?.socket.write(Buffer.concat([done(sql), ready(status)]));
  await until(() => client.received().endsWith(status), `${sql} is answered`);
}

const lastError = (client: WireClient) => /E.{4}SFATAL\0VFATAL\0C(\w+)\0M([^\0]*)/s.exec(client.received());

test("the loss of a primary is recognized after a response, and distinguished from a terminated session", () => {
  const response = Buffer.from("Z\0\0\0\x05T");
  const shutdown = (routine: string) => Buffer.from(`E\0\0\0\x30SFATAL\0C57P01\0R${routine}\0\0`);
  assert.equal(sessionLossOffset(response), -1);
  assert.equal(sessionLossOffset(notExecuted), 0);
  assert.equal(sessionLossOffset(Buffer.concat([response, rolledBack])), response.length);
  assert.equal(sessionLossOffset(shutdown("secure_read")), 0);
  assert.equal(sessionLossOffset(shutdown("ProcessInterrupts")), -1);
});

test("a switchover sends held and idle sessions an error that nothing ran, and resets busy ones", async () => {
  using state = folder();
  await using postgres = await startWireServer();
  await using edge = await startHere(gateConfig(state.path, postgres.port));
  await order(edge, "open");
  using clients = new DisposableStack();
  const [idle, held, busy, open] = [
    clients.use(await logIn(edge)),
    clients.use(await logIn(edge)),
    clients.use(await logIn(edge)),
    clients.use(await logIn(edge)),
  ];
  await run(open, postgres, "begin", "T");
  busy.socket.write(query("commit"));
  await until(() => postgres.queries.length === 2, "a commit is under way");
  await order(edge, "hold");
  held.socket.write(query("insert"));
  await order(edge, "closed");
  await until(() => [idle, held, busy, open].every(({ isClosed }) => isClosed), "all sessions end");
  assert.equal(postgres.queries.length, 2);
  for (const client of [idle, held]) {
    assert.equal(lastError(client)?.[1], "57P03");
    assert.match(lastError(client)?.[2] ?? "", /was not executed/);
  }
  assert.match(lastError(open)?.[2] ?? "", /transaction is rolled back/);
  assert.equal(lastError(busy), null);
});

test("a held session whose backend exits gets the same error, and its statement is discarded", async () => {
  using state = folder();
  const postgres = await startWireServer();
  await using edge = await startHere(gateConfig(state.path, postgres.port));
  await order(edge, "open");
  using held = await logIn(edge);
  await order(edge, "hold");
  held.socket.write(query("insert"));
  await postgres[Symbol.asyncDispose]();
  await until(() => held.isClosed, "it ends");
  assert.equal(lastError(held)?.[1], "57P03");
});

test("a client that PostgreSQL rejects receives only that error", async () => {
  using state = folder();
  const refusal = fatal('database "nothing" does not exist', "", "3D000").toString("latin1");
  const postgres = createServer((socket) => {
    socket.on("error", () => undefined).once("data", () => socket.end(refusal, "latin1"));
  });
  await once(postgres.listen(0, "127.0.0.1"), "listening");
  try {
    await using edge = await startHere(gateConfig(state.path, (postgres.address() as AddressInfo).port));
    await order(edge, "open");
    using client = startWireClient(edge.gates["pg-west"]?.port ?? 0);
    await until(() => client.isClosed, "it is sent away");
    assert.equal(client.received(), refusal);
  } finally {
    postgres.close();
  }
});

test("after the lease has expired, a session receives no more bytes", async () => {
  using state = folder();
  await using postgres = await startWireServer();
  await using edge = await startHere(gateConfig(state.path, postgres.port));
  await order(edge, "open");
  using idle = await logIn(edge);
  const before = idle.received();
  await order(edge, "open", monotonicNow());
  idle.socket.write(query("insert"));
  await order(edge, "closed");
  await until(() => idle.isClosed, "it ends");
  assert.equal(idle.received(), before);
});

const storeAt = (epoch: number, port: number | null) => ({
  epoch,
  writer: port === null ? null : { member: `pg-${port}`, region: "west", gate: { host: "127.0.0.1", port } },
  changing: false,
});

async function point(edge: TestEdge, generation: number, port: number | null): Promise<void> {
  const services = { orders: service([target("west", 1)]) };
  const stores = { "orders-db": storeAt(generation, port) };
  const applied = await edge.apply(signed(table(generation, { epoch: generation, services, stores })));
  assert.equal(applied.kind, "applied");
}

test("a client that finds no primary gets an error, also after an encryption request", async () => {
  using state = folder();
  const config = edgeConfig(state.path, { tcp: { "orders-db": anyPort }, tcpHoldMaxMs: 200 });
  await using edge = await startHere(config);
  await point(edge, 1, null);
  const port = edge.tcp["orders-db"]?.port ?? 0;
  using plain = startWireClient(port);
  using asking = startWireClient(port, sslRequest);
  await until(() => plain.isClosed && asking.received() === "N", "both get a response");
  assert.equal(lastError(plain)?.[1], "57P03");
  asking.socket.write(startup());
  await until(() => asking.isClosed, "it is reported too");
  assert.equal(lastError(asking)?.[1], "57P03");
});

test("a session that has only had its SSLRequest declined logs in at the new primary after a change of primary", async () => {
  using state = folder();
  await using one = await startWireServer("one");
  await using two = await startWireServer("two");
  await using edge = await startHere(edgeConfig(state.path, { tcp: { "orders-db": anyPort } }));
  await point(edge, 1, one.port);
  using client = startWireClient(edge.tcp["orders-db"]?.port ?? 0, sslRequest);
  await until(() => client.received() === "N", "the first one refuses");
  await point(edge, 2, two.port);
  client.socket.write(startup());
  await until(() => client.received().includes("two"), "the second one serves it");
});

test("a client of another protocol is disconnected at once, without a connection to PostgreSQL", async () => {
  using state = folder();
  await using postgres = await startWireServer();
  await using edge = await startHere(edgeConfig(state.path, { tcp: { "orders-db": anyPort } }));
  await point(edge, 1, null);
  const port = edge.tcp["orders-db"]?.port ?? 0;
  using tls = startWireClient(port, Buffer.from([22, 3, 1, 0, 200, 1, 0, 0, 196]));
  using http = startWireClient(port, Buffer.from("GET / HTTP/1.1\r\n\r\n"));
  await until(() => tls.isClosed && http.isClosed, "both are gone before the hold time of 5 s ends", 4000);
  // Alert, fatal, handshake_failure.
  assert.deepEqual([...Buffer.from(tls.received(), "latin1")], [21, 3, 1, 0, 2, 2, 40]);
  assert.equal(postgres.connections(), 0);
});
