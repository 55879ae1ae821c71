/**
 * Tells a service that has become slower from one with a queue, without limiting it. If it takes about as long as its clients wait, its
 * load grows and many give up, as behind a queue. But a limit would only lower the number that it serves.
 *
 * - SLOW-1. No limit begins while the latency has risen in one step, and shows no trend since (`latency-step.ts`).
 * - SLOW-2. A limit changes the latency behind a queue, so the requests that were sent under one are no evidence. The earlier ones still
 *   get their responses, and end the limit if they prove a step.
 * - SLOW-3. A proven step holds for as long as the latency and the rate of responses stay about the same.
 * - SLOW-4. A queue may form at any time after a step. So a step counts only while the demand has not risen (DEMAND-1), and the
 *   newest responses arrive, and are no slower.
 */
import type { InstantMs, SpanMs } from "../../model/time.ts";
import { enforcedForMs } from "./enforcement.ts";
import { countOf, driftOf, findLatencyStep, type LatencyStep, type TimelyResponse } from "./latency-step.ts";

export type Slowdown = "none" | "likely" | "proven";

/** At most one response is recorded in this time, or in this share of its latency. The record thus covers eight times the latency. */
const recordEvery = { ms: 40, ofLatency: 1 / 50 };
const recorded = { max: 400, dropped: 50 };
const judgeEveryMs: SpanMs = 400;

/**
 * What a step needs. `rateShare` is of the earlier rate of responses: with fewer, a limit has little to lose. Widely spread latencies
 * hide the first growth of a queue, so they need more. The simulated worlds of `bench -- overload-worlds` gave these values.
 */
const sharp = { sharpness: 4, samples: 2, rateShare: 0.15, trendMax: 2.8 };
const blurred = { factor: 5, samples: 24, rateShare: 0.45, trendMax: 2 };
const proof = { samples: 5, trendMax: 1 };
/** Below this trend, a stall has ended. */
const trendMin = -3.3;
/** SLOW-4. Responses have stopped if this many are missing in a row, at no less than a share of the earlier rate. Each one allows more. */
const missing = { min: 2, perSample: 0.5, max: 9, rateShareMin: 0.25 };
/** SLOW-4. How much slower the newest responses may be. */
const drift = { samples: 6, min: Math.log(1.3), deviations: 3 };
/** SLOW-3. By chance, the rate of this many responses varies by 13 %. */
const lasting = { samples: 60, latencies: 3, rateShareMin: 0.55, driftMax: Math.log(1.55) };

/** All instances of a service contribute. An edge may get few responses from each, and none from another region before the step. */
export class SlowdownCheck {
  #responses: TimelyResponse[] = [];
  #recordedAt: InstantMs = Number.NEGATIVE_INFINITY;
  #judgedAt: InstantMs = Number.NEGATIVE_INFINITY;
  #verdict: Slowdown = "none";
  /** SLOW-2 */
  #limited: { readonly since: InstantMs; until: InstantMs } | null = null;
  /** SLOW-3 */
  #lasting: LatencyStep | null = null;
  readonly #demand: { hasRisen(now: InstantMs): boolean };

  constructor(demand: { hasRisen(now: InstantMs): boolean }) {
    this.#demand = demand;
  }

  /** Records a response that its client waited for. */
  responded(tookMs: SpanMs, now: InstantMs): void {
    const sentAt = now - tookMs;
    if (this.#limitedSince(now) <= sentAt) return;
    const last = this.#responses.at(-1);
    if (last && now < this.#recordedAt + Math.max(recordEvery.ms, recordEvery.ofLatency * tookMs)) {
      last.count++;
      return;
    }
    this.#recordedAt = now;
    if (this.#responses.push({ sentAt, tookMs, count: 1 }) <= recorded.max) return;
    this.#responses.splice(0, recorded.dropped);
    if (this.#lasting !== null) this.verdict(now);
  }

  /** The limit of an instance is enforced. */
  limited(now: InstantMs): void {
    this.#limited = { since: Math.min(this.#limitedSince(now), now), until: now + enforcedForMs };
  }

  /** SLOW-2. A limit has ended because of the verdict. */
  released(): void {
    this.#limited = null;
  }

  /** Forgets all responses, because their times can no longer be compared with later ones. */
  reset(): void {
    this.#responses = [];
    this.#limited = this.#lasting = null;
    this.#verdict = "none";
  }

  verdict(now: InstantMs): Slowdown {
    const isLimited = this.#limitedSince(now) <= now;
    if (this.#judgedAt + judgeEveryMs <= now && !(isLimited && this.#recordedAt < this.#judgedAt)) {
      this.#judgedAt = now;
      this.#verdict = this.#lasting === null ? this.#judge(now) : this.#checkLasting(this.#lasting, now);
    }
    return isLimited && this.#verdict === "likely" ? "none" : this.#verdict;
  }

  #limitedSince(now: InstantMs): InstantMs {
    if (this.#limited !== null && this.#limited.until < now) this.reset();
    return this.#limited?.since ?? Number.POSITIVE_INFINITY;
  }

  /** SLOW-1 */
  #judge(now: InstantMs): Slowdown {
    const sentUntil = Math.min(this.#limitedSince(now), now);
    const step = findLatencyStep(this.#responses, sentUntil, now);
    if (step === null) return "none";
    const isSharp = sharp.sharpness * step.logSpread < Math.log(step.factor);
    const needed = isSharp ? sharp : blurred;
    const trend = Math.max(...step.trends);
    const isStep =
      (isSharp || blurred.factor <= step.factor) &&
      needed.samples <= step.samples &&
      needed.rateShare * step.earlierPerMs <= step.laterPerMs &&
      trend <= needed.trendMax &&
      trendMin <= Math.min(...step.trends) &&
      this.#isCurrent(step, now);
    if (!isStep) return "none";
    const isLimited = sentUntil < now;
    if (!isLimited && lasting.samples <= step.samples && lasting.latencies * step.medianMs < step.spanMs) {
      this.#lasting = step;
      return "proven";
    }
    return isSharp && proof.samples <= step.samples && trend <= proof.trendMax ? "proven" : "likely";
  }

  /** SLOW-4 */
  #isCurrent(step: LatencyStep, now: InstantMs): boolean {
    const { samples, medianMs, earlierPerMs, laterPerMs, logSpread } = step;
    const dueUntil = Math.min(this.#limitedSince(now) + medianMs, now);
    const silentMs = dueUntil - this.#recordedAt - Math.max(recordEvery.ms, recordEvery.ofLatency * medianMs);
    const missed = silentMs * Math.max(laterPerMs, missing.rateShareMin * earlierPerMs);
    const driftMax = Math.max(drift.min, (drift.deviations * logSpread) / Math.sqrt(drift.samples));
    return (
      !this.#demand.hasRisen(now) &&
      missed <= Math.min(missing.max, missing.min + missing.perSample * samples) &&
      driftOf(this.#responses.slice(-drift.samples), step) <= driftMax
    );
  }

  /** SLOW-3 */
  #checkLasting(step: LatencyStep, now: InstantMs): Slowdown {
    const latest = this.#responses.slice(-lasting.samples);
    const { sentAt, tookMs } = latest[0] as TimelyResponse;
    const isAlike =
      lasting.rateShareMin * step.laterPerMs * (now - sentAt - tookMs) < countOf(latest) &&
      Math.abs(driftOf(latest, step)) < lasting.driftMax;
    if (!isAlike) this.reset();
    return isAlike && this.#isCurrent(step, now) ? "proven" : "none";
  }
}
