/**
 * Relays connections between network namespaces through UNIX sockets.
 *
 * A service with a fixed port can run only once per namespace, so each further region gets its own namespace
 * with only a loopback device. UNIX sockets live in the file system, and therefore work across namespaces.
 */
import { rmSync } from "node:fs";
import { connect, createServer, type Server, type Socket } from "node:net";

export interface Address {
  readonly host: string;
  readonly port: number;
}

/** Allows for connections to the Internet. */
const connectTimeoutMs = 5000;
/** A host name has 253 characters at most. */
const lineMax = 300;

/**
 * Connects directly, or from the namespace behind `relaySocket`. Returns null on failure. Tries both
 * addresses of `localhost`.
 */
export function dial(address: Address, relaySocket: string | null = null): Promise<Socket | null> {
  return new Promise((resolve) => {
    const options = { noDelay: true, allowHalfOpen: true };
    const socket = connect(
      relaySocket === null ? { ...address, ...options } : { path: relaySocket, ...options },
    );
    const fail = () => {
      socket.destroy();
      resolve(null);
    };
    socket.setTimeout(connectTimeoutMs, fail);
    socket.once("error", fail);
    const open = () => {
      socket.setTimeout(0);
      socket.off("timeout", fail).off("error", fail);
      socket.on("error", () => undefined);
      resolve(socket);
    };
    if (relaySocket === null) socket.once("connect", open);
    else {
      socket.write(`${address.host} ${address.port}\n`);
      // The relay sends one byte when it has connected.
      socket.once("readable", () => (socket.read(1) === null ? fail() : open()));
    }
  });
}

/** Accepts relay requests from another namespace on the UNIX socket `path`. */
export async function serveRelay(path: string): Promise<Server> {
  const server = createServer({ allowHalfOpen: true }, (client) => {
    client.on("error", () => client.destroy());
    client.once("data", (line: Buffer) => {
      client.pause();
      const [host = "", port = ""] = line.subarray(0, lineMax).toString("latin1").trim().split(" ");
      void forward(client, { host, port: Number(port) });
    });
  });
  // A killed relay leaves its socket file behind.
  rmSync(path, { force: true });
  await new Promise<void>((resolve, reject) => server.once("error", reject).listen(path, resolve));
  return server;
}

async function forward(client: Socket, address: Address): Promise<void> {
  const target = await dial(address);
  if (target === null) {
    client.destroy();
    return;
  }
  client.write("+");
  joinSockets(client, target);
  pipeBoth(client, target);
}

/** Propagates errors and closes between two sockets. */
export function joinSockets(one: Socket, other: Socket): void {
  for (const [from, to] of [
    [one, other],
    [other, one],
  ] as const) {
    from.on("error", () => to.resetAndDestroy());
    from.on("close", () => to.destroySoon());
  }
}

export function pipeBoth(one: Socket, other: Socket): void {
  one.pipe(other);
  other.pipe(one);
  one.resume();
}
