/**
 * Tells from the outside whether requests queue in an instance, or the instance has only become slower.
 *
 * - WATCH-1. There may be a queue only if most requests are late, and prompt responses have become rarer. A client that adds slow
 *   requests of its own, or abandons them, does not cause that.
 * - WATCH-2. The queue is proven once the load and the latency have grown together, and responses have not become more frequent.
 * - WATCH-3. Less is enough while clients give up: the load grows and the latency changes, or few are served.
 * - WATCH-4. If none of this follows, the responses keep up with the requests, and their latency is the new usual one.
 * - WATCH-5. A shared processor shows no clear growth, because only its short requests finish. So it is also enough that clients give up,
 *   the load is many times the calm one, and half of the service is lost. A slower instance still serves the clients that wait.
 */
import type { InstantMs, SpanMs } from "../../model/time.ts";

export type QueueVerdict = "none" | "queue" | "likely-queue" | "slower";

/** A period ends when it has enough outcomes for its length. */
const shortPeriod = { ms: 400, outcomes: 12 };
const longPeriod = { ms: 1200, outcomes: 3 };
/** A period of three outcomes is mostly abandoned by chance, so a moving average over this many must agree. */
const abandonedOver = 12;
/** Clients that retry a request that is too slow for them exceed that average by chance too, but rarely this longer one. */
const lastingOver = 24;
/** WATCH-3. The mean latency of fewer responses changes by chance. */
const responsesMin = 6;
const lateShareMin = 0.7;
/** DEMAND-1. As for OVERLOAD-1. */
const abandonedAfterRiseMin = 0.1;
const promptRateOverMs: SpanMs = 20_000;
/** WATCH-2. A shorter queue harms no client that has not shown it by leaving. */
const provenDelayMs: SpanMs = 500;
/** WATCH-4 */
const steadyAfterMs: SpanMs = 8000;
/** WATCH-5. An edge that has seen few requests may have measured a calm load of nearly 0. */
const deep = { factor: 4, deviations: 3.5, calmLoadMin: 0.2, abandonedShare: 0.22 };
const servedOver = { recentMs: 4000, calmMs: 60_000 };

interface Period {
  readonly endedAt: InstantMs;
  readonly load: number;
  readonly beganAt: InstantMs;
  readonly responses: number;
  readonly meanMs: SpanMs;
}

export class QueueWatch {
  #beganAt: InstantMs = 0;
  #responses = 0;
  #sumMs: SpanMs = 0;
  #usualSumMs: SpanMs = 0;
  /** The outcomes for clients. */
  #prompt = 0;
  #late = 0;
  #abandoned = 0;
  #abandonedShare = 0;
  #lastingShare = 0;
  /** WATCH-5. The rate of responses that clients waited for: lately, and while nothing was suspicious. */
  #servedPerMs = 0;
  #calmServedPerMs = 0;
  #calmMs: SpanMs = 0;
  #usualPromptPerMs = 0;
  /** The first period of the current suspicion, or the last one in which responses became more frequent. */
  #anchor: Period | null = null;
  #responsesSinceAnchor = 0;
  /** WATCH-1 */
  isSuspicious = false;

  responded(tookMs: SpanMs, usualMs: SpanMs, outcome: "prompt" | "late" | "unwanted"): void {
    this.#responses++;
    this.#sumMs += tookMs;
    this.#usualSumMs += usualMs;
    if (outcome !== "unwanted") this.#addToShares(0);
    if (outcome === "prompt") this.#prompt++;
    else if (outcome === "late") this.#late++;
  }

  abandoned(): void {
    this.#abandoned++;
    this.#addToShares(1);
  }

  #addToShares(abandoned: 0 | 1): void {
    this.#abandonedShare += (abandoned - this.#abandonedShare) / abandonedOver;
    this.#lastingShare += (abandoned - this.#lastingShare) / lastingOver;
  }

  /** Whether the current period is complete. */
  isDue(now: InstantMs): boolean {
    const spanMs = now - this.#beganAt;
    const { outcomes } = spanMs < longPeriod.ms ? shortPeriod : longPeriod;
    return shortPeriod.ms <= spanMs && outcomes <= this.#prompt + this.#late + this.#abandoned;
  }

  /** Ends a complete period. `load`: the requests in the instance. `calmLoad`: their mean while none queues. */
  review(load: number, calmLoad: number, hasDemandRisen: boolean, now: InstantMs): QueueVerdict {
    const spanMs = now - this.#beganAt;
    const outcomes = this.#prompt + this.#late + this.#abandoned;
    const promptPerMs = this.#prompt / spanMs;
    this.isSuspicious =
      this.#prompt <= (1 - lateShareMin) * outcomes && promptPerMs <= this.#usualPromptPerMs / 2;
    this.#usualPromptPerMs += (promptPerMs - this.#usualPromptPerMs) * Math.min(1, spanMs / promptRateOverMs);
    if (!this.isSuspicious) {
      this.#anchor = null;
      this.#usualPromptPerMs = Math.max(this.#usualPromptPerMs, promptPerMs / 2);
    }
    this.#addToRates(spanMs);
    const meanMs = this.#sumMs / Math.max(1, this.#responses);
    const period = { beganAt: this.#beganAt, endedAt: now, load, responses: this.#responses, meanMs };
    const verdict = this.isSuspicious
      ? this.#judge(period, calmLoad, this.#abandoned / outcomes, hasDemandRisen)
      : "none";
    this.#beganAt = now;
    this.#responses = this.#sumMs = this.#usualSumMs = this.#prompt = this.#late = this.#abandoned = 0;
    return verdict;
  }

  #addToRates(spanMs: SpanMs): void {
    const perMs = (this.#prompt + this.#late) / spanMs;
    this.#servedPerMs += (perMs - this.#servedPerMs) * Math.min(0.5, spanMs / servedOver.recentMs);
    // The first period begins long before the first request.
    if (this.isSuspicious || this.#beganAt === 0) return;
    this.#calmMs = Math.min(this.#calmMs, servedOver.calmMs) + spanMs;
    this.#calmServedPerMs += ((perMs - this.#calmServedPerMs) * spanMs) / this.#calmMs;
  }

  #judge(period: Period, calmLoad: number, abandonedShare: number, hasDemandRisen: boolean): QueueVerdict {
    if (this.#anchor === null || this.#respondsMoreOften(this.#anchor, period)) {
      this.#anchor = period;
      this.#responsesSinceAnchor = 0;
    }
    this.#responsesSinceAnchor += period.responses;
    const anchor = this.#anchor;
    // The load of an instance that keeps up varies by about its square root.
    const hasGrown = (deviations: number) =>
      anchor.load + deviations * Math.sqrt(anchor.load + 2) <= period.load;
    const delayMs = period.meanMs - this.#usualSumMs / Math.max(1, this.#responses);
    // WATCH-2
    if (hasGrown(3) && 1.3 * anchor.meanMs <= period.meanMs && provenDelayMs <= delayMs) return "queue";
    // WATCH-3
    const error = Math.sqrt(1 / (anchor.responses || 1) + 1 / (period.responses || 1));
    const margin = 1 + Math.max(0.2, 0.6 * error);
    const isDraining = 0 < period.meanMs && margin * period.meanMs < anchor.meanMs;
    // The load of a slower instance varies by chance too, but its latency does not follow.
    const hasChanged =
      responsesMin <= Math.min(anchor.responses, period.responses) &&
      (isDraining || margin * anchor.meanMs <= period.meanMs);
    const isGrowing = hasGrown(2) && (hasChanged || (period.responses === 0 && 0.6 < this.#abandonedShare));
    if (2 <= this.#abandoned && 0.1 <= abandonedShare && isGrowing) return "queue";
    const servesFew = 0.75 <= abandonedShare && 0.8 <= Math.min(this.#abandonedShare, this.#lastingShare);
    if (servesFew || this.#isSwamped(period.load, calmLoad)) return "likely-queue";
    // DEMAND-1
    if (hasDemandRisen) return abandonedAfterRiseMin <= this.#abandonedShare ? "queue" : "none";
    // WATCH-4
    if (period.endedAt < anchor.endedAt + Math.max(steadyAfterMs, 3 * period.meanMs)) return "none";
    this.#anchor = null;
    return isDraining ? "none" : "slower";
  }

  /** WATCH-5 */
  #isSwamped(load: number, calmLoad: number): boolean {
    const slowLoad = deep.factor * Math.max(deep.calmLoadMin, calmLoad);
    return (
      deep.abandonedShare <= this.#abandonedShare &&
      slowLoad + deep.deviations * Math.sqrt(slowLoad) + 2 < load &&
      (this.#servedPerMs <= this.#calmServedPerMs / 2 || 0.5 <= this.#lastingShare)
    );
  }

  #respondsMoreOften(anchor: Period, { beganAt, endedAt, responses }: Period): boolean {
    const expected = (this.#responsesSinceAnchor * (endedAt - beganAt)) / (beganAt - anchor.beganAt);
    return Math.max(1.2 * expected, expected + 1.5 * Math.sqrt(expected + 1)) < responses;
  }
}
