/**
 * The circuit breaker of optional calls to one service. A hung service accepts connections and may pass its health check, so each
 * caller would otherwise wait for its own timeout.
 */
import type { InstantMs, SpanMs } from "../../model/time.ts";

/** One or two calls may just be slow. */
const unansweredMin = 3;
const trialEveryMs: SpanMs = 2000;
/** After this time without calls, the next one finds out for itself. */
const forgetAfterMs: SpanMs = 10_000;

export class OptionalBreaker {
  /** The calls that were sent since the last response. */
  #unanswered = 0;
  #silentSince: InstantMs = 0;
  #calledAt: InstantMs = 0;
  #trialAt: InstantMs = 0;
  #usualMs: SpanMs = 0;

  /** `trial`: the service counts as hung, and this call finds out whether it still is. */
  admit(tryTimeoutMs: SpanMs, now: InstantMs): "send" | "trial" | "refuse" {
    if (this.#calledAt + forgetAfterMs < now) this.#unanswered = 0;
    this.#calledAt = now;
    const patienceMs = Math.max(tryTimeoutMs, 3 * this.#usualMs);
    if (this.#unanswered < unansweredMin || now < this.#silentSince + patienceMs) {
      if (++this.#unanswered === unansweredMin) this.#silentSince = now;
      return "send";
    }
    if (now < this.#trialAt + trialEveryMs) return "refuse";
    this.#trialAt = now;
    return "trial";
  }

  /** A service that is always slow earns more patience. One that resumes after a stall does not, because its next responses are quick. */
  responded(tookMs: SpanMs): void {
    this.#unanswered = 0;
    this.#usualMs += (tookMs - this.#usualMs) / 2;
  }
}
