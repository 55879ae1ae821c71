/** A data store's TCP listener routes sessions only to the gate of the current primary. */
import assert from "node:assert/strict";
import { type AddressInfo, createServer } from "node:net";
import { type TestContext, test } from "node:test";
import type { StoreRoute } from "../../../../src/core/model/routing.ts";
import { GateDialer } from "../../../../src/edge/sql/gate-dialer.ts";
import { TcpProxy } from "../../../../src/edge/sql/proxy/tcp-proxy.ts";
import { Metrics } from "../../../../src/edge/telemetry/metrics.ts";
import { LiveTrust } from "../../../../src/host/trust/live-trust.ts";
import {
  edgeConfig,
  folder,
  startHere,
  startProcess,
  type TestEdge,
  until,
} from "../../../edge/parts/edges.ts";
import { startOrigin } from "../../../edge/parts/origins.ts";
import { clientOf, startPostgres } from "../../../edge/parts/postgres.ts";
import { gateOf, RepeatingGate } from "../../../edge/parts/repeating-gate.ts";
import { adminToken, service, signed, table, target } from "../../../edge/parts/tables.ts";
import {
  cancelRequest,
  message,
  query,
  startWireClient,
  startWireServer,
} from "../../../edge/parts/wire-server.ts";

const anyPort = { host: "127.0.0.1", port: 0 };
const services = { orders: service([target("west", 1)], { dataStores: ["orders-db"] }) };

function storeAt(epoch: number, port: number | null, member = `pg-${port}`): StoreRoute {
  const gate = { host: "127.0.0.1", port: port ?? 0 };
  return {
    epoch,
    writer: port === null ? null : { member, region: "west", gate },
    changing: false,
  };
}

async function point(edge: TestEdge, generation: number, store: StoreRoute): Promise<void> {
  const next = table(generation, { epoch: store.epoch, services, stores: { "orders-db": store } });
  assert.equal((await edge.apply(signed(next))).kind, "applied");
}

function tcpConfig(stateDir: string, tcpHoldMaxMs = 5000) {
  return edgeConfig(stateDir, { tcp: { "orders-db": anyPort }, tcpHoldMaxMs });
}

/** An edge without a routing table, and a fake PostgreSQL server. Both are closed after the test. */
async function startProxy(t: TestContext) {
  const stack = new AsyncDisposableStack();
  t.after(() => stack.disposeAsync());
  const state = stack.use(folder());
  const one = stack.use(await startWireServer("one"));
  return { one, edge: stack.use(await startHere(tcpConfig(state.path))) };
}

const tcpPort = (edge: TestEdge): number => edge.tcp["orders-db"]!.port;

test("sessions go to the routing table's primary, and are closed at once when it changes", async () => {
  using state = folder();
  await using one = await startWireServer("one");
  await using two = await startWireServer("two");
  await using edge = await startHere(tcpConfig(state.path));
  await point(edge, 1, storeAt(1, one.port));
  using before = startWireClient(tcpPort(edge));
  await until(() => before.received().includes("one"), "the first primary responds");
  await point(edge, 2, storeAt(1, one.port));
  assert.equal(before.isClosed, false);

  await point(edge, 3, storeAt(2, two.port));
  await until(() => before.isClosed, "the session to the old writer ended");
  using after = startWireClient(tcpPort(edge));
  await until(() => after.received().includes("two"), "the new primary responds");
  assert.equal(one.sockets.size, 0);
});

test("a client that pg_hba.conf rejects gets advice in the error", async () => {
  using state = folder();
  await using postgres = await startPostgres({ hba: "host postgres test samehost trust" });
  await using edge = await startHere(tcpConfig(state.path));
  await point(edge, 1, storeAt(1, postgres.port));
  await assert.rejects(clientOf(tcpPort(edge), { database: "pöstgres" }).connect(), {
    code: "28000",
    routine: "ClientAuthentication",
    message: /^no pg_hba.conf entry .* database "pöstgres".*: database or role is misspelt, or /,
  });
});

test("a client whose startup packet is too long gets an error that names the limit", async (t) => {
  const { edge } = await startProxy(t);
  const client = clientOf(tcpPort(edge), { options: `-c search_path=${"a".repeat(10_000)}` });
  await assert.rejects(client.connect(), { code: "08P01", message: /10000 bytes/ });
});

test("an edge for SQL only needs no service and no HTTP listener", async () => {
  using state = folder();
  await using writer = await startWireServer("one");
  await using edge = await startHere({ ...tcpConfig(state.path), http: null });
  assert.equal(edge.http, "");
  const next = table(1, { epoch: 1, services: {}, stores: { "orders-db": storeAt(1, writer.port) } });
  assert.equal((await edge.apply(signed(next))).kind, "applied");
  using client = startWireClient(tcpPort(edge));
  await until(() => client.received().includes("one"), "the primary responds");
});

test("a session is closed when its primary gets a new epoch", async (t) => {
  const { one, edge } = await startProxy(t);
  await point(edge, 1, storeAt(1, one.port));
  using client = startWireClient(tcpPort(edge));
  await until(() => client.received().includes("one"), "the primary responds");
  await point(edge, 2, storeAt(2, one.port));
  await until(() => client.isClosed, "the session of the old epoch ended");
});

test("a session opened during a change that keeps the same primary stays open when the routing table with the new epoch arrives", async (t) => {
  const { one, edge } = await startProxy(t);
  await point(edge, 1, { ...storeAt(1, one.port), changing: true });
  using client = startWireClient(tcpPort(edge));
  await until(() => client.received().includes("one"), "the primary responds");
  await point(edge, 2, storeAt(2, one.port));
  using later = startWireClient(tcpPort(edge));
  await until(() => later.received().includes("one"), "it responds to another one");
  assert.deepEqual([client.isClosed, one.sockets.size], [false, 2]);
});

test("a client waits while there is no primary, and its startup packet reaches the next one", async (t) => {
  const { one, edge } = await startProxy(t);
  await point(edge, 1, storeAt(1, null));
  using client = startWireClient(tcpPort(edge));
  await until(
    async () => ((await edge.state()).stores as { sessions: number }[])[0]?.sessions === 1,
    "it waits",
  );
  await point(edge, 2, storeAt(2, one.port));
  await until(() => client.received().includes("one"), "the new primary responds");
});

for (const processes of [1, 2])
  test(`with ${processes} edge processes, a waiting client starts its login at a local new primary before a routing table names it`, async () => {
    using state = folder();
    await using one = await startWireServer("one", { asksPassword: true });
    await using other = await startWireServer("other");
    const gateConfigOf = (member: string) => ({
      member,
      dataStore: "orders-db",
      listen: anyPort,
      target: { host: "127.0.0.1", port: one.port },
    });
    await using edge = await startProcess({
      ...tcpConfig(state.path),
      processes,
      gates: [gateConfigOf("pg-here")],
    });
    const url = new URL(edge.admin);
    await using stack = new AsyncDisposableStack();
    const admin = { host: url.hostname, port: Number(url.port) };
    const gate = stack.adopt(new RepeatingGate({ admin, token: adminToken }), (one) => one.close());
    const order = (mode: "open" | "login", epoch: number) =>
      gate.order({ member: "pg-here", epoch, mode, holdAt: Infinity, cutAt: Infinity });
    const named = (epoch: number): StoreRoute => ({
      epoch,
      writer: { member: "pg-here", region: "west", gate: edge.gates["pg-here"]! },
      changing: false,
    });
    const logIn = async () => {
      const client = stack.use(startWireClient(tcpPort(edge)));
      const before = one.passwords.length;
      await until(() => client.received().startsWith("R"), "it is asked who it is");
      client.socket.write(message("p", "secret\0"));
      await until(() => before < one.passwords.length, "it has said so");
      return client;
    };

    await point(edge, 1, storeAt(1, other.port));
    const stranded = stack.use(startWireClient(tcpPort(edge)));
    await until(() => stranded.received().includes("other"), "the old primary responds");
    await order("login", 2);
    await until(() => stranded.isClosed, "a session that cannot move does not wait for the routing table");
    const client = await logIn();
    await point(edge, 2, named(2));
    await order("open", 2);
    await until(() => client.received().includes("one"), "it is in");
    assert.equal(client.isClosed, false);

    // The expected successor never takes over: another region claims.
    await order("login", 3);
    await until(() => client.isClosed, "its session was of the lower epoch");
    const vain = await logIn();
    await point(edge, 3, storeAt(4, other.port));
    await until(() => vain.isClosed, "it is sent away, since it cannot be repeated");
    const next = stack.use(startWireClient(tcpPort(edge)));
    await until(() => next.received().includes("other"), "the table's primary responds");
  });

test("a cancel request reaches the primary although its client has already closed its side", async (t) => {
  const { one, edge } = await startProxy(t);
  await point(edge, 1, storeAt(1, null));
  using client = startWireClient(tcpPort(edge), cancelRequest);
  client.socket.end();
  await until(() => client.socket.writableFinished, "it has said so");
  await point(edge, 2, storeAt(2, one.port));
  await until(() => one.cancelled() === 1, "the writer is told");
  await until(() => client.isClosed, "the client sees the end");
  assert.equal(one.connections(), 1);
});

test("a listener at its session limit refuses a login, but forwards a cancel request", async () => {
  await using one = await startWireServer("one", { hasKey: true });
  const gates = new GateDialer(new LiveTrust(null), "west");
  const limits = { holdMaxMs: 5000, sessionsMax: 1, tls: null, cancel: async () => null };
  const config = { store: "orders-db", region: "west", listen: anyPort, gates, ...limits };
  const proxy = new TcpProxy(config, new Metrics(), () => undefined);
  await using _ = { [Symbol.asyncDispose]: () => proxy.close() };
  proxy.follow(table(1, { epoch: 1, services, stores: { "orders-db": storeAt(1, one.port) } }));
  const { port } = await proxy.listen();
  using session = startWireClient(port);
  await until(() => session.received().endsWith("I"), "the first client is logged in");
  using login = startWireClient(port);
  using cancel = startWireClient(port, cancelRequest);
  await until(() => login.isClosed && cancel.isClosed, "both connections are closed");
  assert.match(login.received(), /C53300/);
  assert.deepEqual([cancel.received(), one.cancelled()], ["", 1]);
});

test("a cancel request is not sent again after a reset", async () => {
  using state = folder();
  let requests = 0;
  await using writer = createServer((socket) =>
    socket.once("data", (bytes: Buffer) => {
      if (bytes.equals(cancelRequest)) requests++;
      socket.resetAndDestroy();
    }),
  ).listen(0, "127.0.0.1");
  await using edge = await startHere(tcpConfig(state.path));
  await point(edge, 1, storeAt(1, (writer.address() as AddressInfo).port));
  using client = startWireClient(tcpPort(edge), cancelRequest);
  await until(() => client.isClosed, "the client sees the end");
  assert.equal(requests, 1);
});

test("an edge that stops sends an error to idle clients, and none to one whose statement may have run", async () => {
  using state = folder();
  await using one = await startWireServer("one");
  const edge = await startHere(tcpConfig(state.path));
  await point(edge, 1, storeAt(1, one.port));
  using idle = startWireClient(tcpPort(edge));
  using busy = startWireClient(tcpPort(edge));
  await until(() => [idle, busy].every((client) => client.received().endsWith("I")), "both are logged in");
  busy.socket.write(query("commit"));
  await until(() => one.queries.length === 1, "the statement has arrived");
  await edge[Symbol.asyncDispose]();
  await until(() => idle.isClosed && busy.isClosed, "both are closed");
  assert.match(idle.received(), /C57P03/);
  assert.doesNotMatch(busy.received(), /C57P03/);
});

test("a client that finds no primary is disconnected at its deadline", async () => {
  using state = folder();
  await using edge = await startHere(tcpConfig(state.path, 150));
  await point(edge, 1, storeAt(1, 1));
  using client = startWireClient(tcpPort(edge));
  await until(() => client.isClosed, "it is ended", 1500);
});

test("a slow client receives every byte that the primary sent before it closed", async (t) => {
  const { one, edge } = await startProxy(t);
  await point(edge, 1, storeAt(1, one.port));
  using client = startWireClient(tcpPort(edge));
  await until(() => client.received().includes("one"), "the primary responds");
  const before = client.received().length;
  client.socket.pause();
  const words = Buffer.alloc(8 * 1024 * 1024, "w");
  for (const socket of one.sockets) socket.end(words);
  await new Promise((resolve) => setTimeout(resolve, 100));
  assert.equal(client.isClosed, false);
  client.socket.resume();
  await until(() => client.isClosed, "the end comes after all of it");
  assert.equal(client.received().length - before, words.length);
});

test("sessions to real PostgreSQL work through edge and gate, drain without an error, and are then closed", async () => {
  using state = folder();
  await using postgres = await startPostgres();
  const gateAddress = { member: "pg-west", dataStore: "orders-db", listen: anyPort };
  const config = tcpConfig(state.path);
  await using edge = await startHere({
    ...config,
    gates: [{ ...gateAddress, target: { host: "127.0.0.1", port: postgres.port } }],
  });
  const gate = gateOf(edge);
  const order = (mode: "open" | "hold" | "closed", epoch: number) =>
    gate.order({
      member: "pg-west",
      epoch,
      mode,
      holdAt: Number.POSITIVE_INFINITY,
      cutAt: Number.POSITIVE_INFINITY,
    });
  const client = clientOf(tcpPort(edge));
  try {
    // The client connects before the gate is open, so its connection is held and retried.
    await point(edge, 1, storeAt(1, edge.gates["pg-west"]!.port, "pg-west"));
    const connected = client.connect();
    await order("open", 1);
    await connected;
    await client.query("create table t (n int)");
    await client.query("begin");
    await client.query("insert into t select generate_series(1, $1::int)", [20_000]);
    await client.query({ name: "prepared", text: "select count(*) from t where n > $1", values: [0] });

    await order("hold", 1);
    assert.equal(await gate.drain("pg-west", AbortSignal.timeout(50)), 1);
    // A large result, an error and the extended protocol, all inside the transaction that may finish.
    assert.equal((await client.query("select n from t")).rows.length, 20_000);
    await client.query("savepoint s");
    await assert.rejects(client.query("select no_such_column from t where n = $1", [1]));
    await client.query("rollback to s");
    const drained = gate.drain("pg-west", AbortSignal.timeout(3000));
    await client.query("commit");
    assert.equal(await drained, 0);

    const held = client.query("select count(*)::int as n from t");
    assert.equal(await gate.drain("pg-west", AbortSignal.timeout(100)), 0);
    await order("open", 1);
    assert.equal((await held).rows[0].n, 20_000);
    const cut = assert.rejects(client.query("select pg_sleep(10)"));
    await until(
      async () => ((await edge.state()).gates as { busy: number }[])[0]?.busy === 1,
      "it is under way",
    );
    await order("closed", 2);
    await cut;
  } finally {
    await client.end().catch(() => undefined);
    await gate.close();
  }
});

test("a non-idempotent request waits while the primary is suspected, and proceeds when its gate responds", async () => {
  using state = folder();
  await using postgres = await startWireServer("one");
  let isFailing = true;
  const seen: string[] = [];
  await using west = await startOrigin((request, response) => {
    seen.push(request.method as string);
    if (isFailing) response.writeHead(503, { "x-holdfast-retry": "writer-changing" }).end();
    else response.end("ok");
  });
  const gateConfig = { member: "pg-west", dataStore: null, listen: anyPort };
  await using edge = await startHere({
    ...tcpConfig(state.path),
    gates: [{ ...gateConfig, target: { host: "127.0.0.1", port: postgres.port } }],
  });
  const orders = service([target("west", west.port)], { dataStores: ["orders-db"] });
  const stores = { "orders-db": storeAt(1, edge.gates["pg-west"]!.port) };
  await edge.apply(signed(table(1, { services: { orders }, stores })));
  const put = fetch(edge.http, { method: "PUT", body: "safe to repeat" });
  await until(async () => ((await edge.state()).writersFailing as string[]).length === 1, "it is noticed");
  const post = fetch(edge.http, { method: "POST", body: "not safe to repeat" });
  await until(async () => ((await edge.state()) as { held: number }).held === 2, "both are held");
  assert.ok(!seen.includes("POST"));
  isFailing = false;
  await edge.post("/v1/gate", { member: "pg-west", epoch: 1, mode: "open", holdAt: null, cutAt: null });
  assert.equal(await (await post).text(), "ok");
  assert.equal(await (await put).text(), "ok");
  assert.equal(seen.filter((method) => method === "POST").length, 1);
});

test("the primary is probed when it closes sessions, but not when clients do", async () => {
  using state = folder();
  await using postgres = await startWireServer("one");
  await using edge = await startHere(tcpConfig(state.path));
  await point(edge, 1, storeAt(1, postgres.port));
  using leaves = startWireClient(tcpPort(edge));
  await until(() => leaves.received().includes("one"), "it is in");
  leaves.socket.write(message("X"));
  await until(() => leaves.isClosed, "it has left");
  using stays = startWireClient(tcpPort(edge));
  await until(() => stays.received().includes("one"), "it is in, too");
  assert.equal(postgres.connections(), 2);
  for (const socket of postgres.sockets) socket.destroy();
  await until(() => stays.isClosed, "it is reported");
  await until(() => postgres.connections() === 3, "the writer is asked");
  assert.deepEqual((await edge.state()).writersFailing, []);
});

test("writes are held as soon as a lost primary has closed its sessions", async () => {
  using state = folder();
  const postgres = await startWireServer("one");
  await using edge = await startHere(tcpConfig(state.path));
  await point(edge, 1, storeAt(1, postgres.port));
  using client = startWireClient(tcpPort(edge));
  await until(() => client.received().includes("one"), "it is in");
  await postgres[Symbol.asyncDispose]();
  await until(async () => ((await edge.state()).writersFailing as string[]).length === 1, "it is known");
});

test("repeated drains during transactions cause no error and no duplicate row", async () => {
  using state = folder();
  await using postgres = await startPostgres();
  const gateConfig = { member: "pg-west", dataStore: null, listen: anyPort };
  await using edge = await startHere(
    edgeConfig(state.path, {
      gates: [{ ...gateConfig, target: { host: "127.0.0.1", port: postgres.port } }],
    }),
  );
  const gate = gateOf(edge);
  const order = (mode: "open" | "hold") =>
    gate.order({
      member: "pg-west",
      epoch: 1,
      mode,
      holdAt: Number.POSITIVE_INFINITY,
      cutAt: Number.POSITIVE_INFINITY,
    });
  const port = edge.gates["pg-west"]!.port;
  const observer = clientOf(postgres.port);
  let committed = 0;
  let isOver = false;
  const write = async (): Promise<void> => {
    const client = clientOf(port);
    await client.connect();
    while (!isOver) {
      await client.query("begin");
      await client.query("insert into t values ($1)", [1]);
      await client.query("commit");
      committed++;
    }
    await client.end();
  };
  try {
    await observer.connect();
    await observer.query("create table t (n int)");
    await order("open");
    const writers = Promise.all(Array.from({ length: 10 }, write));
    for (let round = 0; round < 3; round++) {
      const before = committed;
      await until(() => committed > before + 100, "the sessions write");
      await order("hold");
      assert.equal(await gate.drain("pg-west", AbortSignal.timeout(5000)), 0);
      // The rows are exactly the acknowledged ones, because a drained gate has nothing in flight.
      const rows = async () => (await observer.query("select count(*)::int as n from t")).rows[0].n as number;
      const count = await rows();
      await until(() => committed === count, "every commit is acknowledged");
      assert.equal(await rows(), count);
      await order("open");
    }
    isOver = true;
    await writers;
    assert.equal((await observer.query("select count(*)::int as n from t")).rows[0].n, committed);
  } finally {
    isOver = true;
    await observer.end().catch(() => undefined);
    await gate.close();
  }
});
