/** `send` over TCP and over a local socket: both keep the same contract. */
import assert from "node:assert/strict";
import { randomBytes } from "node:crypto";
import { once } from "node:events";
import { type AddressInfo, connect, createServer, type Socket } from "node:net";
import { buffer } from "node:stream/consumers";
import { test } from "node:test";
import { setImmediate as turn } from "node:timers/promises";
import { reset } from "../../../src/edge/clients/reset.ts";
import { LocalSocket, withLocalDelivery } from "../../../src/edge/sql/local-socket.ts";
import { send } from "../../../src/edge/sql/send.ts";
import { until } from "../parts/edges.ts";

async function tcpPair(): Promise<readonly [Socket, Socket]> {
  const server = createServer({ allowHalfOpen: true }).listen(0, "127.0.0.1");
  await once(server, "listening");
  const one = connect({
    host: "127.0.0.1",
    port: (server.address() as AddressInfo).port,
    allowHalfOpen: true,
  });
  const [[other]] = await Promise.all([once(server, "connection"), once(one, "connect")]);
  server.close();
  return [one, other];
}

/** Sends until writes wait, and returns all that was sent. */
async function fill(socket: Socket, asText: boolean): Promise<Buffer> {
  const sent: Buffer[] = [];
  for (let hasRoom = true; hasRoom; await turn()) {
    const bytes = randomBytes(50_001);
    assert.ok(sent.push(bytes) < 2000, "writes never wait");
    hasRoom = send(socket, asText ? bytes.toString("latin1") : bytes) || socket.writableLength === 0;
  }
  return Buffer.concat(sent);
}

for (const [name, pair] of Object.entries({ TCP: tcpPair, local: async () => LocalSocket.pair() })) {
  test(`${name}: a slow reader makes writes wait, and gets all bytes in order before the end`, async () => {
    for (const asText of [false, true]) {
      const [one, other] = await pair();
      const sent = await fill(one, asText);
      send(one, "last");
      one.destroySoon();
      assert.ok((await buffer(other)).equals(Buffer.concat([sent, Buffer.from("last")])));
    }
  });

  test(`${name}: a half-closed socket still receives data`, async () => {
    const [one, other] = await pair();
    one.end();
    await once(other.resume(), "end");
    send(other, "late");
    other.end();
    assert.equal(String(await buffer(one)), "late");
    await until(() => one.closed && other.closed, "both are closed");
  });

  test(`${name}: a reset discards the writes that wait (LOCAL-2)`, async () => {
    const [one, other] = await pair();
    await fill(one, false);
    send(one, "acknowledgement");
    reset(one);
    let received = "";
    other.on("error", () => undefined).on("data", (bytes) => (received += bytes.toString("latin1")));
    await until(() => other.closed || other.readableEnded, "the other side notices");
    other.destroy();
    assert.ok(!received.includes("acknowledgement"));
  });
}

test("LOCAL-1: bytes are delivered after the send call has returned, and before the event loop continues", () => {
  const [one, other] = LocalSocket.pair();
  const events: string[] = [];
  other.on("data", () => events.push("arrived"));
  withLocalDelivery((bytes) => {
    send(one, bytes);
    events.push("sent");
  })(Buffer.from("x"));
  assert.deepEqual(events, ["sent", "arrived"]);
});
