/** When a session leaves a mock gate, a request in transit is executed once, or its outcome is reported as unknown. */
import assert from "node:assert/strict";
import { once } from "node:events";
import { type AddressInfo, createServer, type Socket } from "node:net";
import { test } from "node:test";
import { createCa, issueLeaf } from "../../../../src/adapters/system/certificate-authority.ts";
import type { RoutingTable } from "../../../../src/core/model/routing.ts";
import { GateDialer } from "../../../../src/edge/sql/gate-dialer.ts";
import { TcpProxy } from "../../../../src/edge/sql/proxy/tcp-proxy.ts";
import { encodeStateReport, type StateReport } from "../../../../src/edge/sql/state-report.ts";
import { Metrics } from "../../../../src/edge/telemetry/metrics.ts";
import { MessageReader } from "../../../../src/host/postgres-messages.ts";
import { Credentials } from "../../../../src/host/trust/credentials.ts";
import { LiveTrust } from "../../../../src/host/trust/live-trust.ts";
import { until } from "../../../edge/parts/edges.ts";
import { table } from "../../../edge/parts/tables.ts";
import { done, message, query, ready, startWireClient } from "../../../edge/parts/wire-server.ts";

const anyPort = { host: "127.0.0.1", port: 0 };
const state = { settings: [], statements: [], unnamed: null };
const offer = (isMoveRequested: boolean, more: Partial<StateReport> = {}): Buffer =>
  encodeStateReport({ isMoveRequested, forwardedBytes: 0, state, ...more });

interface Session {
  readonly socket: Socket;
  /** The first bytes that it sent. */
  readonly start: string;
  readonly queries: string[];
  hasEnded: boolean;
}

const welcome = Buffer.concat([message("R", Buffer.alloc(4)), ready("I")]);

/** A gate that never closes a connection. With `letsIn`, it accepts every login immediately. */
async function startGate({ letsIn = true } = {}) {
  const sessions: Session[] = [];
  const lets = { in: letsIn };
  const server = createServer({ allowHalfOpen: true }, (socket) => {
    socket
      .on("error", () => undefined)
      .once("data", (first) => {
        const start = first.toString("latin1");
        // An edge's heartbeat.
        if (start.startsWith("HOLDFAST-EDGE")) return;
        const session: Session = { socket, start, queries: [], hasEnded: false };
        sessions.push(session);
        if (lets.in) socket.write(welcome);
        const reader = new MessageReader();
        socket.on("end", () => {
          session.hasEnded = true;
        });
        socket.on("data", (chunk: Buffer) => {
          for (const { type, body } of reader.read(chunk)) {
            if (type === "Q") session.queries.push(body.toString("latin1", 0, body.length - 1));
            if (type === "S") socket.write(ready("I"));
          }
        });
      });
  }).listen(0, "127.0.0.1");
  await once(server, "listening");
  const { port } = server.address() as AddressInfo;
  return {
    sessions,
    lets,
    address: { host: "127.0.0.1", port },
    [Symbol.dispose]: () => {
      server.close();
      for (const { socket } of sessions) socket.destroy();
    },
  };
}

type Gate = Awaited<ReturnType<typeof startGate>>;

const ledBy = (epoch: number, { address }: Gate): RoutingTable => {
  const writer = { member: `pg-${epoch}`, region: "west", gate: address };
  return table(epoch, { epoch, services: {}, stores: { s: { epoch, writer, changing: false } } });
};

/** A client that is connected to the first session of `gate`. */
async function startSession(
  gate: Gate,
  { region = "west", trust = new LiveTrust(null), primary = gate, onLost = (): void => undefined } = {},
) {
  const copies = primary === gate ? {} : { copies: [{ member: "copy", region, gate: gate.address }] };
  const gates = new GateDialer(trust, region);
  const limits = { holdMaxMs: 10_000, sessionsMax: 10, tls: null, cancel: async () => null };
  const config = { store: "s", region, listen: anyPort, gates, ...limits, ...copies };
  const proxy = new TcpProxy(config, new Metrics(), onLost);
  proxy.setRoleKeys({ storedKeys: {}, serverKeys: {}, isSynchronous: true });
  proxy.follow(ledBy(1, primary));
  const client = startWireClient((await proxy.listen()).port);
  await until(() => gate.sessions.length === 1, "it arrives");
  await until(() => !gate.lets.in || client.received().endsWith("I"), "it is let in");
  const [first = assert.fail()] = gate.sessions;
  return {
    proxy,
    client,
    first,
    [Symbol.asyncDispose]: async () => {
      client.socket.destroy();
      await proxy.close();
    },
  };
}

/** The same, but its session leaves that gate while an INSERT is in flight. */
async function startLeaving(gate: Gate) {
  const one = await startSession(gate);
  one.client.socket.write(query("insert"));
  await until(() => one.first.queries.length === 1, "it arrives");
  one.first.socket.write(offer(true));
  await until(() => one.first.hasEnded, "it leaves");
  return one;
}

test("a request in transit is sent again after the old gate has closed without a response", async () => {
  using gate = await startGate();
  await using one = await startLeaving(gate);
  await until(() => gate.sessions.length === 2, "it goes elsewhere");
  await new Promise((resolve) => setTimeout(resolve, 100));
  assert.deepEqual(gate.sessions[1]?.queries, []);
  one.first.socket.end();
  await until(() => gate.sessions[1]?.queries.length === 1, "it is said again");
  gate.sessions[1]?.socket.write(Buffer.concat([done("INSERT 0 1"), ready("I")]));
  await until(() => one.client.received().includes("INSERT"), "it gets a response");
});

test("a request that the old gate executed after offering to move the session is not executed again", async () => {
  using gate = await startGate();
  await using one = await startLeaving(gate);
  await until(() => gate.sessions.length === 2, "it goes elsewhere");
  // The switchover was cancelled before the gate learned of it.
  one.first.socket.end(Buffer.concat([done("INSERT 0 1"), ready("I")]));
  await until(() => one.client.isClosed, "its outcome is unknown");
  assert.deepEqual(gate.sessions[1]?.queries, []);
});

test("a request in transit goes to the next primary even if the old gate never closes", async () => {
  using gate = await startGate();
  using next = await startGate();
  await using one = await startLeaving(gate);
  one.proxy.follow(ledBy(2, next));
  await until(() => next.sessions[0]?.queries.length === 1, "it is said there");
});

test("a truncated offer to move the session, from a gate that is then lost, does not corrupt the next gate's responses", async () => {
  using gate = await startGate();
  using next = await startGate();
  await using one = await startSession(gate);
  one.first.socket.write(Buffer.concat([offer(false), message("N", "a notice\0")]));
  await until(() => one.client.received().includes("a notice"), "the edge has the whole one before that");
  gate.lets.in = false;
  one.first.socket.end(offer(true).subarray(0, 20));
  await until(() => gate.sessions.length === 2, "the edge tries again");
  one.proxy.follow(ledBy(2, next));
  one.client.socket.write(query("select 1"));
  await until(() => next.sessions[0]?.queries.length === 1, "it continues at the next one");
  next.sessions[0]?.socket.write(Buffer.concat([done("SELECT 1"), ready("I")]));
  await until(() => one.client.received().includes("SELECT"), "it gets a response");
});

test("the edge opens no new session for a client that has disconnected", async () => {
  using gate = await startGate();
  await using one = await startSession(gate);
  one.client.socket.end();
  await until(() => one.first.hasEnded, "its gate receives that");
  one.first.socket.end(offer(true));
  await until(() => one.client.isClosed, "it is closed");
  assert.equal(gate.sessions.length, 1);
});

test("a session that logs in while TLS is being enabled moves to TLS later", async () => {
  const authority = await createCa("t");
  const identity = { topology: "t", region: "north", role: "edge", name: "edge-north" } as const;
  const { certificate, key } = await issueLeaf(authority, { identity, hosts: [] }, Date.now());
  const texts = { leaf: key + certificate, authorities: authority.certificate, revoked: "" };
  const trust = new LiveTrust(new Credentials(texts));
  using gate = await startGate({ letsIn: false });
  await using one = await startSession(gate, { region: "north", trust });
  trust.isRequired = true;
  trust.replace(trust.credentials);
  one.first.socket.write(Buffer.concat([welcome, offer(false)]));
  await until(() => gate.sessions[1]?.start.startsWith("HOLDFAST-TLS") === true, "it goes over");
});

test("the crash of a read replica is not reported as a loss of the primary", async () => {
  using gate = await startGate();
  using primary = await startGate();
  let lost = 0;
  await using one = await startSession(gate, { primary, onLost: () => lost++ });
  one.first.socket.write(Buffer.concat([offer(false), message("N", "a notice\0")]));
  await until(() => one.client.received().includes("a notice"), "the edge knows what it holds");
  one.first.socket.write(message("N", "SWARNING\0C57P02\0\0"));
  await until(() => primary.sessions.length === 1, "it continues at the primary");
  assert.equal(lost, 0);
});
