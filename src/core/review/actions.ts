/** The follow-up actions of incident reviews: which are open, and which a drill has verified. */
import type { DrillRecord } from "../model/review/drill.ts";
import type { OpenAction, ReviewAction, ReviewRecord } from "../model/review/review.ts";

export type DrillResult = Pick<DrillRecord, "id" | "failure" | "at" | "outcome">;

/** Sorted by due date, with undated actions last. `today` is a date such as `2027-01-31`. */
export function openActionsOf(
  reviews: ReadonlyMap<string, Pick<ReviewRecord, "actions">>,
  today: string,
): readonly OpenAction[] {
  const order = ({ due }: ReviewAction) => Number(due.replaceAll("-", "")) || Number.MAX_SAFE_INTEGER;
  return [...reviews]
    .flatMap(([incident, { actions }]) =>
      actions
        .filter(({ done }) => done === null)
        .map((action) => ({ ...action, incident, isOverdue: action.due !== "" && action.due < today })),
    )
    .sort((a, b) => order(a) - order(b) || a.at - b.at);
}

export function verifyingDrill(
  action: ReviewAction,
  how: string,
  drills: readonly DrillResult[],
): string | undefined {
  const words = how.split(/[^\w-]+/);
  return drills.find(
    ({ id, failure, at, outcome }) =>
      (words.includes(id) || words.includes(failure)) && outcome === "met" && action.at <= at,
  )?.id;
}
