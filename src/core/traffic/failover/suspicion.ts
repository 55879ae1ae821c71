/**
 * Decides from the responses of one region whether it is worth comparing with another, and for which requests. A suspicion moves no
 * traffic by itself.
 *
 * - SUSPECT-1. A region is suspected while too many of its requests fail, hang, or take much longer than usual.
 * - SUSPECT-2. Only routes and clients that had a bad response are compared, so that a crawler sends no other user elsewhere.
 * - SUSPECT-3. What is no better elsewhere becomes the usual state. Errors are then compared again after a pause, or when they increase.
 *   Each comparison in vain sends fewer requests elsewhere than the last, which also finds a region that can take only a few.
 *   A comparison is also in vain if the suspicion lapses while the other region fails as much.
 * - SUSPECT-4. Every window and pause is both a time and a number of responses, so a quiet service needs no more failures than a busy one.
 */

import type { InstantMs, SpanMs } from "../../model/time.ts";
import { logLikelihoodRatio, type Share, shareOf } from "../../model/traffic/significance.ts";
import { type TrafficFailoverRules, totalsOverMs } from "../../model/traffic/traffic-failover.ts";
import {
  LastResponses,
  lastResponsesMax,
  RecentResponses,
  type ResponseCounts,
  type SlowLimit,
  UsualLatency,
} from "./recent.ts";

/** The short window finds a new fault in much traffic, the long one a fault in little. */
const windowsMs: readonly SpanMs[] = [3000, totalsOverMs];
const windowCounts = [20, lastResponsesMax];
const badMin = 3;
/** During a known fault, so that failures cost little CPU time. */
const judgeEveryMs: SpanMs = 250;
/** The share of slow requests must exceed the usual one by this much, and by more than chance (`logLikelihoodRatio`). */
const slowExcess = 0.25;
const slowEvidence = 8;
/** SUSPECT-3. An increase is tested after every failure, so chance has many tries. */
const increaseEvidence = 11;
/** The limit for slow requests until the usual latency is known. A page that is far from its primary may always take seconds. */
const slowAtFirst: SlowLimit = { ms: 5000, usualShare: 0, overdueShare: 0 };
const lasts = { ms: 10_000 as SpanMs, responses: 30 };
const pause = { ms: 60_000 as SpanMs, responses: 300 };
/** Comparisons in vain are forgotten this long after the fault last showed. */
const remembered = { ms: 5 * pause.ms, responses: 30 * pause.responses };
/** The share of the compared requests that goes elsewhere, by the number of comparisons in vain. */
const divertedShares = [1 / 2, 1 / 8, 1 / 32];
/** Failures up to this share become usual, as a mean over this many responses. */
const calm = { failedShare: 0.03, responses: 10_000 };
/** With bad responses for this many routes, or clients, all are compared: some services have a route for each page. */
const many = { routes: 8, clients: 3 };

/** Hashes of a request's route and client. */
export interface RequestOrigin {
  readonly route: number;
  readonly client: number;
}

export interface CompletedTry {
  readonly tookMs: SpanMs;
  readonly isFailed: boolean;
  /** See `ResponseTotals`. */
  readonly isUnserved?: boolean;
  /** Whether it was counted as slow before it ended. */
  readonly wasOverdue: boolean;
}

/** SUSPECT-4: it has passed when both the instant and the count of responses are reached. */
interface Deadline {
  readonly at: InstantMs;
  readonly count: number;
}

const passed: Deadline = { at: Number.NEGATIVE_INFINITY, count: 0 };

export class Suspicion {
  readonly recent = new RecentResponses();
  readonly #last = new LastResponses();
  readonly #usual = new UsualLatency();
  readonly #routes = new Map<number, Deadline>();
  readonly #clients = new Map<number, Deadline>();
  #slow = slowAtFirst;
  #learntAt: InstantMs = Number.NEGATIVE_INFINITY;
  /** SUSPECT-3: the failures that were no fewer elsewhere, the pause after that, and for how long that is remembered. */
  #accepted: { readonly failures: Share; readonly until: Deadline; knownUntil: Deadline } | null = null;
  #inVain = 0;
  /** A count of responses. */
  #suspendedUntil = 0;
  #judgedAt: InstantMs = Number.NEGATIVE_INFINITY;
  #until = passed;
  #slowUntil = passed;
  /** The failures of calm times. */
  usualFailures: Share = { total: 0, bad: 0 };
  acceptedAt: InstantMs = Number.NEGATIVE_INFINITY;
  /** When the current comparison began. */
  since: InstantMs = Number.NEGATIVE_INFINITY;
  /** SUSPECT-3. Whether the other region failed at least as much at the last review of the current comparison. */
  failsElsewhereToo = false;

  isActive(now: InstantMs): boolean {
    return this.#isBefore(this.#until, now);
  }

  /** Whether the region is slower than usual. */
  hasSlowed(now: InstantMs): boolean {
    return this.#isBefore(this.#slowUntil, now);
  }

  get divertedShare(): number {
    return divertedShares[Math.min(this.#inVain, divertedShares.length - 1)] as number;
  }

  isSlow(tookMs: SpanMs, rules: TrafficFailoverRules, now: InstantMs): boolean {
    if (tookMs <= rules.slowAboveMs) return false;
    if (this.#learntAt + 1000 <= now) {
      this.#learntAt = now;
      const atFirst = { ...slowAtFirst, ms: Math.max(rules.slowAboveMs, slowAtFirst.ms) };
      this.#slow = this.#usual.limitAt(rules.slowdown, rules.slowAboveMs, now) ?? atFirst;
    }
    return this.#slow.ms < tookMs;
  }

  add({ tookMs, isFailed, isUnserved, wasOverdue }: CompletedTry, isSlow: boolean, now: InstantMs): void {
    this.recent.add(now, tookMs, isFailed, isSlow && !wasOverdue);
    if (isUnserved) this.recent.addUnserved(now);
    if (isFailed) this.#last.add("failed");
    else if (!wasOverdue) this.#last.add(isSlow ? "slow" : "ok");
    // What happens during a suspicion does not become usual.
    if (this.isActive(now)) return;
    if (this.failsElsewhereToo) this.accept(now, true);
    if (!isFailed && !isUnserved) this.#usual.add(tookMs);
    if (this.#last.count % lastResponsesMax === 0) this.#learnFailures();
  }

  #learnFailures(): void {
    const { responses, failed } = this.#last.over(lastResponsesMax);
    if (calm.failedShare * responses < failed) return;
    const { total, bad } = this.usualFailures;
    const kept = Math.min(1, calm.responses / total);
    this.usualFailures = { total: total * kept + responses, bad: bad * kept + failed };
  }

  addOverdue(now: InstantMs): void {
    this.recent.addOverdue(now);
    this.#last.add("overdue");
  }

  /** SUSPECT-1. Called after a failed or slow request was counted. */
  noteBad({ route, client }: RequestOrigin, { errorRate }: TrafficFailoverRules, now: InstantMs): void {
    const until = this.#after(lasts, now);
    const affectedUntil = this.#after({ ms: lasts.ms, responses: lastResponsesMax }, now);
    remember(this.#routes, route, many.routes, affectedUntil);
    remember(this.#clients, client, many.clients, affectedUntil);
    if (now < this.#judgedAt + judgeEveryMs && (this.#accepted || this.isActive(now))) return;
    this.#judgedAt = now;
    const windows = this.#windows(now);
    const isSlow = windows.some(
      ({ responses, slow, overdue }) =>
        isUnusual({ total: responses + overdue, bad: overdue }, this.#slow.overdueShare, errorRate) ||
        isUnusual({ total: Math.max(responses, slow), bad: slow }, this.#slow.usualShare, slowExcess),
    );
    const fails = windows.some(
      ({ responses, failed }) =>
        errorRate * responses <= failed &&
        isUnusual({ total: responses, bad: failed }, shareOf(this.usualFailures), 0),
    );
    if (!fails && !isSlow) return;
    const failsMost = windows.some(({ responses, failed }) => 0.75 * responses < failed);
    if (this.#last.count < this.#suspendedUntil && !isSlow && !failsMost) return;
    if (isSlow) this.#slowUntil = until;
    if (this.#accepted && (isSlow || this.#isNewFault(windows, errorRate, now))) {
      this.#accepted = null;
      this.#inVain = 0;
      this.since = now;
    }
    if (this.#accepted) this.#accepted.knownUntil = this.#after(remembered, now);
    if (this.#accepted && this.#isBefore(this.#accepted.until, now)) return;
    if (!this.isActive(now)) this.since = now;
    this.#until = until;
  }

  /**
   * SUSPECT-2: The number of routes that share the comparison with this request, or 0 if it is not compared.
   */
  routesWith({ route, client }: RequestOrigin, now: InstantMs): number {
    const isAffected =
      this.#includes(this.#routes, route, many.routes, now) &&
      this.#includes(this.#clients, client, many.clients, now);
    return isAffected ? this.#routes.size : 0;
  }

  /** SUSPECT-3. `failedElsewhere`: the other region failed some of the compared requests. */
  accept(now: InstantMs, failedElsewhere: boolean): void {
    const { responses, failed } = this.#windows(now).at(-1) as ResponseCounts;
    this.#accepted = {
      failures: { total: responses, bad: failed },
      until: this.#after(pause, now),
      knownUntil: this.#after(remembered, now),
    };
    this.acceptedAt = now;
    if (failedElsewhere) this.#inVain++;
    this.#end();
    if (this.hasSlowed(now)) this.relearn(now);
  }

  /** Ends the suspicion while an ejection is on trial, because a comparison would hide the overload that it may cause. */
  suspend(): void {
    if (0 < this.#last.over(lastResponsesMax).failed)
      this.#suspendedUntil = this.#last.count + lastResponsesMax;
    this.#end();
  }

  /** Ends the suspicion, and takes the latency from now on as usual. */
  relearn(now: InstantMs): void {
    this.#end();
    this.#slowUntil = passed;
    this.#usual.forget();
    this.recent.forgetSlow();
    this.#last.forgetSlow();
    // Nothing is slow until the new latency is known, or there were too few requests to learn it.
    this.#slow = { ...slowAtFirst, ms: Number.POSITIVE_INFINITY };
    this.#learntAt = now + lasts.ms;
  }

  #end(): void {
    this.#until = passed;
    this.failsElsewhereToo = false;
  }

  /** The window with the most responses is last. */
  #windows(now: InstantMs): readonly ResponseCounts[] {
    const windows: ResponseCounts[] = windowsMs.map((windowMs) => this.recent.over(windowMs, now));
    const { responses } = windows.at(-1) as ResponseCounts;
    for (const count of windowCounts) if (responses < count) windows.push(this.#last.over(count));
    return windows;
  }

  #isNewFault(windows: readonly ResponseCounts[], errorRate: number, now: InstantMs): boolean {
    if (!this.#accepted || !this.#isBefore(this.#accepted.knownUntil, now)) return true;
    const { failures } = this.#accepted;
    return windows.some(
      ({ responses: total, failed: bad }) =>
        (shareOf(failures) + errorRate) * total <= bad &&
        increaseEvidence <= logLikelihoodRatio({ total, bad }, failures),
    );
  }

  #includes(known: Map<number, Deadline>, key: number, most: number, now: InstantMs): boolean {
    // The oldest entry is first.
    for (const [other, until] of known) {
      if (this.#isBefore(until, now)) break;
      known.delete(other);
    }
    return most <= known.size || known.has(key);
  }

  #after({ ms, responses }: typeof lasts, now: InstantMs): Deadline {
    return { at: now + ms, count: this.#last.count + responses };
  }

  #isBefore({ at, count }: Deadline, now: InstantMs): boolean {
    return now < at || this.#last.count < count;
  }
}

function isUnusual(slow: Share, usualShare: number, excess: number): boolean {
  if (slow.bad < badMin || shareOf(slow) < usualShare + excess) return false;
  return slowEvidence <= logLikelihoodRatio(slow, { total: 1000, bad: 1000 * usualShare });
}

/** Keeps the newest `most` keys. */
function remember(known: Map<number, Deadline>, key: number, most: number, until: Deadline): void {
  known.delete(key);
  known.set(key, until);
  if (most < known.size) known.delete(known.keys().next().value as number);
}
