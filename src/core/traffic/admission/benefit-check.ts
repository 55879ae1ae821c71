/**
 * Checks whether the refusals of an overload do harm (OVERLOAD-5). Its first responses are to requests from before it, so they show
 * what the service does without refusals. All instances contribute, because an edge may get only a few responses from each.
 */
import type { InstantMs, SpanMs } from "../../model/time.ts";

/** The first period lasts this share of the time that clients wait, so that it has hardly any request from after the start. */
const firstShare = 0.8;
const periodMin = { ms: 3000, responses: 3 };
const rateShareMin = 0.6;
/** A queue would change the latency by more, and would serve fewer than this many clients for each one that leaves. */
const same = { latencyMin: 0.85, latencyMax: 1.2, servedPerLeft: 0.25 };
/** Once the service has finished its abandoned requests, a limit that helps never serves this few, whatever their latency. */
const idle = { rateShare: 0.3, margin: 3, afterMs: 30_000, patienceFactor: 5 };

export class BenefitCheck {
  #first: { readonly perMs: number; readonly meanMs: SpanMs } | null = null;
  readonly #overloadedAt: InstantMs;
  #beganAt: InstantMs;
  #responses = 0;
  #sumMs: SpanMs = 0;
  #left = 0;
  /** Of the previous period. A stall spoils only one. */
  #wasIdle = false;

  constructor(now: InstantMs) {
    this.#overloadedAt = this.#beganAt = now;
  }

  gaveUp(): void {
    this.#left++;
  }

  /** Records a response that its client waited for. Returns the service's own latency if the refusals do harm. */
  responded(tookMs: SpanMs, patienceMs: SpanMs, now: InstantMs): SpanMs | null {
    const [first, spanMs] = [this.#first, now - this.#beganAt];
    const isIdle = first !== null && this.#responses + idle.margin < idle.rateShare * first.perMs * spanMs;
    const isDrained = this.#overloadedAt + Math.max(idle.afterMs, idle.patienceFactor * patienceMs) < now;
    if (isIdle && this.#wasIdle && isDrained) return first.meanMs;
    const isComplete =
      first === null
        ? firstShare * patienceMs <= spanMs
        : Math.max(periodMin.ms, patienceMs) <= spanMs && periodMin.responses <= this.#responses;
    if (!isComplete) {
      this.#responses++;
      this.#sumMs += tookMs;
      return null;
    }
    const [responses, left, meanMs] = [
      this.#responses,
      this.#left,
      this.#sumMs / Math.max(1, this.#responses),
    ];
    this.#beganAt = now;
    this.#responses = this.#sumMs = this.#left = 0;
    this.#wasIdle = isIdle;
    if (first === null) {
      this.#first = { perMs: responses / spanMs, meanMs };
      return null;
    }
    const expected = first.perMs * spanMs;
    const isHarm =
      responses + Math.sqrt(expected) < rateShareMin * expected &&
      same.latencyMin * first.meanMs < meanMs &&
      meanMs < same.latencyMax * first.meanMs &&
      same.servedPerLeft * left <= responses;
    return isHarm ? meanMs : null;
  }
}
