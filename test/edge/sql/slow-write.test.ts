/** A client receives a response before the gate's write has completed, as over TLS on a busy host. */
import assert from "node:assert/strict";
import { test } from "node:test";
import { until } from "../parts/edges.ts";
import { done, query, ready } from "../parts/wire-server.ts";
import { answerOf, row, startQueriedGate } from "./queried-gate.ts";

const replayed = answerOf(row("replayed", "", "true"));
const set = query("set holdfast.after = '0/16B3748'");

test("a statement right after SET holdfast.after waits for the standby", async () => {
  await using gate = await startQueriedGate({ isForReaders: true, hasSlowWrites: true, answer: null });
  const { postgres, asked } = gate;
  using client = await gate.connect();
  client.socket.write(set);
  await until(() => postgres.queries.length === 1, "the position arrives");
  const [{ socket } = assert.fail()] = postgres.queries;
  socket.write(Buffer.concat([done("SET"), ready("I")]));
  await until(() => client.received().includes("SET"), "its response");
  client.socket.write(query("select 1"));
  await until(() => asked.some((sql) => sql.includes("pg_last_wal_replay_lsn")), "the standby is asked");
  assert.equal(postgres.queries.length, 1, "the next statement went before the question");
  socket.write(replayed);
  await until(() => postgres.queries.length === 2, "the next statement");
  assert.equal(postgres.queries[1]?.sql, "select 1");
});

test("a statement in the same chunk as SET holdfast.after waits for the standby", async () => {
  for (const hasSlowWrites of [false, true]) {
    await using gate = await startQueriedGate({ isForReaders: true, hasSlowWrites, answer: null });
    const { postgres, asked } = gate;
    using client = await gate.connect();
    client.socket.write(Buffer.concat([query("select 0"), set, query("select 1"), query("select 2")]));
    await until(() => postgres.queries.length === 2, "the position arrives");
    const [{ socket } = assert.fail()] = postgres.queries;
    socket.write(Buffer.concat([done("SELECT 1"), ready("I")]));
    await until(() => client.received().includes("SELECT"), "the first response");
    assert.equal(postgres.queries.length, 2, "the next one went before the question");
    socket.write(Buffer.concat([done("SET"), ready("I")]));
    await until(() => asked.some((sql) => sql.includes("pg_last_wal_replay_lsn")), "the standby is asked");
    assert.equal(postgres.queries.length, 2, "the next one went before the question");
    socket.write(replayed);
    await until(() => postgres.queries.length === 4, "the others");
  }
});

test("inside a transaction, where the gate cannot query, a read after SET holdfast.after is refused", async () => {
  await using gate = await startQueriedGate({ isForReaders: true, answer: null });
  const { postgres } = gate;
  using client = await gate.connect();
  client.socket.write(Buffer.concat([query("begin"), set, query("select 1")]));
  await until(() => postgres.queries.length === 2, "the position arrives");
  const [{ socket } = assert.fail()] = postgres.queries;
  socket.write(Buffer.concat([done("BEGIN"), ready("T"), done("SET"), ready("T")]));
  await until(() => client.received().includes("C25001"), "the error arrives");
  assert.equal(postgres.queries.length, 2);
});

test("a client receives its last response before the error that closes its session", async () => {
  await using gate = await startQueriedGate({ hasSlowWrites: true });
  using client = await gate.connect();
  client.socket.write(query("select 1"));
  await until(() => gate.postgres.queries.length === 1, "it arrives");
  gate.postgres.queries[0]?.socket.write(Buffer.concat([done("SELECT 1"), ready("I")]));
  await until(() => client.received().includes("SELECT"), "it gets a response");
  gate.order("closed");
  await until(() => client.isClosed, "it ends");
  assert.match(client.received(), /57P03/);
});

test("a drain waits until the client has its last response and the edge has been asked to move the session", async () => {
  await using gate = await startQueriedGate({ hasSlowWrites: true });
  using client = await gate.connect();
  client.socket.write(query("select 1"));
  await until(() => gate.postgres.queries.length === 1, "it arrives");
  gate.postgres.queries[0]?.socket.write(Buffer.concat([done("SELECT 1"), ready("I")]));
  await until(() => client.received().includes("SELECT"), "it gets a response");
  assert.equal(await gate.side.drain(5000), 0);
  gate.order("closed");
  await until(() => client.received().includes('"isPlanned":true'), "its edge is notified");
});

test("SESSION-10: the first statement of a moved session waits for the catalog, and no state query runs meanwhile", async () => {
  await using gate = await startQueriedGate();
  using client = await gate.connect(Buffer.alloc(8));
  const [session = assert.fail()] = gate.side.sessions;
  const read = Promise.withResolvers<void>();
  session.catalog.pendingRead = read.promise;
  client.socket.write(query("table staging"));
  await until(() => session.proof?.isInProgress === true, "the gate waits");
  assert.deepEqual([session.isIdle, gate.postgres.queries.length], [false, 0]);
  session.catalog.pendingRead = null;
  read.resolve();
  await until(() => gate.postgres.queries.length === 1, "the statement arrives");
});
