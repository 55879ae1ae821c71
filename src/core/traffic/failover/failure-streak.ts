/** Adds up the failures of a service that has too few requests to show a fault within `totalsOverMs`. */
import type { InstantMs, SpanMs } from "../../model/time.ts";
import { type ResponseTotals, sumTotals, totalsOverMs } from "../../model/traffic/traffic-failover.ts";

/** Consecutive totals with too many failures. Those without requests are skipped. */
export interface FailureStreak {
  readonly totals: ResponseTotals;
  readonly windows: number;
  readonly since: InstantMs;
  readonly addedAt: InstantMs;
}

/** Fewer failures are not reported. */
export const failedMin = 5;
/** One burst can fall into two windows. */
const windowsMin = 3;
const idleMaxMs: SpanMs = 300_000;

/** Updates the streak from the current totals. It may be called at any rate. Returns null if there is no streak. */
export function extendStreak(
  streak: FailureStreak | null,
  totals: ResponseTotals,
  errorRate: number,
  now: InstantMs,
): FailureStreak | null {
  if (totals.responses === 0) return streak && now < streak.addedAt + idleMaxMs ? streak : null;
  // A busy service is judged by its current totals.
  if (
    totals.failed < Math.max(1, errorRate * totals.responses) ||
    failedMin <= totals.responses - totals.failed
  )
    return null;
  if (streak === null) return { totals, windows: 1, since: now - totalsOverMs, addedAt: now };
  if (now < streak.addedAt + totalsOverMs) return streak;
  return { ...streak, totals: sumTotals([streak.totals, totals]), windows: streak.windows + 1, addedAt: now };
}

export function isLasting({ totals, windows }: FailureStreak): boolean {
  return windowsMin <= windows && failedMin <= totals.failed;
}
