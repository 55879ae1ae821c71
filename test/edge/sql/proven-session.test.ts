/** The commit proof in a gate session whose client and server are in-memory streams. */
import assert from "node:assert/strict";
import { syncBuiltinESMExports } from "node:module";
import net, { type OnReadOpts, type Socket } from "node:net";
import { type Duplex, duplexPair } from "node:stream";
import { type TestContext, test } from "node:test";
import { setImmediate as turn } from "node:timers/promises";
import { SessionGroup } from "../../../src/edge/sql/gate/session-group.ts";
import { Metrics } from "../../../src/edge/telemetry/metrics.ts";
import { monotonicNow } from "../../../src/host/monotonic.ts";
import { done, message, query, ready, startup } from "../parts/wire-server.ts";

const asSocket = (stream: Duplex) =>
  Object.assign(stream, {
    connecting: false,
    setKeepAlive: () => stream,
    resetAndDestroy: () => stream.destroy(),
    destroySoon: () => stream.end(),
  }) as unknown as Socket;

const value = message("V", "\0\0\0\x06notice");

/** PostgreSQL has responded to a write that its client tried to cancel, and the gate has sent its first query. */
async function beginProof(t: TestContext) {
  const [toPostgres, postgres] = duplexPair();
  t.mock.method(net, "connect", ({ onread }: { onread: OnReadOpts & { buffer: Buffer } }) =>
    asSocket(
      toPostgres.on("data", (chunk: Buffer) => onread.callback(chunk.copy(onread.buffer), onread.buffer)),
    ),
  );
  syncBuiltinESMExports();
  t.after(() => {
    side.close();
    t.mock.restoreAll();
    syncBuiltinESMExports();
  });
  const edges = { recordHeartbeat: () => undefined, tryAccept: () => false };
  const target = { host: "postgres", port: 5432 };
  const common = { member: "pg-west", target, tls: null, edges, metrics: new Metrics() };
  const side = new SessionGroup({ ...common, isForReaders: false });
  const inAMinute = monotonicNow() + 60_000;
  const renew = () => side.applyCommand({ epoch: 1, mode: "open", holdAt: inAMinute, cutAt: inAMinute });
  renew();
  const [accepted, client] = duplexPair();
  const session = side.admit(asSocket(accepted), asSocket(accepted)) ?? assert.fail();

  let [told, asked] = ["", ""];
  client.on("data", (chunk: Buffer) => (told += chunk.toString("latin1")));
  postgres.on("data", (chunk: Buffer) => (asked += chunk.toString("latin1")));
  const says = async (to: Duplex, ...messages: readonly Buffer[]) => {
    asked = "";
    to.write(Buffer.concat(messages));
    for (let turns = 0; turns < 20; turns++) await turn();
  };
  await says(client, startup());
  toPostgres.emit("connect");
  await says(postgres, message("R", Buffer.alloc(4)), ready("I"));
  await says(client, query("insert into t values (1)"));
  assert.match(asked, /insert/);

  session.cancelRequested();
  await says(postgres, done("INSERT 0 1"), ready("I"));
  assert.match(asked, /client_min_messages/, "its response must be proven");
  const answer = (...messages: readonly Buffer[]) => says(postgres, ...messages, ready("I"));
  await answer(value);
  assert.match(asked, /pg_proc/, "the gate reads the catalog");
  return { side, session, renew, answer, told: () => told, asked: () => asked };
}

test("a late cancel request that hits the commit proof does not close the session", async (t) => {
  const { session, answer, told, asked } = await beginProof(t);
  await answer(value);
  assert.match(asked(), /commit proof/, "by a commit of the gate's own");
  await answer(message("N", "SWARNING\0C01000\0Mcanceling wait\0RSyncRepWaitForLSN\0\0"), value);
  assert.match(asked(), /commit proof/, "that one was cancelled: it takes another");
  assert.doesNotMatch(told(), /INSERT/);
  await answer(value);
  assert.match(told(), /INSERT 0 1/);
  assert.doesNotMatch(told(), /canceling/);
  assert.equal(session.isClosed, false);
});

for (const what of ["a renewal of the lease", "a drain"])
  test(`${what} in the middle of a proof leaves no client waiting`, async (t) => {
    const { side, renew, answer, told } = await beginProof(t);
    await answer(value);
    if (what === "a drain") await side.drain(0);
    else renew();
    assert.doesNotMatch(told(), /INSERT/);
    await answer(value);
    assert.match(told(), /INSERT 0 1/);
  });

test("SESSION-1: a response whose commit proof arrives after the lease deadline is held until the lease is renewed", async (t) => {
  const { side, renew, answer, told } = await beginProof(t);
  await answer(value);
  side.applyCommand({ epoch: 1, mode: "open", holdAt: monotonicNow(), cutAt: monotonicNow() + 60_000 });
  await answer(value);
  assert.doesNotMatch(told(), /INSERT/);
  renew();
  await turn();
  assert.match(told(), /INSERT 0 1/);
});
