/** How long the clients of an instance wait, and the target latency of an enforced limit that follows from it (OVERLOAD-1). */
import type { InstantMs, SpanMs } from "../../model/time.ts";
import { parameters } from "./parameters.ts";

const { target, terms } = parameters;

/** Whether a measured patience can be a timeout. The keystrokes of a type-ahead search must not shorten such a one. */
export function isPlausibleClientTimeout(patienceMs: SpanMs): boolean {
  return terms.timeoutMinMs <= patienceMs && Number.isFinite(patienceMs);
}

export class Patience {
  /** Infinite while no client gives up. */
  ms: SpanMs = Number.POSITIVE_INFINITY;
  abandonedShare = 0;
  /** Counts only the requests that were sent within the limit, and not the backlog from before it. */
  #timeoutShare = 0;
  #abandonedAt: InstantMs = Number.NEGATIVE_INFINITY;

  /** Whether the instance mostly works for clients that have left. */
  get isExhausted(): boolean {
    return 0.4 < this.abandonedShare;
  }

  get isOftenExceeded(): boolean {
    return this.isExhausted || target.timeoutsMax < this.#timeoutShare;
  }

  /** The target for a route with the latency `usualMs`, in an instance whose routes have `meanUsualMs`. */
  targetMs(usualMs: SpanMs, meanUsualMs: SpanMs): SpanMs {
    const { shareMax, shareMin, timeoutsMax, enforcedFactor, enforcedPlusMs } = target;
    const share = shareMax - (shareMax - shareMin) * Math.min(1, this.#timeoutShare / timeoutsMax);
    const wantedMs = Math.min(enforcedFactor * meanUsualMs + enforcedPlusMs, share * this.ms);
    return Math.max(target.factorMin * usualMs + target.openPlusMs, wantedMs);
  }

  served(): void {
    this.#timeoutShare -= this.#timeoutShare / terms.abandonedOver;
    this.abandonedShare -= this.abandonedShare / terms.abandonedOver;
  }

  abandoned(afterMs: SpanMs, wasWithinLimit: boolean, now: InstantMs): void {
    this.abandonedShare += (1 - this.abandonedShare) / terms.abandonedOver;
    if (wasWithinLimit) this.#timeoutShare += (1 - this.#timeoutShare) / terms.abandonedOver;
    this.#abandonedAt = now;
    if (afterMs < terms.timeoutMinMs && (!this.isExhausted || isPlausibleClientTimeout(this.ms))) return;
    // A geometric average, because the timeouts of clients differ a hundredfold.
    this.ms = Number.isFinite(this.ms) ? this.ms * (afterMs / this.ms) ** (1 / 8) : afterMs;
  }

  /** An instance with few requests may have seen no client give up yet, unlike its service. */
  assume(ms: SpanMs): void {
    if (!Number.isFinite(this.ms) && isPlausibleClientTimeout(ms)) this.ms = ms;
  }

  /** An older measurement may be of other clients. */
  forgetIfOld(now: InstantMs): void {
    if (this.#abandonedAt + terms.lastsMs < now) this.ms = Number.POSITIVE_INFINITY;
  }
}
