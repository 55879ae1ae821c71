/**
 * One client of a TCP route. It waits while there is no target, and is closed when the target moves: the edge does not know the
 * protocol, so bytes that it has sent to one server never go to another.
 */
import { connect, type Socket } from "node:net";
import type { SpanMs } from "../../core/model/time.ts";
import type { Address } from "../../core/model/topology.ts";

const redialMs = 100;

export class RouteConnection {
  readonly #client: Socket;
  readonly #holdMaxMs: SpanMs;
  #target: Address | null = null;
  #server: { readonly socket: Socket; readonly address: Address; isConnected: boolean } | null = null;
  #isForwarding = false;
  #holdTimer: NodeJS.Timeout | undefined;
  #redialTimer: NodeJS.Timeout | undefined;

  constructor(client: Socket, holdMaxMs: SpanMs) {
    this.#client = client;
    this.#holdMaxMs = holdMaxMs;
    client.on("error", () => undefined).once("close", () => this.close());
  }

  /** While `target` is null, nothing from the client is forwarded. Responses still pass. */
  setTarget(target: Address | null): void {
    this.#target = target;
    if (this.#client.destroyed) return;
    const server = this.#server;
    if (target && server && (server.address.host !== target.host || server.address.port !== target.port)) {
      if (server.isConnected) return this.close();
      server.socket.destroy();
      this.#server = null;
    }
    if (target && this.#server?.isConnected) return this.#forward(this.#server.socket);
    if (this.#isForwarding) this.#client.unpipe();
    this.#isForwarding = false;
    this.#holdTimer ??= setTimeout(() => this.close(), this.#holdMaxMs);
    if (target && this.#server === null) this.#dial(target);
  }

  close(): void {
    clearTimeout(this.#holdTimer);
    clearTimeout(this.#redialTimer);
    this.#server?.socket.destroy();
    this.#server = null;
    this.#client.destroy();
  }

  #forward(socket: Socket): void {
    clearTimeout(this.#holdTimer);
    this.#holdTimer = undefined;
    if (!this.#isForwarding) this.#client.pipe(socket);
    this.#isForwarding = true;
  }

  #dial(address: Address): void {
    clearTimeout(this.#redialTimer);
    const socket = connect({ ...address, noDelay: true, keepAlive: true, keepAliveInitialDelay: 30_000 });
    const server = { socket, address, isConnected: false };
    this.#server = server;
    socket.on("error", () => undefined);
    socket.once("connect", () => {
      server.isConnected = true;
      socket.pipe(this.#client);
      this.setTarget(this.#target);
    });
    socket.once("close", (hadError) => {
      if (this.#server !== server) return;
      if (server.isConnected) return hadError ? this.close() : this.#client.destroySoon();
      // The client has sent nothing yet, so it can wait for this server or for the next primary's.
      this.#server = null;
      this.#redialTimer = setTimeout(() => this.setTarget(this.#target), redialMs);
    });
  }
}
