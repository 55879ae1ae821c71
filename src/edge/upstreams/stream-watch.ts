/**
 * Closes the streams to an instance that is dead or frozen, which would otherwise hang for as long as their sockets stay open.
 *
 * STREAM-1. Streams close only if the instance has shown no sign of life for the whole limit: no byte on any stream, no response to any
 *     request, and none to a health check, whatever its status. A quiet stream to a responsive instance stays open.
 */
import type { SpanMs } from "../../core/model/time.ts";
import { monotonicNow } from "../../host/monotonic.ts";
import type { Liveness } from "./liveness.ts";

export interface WatchedStream {
  /** Whether bytes have arrived since the last call, or the stream waits for its client. */
  isActive(): boolean;
  /** How long its instance may currently be unresponsive. */
  timeoutMs(): SpanMs;
  close(): void;
}

const sweepEveryMs: SpanMs = 1000;

export class StreamWatch {
  readonly #liveness: Liveness;
  readonly #streams = new Set<WatchedStream>();
  #timer: NodeJS.Timeout | null = null;
  #sweptAt = 0;
  /** This time is counted in sweeps, so that a stall of this process does not count against the instance. */
  #unresponsiveMs: SpanMs = 0;

  constructor(liveness: Liveness) {
    this.#liveness = liveness;
  }

  add(stream: WatchedStream): void {
    this.#streams.add(stream);
    if (this.#timer !== null) return;
    this.#sweptAt = monotonicNow();
    this.#unresponsiveMs = 0;
    this.#timer = setInterval(() => this.#sweep(), sweepEveryMs).unref();
  }

  delete(stream: WatchedStream): void {
    this.#streams.delete(stream);
  }

  /** Called when the instance has responded to a periodic health check. */
  recordResponse(): void {
    this.#unresponsiveMs = 0;
  }

  #sweep(): void {
    if (this.#streams.size === 0 && this.#timer !== null) {
      clearInterval(this.#timer);
      this.#timer = null;
      return;
    }
    let isAlive = this.#liveness.hasRunSince(this.#sweptAt);
    this.#sweptAt = monotonicNow();
    for (const stream of this.#streams) if (stream.isActive()) isAlive = true;
    this.#unresponsiveMs = isAlive ? 0 : this.#unresponsiveMs + sweepEveryMs;
    if (isAlive) return;
    const limits = [...this.#streams].map((stream) => ({ stream, timeoutMs: stream.timeoutMs() }));
    const longestMs = limits.reduce((max, { timeoutMs }) => Math.max(max, timeoutMs), 0);
    // The count begins again after a failover, which the instance needs time to recover from.
    if (longestMs === Number.POSITIVE_INFINITY) this.#unresponsiveMs = 0;
    else if (sweepEveryMs < this.#unresponsiveMs) this.#liveness.probe(longestMs / 2);
    for (const { stream, timeoutMs } of limits) if (timeoutMs <= this.#unresponsiveMs) stream.close();
  }
}
