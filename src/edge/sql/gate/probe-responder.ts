/** Responds to the probes with which agents test a gate (USABLE-1). A probe uses no connection to PostgreSQL. */
import type { Socket } from "node:net";
import { gateProbe } from "../../../core/model/database/reachability.ts";
import type { SpanMs } from "../../../core/model/time.ts";
import { reset } from "../../clients/reset.ts";

/** Agents probe at least every 5 s. */
const idleMaxMs: SpanMs = 30_000;
const connectionsMax = 1000;

export class ProbeResponder {
  readonly #sockets = new Set<Socket>();
  readonly #isOpen: () => boolean;

  constructor(isOpen: () => boolean) {
    this.#isOpen = isOpen;
  }

  /** Takes over a connection that began with `firstBytes`. Returns false if that is not a probe. */
  tryAccept(socket: Socket, firstBytes: Buffer): boolean {
    const isProbe = firstBytes.toString("latin1", 0, gateProbe.request.length) === gateProbe.request;
    if (!isProbe || connectionsMax <= this.#sockets.size) return false;
    const respond = () => {
      if (socket.writableLength === 0) socket.write(this.#isOpen() ? gateProbe.open : gateProbe.closed);
    };
    this.#sockets.add(socket);
    socket
      .setTimeout(idleMaxMs, () => socket.destroy())
      .on("data", respond)
      .on("end", () => socket.destroy())
      .on("close", () => this.#sockets.delete(socket));
    respond();
    return true;
  }

  close(): void {
    for (const socket of this.#sockets) reset(socket);
  }
}
