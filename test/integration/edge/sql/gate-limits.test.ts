/** The limits on connections that a gate has not admitted yet. */
import assert from "node:assert/strict";
import { once } from "node:events";
import { type AddressInfo, connect, createServer, type Socket } from "node:net";
import { before, test } from "node:test";
import { createCa, issueLeaf } from "../../../../src/adapters/system/certificate-authority.ts";
import { EdgeTls } from "../../../../src/edge/sql/gate/edge-tls.ts";
import { MemberGate } from "../../../../src/edge/sql/gate/gate.ts";
import { PrePromotionLogins } from "../../../../src/edge/sql/gate/pre-promotion-logins.ts";
import { GateDialer } from "../../../../src/edge/sql/gate-dialer.ts";
import { prePromotionGreeting } from "../../../../src/edge/sql/handover/pre-promotion-login.ts";
import { Metrics } from "../../../../src/edge/telemetry/metrics.ts";
import { Credentials } from "../../../../src/host/trust/credentials.ts";
import { LiveTrust } from "../../../../src/host/trust/live-trust.ts";
import { until } from "../../../edge/parts/edges.ts";
import { startup, startWireClient, startWireServer } from "../../../edge/parts/wire-server.ts";

const greeting = Buffer.from("HOLDFAST-TLS\n");
let trust: LiveTrust;

before(async () => {
  const authority = await createCa("t");
  const identity = { topology: "t", region: "west", role: "edge", name: "edge-west" } as const;
  const { certificate, key } = await issueLeaf(authority, { identity, hosts: [] }, Date.now());
  trust = new LiveTrust(
    new Credentials({ leaf: key + certificate, authorities: authority.certificate, revoked: "" }),
  );
  trust.isRequired = true;
});

async function listenFor(onSocket: (socket: Socket) => void) {
  const server = createServer({ allowHalfOpen: true }, onSocket).listen(0, "127.0.0.1");
  await once(server, "listening");
  const { port } = server.address() as AddressInfo;
  return { port, [Symbol.dispose]: () => void server.close() };
}

test("a gate limits concurrent handshakes, and completed ones do not count", async () => {
  const carriers: Socket[] = [];
  let secure = 0;
  const tls = new EdgeTls(trust, () => secure++, undefined, 1);
  using server = await listenFor((socket) => {
    socket
      .on("error", () => undefined)
      .once("data", (first: Buffer) => {
        carriers.push(socket);
        assert.ok(tls.tryAccept(socket, first));
      });
  });
  using silent = startWireClient(server.port, greeting);
  await until(() => carriers.length === 1, "its handshake begins");
  using second = startWireClient(server.port, greeting);
  await until(() => second.isClosed, "there is no room for another");
  silent.socket.resetAndDestroy();
  await until(() => carriers[0]?.destroyed === true, "it is gone");

  const dialer = new GateDialer(trust, "north");
  const edges: Socket[] = [];
  for (let count = 1; count <= 2; count++) {
    const address = { host: "127.0.0.1", port: server.port };
    const dial = () =>
      dialer.connect(
        address,
        "west",
        () => undefined,
        () => undefined,
      );
    edges.push(dial().on("error", () => undefined));
    await until(() => secure === count, "an edge comes in");
  }
  using last = startWireClient(server.port, greeting);
  await until(() => carriers.length === 5, "its handshake begins");
  tls.close();
  await until(() => last.isClosed, "it is cut off", 8000);
  for (const socket of [...edges, ...carriers]) socket.destroy();
});

test("a closing gate does not wait for the timeout of incomplete or abandoned handshakes", async () => {
  const ways: readonly ((socket: Socket) => void)[] = [
    () => undefined,
    (socket) => socket.end(),
    (socket) => socket.end(Buffer.from([0x16, 3, 1, 2, 0, 1])),
    (socket) => socket.destroy(),
  ];
  for (const mode of ["closed", "open"] as const) {
    const anyPort = { host: "127.0.0.1", port: 0 };
    const config = { member: "one", dataStore: null, listen: anyPort, target: anyPort };
    const gate = new MemberGate(config, new Metrics(), null, trust);
    gate.order({ epoch: 1, mode, holdAt: Number.POSITIVE_INFINITY, cutAt: Number.POSITIVE_INFINITY });
    const { port } = await gate.listen();
    // This handshake begins first, at a gate that stays open, so it times out before the others would.
    const control = new MemberGate(config, new Metrics(), null, trust);
    const earlier = connect((await control.listen()).port, "127.0.0.1").on("error", () => undefined);
    await new Promise((resolve) => earlier.resume().write(greeting, resolve));
    await new Promise((resolve) => setTimeout(resolve, 100));
    const sockets = ways.map(() => connect(port, "127.0.0.1").on("error", () => undefined));
    for (const socket of sockets) socket.write(greeting);
    await new Promise((resolve) => setTimeout(resolve, 100));
    for (const [at, leave] of ways.entries()) leave(sockets[at] as Socket);
    await new Promise((resolve) => setTimeout(resolve, 100));
    await gate.close();
    const hasTimedOut = earlier.destroyed;
    for (const socket of [earlier, ...sockets]) socket.destroy();
    await control.close();
    assert.equal(hasTimedOut, false);
  }
});

test("a standby's gate limits the number of early logins", async () => {
  await using postgres = await startWireServer("next", { asksPassword: true });
  const target = { host: "127.0.0.1", port: postgres.port };
  const edges = { recordHeartbeat: () => undefined, tryAccept: () => false };
  const options = { member: "next", target, tls: null, edges, metrics: new Metrics() };
  const entry = new PrePromotionLogins(
    { ...options, isForReaders: false, isBeforePromotion: true, sessionsMax: 1 },
    () => false,
  );
  using server = await listenFor((socket) => entry.awaitGreeting(socket, socket));
  const logIn = () => startWireClient(server.port, Buffer.concat([prePromotionGreeting, startup()]));
  using first = logIn();
  await until(() => first.received().startsWith("R"), "it is asked who it is");
  using second = logIn();
  await until(() => second.isClosed, "there is no room for another");
  assert.equal(second.received(), "");
  first.socket.destroy();
  await until(() => postgres.sockets.size === 0, "it has left");
  using third = logIn();
  await until(() => third.received().startsWith("R"), "there is room again");
  entry.close();
});
