/** A TLS socket that shares its read buffer behaves like any other stream. */
import assert from "node:assert/strict";
import { randomBytes } from "node:crypto";
import { once } from "node:events";
import { readFileSync } from "node:fs";
import type { AddressInfo } from "node:net";
import { type TestContext, test } from "node:test";
import { connect, createServer, type TLSSocket } from "node:tls";
import { shareReadBuffer } from "../../../src/edge/sql/protocol/tls-reads.ts";
import { eventually } from "../../eventually.ts";
import { temporaryDirectory } from "../../temporary-directory.ts";
import { makeCertificate } from "../parts/certificates.ts";

async function connectedPair(t: TestContext) {
  const { certFile, keyFile } = makeCertificate(temporaryDirectory(t), "sql", ["sql"]);
  const server = createServer({ cert: readFileSync(certFile), key: readFileSync(keyFile) });
  await once(server.listen(0, "127.0.0.1"), "listening");
  const { port } = server.address() as AddressInfo;
  const sender = connect({ host: "127.0.0.1", port, rejectUnauthorized: false });
  const [receiver] = (await once(server, "secureConnection")) as [TLSSocket];
  server.close();
  t.after(() => [sender, receiver].map((socket) => socket.destroy()));
  return { sender, receiver: shareReadBuffer(receiver) };
}

test("this Node has the internals that sharing needs", async (t) => {
  assert.ok(Object.hasOwn((await connectedPair(t)).receiver, "pause"));
});

test("a reader that pauses gets every byte in order, and none while it is paused", async (t) => {
  const { sender, receiver } = await connectedPair(t);
  const sent = randomBytes(3_000_000);
  const chunks: Buffer[] = [];
  let whilePaused = 0;
  receiver.on("data", (chunk: Buffer) => {
    if (receiver.isPaused()) whilePaused++;
    if (chunks.push(chunk) % 7 !== 0) return;
    receiver.pause();
    setImmediate(() => receiver.resume());
  });
  sender.end(sent);
  await once(receiver, "end");
  assert.deepEqual([Buffer.concat(chunks).equals(sent), whilePaused], [true, 0]);
});

test("a paused socket stops reading when its buffer is full", async (t) => {
  const { sender, receiver } = await connectedPair(t);
  receiver.pause();
  sender.on("error", () => undefined).write(Buffer.alloc(50_000_000));
  const handle = (receiver as unknown as { _handle: { reading: boolean } })._handle;
  await eventually("it has stopped", 30_000, () => receiver.readableLength > 0 && !handle.reading);
  assert.ok(receiver.readableLength < 1_000_000);
});

test("a reader that pauses after every record does not let the buffer grow", async (t) => {
  const { sender, receiver } = await connectedPair(t);
  let bufferedMax = 0;
  receiver.on("data", () => {
    bufferedMax = Math.max(bufferedMax, receiver.readableLength);
    receiver.pause();
    setImmediate(() => setImmediate(() => receiver.resume()));
  });
  sender.end(Buffer.alloc(10_000_000));
  await once(receiver, "end");
  assert.ok(bufferedMax < 1_000_000, `${bufferedMax} bytes`);
});

test("a paused socket notices that its peer has left", async (t) => {
  const { sender, receiver } = await connectedPair(t);
  receiver.on("data", () => undefined).pause();
  sender.end();
  await once(receiver, "end");
  assert.ok(receiver.readableEnded);
});
