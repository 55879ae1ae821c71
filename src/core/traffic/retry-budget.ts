/**
 * Limits the number of retries, so that they do not overload a failing region (SAFE-16).
 *
 * - BUDGET-1. At any moment at most `ratio` of the requests under way are retries. The first retry after a
 *   failover is exempt.
 * - BUDGET-2. Over time at most `ratio` of the requests are retried, so servers get at most 1.2 times the
 *   load from clients. BUDGET-1 alone does not ensure this: if a region refuses within a millisecond, few
 *   retries are under way at once, but there may be very many.
 * - BUDGET-3. At least `atLeast` retries per second are allowed. Otherwise a single client could never retry.
 */
import type { InstantMs } from "../model/time.ts";

export interface RetryBudget {
  /** Share of the requests, 0 to 1. */
  readonly ratio: number;
  /** Always allowed at once, and in each second, however few requests there are (Envoy: 3 at once). */
  readonly atLeast: number;
}

/** BUDGET-1. A retry beyond the budget waits, since P5 promises clients a delay at worst. */
export function isWithinRetryBudget(
  budget: RetryBudget,
  requestsActive: number,
  repeatsActive: number,
): boolean {
  return repeatsActive < Math.max(budget.atLeast, Math.floor(budget.ratio * requestsActive));
}

/**
 * Finagle's `RetryBudget` remembers 10 s too. Longer: more retries at once after a quiet time; shorter than
 * `tryTimeout / ratio` (2 s / 0.2): requests that were under way when a region froze could not all be
 * repeated at once.
 */
const remembersMs = 10_000;

/**
 * BUDGET-2, BUDGET-3: counts requests and retries, and forgets both at the same rate. Each service has one
 * object, which is changed in place, since it counts every request.
 */
export class RetryCounter {
  #requests = 0;
  #resent = 0;
  #at: InstantMs = 0;

  request(now: InstantMs): void {
    this.#forget(now);
    this.#requests++;
  }

  mayResend({ ratio, atLeast }: RetryBudget, now: InstantMs): boolean {
    this.#forget(now);
    const allowed = Math.max(ratio * this.#requests, (atLeast * remembersMs) / 1000);
    return this.#resent + 1 <= allowed;
  }

  /**
   * Counts a retry of a request that was sent before, at least in part. A request that was never sent costs
   * nothing.
   */
  resent(now: InstantMs): void {
    this.#forget(now);
    this.#resent++;
  }

  #forget(now: InstantMs): void {
    const elapsedMs = now - this.#at;
    // In steps, since an exponential for each request would be the most expensive part of the choice.
    if (elapsedMs < 50) return;
    const kept = Math.exp(-elapsedMs / remembersMs);
    this.#requests *= kept;
    this.#resent *= kept;
    this.#at = now;
  }
}
