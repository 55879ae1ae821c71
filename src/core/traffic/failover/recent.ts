/** Counts recent responses in fixed memory, and learns the baseline latency. Both are updated for every request. */
import type { InstantMs, SpanMs } from "../../model/time.ts";
import { type ResponseTotals, totalsOverMs } from "../../model/traffic/traffic-failover.ts";
import { hangsAfterMs } from "./compare.ts";

const seconds = totalsOverMs / 1000;

export type ResponseCounts = Readonly<Record<"responses" | "failed" | "slow" | "overdue", number>>;

function emptySlot(second: number) {
  return { second, responses: 0, failed: 0, unserved: 0, slow: 0, overdue: 0, sumMs: 0 };
}

export class RecentResponses {
  readonly #slots = Array.from({ length: seconds }, () => emptySlot(-1));

  add(now: InstantMs, tookMs: SpanMs, isFailed: boolean, isSlow: boolean): void {
    const slot = this.#slotAt(now);
    slot.responses++;
    slot.sumMs += tookMs;
    if (isFailed) slot.failed++;
    if (isSlow) slot.slow++;
  }

  /** Counts a request that is still pending as slow. */
  addOverdue(now: InstantMs): void {
    const slot = this.#slotAt(now);
    slot.slow++;
    slot.overdue++;
  }

  addUnserved(now: InstantMs): void {
    this.#slotAt(now).unserved++;
  }

  forgetSlow(): void {
    for (const slot of this.#slots) slot.slow = slot.overdue = 0;
  }

  /** Returns the totals of the last `spanMs`, including the current second. */
  over(spanMs: SpanMs, now: InstantMs): Required<ResponseTotals> & ResponseCounts {
    const sum = emptySlot(0);
    const cutoffSecond = Math.floor((now - spanMs) / 1000);
    for (const slot of this.#slots) {
      if (slot.second <= cutoffSecond) continue;
      sum.responses += slot.responses;
      sum.failed += slot.failed;
      sum.unserved += slot.unserved;
      sum.slow += slot.slow;
      sum.overdue += slot.overdue;
      sum.sumMs += slot.sumMs;
    }
    return sum;
  }

  #slotAt(now: InstantMs) {
    const second = Math.floor(now / 1000);
    const slot = this.#slots[second % seconds];
    if (slot?.second === second) return slot;
    const fresh = emptySlot(second);
    this.#slots[second % seconds] = fresh;
    return fresh;
  }
}

export const lastResponsesMax = 100;
const marks = { ok: 0, failed: 1, slow: 2, overdue: 3 } as const;

/** The last responses however old they are, for a service that has too few in `RecentResponses`. */
export class LastResponses {
  readonly #marks = new Uint8Array(lastResponsesMax);
  /** The total number of entries ever added. */
  count = 0;

  add(kind: keyof typeof marks): void {
    this.#marks[this.count++ % lastResponsesMax] = marks[kind];
  }

  forgetSlow(): void {
    this.#marks.set(this.#marks.map((mark) => (mark === marks.failed ? mark : marks.ok)));
  }

  over(countMax: number): ResponseCounts {
    const sum = { responses: 0, failed: 0, slow: 0, overdue: 0 };
    for (let index = Math.max(0, this.count - countMax); index < this.count; index++) {
      const mark = this.#marks[index % lastResponsesMax];
      if (mark === marks.overdue) sum.overdue++;
      else sum.responses++;
      if (mark === marks.failed) sum.failed++;
      else if (mark !== marks.ok) sum.slow++;
    }
    return sum;
  }
}

/** Two buckets for each doubling, from 1 ms to 65 s. */
const buckets = 33;
const boundsMs = Array.from({ length: buckets }, (_, index) => 2 ** (index / 2));
/** The number of responses needed for a baseline. */
const samplesMin = 20;
/**
 * Samples lose half their weight in this time. With a shorter half-life, gradual degradation would go
 * unnoticed.
 */
const halfLifeMs: SpanMs = 600_000;

export class UsualLatency {
  readonly #weights = new Float64Array(buckets);
  #count = 0;
  #decayedAt: InstantMs | null = null;

  add(tookMs: SpanMs): void {
    const index = Math.min(buckets - 1, Math.ceil(2 * Math.log2(Math.max(1, tookMs))));
    this.#weights[index] = (this.#weights[index] as number) + 1;
    this.#count++;
  }

  forget(): void {
    this.#weights.fill(0);
    this.#count = 0;
  }

  /**
   * Returns the threshold for slow responses (`factor` times the median, at least `minMs`) and the baseline
   * share above it. Returns null if there are too few samples.
   */
  limitAt(factor: number, minMs: SpanMs, now: InstantMs): SlowLimit | null {
    const decay = 0.5 ** ((now - (this.#decayedAt ?? now)) / halfLifeMs);
    this.#decayedAt = now;
    for (let index = 0; index < buckets; index++)
      this.#weights[index] = (this.#weights[index] as number) * decay;
    const weightAbove = (ms: SpanMs) => {
      let sum = 0;
      for (let index = buckets - 1; 0 <= index && ms < (boundsMs[index] as number); index--)
        sum += this.#weights[index] as number;
      return sum;
    };
    const total = weightAbove(0);
    if (this.#count < samplesMin || total === 0) return null;
    let remaining = total / 2;
    const median = this.#weights.findIndex((weight) => {
      remaining -= weight;
      return remaining <= 0;
    });
    // The lower bound of the median's bucket, so that a slowdown by `factor` is not missed.
    const ms = Math.max(minMs, factor * 2 ** ((median - 1) / 2));
    return {
      ms,
      usualShare: weightAbove(ms) / total,
      overdueShare: weightAbove(Math.max(ms, hangsAfterMs)) / total,
    };
  }
}

export interface SlowLimit {
  readonly ms: SpanMs;
  readonly usualShare: number;
  /** The baseline share of responses that exceed both `ms` and `hangsAfterMs`. */
  readonly overdueShare: number;
}
