/** Responds to edges that ask a gate for its member's WAL position (`position-wire.ts`). */
import type { Socket } from "node:net";
import type { SpanMs } from "../../../core/model/time.ts";
import { reset } from "../../clients/reset.ts";
import { type GatePosition, type PositionResponse, positionGreeting } from "../position-wire.ts";

/** Edges close their idle connections sooner. */
const idleMaxMs: SpanMs = 120_000;
const connectionsMax = 2000;

export class PositionResponder {
  readonly #sockets = new Set<Socket>();
  readonly #read: () => Promise<GatePosition>;

  constructor(read: () => Promise<GatePosition>) {
    this.#read = read;
  }

  /** Takes over a connection that began with `firstBytes`. Returns false if that is not the greeting. */
  tryAccept(socket: Socket, firstBytes: Buffer): boolean {
    const hasGreeting = firstBytes.toString("latin1", 0, positionGreeting.length) === positionGreeting;
    if (!hasGreeting || connectionsMax <= this.#sockets.size) return false;
    let [received, served, isReading] = [0, 0, false];
    const idleTimer = setTimeout(() => socket.destroy(), idleMaxMs).unref();
    const onRequests = async (count: number) => {
      received += count;
      idleTimer.refresh();
      if (isReading) return;
      isReading = true;
      while (served < received && !socket.destroyed) {
        served = received;
        const response: PositionResponse = { requests: served, ...(await this.#read()) };
        // A peer that does not read its responses is no edge.
        if (!socket.destroyed && !socket.write(`${JSON.stringify(response)}\n`)) socket.destroy();
      }
      isReading = false;
    };
    this.#sockets.add(socket);
    socket
      .on("data", (bytes: Buffer) => void onRequests(bytes.length))
      .on("end", () => socket.destroy())
      .on("close", () => {
        clearTimeout(idleTimer);
        this.#sockets.delete(socket);
      });
    void onRequests(firstBytes.length - positionGreeting.length);
    return true;
  }

  close(): void {
    for (const socket of this.#sockets) reset(socket);
  }
}
