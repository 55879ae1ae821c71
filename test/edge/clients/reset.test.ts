/** Resetting a connection, in every state of its socket. */
import assert from "node:assert/strict";
import { channel } from "node:diagnostics_channel";
import { once } from "node:events";
import { type AddressInfo, connect, createServer, type Server, type Socket } from "node:net";
import { test } from "node:test";
import { setImmediate as nextTurn } from "node:timers/promises";
import { reset } from "../../../src/edge/clients/reset.ts";
import { edgeConfig, folder, startHere } from "../parts/edges.ts";
import { service, signed, table, target } from "../parts/tables.ts";

async function listening(server: Server): Promise<number> {
  server.listen(0, "127.0.0.1");
  await once(server, "listening");
  return (server.address() as AddressInfo).port;
}

/** Both ends of a connection. Nothing has been read from `far`. */
async function connected(): Promise<{ near: Socket; far: Socket }> {
  const server = createServer({ pauseOnConnect: true });
  const port = await listening(server);
  const near = connect({ port, host: "127.0.0.1", allowHalfOpen: true });
  const [[far]] = (await Promise.all([once(server, "connection"), once(near, "connect")])) as [[Socket], []];
  server.close();
  return { near, far };
}

/** The event that `far` gets: `ECONNRESET` or `end`. */
async function heardBy(far: Socket): Promise<string> {
  const received = new Promise<string>((resolve) => {
    far.once("end", () => resolve("end")).once("error", ({ message }) => resolve(message));
  });
  far.resume();
  return received;
}

for (const [what, before] of [
  ["is open", () => undefined],
  ["was ended in this very turn", (near: Socket) => near.end()],
  ["was ended in an earlier turn", (near: Socket) => near.end() && once(near, "finish")],
  ["has more to write than is taken", (near: Socket) => near.write(Buffer.alloc(50_000_000))],
  ["has more to write than is taken, and was ended", (near: Socket) => near.end(Buffer.alloc(50_000_000))],
] as const)
  test(`a connection that ${what} is reset, and closed`, { timeout: 10_000 }, async () => {
    const { near, far } = await connected();
    await before(near);
    const closed = once(near, "close");
    reset(near);
    await closed;
    await nextTurn();
    const received = await heardBy(far);
    // If the socket was already half-closed, `end` may arrive first.
    if (!what.includes("ended in")) assert.match(received, /ECONNRESET/);
    far.destroy();
  });

test("a reset aborts a pending connect at once", { timeout: 10_000 }, async () => {
  const server = createServer();
  const port = await listening(server);
  const near = connect(port, "127.0.0.1");
  near.on("connect", () => assert.fail("it was connected all the same"));
  const closed = once(near, "close");
  reset(near);
  await closed;
  server.close();
});

test("after a connect timeout the edge redials the gate, and the client gets its response at once", async () => {
  const letIn = Buffer.from([0x52, 0, 0, 0, 8, 0, 0, 0, 0]);
  const server = createServer((socket) => socket.on("error", () => undefined).write(letIn));
  const gate = { host: "127.0.0.1", port: await listening(server) };
  using state = folder();
  const anyPort = { host: "127.0.0.1", port: 0 };
  await using edge = await startHere(edgeConfig(state.path, { tcp: { "orders-db": anyPort } }));
  const services = { orders: service([target("west", 1)], { dataStores: ["orders-db"] }) };
  const stores = {
    "orders-db": { epoch: 1, writer: { member: "pg-west", region: "west", gate }, changing: false },
  };
  await edge.apply(signed(table(1, { epoch: 1, services, stores })));
  // The edge waits 500 ms for a connection. This thread stalls for longer, once, when the edge begins to connect.
  let sockets = 0;
  const begun = channel("net.client.socket");
  const stand = (): void => {
    if (++sockets !== 2) return;
    begun.unsubscribe(stand);
    queueMicrotask(() => Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0, 700));
  };
  begun.subscribe(stand);
  const client = connect(edge.tcp["orders-db"]?.port ?? 0, "127.0.0.1");
  const start = Buffer.from("\0\0\0\0\0\x03\0\0user\0app\0\0", "latin1");
  start.writeUInt32BE(start.length);
  client.write(start);
  try {
    // The edge waits 5 s for a primary, and then closes the client's connection.
    const [first] = await once(client, "data", { signal: AbortSignal.timeout(3000) });
    assert.deepEqual(first, letIn);
    assert.equal(sockets, 2, "this client's, and the edge's first");
  } finally {
    begun.unsubscribe(stand);
    client.destroy();
    server.close();
  }
});
