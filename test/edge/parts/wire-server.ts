/** A minimal PostgreSQL protocol server that responds when the test tells it to. */
import { once } from "node:events";
import { type AddressInfo, connect, createServer, type Socket } from "node:net";
import { until } from "./edges.ts";

export function message(type: string, body: Buffer | string = ""): Buffer {
  const bytes = Buffer.isBuffer(body) ? body : Buffer.from(body);
  const head = Buffer.alloc(5);
  head.write(type, 0, "latin1");
  head.writeUInt32BE(bytes.length + 4, 1);
  return Buffer.concat([head, bytes]);
}

export const ready = (status: "I" | "T" | "E") => message("Z", status);
export const done = (tag: string) => message("C", `${tag}\0`);
export const query = (sql: string) => message("Q", `${sql}\0`);
/** The response to COMMIT AND CHAIN. The gate cannot query the session after it, so only a deadline can hold it back. */
export const chainedCommit = Buffer.concat([done("COMMIT"), ready("T")]);
export const sslRequest = Buffer.from([0, 0, 0, 8, 0x04, 0xd2, 0x16, 0x2f]);

/** A cancel request for process 1 with the key 2. */
export const cancelRequest = Buffer.from([0, 0, 0, 16, 0x04, 0xd2, 0x16, 0x2e, 0, 0, 0, 1, 0, 0, 0, 2]);

export function startup(): Buffer {
  const body = Buffer.from("\0\x03\0\0user\0test\0\0", "latin1");
  const head = Buffer.alloc(4);
  head.writeUInt32BE(body.length + 4);
  return Buffer.concat([head, body]);
}

export interface WireServer extends AsyncDisposable {
  readonly port: number;
  /** Queries in order of arrival, each with the socket for its response. */
  readonly queries: { readonly sql: string; readonly socket: Socket }[];
  readonly sockets: Set<Socket>;
  /** The clients' responses to the authentication request. */
  readonly passwords: string[];
  /** The cancel requests so far. */
  cancelled(): number;
  /** All connections so far, whatever their purpose. */
  connections(): number;
  /** The highest number of concurrent connections that had not logged in yet. */
  mostStarting(): number;
}

/** `hasKey`: every session gets the key that `cancelRequest` names. */
export async function startWireServer(
  name = "wire",
  { asksPassword = false, hasKey = false } = {},
): Promise<WireServer> {
  const passwords: string[] = [];
  const queries: WireServer["queries"] = [];
  const sockets = new Set<Socket>();
  const starting = new Set<Socket>();
  let mostStarting = 0;
  let connections = 0;
  let cancelled = 0;
  const server = createServer((socket) => {
    connections++;
    sockets.add(socket);
    starting.add(socket);
    mostStarting = Math.max(mostStarting, starting.size);
    let bytes = Buffer.alloc(0);
    let started = false;
    const letIn = () => {
      starting.delete(socket);
      const key = hasKey ? [message("K", cancelRequest.subarray(8))] : [];
      socket.write(
        Buffer.concat([message("R", Buffer.alloc(4)), message("S", `name\0${name}\0`), ...key, ready("I")]),
      );
    };
    socket.on("error", () => undefined).on("close", () => sockets.delete(socket));
    socket.on("data", (chunk: Buffer) => {
      bytes = Buffer.concat([bytes, chunk]);
      if (!started) {
        if (bytes.length < 4 || bytes.length < bytes.readUInt32BE(0)) return;
        if (bytes.equals(cancelRequest)) {
          cancelled++;
          socket.end();
          return;
        }
        const isEncryption = bytes.subarray(0, 8).equals(sslRequest);
        bytes = bytes.subarray(bytes.readUInt32BE(0));
        if (isEncryption) {
          socket.write("N");
          return;
        }
        started = true;
        if (asksPassword) socket.write(message("R", Buffer.from([0, 0, 0, 3])));
        else letIn();
      }
      while (bytes.length >= 5 && bytes.length >= bytes.readUInt32BE(1) + 1) {
        const end = bytes.readUInt32BE(1) + 1;
        if (bytes[0] === "p".charCodeAt(0)) {
          passwords.push(bytes.toString("utf8", 5, end - 1));
          letIn();
        }
        if (bytes[0] === "X".charCodeAt(0)) socket.end();
        // The gate's queries for the message level and the catalog, which is empty.
        if (
          bytes[0] === "F".charCodeAt(0) &&
          /client_min_messages|select 'version'/.test(bytes.toString("latin1", 5, end))
        )
          socket.write(Buffer.concat([message("V", "\0\0\0\x06notice"), ready("I")]));
        if (bytes[0] === "Q".charCodeAt(0)) queries.push({ sql: bytes.toString("utf8", 5, end - 1), socket });
        bytes = bytes.subarray(end);
      }
    });
  });
  server.listen(0, "127.0.0.1");
  await once(server, "listening");
  return {
    port: (server.address() as AddressInfo).port,
    queries,
    sockets,
    passwords,
    cancelled: () => cancelled,
    connections: () => connections,
    mostStarting: () => mostStarting,
    [Symbol.asyncDispose]: async () => {
      for (const socket of sockets) socket.destroy();
      await new Promise((resolve) => server.close(resolve));
    },
  };
}

export interface WireClient extends Disposable {
  readonly socket: Socket;
  /** All that was received, as text. */
  received(): string;
  readonly isClosed: boolean;
}

/** Connects and sends a startup packet. `received()` returns the server's response. */
export function startWireClient(port: number, first: Buffer = startup()): WireClient {
  const socket = connect({ host: "127.0.0.1", port });
  let text = "";
  let closed = false;
  socket
    .on("data", (chunk: Buffer) => {
      text += chunk.toString("latin1");
    })
    .on("error", () => undefined)
    .on("close", () => {
      closed = true;
    });
  socket.write(first);
  return {
    socket,
    received: () => text,
    get isClosed() {
      return closed;
    },
    [Symbol.dispose]: () => socket.destroy(),
  };
}

/** A gate delays the response to a session's first write for a query of its own. Until then it forwards one request at a time. */
export async function completeFirstWrite(client: WireClient, { queries }: WireServer): Promise<void> {
  client.socket.write(query("insert"));
  await until(() => queries.length === 1, "the first write has arrived");
  queries.pop()?.socket.write(Buffer.concat([done("INSERT 0 1"), ready("I")]));
  await until(() => client.received().includes("INSERT"), "it is acknowledged");
}
