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
/**
 * A limit is futile if few are served, and most of the admitted clients give up all the same. Behind a queue, that ends when the
 * service has finished its abandoned requests.
 */
const futile = { rateShare: 0.3, margin: 3, forMs: 25_000, patienceFactor: 5 };

export class BenefitCheck {
  #first: { readonly perMs: number; readonly meanMs: SpanMs } | null = null;
  #beganAt: InstantMs;
  #responses = 0;
  #sumMs: SpanMs = 0;
  #left = 0;
  /** The end of the first futile period in a row. A stall spoils only one. */
  #futileSince: InstantMs = Number.POSITIVE_INFINITY;

  constructor(now: InstantMs) {
    this.#beganAt = now;
  }

  gaveUp(): void {
    this.#left++;
  }

  /** Records a response that its client waited for. Returns the service's own latency if the refusals do harm. */
  responded(tookMs: SpanMs, patienceMs: SpanMs, now: InstantMs): SpanMs | null {
    const [first, spanMs] = [this.#first, now - this.#beganAt];
    const isFutile =
      first !== null &&
      this.#responses < this.#left &&
      this.#responses + futile.margin < futile.rateShare * first.perMs * spanMs;
    if (isFutile && this.#futileSince + Math.max(futile.forMs, futile.patienceFactor * patienceMs) < now)
      return first.meanMs;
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
    this.#futileSince = isFutile ? Math.min(this.#futileSince, now) : Number.POSITIVE_INFINITY;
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
