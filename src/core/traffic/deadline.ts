/** Computes the remaining time of a request, and the time limit of a try. */
import type { InstantMs, SpanMs } from "../model/time.ts";

export function remainingMs(deadlineMs: SpanMs, arrivedAt: InstantMs, now: InstantMs): SpanMs {
  return arrivedAt + deadlineMs - now;
}

/** A try ends at the deadline of its request, since the client has given up by then. */
export function tryTimeoutWithin(tryTimeoutMs: SpanMs, leftMs: SpanMs): SpanMs {
  return Math.max(1, Math.min(tryTimeoutMs, leftMs));
}

/** Value of the header in whole milliseconds, rounded down, so that a service does not work after the client has given up. */
export function formatRemaining(leftMs: SpanMs): string {
  return String(Math.max(0, Math.floor(leftMs)));
}
