/**
 * Estimates the latency of an upstream, as a basis for the choice (Finagle's peak EWMA, `PeakEwma.scala`).
 *
 * A slower response than usual counts fully and at once, a faster one only gradually. So the edge avoids a
 * hanging upstream after a single response, and returns to it after some time.
 */
import type { InstantMs, SpanMs } from "../model/time.ts";

export interface Latency {
  /** 0: nothing is known yet. */
  readonly ms: SpanMs;
  readonly at: InstantMs;
}

export const unknownLatency: Latency = { ms: 0, at: 0 };

/** Finagle: 10 s. Shorter: a slow response is forgotten sooner, and the edge tries the upstream again. */
const forgetsOverMs = 10_000;

export function afterLatency(before: Latency, tookMs: SpanMs, now: InstantMs): Latency {
  if (before.ms < tookMs) return { ms: tookMs, at: now };
  const kept = Math.exp(-Math.max(0, now - before.at) / forgetsOverMs);
  return { ms: before.ms * kept + tookMs * (1 - kept), at: now };
}

/** Cost of one more request: the estimated latency times the requests under way, including the new one. */
export function costOf({ ms, at }: Latency, inFlight: number, now: InstantMs): number {
  const remembered = ms * Math.exp(-Math.max(0, now - at) / forgetsOverMs);
  // Among upstreams without an estimate, the one with the fewest requests is the cheapest.
  return (remembered + 0.001) * (inFlight + 1);
}
