/** Counts the responses of the last seconds in fixed memory, and learns which latency is usual. Both are updated for every request. */
import { invariant } from "../../model/primitives/invariant.ts";
import type { InstantMs, SpanMs } from "../../model/time.ts";
import { type ResponseTotals, totalsOverMs } from "../../model/traffic/traffic-failover.ts";
import { hangsAfterMs } from "./compare.ts";

const seconds = totalsOverMs / 1000;

export class RecentResponses {
  readonly #slots = Array.from({ length: seconds }, () => ({
    ...{ second: Number.NEGATIVE_INFINITY },
    ...{ responses: 0, failed: 0, slow: 0, overdue: 0, sumMs: 0 },
  }));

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

  forgetSlow(): void {
    for (const slot of this.#slots) slot.slow = slot.overdue = 0;
  }

  /** Of the current second and those before it. */
  over(spanMs: SpanMs, now: InstantMs): ResponseTotals & Readonly<Record<"slow" | "overdue", number>> {
    const sum = { responses: 0, failed: 0, slow: 0, overdue: 0, sumMs: 0 };
    for (const slot of this.#slots) {
      if (slot.second <= Math.floor((now - spanMs) / 1000)) continue;
      sum.responses += slot.responses;
      sum.failed += slot.failed;
      sum.slow += slot.slow;
      sum.overdue += slot.overdue;
      sum.sumMs += slot.sumMs;
    }
    return sum;
  }

  #slotAt(now: InstantMs) {
    const second = Math.floor(now / 1000);
    const slot = this.#slots[second % seconds];
    invariant(slot !== undefined, "every instant has a slot");
    if (slot.second !== second)
      Object.assign(slot, { second, responses: 0, failed: 0, slow: 0, overdue: 0, sumMs: 0 });
    return slot;
  }
}

/** Two buckets for each doubling, from 1 ms to 65 s. */
const buckets = 33;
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
    const above = (ms: SpanMs) =>
      this.#weights.reduce((sum, weight, at) => sum + (ms < 2 ** (at / 2) ? weight : 0), 0);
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
