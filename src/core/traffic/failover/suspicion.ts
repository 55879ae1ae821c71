/**
 * Decides from a region's responses whether to compare it with another, and for which requests. A suspicion
 * moves no traffic by itself.
 *
 * - SUSPECT-1. A region is suspected while too many of its requests fail, hang, or far exceed the baseline
 *   latency.
 * - SUSPECT-2. Only routes and clients that had a bad response are compared, so that a crawler's errors do
 *   not divert other users.
 * - SUSPECT-3. If the other region is no better, the comparison was futile, and the current state is accepted
 *   as the baseline. Errors are compared again after a pause, or when they increase. After each futile
 *   comparison fewer requests are diverted, which also finds a region that can take only a few. A comparison
 *   is also futile if the suspicion expires while the other region fails as much.
 * - SUSPECT-4. Every window and pause is both a time and a number of responses, so a quiet service needs no
 *   more failures than a busy one.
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

/** The short window detects a new fault in heavy traffic, and the long one a fault in light traffic. */
const windowsMs: readonly SpanMs[] = [3000, totalsOverMs];
const windowCounts = [20, lastResponsesMax];
const badMin = 3;
/** Throttles evaluation during a known fault, so that failures cost little CPU time. */
const evaluateEveryMs: SpanMs = 250;
/** The share of slow requests must exceed the baseline by this much, and significantly (`logLikelihoodRatio`). */
const slowExcess = 0.25;
const slowEvidence = 8;
/** SUSPECT-3. The threshold is high, because testing after every failure multiplies false positives. */
const increaseEvidence = 11;
/** Applies until the baseline latency is known. A page that is far from its primary may always take seconds. */
const initialSlowLimit: SlowLimit = { ms: 5000, usualShare: 0, overdueShare: 0 };
const suspicionDuration = { ms: 10_000 as SpanMs, responses: 30 };
const comparisonPause = { ms: 60_000 as SpanMs, responses: 300 };
/** Futile comparisons are forgotten this long after the fault last appeared. */
const acceptanceRetention = { ms: 5 * comparisonPause.ms, responses: 30 * comparisonPause.responses };
/** The share of compared requests that is diverted, indexed by the number of futile comparisons. */
const divertedShares = [1 / 2, 1 / 8, 1 / 32];
/** Failure rates up to `failedShare` enter the baseline, which is averaged over `responses`. */
const failureBaseline = { failedShare: 0.03, responses: 10_000 };
/**
 * Once this many routes or clients had bad responses, all are compared: some services have a route for each
 * page.
 */
const trackedMax = { routes: 8, clients: 3 };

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

/** SUSPECT-4: a deadline expires when both the time and the response count are reached. */
interface Deadline {
  readonly at: InstantMs;
  readonly count: number;
}

const expiredDeadline: Deadline = { at: Number.NEGATIVE_INFINITY, count: 0 };

export class Suspicion {
  readonly recent = new RecentResponses();
  readonly #last = new LastResponses();
  readonly #latencyBaseline = new UsualLatency();
  readonly #routes = new Map<number, Deadline>();
  readonly #clients = new Map<number, Deadline>();
  #slowLimit = initialSlowLimit;
  #learntAt: InstantMs = Number.NEGATIVE_INFINITY;
  /** SUSPECT-3: the accepted failure rate, the end of the comparison pause, and when the acceptance expires. */
  #accepted: { readonly failures: Share; readonly until: Deadline; knownUntil: Deadline } | null = null;
  #futileComparisons = 0;
  /** The response count at which the suspension expires. */
  #suspendedUntil = 0;
  #evaluatedAt: InstantMs = Number.NEGATIVE_INFINITY;
  #suspectedUntil = expiredDeadline;
  #slowUntil = expiredDeadline;
  /** The baseline failure rate, measured while the region is not suspected. */
  usualFailures: Share = { total: 0, bad: 0 };
  acceptedAt: InstantMs = Number.NEGATIVE_INFINITY;
  /** When the current comparison began. */
  since: InstantMs = Number.NEGATIVE_INFINITY;
  /** SUSPECT-3. Whether the other region failed at least as much at the last review of the current comparison. */
  failsElsewhereToo = false;

  isActive(now: InstantMs): boolean {
    return this.#isBefore(this.#suspectedUntil, now);
  }

  /** Whether the region is slower than usual. */
  hasSlowed(now: InstantMs): boolean {
    return this.#isBefore(this.#slowUntil, now);
  }

  /** Whether the region is slower than usual, and none of its last responses has failed. */
  isOnlySlow(now: InstantMs): boolean {
    return this.hasSlowed(now) && this.#last.over(lastResponsesMax).failed === 0;
  }

  get divertedShare(): number {
    return divertedShares[Math.min(this.#futileComparisons, divertedShares.length - 1)] as number;
  }

  isSlow(tookMs: SpanMs, rules: TrafficFailoverRules, now: InstantMs): boolean {
    if (tookMs <= rules.slowAboveMs) return false;
    if (this.#learntAt + 1000 <= now) {
      this.#learntAt = now;
      const initialLimit = { ...initialSlowLimit, ms: Math.max(rules.slowAboveMs, initialSlowLimit.ms) };
      this.#slowLimit = this.#latencyBaseline.limitAt(rules.slowdown, rules.slowAboveMs, now) ?? initialLimit;
    }
    return this.#slowLimit.ms < tookMs;
  }

  add({ tookMs, isFailed, isUnserved, wasOverdue }: CompletedTry, isSlow: boolean, now: InstantMs): void {
    this.recent.add(now, tookMs, isFailed, isSlow && !wasOverdue);
    if (isUnserved) this.recent.addUnserved(now);
    if (isFailed) this.#last.add("failed");
    else if (!wasOverdue) this.#last.add(isSlow ? "slow" : "ok");
    // Responses during a suspicion do not enter the baseline.
    if (this.isActive(now)) return;
    if (this.failsElsewhereToo) this.accept(now, true);
    if (!isFailed && !isUnserved) this.#latencyBaseline.add(tookMs);
    if (this.#last.count % lastResponsesMax === 0) this.#learnFailures();
  }

  #learnFailures(): void {
    const { responses, failed } = this.#last.over(lastResponsesMax);
    if (failureBaseline.failedShare * responses < failed) return;
    const { total, bad } = this.usualFailures;
    const decay = Math.min(1, failureBaseline.responses / total);
    this.usualFailures = { total: total * decay + responses, bad: bad * decay + failed };
  }

  addOverdue(now: InstantMs): void {
    this.recent.addOverdue(now);
    this.#last.add("overdue");
  }

  /** SUSPECT-1. Called after a failed or slow request was counted. */
  noteBad({ route, client }: RequestOrigin, { errorRate }: TrafficFailoverRules, now: InstantMs): void {
    const until = this.#deadlineAfter(suspicionDuration, now);
    const affectedUntil = this.#deadlineAfter({ ms: suspicionDuration.ms, responses: lastResponsesMax }, now);
    remember(this.#routes, route, trackedMax.routes, affectedUntil);
    remember(this.#clients, client, trackedMax.clients, affectedUntil);
    if (now < this.#evaluatedAt + evaluateEveryMs && (this.#accepted || this.isActive(now))) return;
    this.#evaluatedAt = now;
    const windows = this.#windows(now);
    const isSlow = windows.some(
      ({ responses, slow, overdue }) =>
        exceedsBaseline(
          { total: responses + overdue, bad: overdue },
          this.#slowLimit.overdueShare,
          errorRate,
        ) ||
        exceedsBaseline(
          { total: Math.max(responses, slow), bad: slow },
          this.#slowLimit.usualShare,
          slowExcess,
        ),
    );
    const fails = windows.some(
      ({ responses, failed }) =>
        errorRate * responses <= failed &&
        exceedsBaseline({ total: responses, bad: failed }, shareOf(this.usualFailures), 0),
    );
    if (!fails && !isSlow) return;
    const failsMost = windows.some(({ responses, failed }) => 0.75 * responses < failed);
    if (this.#last.count < this.#suspendedUntil && !isSlow && !failsMost) return;
    if (isSlow) this.#slowUntil = until;
    if (this.#accepted && (isSlow || this.#isNewFault(windows, errorRate, now))) {
      this.#accepted = null;
      this.#futileComparisons = 0;
      this.since = now;
    }
    if (this.#accepted) this.#accepted.knownUntil = this.#deadlineAfter(acceptanceRetention, now);
    if (this.#accepted && this.#isBefore(this.#accepted.until, now)) return;
    if (!this.isActive(now)) this.since = now;
    this.#suspectedUntil = until;
  }

  /**
   * SUSPECT-2: The number of routes that share the comparison with this request, or 0 if it is not compared.
   */
  routesWith({ route, client }: RequestOrigin, now: InstantMs): number {
    const isAffected =
      this.#includes(this.#routes, route, trackedMax.routes, now) &&
      this.#includes(this.#clients, client, trackedMax.clients, now);
    return isAffected ? this.#routes.size : 0;
  }

  /**
   * Accepts the current state (SUSPECT-3). `failedElsewhere` is true if the other region failed any compared
   * request.
   */
  accept(now: InstantMs, failedElsewhere: boolean): void {
    const { responses, failed } = this.#windows(now).at(-1) as ResponseCounts;
    this.#accepted = {
      failures: { total: responses, bad: failed },
      until: this.#deadlineAfter(comparisonPause, now),
      knownUntil: this.#deadlineAfter(acceptanceRetention, now),
    };
    this.acceptedAt = now;
    if (failedElsewhere) this.#futileComparisons++;
    this.#clear();
    if (this.hasSlowed(now)) this.relearn(now);
  }

  /** Ends the suspicion while an ejection is on trial, because a comparison would hide the overload that it may cause. */
  suspend(): void {
    if (0 < this.#last.over(lastResponsesMax).failed)
      this.#suspendedUntil = this.#last.count + lastResponsesMax;
    this.#clear();
  }

  /** Clears the suspicion, and measures the baseline latency again. */
  relearn(now: InstantMs): void {
    this.#clear();
    this.#slowUntil = expiredDeadline;
    this.#latencyBaseline.forget();
    this.recent.forgetSlow();
    this.#last.forgetSlow();
    // No response counts as slow while the new baseline is being measured.
    this.#slowLimit = { ...initialSlowLimit, ms: Number.POSITIVE_INFINITY };
    this.#learntAt = now + suspicionDuration.ms;
  }

  #clear(): void {
    this.#suspectedUntil = expiredDeadline;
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

  #includes(deadlines: Map<number, Deadline>, key: number, sizeMax: number, now: InstantMs): boolean {
    // The oldest entry is first.
    for (const [other, until] of deadlines) {
      if (this.#isBefore(until, now)) break;
      deadlines.delete(other);
    }
    return sizeMax <= deadlines.size || deadlines.has(key);
  }

  #deadlineAfter({ ms, responses }: typeof suspicionDuration, now: InstantMs): Deadline {
    return { at: now + ms, count: this.#last.count + responses };
  }

  #isBefore({ at, count }: Deadline, now: InstantMs): boolean {
    return now < at || this.#last.count < count;
  }
}

function exceedsBaseline(observed: Share, usualShare: number, excess: number): boolean {
  if (observed.bad < badMin || shareOf(observed) < usualShare + excess) return false;
  return slowEvidence <= logLikelihoodRatio(observed, { total: 1000, bad: 1000 * usualShare });
}

/** Adds or refreshes a key, and evicts the oldest one beyond `sizeMax`. */
function remember(deadlines: Map<number, Deadline>, key: number, sizeMax: number, until: Deadline): void {
  deadlines.delete(key);
  deadlines.set(key, until);
  if (sizeMax < deadlines.size) deadlines.delete(deadlines.keys().next().value as number);
}
