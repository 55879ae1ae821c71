/** What the gate does with a session after it has asked its edge to move it. */
import assert from "node:assert/strict";
import { once } from "node:events";
import { test } from "node:test";
import { SessionGroup } from "../../../src/edge/sql/gate/session-group.ts";
import { until } from "../parts/edges.ts";
import { completeFirstWrite, done, message, query, ready } from "../parts/wire-server.ts";
import { answerOf, nothing, row, startQueriedGate } from "./queried-gate.ts";

const isTold = '"isPlanned":true';

test("requests after an accepted move request are not executed here, even if the switchover is cancelled", async () => {
  await using gate = await startQueriedGate();
  using client = await gate.connect();
  assert.equal(await gate.side.drain(5000), 0);
  await until(() => client.received().includes(isTold), "its edge is notified");
  // It was in flight when the move request arrived, so the edge sends it again in the next session.
  client.socket.write(query("insert"));
  await until(() => client.socket.bytesWritten > 0 && client.socket.writableLength === 0, "it went out");
  await new Promise((resolve) => setTimeout(resolve, 100));
  gate.order("open");
  client.socket.end();
  await once(client.socket, "close");
  assert.deepEqual(gate.postgres.queries, []);
});

test("the backend of a moved session stays connected until the switchover is cancelled", async (context) => {
  await using gate = await startQueriedGate();
  using client = await gate.connect();
  const moved = context.mock.method(gate.side, "moved");
  assert.equal(await gate.side.drain(5000), 0);
  const wasKept = new Promise((resolve) =>
    moved.mock.mockImplementationOnce((server) => {
      SessionGroup.prototype.moved.call(gate.side, server);
      gate.order("closed");
      const isKept = !server.destroyed;
      gate.order("open");
      resolve([isKept, !server.destroyed]);
    }),
  );
  client.socket.end();
  assert.deepEqual(await wasKept, [true, false]);
  await until(() => gate.postgres.sockets.size === 0, "PostgreSQL hears of it");
});

test("a session that its edge does not move continues when the switchover is cancelled", async () => {
  await using gate = await startQueriedGate();
  using client = await gate.connect();
  assert.equal(await gate.side.drain(5000), 0);
  client.socket.write(query("select 1"));
  gate.order("open");
  await until(() => gate.postgres.queries.length === 1, "its statement arrives");
});

test("asynchronous messages during a state query are forwarded whole, before the state report", async () => {
  await using gate = await startQueriedGate({ answer: null });
  using client = await gate.connect();
  const drained = gate.side.drain(5000);
  await until(() => gate.asked.length === 2, "it is asked");
  const [socket = assert.fail()] = gate.postgres.sockets;
  const [first, second] = ["first", "second"].map((text) =>
    message("A", Buffer.from(`\0\0\0\x01news\0${text}\0`)),
  );
  assert.ok(first && second);
  socket.write(first);
  await new Promise((resolve) => setTimeout(resolve, 50));
  // The response ends in the same packet as the first half of the next message.
  socket.write(Buffer.concat([nothing, second.subarray(0, 9)]));
  await new Promise((resolve) => setTimeout(resolve, 50));
  socket.write(second.subarray(9));
  assert.equal(await drained, 0);
  await until(() => client.received().includes(isTold), "its edge is notified");
  const output = client.received();
  const order = [output.indexOf("first"), output.indexOf("second"), output.indexOf(isTold)];
  assert.deepEqual(
    order,
    order.toSorted((a, b) => a - b),
  );
  assert.ok(!order.includes(-1), output);
});

test("a session that receives a notification during a drain is still queried", async () => {
  await using gate = await startQueriedGate({
    answer: answerOf(row("user", "test"), row("listens", "news")),
  });
  using client = await gate.connect();
  client.socket.write(query("select 1"));
  await until(() => gate.postgres.queries.length === 1, "it arrives");
  const drained = gate.side.drain(5000);
  const news = message("A", Buffer.from("\0\0\0\x01news\0text\0"));
  const [socket = assert.fail()] = gate.postgres.sockets;
  socket.write(Buffer.concat([message("C", "SELECT 1\0"), message("Z", "I"), news]));
  assert.equal(await drained, 0);
  await until(() => client.received().includes(isTold), "its edge is notified");
});

test("a session moves after a large parameter, with the setting that followed it", async () => {
  await using gate = await startQueriedGate();
  using client = await gate.connect();
  await completeFirstWrite(client, gate.postgres);
  const [socket = assert.fail()] = gate.postgres.sockets;
  const before = socket.bytesRead;
  const insert = Buffer.from("\0insert into files values ($1)\0\0\0");
  // As drivers send a statement with parameters: its text and a 1 MB value in one write.
  const output = [
    message("P", insert),
    message("B", Buffer.alloc(1_000_000, "set ")),
    message("E"),
    message("S"),
  ];
  const all = Buffer.concat([...output, query("set app.tenant = 7")]);
  client.socket.write(all);
  await until(() => before + all.length <= socket.bytesRead, "all of it arrives");
  socket.write(
    Buffer.concat([message("1"), message("2"), done("INSERT 0 1"), ready("I"), done("SET"), ready("I")]),
  );
  await until(() => client.received().includes("SET"), "it gets a response");
  assert.equal(await gate.side.drain(5000), 0);
  await until(() => client.received().includes(isTold), "its edge is notified");
  assert.match(gate.asked.at(-1) ?? "", /app\.tenant/);
});

test("a session is closed if its backend exits during a state query", async () => {
  await using gate = await startQueriedGate({ answer: null });
  using client = await gate.connect();
  const drained = gate.side.drain(5000);
  await until(() => gate.asked.length === 2, "it is asked");
  const [socket = assert.fail()] = gate.postgres.sockets;
  socket.end(message("N", "SWARNING\0C57P02\0\0"));
  await until(() => client.isClosed, "it ends", 2000);
  assert.equal(await drained, 0);
});
