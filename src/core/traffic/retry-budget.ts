/**
 * Limits the number of retries, so that they do not overload a failing region (SAFE-16).
 *
 * - BUDGET-1. At any moment at most `ratio` of the requests in flight are retries.
 * - BUDGET-2. Over time at most `ratio` of the requests are retried, so servers get at most 1.2 times the
 *   load from clients. BUDGET-1 alone does not ensure this: if a region refuses within a millisecond, few
 *   retries are in flight at once, but there may be very many.
 * - BUDGET-3. At least `atLeast` retries per second are allowed. Otherwise a single client could never retry.
 * - BUDGET-4. A retry is exempt if the edge has itself seen the primary change or fail since the last try began, three times
 *   per request. A service's `x-holdfast-retry` alone exempts nothing.
 * - BUDGET-5. The services on a chain of calls share one budget equally, exempt resends included. A call that a resend has
 *   caused earns no budget. So retries add up along the chain instead of multiplying, and no service gets more than twice its load.
 * - BUDGET-6. A user's request that was in flight when the edge noticed the loss of a primary is resent once outside that shared budget.
 *   All requests of the seconds before that fail together, and none has had the chance to wait (HOLD-4).
 */
import type { InstantMs, SpanMs } from "../model/time.ts";

export interface RetryBudget {
  /** Share of the requests, 0 to 1. */
  readonly ratio: number;
  /**
   * The number of retries that is always allowed, both concurrently and per second (Envoy allows 3
   * concurrently).
   */
  readonly atLeast: number;
}

/** BUDGET-4. One retry covers the outage, and the others cover dead connections in the service's pool. */
export const exemptRetriesMax = 3;

/** BUDGET-5. The minimum lets the few requests of a quiet service survive a failover, and the ratio leaves room for it. */
export function chainBudgetOf(chainLength: number): RetryBudget {
  return { ratio: 0.8 / chainLength, atLeast: 2 / chainLength };
}

/** BUDGET-1. A retry beyond the budget waits, since P5 promises clients a delay at worst. */
export function isWithinRetryBudget(
  budget: RetryBudget,
  requestsActive: number,
  retriesActive: number,
): boolean {
  return retriesActive < Math.max(budget.atLeast, Math.floor(budget.ratio * requestsActive));
}

/**
 * Finagle's `RetryBudget` also uses 10 s. A longer window allows larger bursts of retries. With one shorter
 * than `tryTimeout / ratio` (2 s / 0.2), the requests in flight when a region froze could not all be retried
 * at once.
 */
const windowMs = 10_000;

/**
 * Counts requests and retries with the same exponential decay (BUDGET-2, BUDGET-3). Each service has one
 * counter, which is mutable because every request updates it.
 */
export class RetryCounter {
  #requests = 0;
  #retries = 0;
  #decayedAt: InstantMs = 0;
  #deniedSince: InstantMs = 0;
  #deniedAt = Number.NEGATIVE_INFINITY;

  request(now: InstantMs): void {
    this.#decay(now);
    this.#requests++;
  }

  mayResend({ ratio, atLeast }: RetryBudget, now: InstantMs): boolean {
    this.#decay(now);
    const allowed = Math.max(ratio * this.#requests, (atLeast * windowMs) / 1000);
    return this.#retries + 1 <= allowed;
  }

  /**
   * Counts a retry of a request that was sent before, at least in part. A request that was never sent costs
   * nothing.
   */
  resent(now: InstantMs): void {
    this.#decay(now);
    this.#retries++;
  }

  /** Records that the budget did not cover a resend. Returns for how long that has kept happening. */
  denied(now: InstantMs): SpanMs {
    if (this.#deniedAt + windowMs < now) this.#deniedSince = now;
    this.#deniedAt = now;
    return now - this.#deniedSince;
  }

  #decay(now: InstantMs): void {
    const elapsedMs = now - this.#decayedAt;
    // Decay in steps, since an exponential for each request would dominate the cost of choosing a target.
    if (elapsedMs < 50) return;
    const factor = Math.exp(-elapsedMs / windowMs);
    this.#requests *= factor;
    this.#retries *= factor;
    this.#decayedAt = now;
  }
}
