/**
 * The highest load that the timely responses of an instance support.
 *
 * - LIMIT-7. On a shared processor, short requests finish first, and would raise the limit while the long ones time out. So an enforced
 *   limit rises only to the rate of timely responses times the target latency. It also falls to there if most abandoned requests were
 *   overtaken. Otherwise the instance may only be slow, and each cut would lower that rate further.
 */
import type { InstantMs, SpanMs } from "../../model/time.ts";

/** The rate is that of at least this many requests, because some edges get a response only every few seconds. */
const outcomesMin = 10;
const overtakenOver = 8;

export class LimitCeiling {
  #responses = 0;
  #spanMs: SpanMs = 0;
  #at: InstantMs = Number.NEGATIVE_INFINITY;
  #overtakenShare = 0;

  /** `slack` (0 to 1) widens the margin while no client gives up, so that a low limit recovers. */
  load(current: number, targetMs: SpanMs, slack: number): number {
    const sustained = (this.#responses * targetMs) / Math.max(1, this.#spanMs);
    const margin = 0.1 + 0.15 * Math.sqrt(sustained) + slack * (0.5 * sustained + 1);
    return Math.max(sustained + margin, this.#overtakenShare < 0.5 ? current : 0);
  }

  /** Records the outcome of a request. Older ones fade over `overMs`. A long silence counts only in part, so that the rate recovers. */
  add(isTimely: boolean, overMs: SpanMs, now: InstantMs): void {
    const gapMs = Math.min(now - this.#at, 3 * overMs);
    const kept = 1 - Math.min(1 / outcomesMin, gapMs / overMs);
    this.#responses = kept * this.#responses + Number(isTimely);
    this.#spanMs = kept * this.#spanMs + gapMs;
    this.#at = now;
  }

  /** Leaves the time since the last outcome uncounted. */
  skip(now: InstantMs): void {
    this.#at = now;
  }

  abandoned(wasOvertaken: boolean): void {
    this.#overtakenShare += (Number(wasOvertaken) - this.#overtakenShare) / overtakenOver;
  }
}
