/** The fencer client against fencers that are absent, unresponsive or restarted. */
import assert from "node:assert/strict";
import { createServer, type Server, type Socket } from "node:net";
import { join } from "node:path";
import { test } from "node:test";
import { FencerClient } from "../../../src/adapters/fencer/fencer-client.ts";
import { parseRequest } from "../../../src/adapters/fencer/wire.ts";
import { temporaryDirectory } from "../../temporary-directory.ts";

/** With a null `answer`, it accepts the connection and never responds. */
async function stand(path: string, answer: ((id: number) => object) | null) {
  const sockets = new Set<Socket>();
  const server: Server = createServer((socket) => {
    sockets.add(socket);
    socket.on("error", () => {});
    socket.on("data", (chunk) => {
      for (const line of chunk.toString().trimEnd().split("\n")) {
        const question = parseRequest(line);
        if (question !== null && answer !== null) socket.write(`${JSON.stringify(answer(question.id))}\n`);
      }
    });
  });
  await new Promise<void>((done) => server.listen(path, done));
  return {
    async end() {
      for (const socket of sockets) socket.destroy();
      await new Promise((done) => server.close(done));
    },
  };
}

const state = { armed: true, epoch: 3, deadline: 1234.5, burntEpoch: 2, fired: 0, lastFiring: "" };
const yes = (id: number) => ({ id, done: true, because: "", state });

test("a request fails at once without a fencer, and the next request connects to one that has started since", {
  timeout: 60_000,
}, async (t) => {
  const path = join(temporaryDirectory(t), "f.sock");
  const client = new FencerClient({ socketPath: path, timeoutMs: 3_600_000 });
  t.after(() => client.close());
  await assert.rejects(client.keepAlive({ epoch: 1, deadline: 1 }), {
    code: "HOLDFAST_FENCER_UNREACHABLE",
    retryable: true,
    message: /the fencer at .*f\.sock does not answer \(keepalive\): .*ENOENT.*; check that its process runs/,
  });
  for (let life = 0; life < 3; life += 1) {
    const fencer = await stand(path, yes);
    assert.equal(await client.keepAlive({ epoch: 1, deadline: 1 }), true);
    // A fencer of 0.1.0 does not report this.
    const { burntEpoch: firedEpoch, ...rest } = state;
    assert.deepEqual(await client.state(10_000), { ...rest, firedEpoch, version: "0.1.0", reads: [] });
    await fencer.end();
    await assert.rejects(client.state(1000), { code: "HOLDFAST_FENCER_UNREACHABLE" });
  }
});

test("a request to an unresponsive fencer times out, and its late response is discarded", async (t) => {
  const path = join(temporaryDirectory(t), "f.sock");
  const silent = await stand(path, null);
  const client = new FencerClient({ socketPath: path, timeoutMs: 60 });
  t.after(async () => {
    await client.close();
    await silent.end();
  });
  const message = /no answer within 60 ms/;
  await Promise.all([
    assert.rejects(client.keepAlive({ epoch: 1, deadline: 1 }), { message }),
    assert.rejects(client.disarm({ epoch: 1 }), { message }),
    assert.rejects(client.state(60), { message }),
  ]);
  // The queue is bounded: beyond the limit, all waiting calls fail and the client reconnects.
  const many = Array.from({ length: 300 }, () => client.keepAlive({ epoch: 1, deadline: 1 }));
  const results = await Promise.allSettled(many);
  assert.ok(results.every((each) => each.status === "rejected"));
  assert.match(String((results[0] as PromiseRejectedResult).reason), /256 requests without an answer/);
});

test("a refused request returns false with its reason, and a closed client refuses all requests", async (t) => {
  const path = join(temporaryDirectory(t), "f.sock");
  const fencer = await stand(path, (id) => ({ id, done: false, because: "it has fired in epoch 3", state }));
  const client = new FencerClient({ socketPath: path, timeoutMs: 10_000 });
  assert.equal(await client.keepAlive({ epoch: 3, deadline: 1 }), false);
  assert.equal(client.lastRefusal, "it has fired in epoch 3");
  await client.close();
  await assert.rejects(client.keepAlive({ epoch: 3, deadline: 1 }), { message: /the client was closed/ });
  await fencer.end();
});

test("a malformed request is rejected", () => {
  const check = (line: string, expected: object | null) => assert.deepEqual(parseRequest(line), expected);
  check(`{"id":1,"ask":"pet","epoch":2,"deadline":3.5}`, { id: 1, ask: "pet", epoch: 2, deadline: 3.5 });
  check(`{"id":1,"ask":"disarm","epoch":2,"more":1}`, { id: 1, ask: "disarm", epoch: 2 });
  check(`{"id":0,"ask":"state"}`, { id: 0, ask: "state" });
  // A reply from a newer version still counts as a response, and the connection stays open.
  check(`{"id":1,"ask":"end","epoch":2}`, { id: 1, ask: "unknown" });
  for (const line of [
    "",
    "null",
    "[]",
    "{}",
    "{",
    `{"id":1,"ask":"pet","epoch":2}`,
    `{"id":1,"ask":"pet","epoch":2,"deadline":null}`,
    `{"id":1,"ask":"pet","epoch":2,"deadline":"3"}`,
    `{"id":1,"ask":"pet","epoch":2,"deadline":1e999}`,
    `{"id":1,"ask":"pet","epoch":-1,"deadline":3}`,
    `{"id":1,"ask":"pet","epoch":2.5,"deadline":3}`,
    `{"id":"1","ask":"state"}`,
  ])
    check(line, null);
});
