/**
 * Decides whether a service burns its error budget too fast. Besides exceeding the limit in both windows, the bad requests must
 * be too many for chance, and must recur outside failovers: a burst that is over needs no page.
 */
import {
  type Burn,
  burnWindows,
  errorsIn,
  type OutcomeCounts,
  sumOutcomes,
  totalIn,
} from "../../model/review/outcomes.ts";
import type { WallMs } from "../../model/time.ts";
import type { Objectives } from "../../model/topology.ts";
import { minuteMs } from "./buckets.ts";
import { isNearFailover, type Ledger, lastOf } from "./ledger.ts";

/** A burst of up to a minute touches two. */
const badMinutesMin = 3;
/** Evaluated once a minute, a service that just meets its objective then gets a false alert less than once a year. */
const chanceMax = 1e-6;

/** Returns the fastest burn of each objective. */
export function burnsOf(
  ledger: Ledger,
  { availability, latency }: Pick<Objectives, "availability" | "latency">,
  now: WallMs,
): readonly Burn[] {
  return [
    burnOf(ledger, "availability", 1 - availability, now),
    latency && burnOf(ledger, "latency", 1 - latency.share, now),
  ].flatMap((burn) => burn ?? []);
}

function burnOf(ledger: Ledger, objective: Burn["objective"], allowed: number, now: WallMs): Burn | null {
  if (allowed <= 0) return null;
  const badIn = objective === "latency" ? ({ slow }: OutcomeCounts) => slow : errorsIn;
  for (const { factor, long: window, longMinutes, isUrgent } of burnWindows) {
    // At an objective of 90 %, no share of bad requests could reach 14.4 times the budget.
    const limit = Math.min(factor * allowed, (1 + allowed) / 2);
    const exceeds = (counts: OutcomeCounts) => limit * totalIn(counts) < badIn(counts);
    const short = lastOf(ledger, (longMinutes / 12) * minuteMs, now).filter(
      (minute) => !isNearFailover(ledger, minute),
    );
    if (short.filter(exceeds).length < badMinutesMin || !exceeds(sumOutcomes(short))) continue;
    // Scattered errors within the budget must not make a single burst look as if it recurred.
    const withoutBurst = short.toSorted((a, b) => badIn(b) - badIn(a)).slice(badMinutesMin - 1);
    const long = sumOutcomes(lastOf(ledger, longMinutes * minuteMs, now));
    if (
      exceeds(sumOutcomes(withoutBurst)) &&
      exceeds(long) &&
      isStatisticallySignificant(badIn(long), totalIn(long), allowed)
    )
      return { objective, window, isUrgent, rate: badIn(long) / totalIn(long) / allowed };
  }
  return null;
}

/** Whether so many bad requests are implausible for a service that meets its objective, by the Chernoff bound. */
export function isStatisticallySignificant(bad: number, total: number, allowed: number): boolean {
  const share = bad / total;
  if (!(allowed < share)) return false;
  const ofGood = bad === total ? 0 : (total - bad) * Math.log((1 - share) / (1 - allowed));
  return -Math.log(chanceMax) < bad * Math.log(share / allowed) + ofGood;
}
