/**
 * A gate alone, in front of a fake PostgreSQL whose sessions report no state, or the state that the test
 * sets.
 */
import { once } from "node:events";
import { type AddressInfo, createServer, type Socket } from "node:net";
import { Duplex } from "node:stream";
import { SessionGroup } from "../../../src/edge/sql/gate/session-group.ts";
import { withOrigin } from "../../../src/edge/sql/protocol/startup-packet.ts";
import { Metrics } from "../../../src/edge/telemetry/metrics.ts";
import { monotonicNow } from "../../../src/host/monotonic.ts";
import { int32, MessageReader } from "../../../src/host/postgres-messages.ts";
import { until } from "../parts/edges.ts";
import {
  message,
  ready,
  startup,
  startWireClient,
  startWireServer,
  type WireClient,
  type WireServer,
} from "../parts/wire-server.ts";

const takenAfterMs = 50;

/** Writes are sent immediately, but their callbacks run later. */
function withSlowWrites(socket: Socket): Socket {
  const slow = new Duplex({
    read: () => socket.resume(),
    write: (chunk, _encoding, onDone) => {
      socket.write(chunk);
      setTimeout(onDone, takenAfterMs);
    },
    final: (onDone) => void socket.end(onDone),
  });
  socket
    .on("data", (chunk) => slow.push(chunk))
    .on("end", () => slow.push(null))
    .on("error", () => undefined);
  return Object.assign(slow, { setKeepAlive: () => slow }) as unknown as Socket;
}

/** A row in the format of `state-query.ts`. */
export function row(...[what, name, value]: readonly [string, string, string?]): string {
  const texts = [what, name, value, undefined];
  return texts.map((text) => (text === undefined ? "-" : Buffer.from(text).toString("hex"))).join(",");
}

export function answerOf(...rows: readonly string[]): Buffer {
  const held = `<held>${rows.join(" ")}</held>`;
  return Buffer.concat([message("V", Buffer.concat([int32(held.length), Buffer.from(held)])), ready("I")]);
}

/** The response of a session without state. */
export const nothing = answerOf(row("user", "test"));

export interface QueriedGate extends AsyncDisposable {
  readonly side: SessionGroup;
  readonly port: number;
  readonly postgres: WireServer;
  /** The state queries so far. */
  readonly asked: readonly string[];
  order(mode: "open" | "hold" | "closed"): void;
  /** Connects as an edge does for its client, and resolves after the login. A key marks a session that has moved. */
  connect(clientCancelKey?: Buffer): Promise<WireClient>;
}

/** `answer`: the response to each state query, or null if the test responds itself. `hasSlowWrites`: as over TLS on a busy host. */
export async function startQueriedGate({
  isForReaders = false,
  hasSlowWrites = false,
  answer = nothing as Buffer | null,
} = {}): Promise<QueriedGate> {
  const postgres = await startWireServer();
  const asked: string[] = [];
  const target = { host: "127.0.0.1", port: postgres.port };
  const edges = { recordHeartbeat: () => undefined, tryAccept: () => false };
  const common = { member: "pg-west", target, tls: null, edges, metrics: new Metrics() };
  const side = new SessionGroup({ ...common, isForReaders });
  const order: QueriedGate["order"] = (mode) => {
    const inAMinute = monotonicNow() + 60_000;
    side.applyCommand({ epoch: 1, mode, holdAt: inAMinute, cutAt: inAMinute });
  };
  order("open");
  const gate = createServer({ allowHalfOpen: true }, (socket) => {
    side.admit(hasSlowWrites ? withSlowWrites(socket) : socket, socket);
  }).listen(0, "127.0.0.1");
  await once(gate, "listening");
  const listenTo = (socket: Socket): void => {
    const reader = new MessageReader();
    socket.on("data", (chunk: Buffer) => {
      for (const { type, body } of reader.read(chunk)) {
        const sql = body.toString("latin1");
        if (type !== "F" || !sql.includes("select")) continue;
        asked.push(sql);
        if (answer !== null && !sql.includes("select 'version'")) socket.write(answer);
      }
    });
  };
  const { port } = gate.address() as AddressInfo;
  return {
    side,
    port,
    postgres,
    asked,
    order,
    connect: async (clientCancelKey) => {
      const before = new Set(postgres.sockets);
      const place = { address: "127.0.0.1:1", region: "west" };
      const client = startWireClient(
        port,
        withOrigin(startup(), place, {
          onlyReads: isForReaders,
          ...(clientCancelKey && { clientCancelKey }),
        }),
      );
      await until(() => client.received().endsWith("I"), "it is let in");
      for (const socket of postgres.sockets) if (!before.has(socket)) listenTo(socket);
      return client;
    },
    [Symbol.asyncDispose]: async () => {
      side.close();
      gate.close();
      await postgres[Symbol.asyncDispose]();
    },
  };
}
