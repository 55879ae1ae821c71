/**
 * Keeps the connections to PostgreSQL open whose sessions have moved away in a drain, until the member is stopped.
 *
 * A process of PostgreSQL that loses its client exits in order, which takes more than twice the processor time of the kill that follows
 * anyway, just while the other sessions are asked and writes wait. Such a session has nothing under way and holds no lock, or it could
 * not have moved, and nothing is written to it any more.
 */
import type { Socket } from "node:net";
import type { SpanMs } from "../../../core/model/time.ts";

/** Longer than a drain and the stop after it usually take. */
const keptForMs: SpanMs = 1000;

export class LeftBackends {
  readonly #kept = new Set<Socket>();

  keep(server: Socket): void {
    if (server.destroyed) return;
    this.#kept.add(server);
    const timer = setTimeout(() => server.destroy(), keptForMs).unref();
    server
      .once("end", () => server.destroy())
      .once("close", () => {
        clearTimeout(timer);
        this.#kept.delete(server);
      })
      .resume();
  }

  /** After a change that was cancelled, their clients need the connections of PostgreSQL again. */
  close(): void {
    for (const server of this.#kept) server.destroy();
  }
}
