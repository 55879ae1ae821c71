/**
 * A circuit breaker for one upstream: several failures in a row eject the upstream for a while, and a successful probe readmits it.
 *
 * An ejected upstream only moves to the end of the list, so the last target is never lost (see `choose`).
 */
import type { InstantMs, SpanMs } from "../model/time.ts";

export interface Breaker {
  readonly failuresInRow: number;
  /** Number of recent ejections. Each one lasts longer. */
  readonly ejections: number;
  /** Ejected until a probe after this instant succeeds. Null while the breaker is closed. */
  readonly openUntil: InstantMs | null;
  /** When it was last ejected or readmitted. */
  readonly stateChangedAt: InstantMs;
}

export interface BreakerLimits {
  /**
   * Consecutive failures that cause an ejection. A lower value leaves a dead region sooner, but ejects
   * falsely more often.
   */
  readonly failuresMax: number;
  /** The n-th ejection lasts n times this long before a probe may end it (Envoy: 30 s). */
  readonly baseEjectionMs: SpanMs;
  /**
   * The longest ejection. The factor n goes down by one for each such span without an ejection (Envoy: 10 s
   * each).
   */
  readonly maxEjectionMs: SpanMs;
}

/**
 * 3 failures in a row happen once in a million requests at an error rate of 1 %. 500 ms instead of Envoy's 30 s, since the edge checks
 * the upstream with a probe and not with a user's request, so an early check does no harm.
 */
export const breakerLimits: BreakerLimits = { failuresMax: 3, baseEjectionMs: 500, maxEjectionMs: 10_000 };

export const closedBreaker: Breaker = { failuresInRow: 0, ejections: 0, openUntil: null, stateChangedAt: 0 };

export function isOpen(breaker: Breaker): boolean {
  return breaker.openUntil !== null;
}

export function afterFailure(breaker: Breaker, now: InstantMs, limits: BreakerLimits): Breaker {
  const failuresInRow = breaker.failuresInRow + 1;
  // Requests that were in flight when the breaker opened may still fail. They do not extend the ejection.
  if (breaker.openUntil !== null) return { ...breaker, failuresInRow };
  if (failuresInRow < limits.failuresMax) return { ...breaker, failuresInRow };
  return eject(breaker, failuresInRow, now, limits);
}

/**
 * A successful request or probe closes the breaker and resets the failure count. The ejection count decays
 * slowly. Otherwise an upstream that passes probes but fails requests would return every half second.
 */
export function afterSuccess(breaker: Breaker, now: InstantMs): Breaker {
  if (breaker.openUntil !== null)
    return { ...breaker, failuresInRow: 0, openUntil: null, stateChangedAt: now };
  return breaker.failuresInRow === 0 ? breaker : { ...breaker, failuresInRow: 0 };
}

export function mayProbe(breaker: Breaker, now: InstantMs): boolean {
  return breaker.openUntil !== null && breaker.openUntil <= now;
}

export function afterProbeFailure(breaker: Breaker, now: InstantMs, limits: BreakerLimits): Breaker {
  return eject(breaker, breaker.failuresInRow, now, limits);
}

function eject(breaker: Breaker, failuresInRow: number, now: InstantMs, limits: BreakerLimits): Breaker {
  const healthyForMs = breaker.openUntil === null ? now - breaker.stateChangedAt : 0;
  const expiredEjections = Math.floor(healthyForMs / limits.maxEjectionMs);
  const ejections = Math.max(0, breaker.ejections - expiredEjections) + 1;
  const durationMs = Math.min(ejections * limits.baseEjectionMs, limits.maxEjectionMs);
  const stateChangedAt = breaker.openUntil === null ? now : breaker.stateChangedAt;
  return { failuresInRow, ejections, openUntil: now + durationMs, stateChangedAt };
}

/**
 * Decides which upstreams of a service stay ejected if more than `shareMax` of them are: those that were ejected first, and always at
 * least one. `ejectedSince`: null if not ejected.
 */
export function boundEjections(
  ejectedSince: readonly (InstantMs | null)[],
  shareMax: number,
): readonly boolean[] {
  const ejectedMax = Math.max(1, Math.floor(ejectedSince.length * shareMax));
  const ejected = ejectedSince.flatMap((since, at) => (since === null ? [] : [{ since, at }]));
  const earliest = new Set(
    ejected
      .sort((a, b) => a.since - b.since)
      .slice(0, ejectedMax)
      .map(({ at }) => at),
  );
  return ejectedSince.map((_since, at) => earliest.has(at));
}
