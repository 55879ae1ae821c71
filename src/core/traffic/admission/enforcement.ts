/** When the limit of an instance is enforced (LIMIT-5), and the pause after an enforcement that has not helped (LIMIT-3). */
import type { InstantMs, SpanMs } from "../../model/time.ts";

export const enforcedForMs: SpanMs = 10_000;
/** The other edges follow a proof within this time. */
const provenForMs: SpanMs = 3000;
/** The pause doubles each time. */
const pause = { minMs: 2000, maxMs: 120_000 };

export class Enforcement {
  #until: InstantMs = Number.NEGATIVE_INFINITY;
  #provenAt: InstantMs = Number.NEGATIVE_INFINITY;
  #pausedUntil: InstantMs = Number.NEGATIVE_INFINITY;
  #refilledAt: InstantMs = Number.NEGATIVE_INFINITY;
  #pauseMs = pause.minMs;

  isActive(now: InstantMs): boolean {
    return now < this.#until;
  }

  isPaused(now: InstantMs): boolean {
    return now < this.#pausedUntil;
  }

  isNewlyProven(now: InstantMs): boolean {
    return now < this.#provenAt + provenForMs;
  }

  /** The proof of a queue ends a pause, except while the instance refills, which looks like a growing queue. */
  prove(now: InstantMs): void {
    if (this.#refilledAt <= now) this.#pausedUntil = this.#provenAt = now;
  }

  extend(now: InstantMs): void {
    this.#until = now + enforcedForMs;
  }

  end(now: InstantMs): void {
    this.#until = now;
  }

  /** OVERLOAD-5. The evidence is stronger than one instance's, so the pause is longer. */
  suspend(latencyMs: SpanMs, now: InstantMs): void {
    this.#refilledAt = now + pause.minMs + 3 * latencyMs;
    this.pause(pause.minMs + 3 * latencyMs, now);
  }

  /** The pause lasts several times `latencyMs`, so that the instance can reach its own load again. */
  pause(latencyMs: SpanMs, now: InstantMs): void {
    if (this.#pausedUntil + pause.maxMs < now) this.#pauseMs = pause.minMs;
    this.#pauseMs = Math.min(pause.maxMs, 2 * Math.max(this.#pauseMs, 2 * latencyMs));
    this.#pausedUntil = now + this.#pauseMs;
  }
}
