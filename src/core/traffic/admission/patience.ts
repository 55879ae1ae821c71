/** How many of an instance's requests are abandoned, how long their clients wait, and the target latency that follows. */
import type { InstantMs, SpanMs } from "../../model/time.ts";

/** Just under the common client timeout of 1 s. A client that leaves earlier has usually navigated away, or typed another letter. */
export const gaveUpAfterMs: SpanMs = 900;

/** Whether a measured patience is that of users. The keystrokes of a type-ahead search must not shorten it then. */
export function isOfUsers(patienceMs: SpanMs): boolean {
  return gaveUpAfterMs <= patienceMs && Number.isFinite(patienceMs);
}

/** The share is a moving average over about this many requests. */
const shareOver = 20;
const oftenShare = 0.1;
/** An older measurement may be of other clients. */
const keptMs: SpanMs = 10_000;

/**
 * The target's share of the patience (LIMIT-4) falls from `most` to `least` as requests time out, since their latencies then spread
 * widely. A lower target would leave the workers idle of an instance that has become slower, and a higher one delays the users.
 */
const targetShare = { most: 0.62, least: 0.4, perTimeoutShare: 2 };
/** The same as a multiple of the usual latency, for clients that wait much longer. */
const targetMax = { ofShare: 1, factor: 5, plusMs: 500 };
/** DEMAND-4. A shorter queue wastes less work on slow requests whose clients leave. */
const closeTarget = { ofShare: 0.7, factor: 2.5, plusMs: 100 };

export class Patience {
  abandonedShare = 0;
  /** DEMAND-4 */
  trustsUsualLatency = false;
  /** Counts only the requests that were sent within the limit, and not the backlog from before it. */
  #timeoutShare = 0;
  /** Infinite while no client gives up. */
  ms: SpanMs = Number.POSITIVE_INFINITY;
  #abandonedAt: InstantMs = Number.NEGATIVE_INFINITY;

  /** Whether the instance mostly works for clients that have left. */
  get isExhausted(): boolean {
    return 0.4 < this.abandonedShare;
  }

  get isOftenExceeded(): boolean {
    return this.isExhausted || oftenShare < this.#timeoutShare;
  }

  /** From 1 while no request within the limit times out, to 0 once that happens often. */
  get slack(): number {
    return Math.max(0, 1 - this.#timeoutShare / oftenShare);
  }

  get targetMinMs(): SpanMs {
    return targetShare.least * this.ms;
  }

  /** LIMIT-4. The target for a route with the latency `usualMs`, in an instance whose routes have `meanUsualMs`. */
  targetMs(usualMs: SpanMs, meanUsualMs: SpanMs, timeoutShare = this.#timeoutShare): SpanMs {
    const { most, least, perTimeoutShare } = targetShare;
    const share = Math.max(least, most - perTimeoutShare * timeoutShare);
    const leastMs = (3 * meanUsualMs < this.ms ? 1.5 : 1.25) * usualMs + 5;
    const { ofShare, factor, plusMs } = this.trustsUsualLatency ? closeTarget : targetMax;
    return Math.max(leastMs, Math.min(factor * meanUsualMs + plusMs, ofShare * share * this.ms));
  }

  /** The same for the mean route, as if no request timed out. */
  targetMaxMs(meanUsualMs: SpanMs): SpanMs {
    return this.targetMs(meanUsualMs, meanUsualMs, 0);
  }

  /** Whether more than this share of the clients give up, and a typical latency of `ms` may be the reason. */
  isExceededBy(ms: SpanMs, share: number): boolean {
    return share < this.abandonedShare && 1.03 * this.targetMinMs < ms;
  }

  timedOutWithinLimit(): void {
    this.#timeoutShare += (1 - this.#timeoutShare) / shareOver;
  }

  served(): void {
    this.#timeoutShare -= this.#timeoutShare / shareOver;
    this.abandonedShare -= this.abandonedShare / shareOver;
  }

  abandoned(afterMs: SpanMs, now: InstantMs): void {
    this.abandonedShare += (1 - this.abandonedShare) / shareOver;
    this.#abandonedAt = now;
    if (afterMs < gaveUpAfterMs && (!this.isExhausted || isOfUsers(this.ms))) return;
    // A geometric average, because the timeouts of clients differ a hundredfold.
    this.ms = Number.isFinite(this.ms) ? this.ms * (afterMs / this.ms) ** (1 / 8) : afterMs;
  }

  /** An instance with few requests may have seen no client give up yet, unlike its service. */
  assume(ms: SpanMs): void {
    if (!Number.isFinite(this.ms) && gaveUpAfterMs <= ms) this.ms = ms;
  }

  forgetIfOld(now: InstantMs): void {
    if (this.#abandonedAt + keptMs < now) this.ms = Number.POSITIVE_INFINITY;
  }
}
