/** The gate beside a member: what reaches a client, and above all what must not. */
import assert from "node:assert/strict";
import { type TestContext, test } from "node:test";
import type { EdgeConfig } from "../../../../src/edge/config.ts";
import { monotonicNow } from "../../../../src/host/monotonic.ts";
import type { GateOrder } from "../../../../src/ports/router.ts";
import {
  edgeConfig,
  folder,
  startHere,
  startProcess,
  type TestEdge,
  until,
} from "../../../edge/parts/edges.ts";
import { clientOf, startPostgres } from "../../../edge/parts/postgres.ts";
import { gateOf } from "../../../edge/parts/repeating-gate.ts";
import { service, signed, table, target } from "../../../edge/parts/tables.ts";
import {
  chainedCommit,
  completeFirstWrite,
  done,
  message,
  query,
  ready,
  sslRequest,
  startup,
  startWireClient,
  startWireServer,
} from "../../../edge/parts/wire-server.ts";

const NEVER = Number.POSITIVE_INFINITY;

function gateConfig(stateDir: string, port: number) {
  const listen = { host: "127.0.0.1", port: 0 };
  const gate = { member: "pg-west", dataStore: "orders-db", listen, target: { host: "127.0.0.1", port } };
  return edgeConfig(stateDir, { gates: [gate] });
}

/** A gate in front of a fake PostgreSQL server, and its control client. All are closed after the test. */
async function startGate<Edge extends TestEdge>(
  t: TestContext,
  start: (config: EdgeConfig) => Promise<Edge>,
) {
  const stack = new AsyncDisposableStack();
  t.after(() => stack.disposeAsync());
  const state = stack.use(folder());
  const postgres = stack.use(await startWireServer());
  const edge = stack.use(await start(gateConfig(state.path, postgres.port)));
  return { postgres, edge, gate: stack.use(gateOf(edge)) };
}

function order(mode: GateOrder["mode"], epoch: number, holdAt = NEVER, cutAt = NEVER): GateOrder {
  return { member: "pg-west", epoch, mode, holdAt, cutAt };
}

const portOf = (edge: TestEdge): number => edge.gates["pg-west"]!.port;

test("a gate accepts no client before its first order", async () => {
  using state = folder();
  await using postgres = await startWireServer();
  await using edge = await startHere(gateConfig(state.path, postgres.port));
  using client = startWireClient(portOf(edge));
  await until(() => client.isClosed, "the client is cut off");
  assert.equal(client.received(), "");
  assert.equal(postgres.sockets.size, 0);
});

test("an open gate without a certificate declines TLS, and forwards everything else", async (t) => {
  const { postgres, edge, gate } = await startGate(t, startHere);
  assert.equal(await gate.order(order("open", 3)), true);
  using client = startWireClient(portOf(edge), sslRequest);
  await until(() => client.received() === "N", "TLS is refused");
  client.socket.write(startup());
  await until(() => client.received().endsWith("I"), "the session is ready");
  client.socket.write(query("select 1"));
  await until(() => postgres.queries.length === 1, "the query arrived");
  postgres.queries[0]!.socket.write(Buffer.concat([done("SELECT 1"), ready("I")]));
  await until(() => client.received().includes("SELECT 1"), "the response arrived");
});

test("each kind of encryption is declined once, and a second request closes the connection", async (t) => {
  const { edge, gate } = await startGate(t, startHere);
  await gate.order(order("open", 1));
  const gssRequest = Buffer.from([0, 0, 0, 8, 0x04, 0xd2, 0x16, 0x30]);
  using polite = startWireClient(portOf(edge), Buffer.concat([gssRequest, sslRequest, startup()]));
  await until(() => /^NNR.*I$/s.test(polite.received()), "the session is ready");
  for (const request of [sslRequest, gssRequest]) {
    using greedy = startWireClient(portOf(edge), Buffer.concat([request, request, startup()]));
    await until(() => greedy.isClosed, "it is cut off");
  }
});

test("a gate that was suspended past its deadline forwards no byte of an acknowledgement", async (t) => {
  const { postgres, edge, gate } = await startGate(t, startProcess);
  await gate.order(order("open", 1));
  using client = startWireClient(portOf(edge));
  await until(() => client.received().endsWith("I"), "the session is ready");
  await completeFirstWrite(client, postgres);
  const before = client.received();
  client.socket.write(query("commit"));
  await until(() => postgres.queries.length === 1, "the commit arrived");

  const now = monotonicNow();
  assert.equal(await gate.order(order("open", 1, now + 800, now + 1000)), true);
  edge.child.kill("SIGSTOP");
  postgres.queries[0]!.socket.write(chainedCommit);
  await until(() => monotonicNow() > now + 1100, "the deadline has passed");
  edge.child.kill("SIGCONT");

  await until(() => client.isClosed, "the client is cut off");
  assert.equal(client.received(), before);
  using late = startWireClient(portOf(edge));
  await until(() => late.isClosed, "no other client is admitted");
  assert.equal(late.received(), "");
});

test("a gate that was suspended past holdAt but not cutAt holds the acknowledgement until a renewal", async (t) => {
  const { postgres, edge, gate } = await startGate(t, startProcess);
  await gate.order(order("open", 1));
  using client = startWireClient(portOf(edge));
  await until(() => client.received().endsWith("I"), "the session is ready");
  await completeFirstWrite(client, postgres);
  const before = client.received();
  client.socket.write(query("commit"));
  await until(() => postgres.queries.length === 1, "the commit arrived");
  const now = monotonicNow();
  await gate.order(order("open", 1, now + 800, now + 60_000));
  edge.child.kill("SIGSTOP");
  postgres.queries[0]!.socket.write(chainedCommit);
  await until(() => monotonicNow() > now + 900, "holdAt has passed");
  edge.child.kill("SIGCONT");
  const answered = await edge.state();
  assert.equal((answered.gates as { verdict: string }[])[0]?.verdict, "hold");
  assert.equal(client.received(), before);

  await gate.order(order("open", 1));
  await until(() => client.received().includes("COMMIT"), "what was kept is passed");
  assert.equal(client.isClosed, false);
});

test("an order with a lower epoch is refused, and one with a higher epoch closes existing sessions", async (t) => {
  const { edge, gate } = await startGate(t, startHere);
  await gate.order(order("open", 4));
  using client = startWireClient(portOf(edge));
  await until(() => client.received().endsWith("I"), "the session is ready");
  assert.equal(await gate.order(order("open", 3)), false);
  assert.equal(client.isClosed, false);
  assert.equal(await gate.order(order("open", 5)), true);
  await until(() => client.isClosed, "the session of epoch 4 ended");
});

test("a routing table with a higher epoch closes the gate", async (t) => {
  const { edge, gate } = await startGate(t, startHere);
  await gate.order(order("open", 4));
  using client = startWireClient(portOf(edge));
  await until(() => client.received().endsWith("I"), "the session is ready");
  const stores = { "orders-db": { epoch: 5, writer: null, changing: false } };
  const services = { orders: service([target("west", 1)]) };
  assert.equal((await edge.apply(signed(table(1, { epoch: 5, services, stores })))).kind, "applied");
  await until(() => client.isClosed, "the session of epoch 4 ended");
  assert.equal(await gate.order(order("open", 4)), false);
});

test("a drain lets a transaction finish, holds idle sessions, and counts busy ones", async (t) => {
  const { postgres, edge, gate } = await startGate(t, startHere);
  await gate.order(order("open", 1));
  using busy = startWireClient(portOf(edge));
  using idle = startWireClient(portOf(edge));
  await until(() => busy.received().endsWith("I") && idle.received().endsWith("I"), "both are ready");
  busy.socket.write(query("begin"));
  await until(() => postgres.queries.length === 1, "begin arrived");
  const server = postgres.queries[0]!.socket;
  server.write(Buffer.concat([done("BEGIN"), ready("T")]));
  await until(() => busy.received().includes("BEGIN"), "the transaction is open");

  await gate.order(order("hold", 1));
  assert.equal(await gate.drain("pg-west", AbortSignal.timeout(50)), 1);
  idle.socket.write(query("insert"));
  busy.socket.write(query("commit"));
  await until(() => postgres.queries.length === 2, "the busy session continues");
  assert.equal(postgres.queries[1]?.sql, "commit");
  // The holder renews its lease meanwhile, which repeats the order.
  await gate.order(order("hold", 1));
  const drained = gate.drain("pg-west", AbortSignal.timeout(5000));
  server.write(Buffer.concat([done("COMMIT"), ready("I")]));
  assert.equal(await drained, 0);
  await until(() => busy.received().includes("COMMIT"), "its commit is acknowledged");
  busy.socket.write(query("select 2"));
  assert.equal(await gate.drain("pg-west", AbortSignal.timeout(50)), 0);
  assert.equal(postgres.queries.length, 2);

  await gate.order(order("open", 1));
  await until(() => postgres.queries.length === 4, "what was kept is passed on");
  assert.deepEqual(
    postgres.queries
      .slice(2)
      .map(({ sql }) => sql)
      .sort(),
    ["insert", "select 2"],
  );
});

test("waiting clients connect one at a time when the gate opens", async (t) => {
  const { postgres, edge, gate } = await startGate(t, startHere);
  await gate.order(order("hold", 1));
  using clients = new DisposableStack();
  const waiting = Array.from({ length: 20 }, () => clients.use(startWireClient(portOf(edge))));
  await until(async () => (await gate.drain("pg-west", AbortSignal.timeout(50))) === 0, "they wait");
  await gate.order(order("open", 1));
  await until(() => waiting.every((client) => client.received().endsWith("I")), "all are in");
  // Without the order, all 20 would pass. With it one does, unless this process stalled for a turn.
  assert.ok(postgres.mostStarting() < 10, `${postgres.mostStarting()} at once`);
});

test("a drain does not extend the deadline", async (t) => {
  const { postgres, edge, gate } = await startGate(t, startHere);
  await gate.order(order("open", 1));
  using client = startWireClient(portOf(edge));
  await until(() => client.received().endsWith("I"), "the session is ready");
  await completeFirstWrite(client, postgres);
  client.socket.write(query("commit"));
  await until(() => postgres.queries.length === 1, "the commit arrived");
  await gate.order(order("hold", 1, monotonicNow(), NEVER));
  const before = client.received();
  const drained = gate.drain("pg-west", AbortSignal.timeout(150));
  postgres.queries[0]!.socket.write(Buffer.concat([done("COMMIT"), ready("I")]));
  assert.equal(await drained, 1);
  assert.equal(client.received(), before);
});

test("held clients use no PostgreSQL connection until the gate opens", async (t) => {
  const { postgres, edge, gate } = await startGate(t, startHere);
  await gate.order(order("hold", 1));
  using asking = startWireClient(portOf(edge), sslRequest);
  using starting = startWireClient(portOf(edge));
  await until(
    async () => ((await edge.state()).gates as { sessions: number }[])[0]?.sessions === 2,
    "both wait",
  );
  assert.equal(postgres.sockets.size, 0);
  await gate.order(order("open", 1));
  await until(() => asking.received() === "N" && starting.received().endsWith("I"), "both continue");
});

test("before the lease is committed, clients may authenticate but do not receive the result", async () => {
  using state = folder();
  await using postgres = await startWireServer("new", { asksPassword: true });
  await using edge = await startHere(gateConfig(state.path, postgres.port));
  await using gate = gateOf(edge);
  await gate.order(order("hold", 2));
  using asking = startWireClient(portOf(edge), sslRequest);
  using early = startWireClient(portOf(edge));
  await gate.order(order("login", 2));
  using late = startWireClient(portOf(edge));
  const clients = [early, late];
  const asked = message("R", Buffer.from([0, 0, 0, 3])).toString("latin1");
  await until(() => clients.every((client) => client.received() === asked), "both are asked who they are");
  for (const { socket } of clients) socket.write(message("p", "secret\0"));
  await until(() => postgres.passwords.length === 2, "both are let in");
  for (const { socket } of clients) socket.write(query("commit"));
  // Longer than a turn, so a wrongly held response would have arrived.
  await new Promise((resolve) => setTimeout(resolve, 150));
  assert.deepEqual(
    [asking, early, late].map((client) => client.received()),
    ["", asked, asked],
  );
  assert.deepEqual([postgres.queries.length, postgres.sockets.size], [0, 2]);

  await gate.order(order("open", 2));
  await until(() => clients.every((client) => client.received().endsWith("I")), "both logins complete");
  await until(() => postgres.queries.length === 2 && asking.received() === "N", "all continue");
  await gate.order(order("login", 3));
  await until(() => clients.every((client) => client.isClosed), "sessions of the lower epoch end");
});

test("a write whose wait for standbys was cancelled is not acknowledged, in any protocol and at any message level", async () => {
  using state = folder();
  await using postgres = await startPostgres();
  await using edge = await startHere(gateConfig(state.path, postgres.port));
  await using gate = gateOf(edge);
  await gate.order(order("open", 1));
  const observer = clientOf(postgres.port);
  await observer.connect();
  try {
    await observer.query("create table t (way text)");
    await observer.query("alter system set synchronous_standby_names = 'nobody'");
    await observer.query("select pg_reload_conf()");
    // Commits wait only once the checkpointer has read the setting, which can be after SHOW reports it.
    const probe = clientOf(postgres.port);
    await probe.connect();
    await until(async () => {
      const cancel = "select pg_cancel_backend(pid) from pg_stat_activity where wait_event = 'SyncRep'";
      let [isOver, hasWaited] = [false, false];
      const written = probe.query("insert into t values ('probe')").finally(() => (isOver = true));
      while (!isOver) if ((await observer.query(cancel)).rowCount) hasWaited = true;
      await written;
      return hasWaited;
    }, "commits wait");
    await probe.end();
    const prepared = (sql: string) => [message("P", `\0${sql}\0\0\0`), message("B", Buffer.alloc(8))];
    const execute = [message("E", Buffer.alloc(5)), message("S")];
    const ways: Readonly<Record<string, readonly Buffer[]>> = {
      alone: [query("insert into t values ('alone')")],
      committed: [query("begin"), query("insert into t values ('committed')"), query("commit")],
      copied: [query("copy t from stdin"), message("d", "copied\n"), message("c")],
      pipelined: [...prepared("insert into t values ('pipelined')"), ...execute, query("select 1")],
    };
    const hidden = "options\0-c client_min_messages=error\0";
    const cases = Object.entries(ways).flatMap(([way, said]) =>
      ["", hidden].map((more) => ({ way, said, more })),
    );
    for (const { way, said, more } of cases) {
      const start = message("", Buffer.from(`\0\x03\0\0user\0test\0database\0postgres\0${more}\0`, "latin1"));
      using client = startWireClient(portOf(edge), start.subarray(1));
      await until(() => client.received().endsWith("I"), "the session is ready");
      const before = client.received().length;
      client.socket.write(Buffer.concat(said));
      await until(async () => {
        await observer.query(
          "select pg_cancel_backend(pid) from pg_stat_activity where wait_event = 'SyncRep'",
        );
        return client.isClosed;
      }, `${way}: the session ended`);
      const reported = client.received().slice(before);
      assert.ok(!reported.includes(ready("I").toString("latin1")), `${way}: ${JSON.stringify(reported)}`);
      const { rowCount } = await observer.query("select from t where way = $1", [way]);
      assert.equal(rowCount, more === "" ? 1 : 2);
    }
  } finally {
    await observer.end();
  }
});
