/**
 * Estimates the latency of an upstream, as a basis for the choice (Finagle's peak EWMA, `PeakEwma.scala`).
 *
 * A slower response than usual counts fully and at once, a faster one only gradually. So the edge avoids a
 * hanging upstream after a single response, and returns to it after some time.
 */
import type { InstantMs, SpanMs } from "../model/time.ts";

export interface Latency {
  /** The estimate, or 0 before the first response. */
  readonly ms: SpanMs;
  readonly at: InstantMs;
}

export const unknownLatency: Latency = { ms: 0, at: 0 };

/** Finagle's default. With a shorter time, the edge returns sooner to an upstream that was slow. */
const decayMs = 10_000;

export function afterLatency(previous: Latency, tookMs: SpanMs, now: InstantMs): Latency {
  if (previous.ms < tookMs) return { ms: tookMs, at: now };
  const decay = Math.exp(-Math.max(0, now - previous.at) / decayMs);
  return { ms: previous.ms * decay + tookMs * (1 - decay), at: now };
}

/** Cost of one more request: the estimated latency times the requests in flight, including the new one. */
export function costOf({ ms, at }: Latency, inFlight: number, now: InstantMs): number {
  const decayedMs = ms * Math.exp(-Math.max(0, now - at) / decayMs);
  // Among upstreams without an estimate, the one with the fewest requests is the cheapest.
  return (decayedMs + 0.001) * (inFlight + 1);
}
