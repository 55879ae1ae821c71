/** TLS connections from an edge to another region's gate: their handshake, and their end once a certificate is no longer valid. */
import assert from "node:assert/strict";
import { once } from "node:events";
import { type AddressInfo, connect, createServer, type Socket } from "node:net";
import { after, before, test } from "node:test";
import {
  type CertificateAuthority,
  createCa,
  issueLeaf,
  revocationList,
} from "../../../../src/adapters/system/certificate-authority.ts";
import { EdgeTls } from "../../../../src/edge/sql/gate/edge-tls.ts";
import { GateDialer, handshakeIn } from "../../../../src/edge/sql/gate-dialer.ts";
import { TcpProxy } from "../../../../src/edge/sql/proxy/tcp-proxy.ts";
import { Metrics } from "../../../../src/edge/telemetry/metrics.ts";
import { Credentials } from "../../../../src/host/trust/credentials.ts";
import { LiveTrust } from "../../../../src/host/trust/live-trust.ts";
import { table } from "../../../edge/parts/tables.ts";

let authority: CertificateAuthority;
const open: { destroy(): unknown }[] = [];

before(async () => {
  authority = await createCa("t");
});

after(() => {
  for (const one of open) one.destroy();
});

async function trustIn(region: string): Promise<LiveTrust> {
  const identity = { topology: "t", region, role: "edge", name: `edge-${region}` } as const;
  const { certificate, key } = await issueLeaf(authority, { identity, hosts: [] });
  const texts = { leaf: key + certificate, authorities: authority.certificate, revoked: "" };
  const trust = new LiveTrust(new Credentials(texts));
  trust.isRequired = true;
  return trust;
}

/** Accepts connections, and nothing else. */
async function startGate(trust: LiveTrust) {
  const edges = new EdgeTls(trust, (client) => void open.push(client.on("error", () => undefined).resume()));
  const server = createServer((socket) => {
    open.push(socket);
    socket.once("data", (first: Buffer) => edges.tryAccept(socket, first));
  }).listen(0, "127.0.0.1");
  await once(server, "listening");
  open.push({ destroy: () => server.close() });
  return { host: "127.0.0.1", port: (server.address() as AddressInfo).port };
}

async function reach(gates: GateDialer, gate: { host: string; port: number }): Promise<Socket> {
  const { promise: isReady, resolve } = Promise.withResolvers<void>();
  const socket = gates.connect(gate, "west", () => undefined, resolve).on("error", () => undefined);
  open.push(socket);
  await isReady;
  return socket;
}

test("connections to a gate whose certificate was revoked end, also resumed ones", async () => {
  const [west, north] = [await trustIn("west"), await trustIn("north")];
  const gate = await startGate(west);
  const gates = new GateDialer(north, "north");
  const first = await reach(gates, gate);
  await once(first, "session");
  const both = [first, await reach(gates, gate)];
  const revoke = async (trust: LiveTrust) => {
    const list = await revocationList(authority, [trust.credentials?.certificate.serialNumber ?? ""]);
    north.replace(new Credentials({ ...(north.credentials?.texts ?? assert.fail()), revoked: list }));
  };
  await revoke(north);
  assert.deepEqual(
    both.map(({ destroyed }) => destroyed),
    [false, false],
  );
  await revoke(west);
  assert.deepEqual(
    both.map(({ destroyed }) => destroyed),
    [true, true],
  );
});

test("GATELINK-1: a session waits for the handshake of a busy gate, and does not start another", async () => {
  const backlogMs = 1300;
  const outcome = Promise.withResolvers<string>();
  const edges = new EdgeTls(await trustIn("west"), (client) => {
    open.push(client.on("error", () => undefined).once("data", () => outcome.resolve("logged in")));
  });
  let handshakes = 0;
  const server = createServer((socket) => {
    open.push(socket.on("error", () => undefined));
    socket.once("data", (first: Buffer) => {
      // The edge's heartbeats use plain connections.
      if (handshakeIn(first) === null) return;
      if (++handshakes > 1) return outcome.resolve("dialed again");
      socket.pause();
      setTimeout(() => edges.tryAccept(socket, first), backlogMs);
    });
  }).listen(0, "127.0.0.1");
  await once(server, "listening");
  const listen = { host: "127.0.0.1", port: 0 };
  const gates = new GateDialer(await trustIn("north"), "north");
  const limits = { holdMaxMs: 10_000, sessionsMax: 10, tls: null, cancel: async () => null };
  const config = { store: "db", region: "north", listen, gates, ...limits };
  const proxy = new TcpProxy(config, new Metrics(), () => undefined);
  open.push({ destroy: () => server.close() }, { destroy: () => proxy.close() });
  const gate = { ...listen, port: (server.address() as AddressInfo).port };
  const writer = { member: "one", region: "west", gate };
  proxy.follow(table(1, { epoch: 1, services: {}, stores: { db: { epoch: 1, writer, changing: false } } }));
  const client = connect(await proxy.listen()).on("error", () => undefined);
  open.push(client);
  client.write(Buffer.from("\0\0\0\x12\0\x03\0\0user\0app\0\0"));
  assert.equal(await outcome.promise, "logged in");
});

test("within a region, only the edge's own gate and loopback are reached without TLS", async () => {
  const own = { admit: () => undefined };
  const gates = new GateDialer(await trustIn("west"), "west", ({ host }) =>
    host === "own" ? own : undefined,
  );
  const hosts = ["own", "127.0.0.1", "::1", "192.0.2.1", "127.example"];
  assert.deepEqual(
    hosts.filter((host) => gates.isEncryptedTo({ host, port: 7433 }, "west")),
    ["192.0.2.1", "127.example"],
  );
});
