/**
 * Checks whether a lower limit has cost throughput (LIMIT-3), by comparing late responses under a high load with those that were
 * sent afterwards under a clearly lower one.
 */
import type { InstantMs, SpanMs } from "../../model/time.ts";

/** The share of the high load up to which a load counts as clearly lower. */
const lowerShare = 0.65;
/** Each group needs this many responses, because latencies may vary tenfold without any queue. */
const samplesMin = 10;
/** After a cut to a third, the difference is clear sooner. */
const deepCutSamplesMin = 4;
/** A cut that only shortens a queue costs no throughput. */
const throughputShareMin = 0.75;

/** By then the other edges have cut their load too. */
const confirmAfterMs: SpanMs = 2500;

/** What a cut has shown that cost throughput. */
export interface IdleWorkers {
  /** The latency without a queue, as a multiple of the usual one. */
  readonly slowdown: number;
  /** The load that gives the earlier throughput. */
  readonly load: number;
}

/** Moving averages over the latest responses. */
class Group {
  samples = 0;
  load = 0;
  logSlowdown = 0;

  add(load: number, slowdown: number): void {
    const weight = 1 / Math.min(++this.samples, 2 * samplesMin);
    this.load += (load - this.load) * weight;
    this.logSlowdown += (Math.log(Math.max(0.01, slowdown)) - this.logSlowdown) * weight;
  }
}

export class CutCheck {
  #high = new Group();
  #low = new Group();
  #cutAt: InstantMs | null = null;
  #doubt: { readonly at: InstantMs; readonly latencyMs: SpanMs } | null = null;

  /** The load with which lower ones are compared, or 0. */
  get highLoad(): number {
    return this.#high.load;
  }

  /** The limit has been lowered. */
  cut(now: InstantMs): void {
    this.#cutAt ??= now;
  }

  /** Whether an earlier check, some seconds ago, found the same latency without a queue. */
  confirmsDoubt(latencyMs: SpanMs, now: InstantMs): boolean {
    const first = this.#doubt;
    if (first !== null && Math.abs(Math.log(latencyMs / first.latencyMs)) < 0.3)
      return first.at + confirmAfterMs <= now;
    this.#doubt = { at: now, latencyMs };
    return false;
  }

  forgetDoubt(): void {
    this.#doubt = null;
  }

  reset(): void {
    if (this.#high.samples === 0) return;
    this.#high = new Group();
    this.#low = new Group();
    this.#cutAt = null;
  }

  /** `slowdown`: the latency as a multiple of the usual one. `loadMin`: no cut goes lower. Returns null unless a cut has proven too deep. */
  add(
    load: number,
    slowdown: number,
    sentAt: InstantMs,
    now: InstantMs,
    loadMin: number,
  ): IdleWorkers | null {
    const [high, low] = [this.#high, this.#low];
    const isAfterCut = this.#cutAt !== null && this.#cutAt <= sentAt;
    if (!isAfterCut || high.samples === 0 || Math.max(loadMin, lowerShare * high.load) < load) {
      // The comparison must survive a slow descent.
      if (0.9 * high.load <= load) high.add(load, slowdown);
      return null;
    }
    low.add(load, slowdown);
    if (low.samples < (3 * low.load < high.load ? deepCutSamplesMin : samplesMin)) return null;
    this.#high = low;
    this.#low = new Group();
    this.#cutAt = now;
    const ratio = Math.exp(low.logSlowdown - high.logSlowdown);
    // A much higher latency has another cause, such as a stall.
    if (2 < ratio) return null;
    const needed = high.load * Math.min(1, ratio);
    const isIdle = low.load < throughputShareMin * needed || (high.load <= loadMin && 0.8 < ratio);
    const remaining = Math.exp(low.logSlowdown);
    return isIdle && 1.2 <= remaining ? { slowdown: remaining, load: needed } : null;
  }
}
