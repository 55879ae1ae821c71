/** The last seconds of one service or data store in one entry region, and for how long its requests have been failing. */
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
const failingShare = 0.05;
const lastingMs: SpanMs = 10_000;
/** Longer than a traffic failover takes, and early enough to page within a minute. */
const outageMs: SpanMs = 35_000;
/** Fewer errors or overdue requests may be those of one unlucky client. */
const countMin = 3;
/** Errors that are further apart are unrelated. */
const gapMaxMs: SpanMs = 3_600_000;

interface Sample extends OutcomeCounts {
  readonly at: InstantMs;
  readonly edge: EdgeName;
  readonly waiting: number;
}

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

  add(sample: Sample): void {
    const { at } = sample;
    this.#samples = [...this.#samples.filter((one) => at - recentMs < one.at), sample];
    const window = this.#window(at);
    const before = this.#streak && at - this.#streak.lastBadAt < gapMaxMs ? this.#streak : null;
    if (badShare(window) <= failingShare) {
      // Only a streak without any success continues through a time without requests.
      this.#streak =
        before && window.served === 0 && before.errors === before.total && 0 < before.errors ? before : null;
      return;
    }
    const isBad = 0 < errorsIn(sample) || countMin <= sample.waiting;
    if (!before && !isBad) return;
    const firstError = this.#samples.findIndex((one) => 0 < errorsIn(one));
    const added = before ? sample : sumOutcomes(this.#samples.slice(firstError));
    this.#streak = {
      since: before?.since ?? at,
      lastBadAt: isBad ? at : (before?.lastBadAt ?? at),
      errors: (before?.errors ?? 0) + errorsIn(added),
      total: (before?.total ?? 0) + totalIn(added),
    };
  }

  /** `allowed`: the share of errors that the objective allows. `isExcused`: a failover is within its objective. */
  view(allowed: number, isExcused: boolean, now: InstantMs): Omit<RegionOutcomes, "region"> {
    const window = this.#window(now);
    if (this.#streak === null) return window;
    const { since, lastBadAt, errors, total } = this.#streak;
    const forMs = Math.round(lastBadAt - since);
    const isSignificant = countMin <= errors && isStatisticallySignificant(errors, total, allowed);
    // A quiet service keeps failing between its requests, until three of them are missing.
    const isBetweenRequests =
      isSignificant && totalIn(window) === 0 && now - lastBadAt < (3 * forMs) / (errors - 1);
    if (badShare(window) <= failingShare && !isBetweenRequests) return window;
    // Overdue requests alone may be long polls that a restarted edge does not know yet.
    const isHung = window.served === 0 && countMin <= window.waiting;
    const isMostlyDown = isHung || window.served <= errorsIn(window);
    let level: Failing["level"] = "brief";
    if (!isExcused && (isSignificant || isHung) && lastingMs <= forMs)
      level = isMostlyDown && outageMs <= forMs ? "outage" : "lasting";
    return { ...window, failing: { level, forMs, errors, total } };
  }

  #window(now: InstantMs): OutcomeCounts & { readonly waiting: number } {
    const samples = this.#samples.filter(({ at }) => now - recentMs < at);
    const newestByEdge = new Map(samples.map(({ edge, waiting }) => [edge, waiting]));
    return {
      ...sumOutcomes(samples),
      waiting: [...newestByEdge.values()].reduce((sum, count) => sum + count, 0),
    };
  }
}

function badShare(window: OutcomeCounts & { readonly waiting: number }): number {
  const waiting = window.waiting < countMin ? 0 : window.waiting;
  return (errorsIn(window) + waiting) / Math.max(1, totalIn(window) + waiting);
}
