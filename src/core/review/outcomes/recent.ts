/**
 * The last seconds of one service or data store in one entry region, and for how long its requests have been failing.
 *
 * RECENT-1. A request that still waits is bad only if the subject has a latency objective, or has stopped responding: its last
 *     responses were prompt, and ever more requests wait. Any other wait becomes an error when it times out or is abandoned.
 * RECENT-2. The errors of one client are left to the burn rate.
 */
import type { EdgeName } from "../../model/id.ts";
import {
  errorsIn,
  type Failing,
  type OutcomeCounts,
  type RegionOutcomes,
  recentMs,
  sumOutcomes,
  totalIn,
} from "../../model/review/outcomes.ts";
import type { InstantMs, SpanMs } from "../../model/time.ts";
import { isStatisticallySignificant } from "./burn.ts";

/** A tenth of the requests of 10 s is more than this share of `recentMs`. */
export const failingShare = 0.05;
const lastingMs: SpanMs = 10_000;
/** Longer than a traffic failover takes, and early enough to page within a minute. */
const outageMs: SpanMs = 35_000;
/** Fewer errors or overdue requests may be those of one unlucky client. */
const countMin = 3;
/** Errors that are further apart are unrelated. */
const gapMaxMs: SpanMs = 3_600_000;
/** An edge reports a request as waiting after this time. */
const promptMs: SpanMs = 4000;

interface Sample extends OutcomeCounts {
  readonly at: InstantMs;
  readonly edge: EdgeName;
  readonly waiting: number;
  readonly oneClientErrors: number;
}

type Window = OutcomeCounts & { readonly waiting: number };

/** A period in which the recent window was failing whenever it had requests. */
interface Streak {
  readonly since: InstantMs;
  readonly lastBadAt: InstantMs;
  readonly errors: number;
  readonly total: number;
}

export class RecentOutcomes {
  #samples: readonly Sample[] = [];
  #streak: Streak | null = null;
  #hasLatencyObjective = false;
  #wasPrompt = false;
  #waitingGrewAt: InstantMs = Number.NEGATIVE_INFINITY;

  add(sample: Sample, hasLatencyObjective: boolean): void {
    const { at } = sample;
    this.#hasLatencyObjective = hasLatencyObjective;
    const previous = this.#samples.findLast(({ edge }) => edge === sample.edge);
    if ((previous?.waiting ?? 0) < sample.waiting) this.#waitingGrewAt = at;
    if (0 < sample.served) this.#wasPrompt = sample.sumMs < promptMs * (sample.served + sample.failed);
    this.#samples = [...this.#samples.filter((one) => at - recentMs < one.at), sample];
    const samples = this.#judged(at);
    const window = sumOf(samples);
    const before = this.#streak && at - this.#streak.lastBadAt < gapMaxMs ? this.#streak : null;
    if (badShare(window) <= failingShare) {
      // Only a streak without any success continues through a time without requests.
      this.#streak =
        before && window.served === 0 && before.errors === before.total && 0 < before.errors ? before : null;
      return;
    }
    const newest = samples.at(-1) ?? sample;
    const isBad = 0 < errorsIn(newest) || countMin <= newest.waiting;
    if (!before && !isBad) return;
    const firstError = samples.findIndex((one) => 0 < errorsIn(one));
    const added = before ? newest : sumOutcomes(samples.slice(firstError));
    this.#streak = {
      since: before?.since ?? at,
      lastBadAt: isBad ? at : (before?.lastBadAt ?? at),
      errors: (before?.errors ?? 0) + errorsIn(added),
      total: (before?.total ?? 0) + totalIn(added),
    };
  }

  /** `allowed`: the share of errors that the objective allows. `isExcused`: a failover is within its objective. */
  view(allowed: number, isExcused: boolean, now: InstantMs): Omit<RegionOutcomes, "region"> {
    const counts = sumOf(this.#within(now));
    if (this.#streak === null) return counts;
    const window = sumOf(this.#judged(now));
    const { since, lastBadAt, errors, total } = this.#streak;
    const forMs = Math.round(lastBadAt - since);
    const isSignificant = countMin <= errors && isStatisticallySignificant(errors, total, allowed);
    // A quiet service keeps failing between its requests, until three of them are missing.
    const isBetweenRequests =
      isSignificant && totalIn(window) === 0 && now - lastBadAt < (3 * forMs) / (errors - 1);
    if (badShare(window) <= failingShare && !isBetweenRequests) return counts;
    // Long polls that reconnect together also pile up, but not for as long.
    const isHung =
      window.served === 0 && countMin <= window.waiting && (this.#hasLatencyObjective || outageMs <= forMs);
    const isMostlyDown = isHung || window.served <= errorsIn(window);
    let level: Failing["level"] = "brief";
    if (!isExcused && (isSignificant || isHung) && lastingMs <= forMs)
      level = isMostlyDown && outageMs <= forMs ? "outage" : "lasting";
    return { ...counts, failing: { level, forMs, errors, total } };
  }

  #within(now: InstantMs): readonly Sample[] {
    return this.#samples.filter(({ at }) => now - recentMs < at);
  }

  /** The recent samples, without what RECENT-1 and RECENT-2 excuse. */
  #judged(now: InstantMs): readonly Sample[] {
    const hasStopped = this.#wasPrompt && now - this.#waitingGrewAt < recentMs;
    return this.#within(now).map((sample) => ({
      ...sample,
      failed: Math.max(0, errorsIn(sample) - sample.oneClientErrors),
      abandoned: 0,
      waiting: this.#hasLatencyObjective || hasStopped ? sample.waiting : 0,
    }));
  }
}

function sumOf(samples: readonly Sample[]): Window {
  const newestByEdge = new Map(samples.map(({ edge, waiting }) => [edge, waiting]));
  return {
    ...sumOutcomes(samples),
    waiting: [...newestByEdge.values()].reduce((sum, count) => sum + count, 0),
  };
}

function badShare(window: Window): number {
  const waiting = window.waiting < countMin ? 0 : window.waiting;
  return (errorsIn(window) + waiting) / Math.max(1, totalIn(window) + waiting);
}
