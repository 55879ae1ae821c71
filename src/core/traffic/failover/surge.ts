/** Learns the baseline request rate of a service, to distinguish an overloaded region from a faulty one. */
import type { SpanMs } from "../../model/time.ts";

export interface UsualRate {
  readonly perSecond: number;
  readonly knownForMs: SpanMs;
}

export const unknownRate: UsualRate = { perSecond: 0, knownForMs: 0 };

/** With a shorter window, a busy period soon becomes the baseline. With a longer one, every morning is a surge. */
const averagingWindowMs: SpanMs = 3_600_000;
const warmUpMs: SpanMs = 60_000;
/** Lower rates rarely overload a service, and can double by chance. */
const surgeMinPerSecond = 50;

export function isSurge(usual: UsualRate, perSecond: number): boolean {
  return warmUpMs <= usual.knownForMs && Math.max(surgeMinPerSecond, 2 * usual.perSecond) <= perSecond;
}

/** `spanMs` is the time since the last call. */
export function afterRate(usual: UsualRate, perSecond: number, spanMs: SpanMs): UsualRate {
  const knownForMs = Math.min(averagingWindowMs, usual.knownForMs + spanMs);
  const weight = spanMs / Math.max(1, spanMs, isSurge(usual, perSecond) ? averagingWindowMs : knownForMs);
  return { perSecond: usual.perSecond + (perSecond - usual.perSecond) * weight, knownForMs };
}
