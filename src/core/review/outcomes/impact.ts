/** What an incident or a month has cost users, over all services and data stores. */
import { errorsIn, type Impact, sumOutcomes, totalIn } from "../../model/review/outcomes.ts";
import type { WallMs } from "../../model/time.ts";
import { dayMs } from "./buckets.ts";
import { during, errorBudget, type Period } from "./ledger.ts";
import type { OutcomeTracker } from "./tracker.ts";

type Tracked = Pick<OutcomeTracker, "subject" | "ledger">;

/** Returns null if nothing was counted in the period. */
export function impactOf(trackers: readonly Tracked[], period: Period, now: WallMs): Impact | null {
  const all = trackers.map(({ subject: { kind, objectives }, ledger }) => {
    const counts = during(ledger, period, objectives.availability, now);
    const budget = kind === "http" ? errorBudget(ledger, objectives.availability, now) : null;
    return { kind, counts, used: budget === null ? [] : [errorsIn(counts) / budget] };
  });
  if (all.every(({ counts }) => totalIn(counts) === 0)) return null;
  const sumOf = (kind: string) => sumOutcomes(all.flatMap((one) => (one.kind === kind ? one.counts : [])));
  return { http: sumOf("http"), sql: sumOf("sql"), budget: highest(all.flatMap(({ used }) => used)) };
}

/** The highest share of its error budget that a service used on the selected days. Null if none had requests. */
export function budgetUsedOn(
  trackers: readonly Tracked[],
  isSelected: (day: WallMs) => boolean,
  now: WallMs,
): number | null {
  return highest(
    trackers.flatMap(({ subject: { kind, objectives }, ledger }) => {
      const days = kind === "http" ? ledger.days.filter(({ at }) => isSelected(at)) : [];
      const last = days.at(-1);
      const budget = last && errorBudget(ledger, objectives.availability, Math.min(now, last.at + dayMs - 1));
      return budget ? errorsIn(sumOutcomes(days)) / budget : [];
    }),
  );
}

const highest = (values: readonly number[]) => (values.length === 0 ? null : Math.max(...values));
