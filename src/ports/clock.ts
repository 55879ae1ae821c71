/** Port to the host's clocks and timers. */
import type { InstantMs, SpanMs, WallMs } from "../core/model/time.ts";

export interface ClockReadings {
  /** CLOCK_MONOTONIC in milliseconds: the same in all processes of a host, and it keeps running while a process is frozen. */
  now(): InstantMs;
  wall(): WallMs;
}

export interface Clock extends ClockReadings {
  /** Calls `callback` once after `ms`, never synchronously. Returns a function that cancels the call. */
  after(ms: SpanMs, callback: () => void): () => void;
  /** A signal that aborts with a `TimeoutError` after `ms`, or when one of `others` aborts. It keeps no process alive. */
  timeout(ms: SpanMs, ...others: readonly AbortSignal[]): AbortSignal;
}
