/** Batched and direct writes lose and reorder nothing. */
import assert from "node:assert/strict";
import { randomBytes } from "node:crypto";
import { once } from "node:events";
import { type AddressInfo, connect, createServer, type Socket } from "node:net";
import { buffer } from "node:stream/consumers";
import { test } from "node:test";
import { setImmediate as nextTurn } from "node:timers/promises";
import { writeDirect } from "../../../src/edge/clients/shared-read-buffer.ts";
import { flushSoon } from "../../../src/edge/clients/write-batch.ts";

async function connectedPair(): Promise<readonly [Socket, Socket]> {
  const server = createServer().listen(0, "127.0.0.1");
  await once(server, "listening");
  const client = connect((server.address() as AddressInfo).port, "127.0.0.1");
  const [[accepted]] = await Promise.all([once(server, "connection"), once(client, "connect")]);
  server.close();
  return [client, accepted as Socket];
}

test("every writer is flushed once and in order, at the latest by the next event loop iteration", async () => {
  const all = Array.from({ length: 100 }, (_, index) => index);
  const flushed: number[] = [];
  for (const index of all) flushSoon({ flush: () => void flushed.push(index) });
  assert.ok(0 < flushed.length && flushed.length < all.length);
  await nextTurn();
  assert.deepEqual(flushed, all);
});

test("direct writes arrive complete and in order when the kernel's buffer fills", async () => {
  const [writer, reader] = await connectedPair();
  const sent: Buffer[] = [];
  const send = () => {
    const bytes = randomBytes(15_001);
    sent.push(bytes);
    writeDirect(writer, bytes.toString("latin1"));
  };
  while (writer.writableLength < 100_000) send();
  const received = buffer(reader.on("data", () => writer.writable && send()));
  await once(reader, "data");
  writer.end();
  assert.ok((await received).equals(Buffer.concat(sent)));
});

test("a direct write to a connection that was reset is an error of the socket, not an exception", async () => {
  const [writer, reader] = await connectedPair();
  reader.resetAndDestroy();
  writeDirect(writer, "late");
  const [error] = (await once(writer, "error")) as [NodeJS.ErrnoException];
  assert.match(error.code ?? "", /^(EPIPE|ECONNRESET)$/);
});
