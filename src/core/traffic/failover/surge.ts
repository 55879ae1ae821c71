/** Learns the usual request rate of a service, to tell an overloaded region from a faulty one. */
import type { SpanMs } from "../../model/time.ts";

export interface UsualRate {
  readonly perSecond: number;
  readonly knownForMs: SpanMs;
}

export const unknownRate: UsualRate = { perSecond: 0, knownForMs: 0 };

/** The usual rate is a mean over this time. Shorter: a busy period soon counts as usual; longer: every morning is a surge. */
const meanOverMs: SpanMs = 3_600_000;
const knownAfterMs: SpanMs = 60_000;
/** Few services are overloaded by less, and small rates double by chance. */
const surgeMinPerSecond = 50;

export function isSurge(usual: UsualRate, perSecond: number): boolean {
  return knownAfterMs <= usual.knownForMs && Math.max(surgeMinPerSecond, 2 * usual.perSecond) <= perSecond;
}

/** `spanMs`: since the last call. */
export function afterRate(usual: UsualRate, perSecond: number, spanMs: SpanMs): UsualRate {
  const knownForMs = Math.min(meanOverMs, usual.knownForMs + spanMs);
  const weight = spanMs / Math.max(1, spanMs, isSurge(usual, perSecond) ? meanOverMs : knownForMs);
  return { perSecond: usual.perSecond + (perSecond - usual.perSecond) * weight, knownForMs };
}
