/**
 * Keeps the PostgreSQL connections of sessions that have moved in a drain open until the member is stopped.
 *
 * A backend that loses its client exits cleanly, which takes more than twice the CPU time of the kill that follows anyway, while writes
 * are paused. Such a backend is idle and holds no lock, or its session could not have moved.
 */
import type { Socket } from "node:net";
import type { SpanMs } from "../../../core/model/time.ts";

/** Backends are kept for longer than a drain and the stop after it usually take. */
const retentionMs: SpanMs = 5000;

export class AbandonedBackends {
  readonly #sockets = new Set<Socket>();

  keep(server: Socket): void {
    if (server.destroyed) return;
    this.#sockets.add(server);
    const timer = setTimeout(() => server.destroy(), retentionMs).unref();
    server
      .once("end", () => server.destroy())
      .once("close", () => {
        clearTimeout(timer);
        this.#sockets.delete(server);
      })
      .resume();
  }

  /** After a cancelled switchover, the clients need these connection slots again. */
  close(): void {
    for (const server of this.#sockets) server.destroy();
  }
}
