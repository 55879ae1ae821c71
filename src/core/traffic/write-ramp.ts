/**
 * Limits the writes in flight after a change or failure of the primary: few at first, and one more after each success, so that each round
 * of writes doubles the limit.
 *
 * Otherwise all held writes would arrive at once, and overload a database that has just been promoted (SAFE-16). A limit that grows only
 * with time does not work: with commits of 0.3 s, requests waited for longer than a try may take, timed out, and were sent again. Without a
 * failure or a change there is no limit.
 */
import type { InstantMs, SpanMs } from "../model/time.ts";

export interface WriteRamp {
  /** The number of concurrent writes allowed, or Infinity for no limit. */
  readonly limit: number;
  /** When the primary changed or last failed. Earlier writes say nothing about its capacity. */
  readonly since: InstantMs;
  /** When the limit was last halved, or `since`. Earlier writes do not halve it again. */
  readonly halvedAt: InstantMs;
  /** From this time on the limit rises whatever the latency, until it is gone. */
  readonly liftsAt: InstantMs;
  /** The shortest latency of the writes that succeeded meanwhile, or Infinity if none has. */
  readonly fastestMs: SpanMs;
  /** Whether writes go through the region of the primary: see `prefersPrimaryRegion`. */
  readonly isNew: boolean;
}

export const unlimited: WriteRamp = {
  limit: Number.POSITIVE_INFINITY,
  since: 0,
  halvedAt: 0,
  liftsAt: Number.NEGATIVE_INFINITY,
  fastestMs: Number.POSITIVE_INFINITY,
  isNew: false,
};

/** Enough for a first estimate, and so that slow writes do not wait for each other. */
const baseLimit = 8;
/** The number of sessions that are ready at a new primary when its gate opens. */
const newPrimaryLimit = 4;
/** Beyond this the bulkhead of each upstream is the limit. */
const limitMax = 512;
const doublesEveryMs = 100;
/** Latency that lasts longer is the new normal, as with a more distant primary. */
const liftsAfterMs: SpanMs = 30_000;
/** The limit is lifted in steps, so that the writes that still wait do not arrive at once. */
const liftDoublesEveryMs: SpanMs = 2000;

export function afterPrimaryFailed(now: InstantMs): WriteRamp {
  return {
    ...unlimited,
    limit: baseLimit,
    since: now,
    halvedAt: now,
    liftsAt: now + liftsAfterMs,
    isNew: true,
  };
}

/**
 * The limit for a new primary, which has few sessions yet. Writes resume with the first success, and that write waits for all sessions that
 * others open at the same time.
 */
export function afterPrimaryChanged(now: InstantMs): WriteRamp {
  return {
    ...unlimited,
    limit: newPrimaryLimit,
    since: now,
    halvedAt: now,
    liftsAt: now + liftsAfterMs,
    isNew: true,
  };
}

/** A write that has just ended. */
export interface WriteSample {
  readonly now: InstantMs;
  readonly tookMs: SpanMs;
  /** How long a try may take. */
  readonly timeoutMs: SpanMs;
  /** The latency of the service's slow writes while there was no limit. */
  readonly usualMs?: SpanMs;
  /** Writes in flight now. */
  readonly inFlight: number;
}

/**
 * Halves the limit when the primary, or a service before it, cannot handle the writes in flight, as TCP does after a loss. Otherwise each
 * write would time out, be executed all the same, and be sent again. Writes that were in flight together halve it only once; then the result
 * is the same object.
 */
export function afterPrimaryBusy(ramp: WriteRamp, { now, tookMs, inFlight }: WriteSample): WriteRamp {
  if (now - tookMs < ramp.halvedAt) return ramp;
  const liftsAt = Number.isFinite(limitAt(ramp, now)) ? ramp.liftsAt : now + liftsAfterMs;
  return {
    ...ramp,
    liftsAt,
    limit: Math.max(baseLimit, Math.floor(inFlight / 2)),
    halvedAt: now,
    isNew: false,
  };
}

/**
 * Raises the limit, unless the write shows queueing: it took a large part of its timeout and much longer than
 * both the usual and the fastest write. Above a quarter of the timeout, the limit grows by only one per round. Above half, the primary
 * counts as busy.
 */
export function afterWriteSucceeded(ramp: WriteRamp, write: WriteSample): WriteRamp {
  const { limit } = ramp;
  if (limitAt(ramp, write.now) === Number.POSITIVE_INFINITY) return unlimited;
  const { tookMs, timeoutMs, usualMs = 0 } = write;
  const fastestMs = Math.min(ramp.fastestMs, tookMs);
  const next = { ...ramp, fastestMs };
  const timeoutShare = 2 * Math.max(fastestMs, usualMs) < tookMs ? tookMs / timeoutMs : 0;
  if (timeoutShare > 0.5) return afterPrimaryBusy(next, write);
  const grown = limit + (timeoutShare > 0.25 ? 1 / limit : 1);
  return limitMax < grown ? unlimited : { ...next, limit: grown };
}

/**
 * Whether writes go through the region of the primary for now. Only there does a new session take milliseconds. From other regions it takes
 * six round trips, and the first writes would wait for all the sessions that these regions open at once.
 */
export function prefersPrimaryRegion({ isNew, limit }: WriteRamp): boolean {
  return isNew && limit < 2 * baseLimit;
}

/** Writes that may be in flight now. */
export function limitAt({ limit, since, liftsAt }: WriteRamp, now: InstantMs): number {
  if (liftsAt < now) {
    const lifted = baseLimit * 2 ** ((now - liftsAt) / liftDoublesEveryMs);
    return limitMax < lifted ? Number.POSITIVE_INFINITY : Math.max(limit, lifted);
  }
  return Math.max(limit, Math.min(baseLimit, limit * 2 ** Math.max(0, (now - since) / doublesEveryMs)));
}
