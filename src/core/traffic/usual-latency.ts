/** How long the slow requests of a service usually take: the median of each second's slowest, which a brief stall does not move. */
import type { InstantMs, SpanMs } from "../model/time.ts";

const secondsMax = 60;

export class UsualLatency {
  /** Seconds without a request have no entry. */
  readonly #slowest: SpanMs[] = [];
  #second = { endsAt: Number.NEGATIVE_INFINITY, slowestMs: 0 };
  /** 0 until a second has been measured. */
  ms: SpanMs = 0;

  add(tookMs: SpanMs, now: InstantMs): void {
    if (this.#second.endsAt <= now) {
      if (secondsMax < this.#slowest.push(this.#second.slowestMs)) this.#slowest.shift();
      this.ms = this.#slowest.toSorted((a, b) => a - b)[this.#slowest.length >> 1] ?? 0;
      this.#second = { endsAt: now + 1000, slowestMs: 0 };
    }
    this.#second.slowestMs = Math.max(this.#second.slowestMs, tookMs);
  }
}
