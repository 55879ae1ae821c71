/** Opens and closes listening sockets. Errors name the address. */
import type { Server as HttpServer } from "node:http";
import type { AddressInfo, Server } from "node:net";
import type { Address } from "../core/model/topology.ts";
import { listenOnAll } from "../host/network/listen.ts";
import { localHost } from "../host/network/nat.ts";

export class ListenError extends Error {
  override readonly name = "ListenError";
  readonly code = "HOLDFAST_LISTEN";
}

/** Resolves with the address in use, because port 0 selects any free port. */
export async function listen(server: Server, address: Address, purpose: string): Promise<Address> {
  // The backlog is large because all clients reconnect at once after a failover. The kernel's own limit (somaxconn) applies too.
  await listenOnAll(server, address, 4096).catch((error: NodeJS.ErrnoException) => {
    const where = `${localHost(address.host)}:${address.port}`;
    const reason =
      error.code === "EADDRINUSE"
        ? "another process uses this port; stop it, or choose another port"
        : error.message;
    throw new ListenError(`cannot listen on ${where} for ${purpose}: ${reason}`, { cause: error });
  });
  return { host: address.host, port: (server.address() as AddressInfo).port };
}

/** Stops accepting, lets requests in flight finish, and closes the rest after `graceMs`. */
export function stopServer(server: HttpServer, graceMs: number): Promise<void> {
  return new Promise((resolve) => {
    if (!server.listening) return resolve();
    const forceCloseTimer = setTimeout(() => server.closeAllConnections(), graceMs);
    server.close(() => {
      clearTimeout(forceCloseTimer);
      resolve();
    });
    server.closeIdleConnections();
  });
}
