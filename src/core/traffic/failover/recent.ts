/** Counts the responses of the last seconds in fixed memory, and learns which latency is usual. Both are updated for every request. */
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

  /** Counts a request as slow whose response has not come yet. */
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

  /** Of the current second and those before it. */
  over(spanMs: SpanMs, now: InstantMs): Required<ResponseTotals> & ResponseCounts {
    const sum = emptySlot(0);
    const before = Math.floor((now - spanMs) / 1000);
    for (const slot of this.#slots) {
      if (slot.second <= before) continue;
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
  /** How many were ever added. */
  count = 0;

  add(kind: keyof typeof marks): void {
    this.#marks[this.count++ % lastResponsesMax] = marks[kind];
  }

  forgetSlow(): void {
    this.#marks.set(this.#marks.map((mark) => (mark === marks.failed ? mark : marks.ok)));
  }

  over(most: number): ResponseCounts {
    const sum = { responses: 0, failed: 0, slow: 0, overdue: 0 };
    for (let at = Math.max(0, this.count - most); at < this.count; at++) {
      const mark = this.#marks[at % lastResponsesMax];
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
const boundsMs = Array.from({ length: buckets }, (_, at) => 2 ** (at / 2));
/** Responses after which their latency counts as known. */
const knownAfter = 20;
/** Responses lose half of their weight in this time. Shorter: a region that degrades slowly goes unnoticed. */
const halfLifeMs: SpanMs = 600_000;

export class UsualLatency {
  readonly #weights = new Float64Array(buckets);
  #count = 0;
  #agedAt: InstantMs | null = null;

  add(tookMs: SpanMs): void {
    const at = Math.min(buckets - 1, Math.ceil(2 * Math.log2(Math.max(1, tookMs))));
    this.#weights[at] = (this.#weights[at] as number) + 1;
    this.#count++;
  }

  forget(): void {
    this.#weights.fill(0);
    this.#count = 0;
  }

  /** The time above which a response is slow, `factor` times the median and at least `leastMs`, and the share of those that usually are. */
  limitAt(factor: number, leastMs: SpanMs, now: InstantMs): SlowLimit | null {
    const kept = 0.5 ** ((now - (this.#agedAt ?? now)) / halfLifeMs);
    this.#agedAt = now;
    for (let at = 0; at < buckets; at++) this.#weights[at] = (this.#weights[at] as number) * kept;
    const above = (ms: SpanMs) => {
      let sum = 0;
      for (let at = buckets - 1; 0 <= at && ms < (boundsMs[at] as number); at--)
        sum += this.#weights[at] as number;
      return sum;
    };
    const total = above(0);
    if (this.#count < knownAfter || total === 0) return null;
    let left = total / 2;
    const median = this.#weights.findIndex((weight) => {
      left -= weight;
      return left <= 0;
    });
    // The lower bound of the median's bucket, so that a slowdown by `factor` is not missed.
    const ms = Math.max(leastMs, factor * 2 ** ((median - 1) / 2));
    return { ms, usualShare: above(ms) / total, overdueShare: above(Math.max(ms, hangsAfterMs)) / total };
  }
}

export interface SlowLimit {
  readonly ms: SpanMs;
  readonly usualShare: number;
  /** The share of the responses that usually are slow and take so long that they seem to hang. */
  readonly overdueShare: number;
}
