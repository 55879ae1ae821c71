/** Tests the rate-limited relay that pg_rewind uses. */
import assert from "node:assert/strict";
import { randomBytes } from "node:crypto";
import { once } from "node:events";
import { connect, createServer } from "node:net";
import { test } from "node:test";
import { openThrottledRelay } from "../../../../src/adapters/postgres/replication/throttled-relay.ts";

test("the relay delivers all bytes in order, within the rate limit", { timeout: 20_000 }, async () => {
  const sent = randomBytes(500_000);
  const upstream = createServer((socket) => {
    socket.on("error", () => undefined);
    socket.once("data", () => socket.end(sent));
  });
  upstream.listen(0, "127.0.0.1");
  await once(upstream, "listening");
  const relay = await openThrottledRelay(
    { host: "127.0.0.1", port: (upstream.address() as { port: number }).port },
    1_000_000,
  );
  try {
    const began = performance.now();
    const client = connect(relay.address);
    client.write("all of it");
    const got: Buffer[] = [];
    for await (const chunk of client) got.push(chunk as Buffer);
    assert.deepEqual(Buffer.concat(got), sent);
    // The pause for the last chunk, of at most 64 KiB, comes after it is forwarded.
    assert.ok(performance.now() - began > 400, `after ${performance.now() - began} ms`);
  } finally {
    await relay.close();
    upstream.close();
  }
});

test("an unreachable upstream closes the client's connection, and a closed relay stops listening", {
  timeout: 10_000,
}, async () => {
  const relay = await openThrottledRelay({ host: "127.0.0.1", port: 1 }, 1000);
  const client = connect(relay.address);
  client.on("error", () => undefined);
  await once(client, "close");
  await relay.close();
  const late = connect(relay.address);
  const [error] = await once(late, "error");
  assert.equal((error as NodeJS.ErrnoException).code, "ECONNREFUSED");
});
