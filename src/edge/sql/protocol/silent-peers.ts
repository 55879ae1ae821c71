/**
 * Resets connections whose peer has disappeared while data for it was unacknowledged.
 *
 * TCP sends no keepalives in that state, and retransmits for a quarter of an hour, while the session keeps its row locks.
 * TCP_USER_TIMEOUT would also close a live peer that has only stopped reading (tcp(7)). Linux's counters distinguish the two: a live
 * peer responds to zero-window probes.
 */
import type { Socket } from "node:net";
import { setTimeout as sleep } from "node:timers/promises";
import type { SpanMs } from "../../../core/model/time.ts";
import { reset } from "../../clients/reset.ts";
import { keepAliveMs, quickKeepAliveMs, readRetries } from "./tcp-retries.ts";

/**
 * The limit on unacknowledged retransmissions or probes. Their interval doubles from 0.2 s, so this is 25 s, a little more
 * than keepalives take.
 */
const unacknowledgedMax = 7;
const checkEveryMs: SpanMs = 5000;
/** Long enough for three keepalive probes, of which two are retries. */
const quickCheckMs: SpanMs = 3500;
const quickRetriesMax = 2;

export class SilentPeers {
  readonly #sockets = new Set<Socket>();
  readonly #unacknowledgedMax: number;
  readonly #everyMs: SpanMs;
  /** The addresses for which `checkQuickly` is running. */
  readonly #checking = new Set<string>();
  #timer: NodeJS.Timeout | null = null;

  constructor(unacknowledged = unacknowledgedMax, everyMs = checkEveryMs) {
    this.#unacknowledgedMax = unacknowledged;
    this.#everyMs = everyMs;
  }

  /** Watches the socket until it closes. */
  watch(socket: Socket): void {
    this.#sockets.add(socket);
    socket.on("close", () => this.#sockets.delete(socket));
    this.#checkLater();
  }

  /** Probes all connections from a peer that has reported dead ones, and resets those that do not respond (DEADLINK-3). */
  async checkQuickly(address: string): Promise<void> {
    if (this.#checking.has(address)) return;
    this.#checking.add(address);
    const sockets = [...this.#sockets].filter(({ remoteAddress }) => remoteAddress === address);
    for (const socket of sockets) socket.setKeepAlive(true, quickKeepAliveMs);
    await sleep(quickCheckMs, undefined, { ref: false });
    const retriesOf = await readRetries(sockets);
    for (const socket of sockets.filter(({ destroyed }) => !destroyed))
      if (quickRetriesMax <= retriesOf(socket)) reset(socket);
      else socket.setKeepAlive(true, keepAliveMs);
    this.#checking.delete(address);
  }

  #checkLater(): void {
    if (this.#timer !== null || this.#sockets.size === 0) return;
    this.#timer = setTimeout(() => void this.#check(), this.#everyMs).unref();
  }

  async #check(): Promise<void> {
    // A socket with an idle timeout, such as a probe's, closes without this check.
    const sockets = [...this.#sockets];
    if (sockets.some(({ timeout }) => !timeout)) {
      const retriesOf = await readRetries(sockets);
      for (const socket of this.#sockets) if (this.#unacknowledgedMax <= retriesOf(socket)) reset(socket);
    }
    this.#timer = null;
    this.#checkLater();
  }
}

/** Shared by all listeners of this process. */
export const silentPeers = new SilentPeers();
