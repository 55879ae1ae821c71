/** DNS queries over TCP (RFC 7766): several per connection, each with a length prefix. */
import { createServer, type Server, type Socket } from "node:net";

/** Messages with one character per byte, at most 65,535 long; several for a zone transfer. */
export type StreamHandler = (message: string, address: string) => Iterable<string>;

/** Limits for unknown clients: idle connections close, and surplus ones are refused. */
const idleMs = 10_000;
const connectionsMax = 1000;
/** A query has at most some hundred bytes, signature included. Larger ones are possible only for IXFR, and unusual. */
const queryMaxBytes = 4096;

export function serveStreams(respond: StreamHandler): Server {
  const server = createServer({ noDelay: true }, (socket) => serve(socket, respond));
  server.maxConnections = connectionsMax;
  return server;
}

function serve(socket: Socket, respond: StreamHandler): void {
  const address = socket.remoteAddress ?? "";
  let buffered: Buffer = Buffer.alloc(0);
  let isResponding = false;
  const end = (): void => {
    socket.destroy();
  };

  const processQueries = async (): Promise<void> => {
    isResponding = true;
    while (2 <= buffered.length && !socket.destroyed) {
      const length = buffered.readUInt16BE(0);
      if (queryMaxBytes < length) return end();
      if (buffered.length < 2 + length) break;
      const message = buffered.toString("latin1", 2, 2 + length);
      buffered = buffered.subarray(2 + length);
      let hasNoResponse = true;
      for (const response of respond(message, address)) {
        hasNoResponse = false;
        const bytes = Buffer.allocUnsafe(2 + response.length);
        bytes.writeUInt16BE(response.length, 0);
        bytes.write(response, 2, "latin1");
        // Stops writing to a client that does not read. The idle limit closes the connection.
        if (!socket.write(bytes)) await drained(socket);
        if (socket.destroyed) return;
      }
      if (hasNoResponse) return end();
    }
    isResponding = false;
    socket.resume();
  };

  socket.setTimeout(idleMs, end);
  socket.on("error", end);
  socket.on("data", (bytes: Buffer) => {
    buffered = buffered.length === 0 ? bytes : Buffer.concat([buffered, bytes]);
    if (queryMaxBytes < buffered.length) socket.pause();
    if (!isResponding) void processQueries();
  });
}

function drained(socket: Socket): Promise<void> {
  return new Promise((resolve) => {
    const done = (): void => {
      socket.off("drain", done).off("close", done);
      resolve();
    };
    socket.on("drain", done).on("close", done);
  });
}
