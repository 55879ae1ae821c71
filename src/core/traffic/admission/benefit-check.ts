/**
 * OVERLOAD-5: Ends the limits of a service if they do not raise its timely responses. All instances contribute, because an edge may
 * get only a few responses from each.
 *
 * The requests in flight when a limit first holds one back show what the service does without it. Say 21 of them are served, on average
 * 0.7 s later. They then spread over 1.4 s, which is 15 a second. Behind a queue, a limit keeps that rate and meets its target. If it
 * admits only 6 and then 2 a second, and still misses its target, the service is merely slow. The limits then pause for a minute.
 */
import type { InstantMs, SpanMs } from "../../model/time.ts";
import { parameters } from "./parameters.ts";

const { benefit, terms } = parameters;

/** `unwanted` is a response whose client had left. */
export type RequestOutcome = "served" | "abandoned" | "unwanted";

/** `latencyMs` is what the service takes without a queue. */
export type BenefitVerdict = { readonly until: InstantMs; readonly latencyMs: SpanMs } | "resume" | null;

export class BenefitCheck {
  /** The state is `idle` from `#until` on. */
  #state: "idle" | "comparing" | "paused" = "idle";
  #until: InstantMs = Number.NEGATIVE_INFINITY;
  /** When the limits first held a request back, and the requests from before then that were served. */
  #before = newPeriod(0);
  /** The rate of timely responses without a limit. */
  #unlimitedPerMs = 0;
  #period = newPeriod(0);
  /** How many responses the limits have cost, as far as that is evident. */
  #missing = 0;
  #pause = { ms: 0, until: Number.NEGATIVE_INFINITY };

  /** An enforced limit has held a request back. */
  withheld(now: InstantMs): void {
    if (this.#until <= now) {
      // A rate that a recent pause has measured is better than that of a few requests in flight.
      if (this.#state !== "paused" || this.#until + this.#pause.ms < now) {
        this.#unlimitedPerMs = 0;
        this.#before = newPeriod(now);
      }
      this.#state = "comparing";
      this.#period = newPeriod(now);
      this.#missing = 0;
    }
    if (this.#state === "comparing") this.#until = now + terms.lastsMs;
  }

  /** Records a request that was in its instance for `tookMs`. `meetsTarget` is that of the instance. */
  record(outcome: RequestOutcome, tookMs: SpanMs, meetsTarget: boolean, now: InstantMs): BenefitVerdict {
    if (this.#until <= now) return null;
    const before = this.#before;
    const isFromBefore = now - tookMs < before.beganAt;
    this.#period[outcome]++;
    if (outcome === "served") this.#period.sumMs += tookMs;
    if (outcome === "served" && isFromBefore) {
      before.sumMs += now - before.beganAt + 1;
      this.#unlimitedPerMs = (before.served * ++before.served) / (2 * before.sumMs);
    }
    const spanMs = now - this.#period.beganAt;
    if (spanMs < Math.max(benefit.periodMs, tookMs)) return null;
    if (this.#state === "paused") return this.#checkPause(spanMs, now);
    // Only a response to an admitted request completes a period, so that a stall or an earlier backlog falls into a single one.
    return isFromBefore || outcome === "abandoned" ? null : this.#checkLimit(spanMs, meetsTarget, now);
  }

  #checkLimit(spanMs: SpanMs, meetsTarget: boolean, now: InstantMs): BenefitVerdict {
    const { served, abandoned, sumMs } = this.#period;
    this.#period = newPeriod(now);
    const missing = benefit.rateShare * this.#unlimitedPerMs * spanMs - served - abandoned;
    this.#missing = Math.max(0, this.#missing + Math.min(benefit.missingPerPeriod, missing));
    // A limit that meets its target has shortened a queue. The edge's share of the service may then drift, so only a steep fall counts.
    if (meetsTarget) {
      this.#unlimitedPerMs = Math.min(this.#unlimitedPerMs, (benefit.keptShare * served) / spanMs);
      this.#missing = 0;
    }
    if (this.#missing < benefit.missingMin) return null;
    const { minMs, maxMs } = benefit.pause;
    const ms = now < this.#pause.until + maxMs ? Math.min(maxMs, 2 * this.#pause.ms) : minMs;
    this.#state = "paused";
    this.#until = now + ms;
    this.#pause = { ms, until: this.#until };
    return { until: this.#until, latencyMs: sumMs / Math.max(1, served) };
  }

  /** A pause rests on the rate that the service had without a limit. If that rate collapses, there is a queue after all. */
  #checkPause(spanMs: SpanMs, now: InstantMs): BenefitVerdict {
    const { served } = this.#period;
    const expected = Math.max(1, this.#unlimitedPerMs * spanMs);
    if (expected < benefit.collapseOver && spanMs < terms.lastsMs) return null;
    this.#period = newPeriod(now);
    this.#unlimitedPerMs += (served / spanMs - this.#unlimitedPerMs) / 4;
    if (benefit.collapseShare * expected <= served) return null;
    this.#state = "idle";
    this.#until = now;
    return "resume";
  }
}

function newPeriod(beganAt: InstantMs) {
  return { beganAt, served: 0, abandoned: 0, unwanted: 0, sumMs: 0 };
}
