/** Slow start: a returned upstream gets its share gradually, so that cold caches and connection pools are not overloaded. */
import type { InstantMs, SpanMs } from "../model/time.ts";

/** Envoy's `min_weight_percent`. With less, the edge would learn nothing about the upstream. */
const weightShareMin = 0.1;

/**
 * The share of the weight that applies at `now`, from 0.1 to 1. `returnedAt` is null if the upstream never
 * left service.
 */
export function rampAt(returnedAt: InstantMs | null, durationMs: SpanMs, now: InstantMs): number {
  if (returnedAt === null || durationMs <= 0) return 1;
  return Math.min(1, Math.max(weightShareMin, (now - returnedAt) / durationMs));
}
