/** Totals of the requests that the edges of a region have counted. */
import type { RequestCounts } from "../model/review/review.ts";
import type { RoutersView } from "../model/traffic/data-plane.ts";

export function countsOf({ planes: each }: RoutersView): RequestCounts {
  const rows = each.flatMap(({ counts }) => counts?.requests ?? []);
  return {
    answered: rows.reduce((sum, { answered }) => sum + answered, 0),
    failed: rows.reduce((sum, { failed }) => sum + failed, 0),
    held: each.reduce((sum, { counts }) => sum + (counts?.held ?? 0), 0),
    late: each.reduce((sum, { counts }) => sum + (counts?.late ?? 0), 0),
  };
}

/** A restarted edge counts from zero. */
export function difference(before: RequestCounts, after: RequestCounts): RequestCounts {
  const since = (a: number, b: number) => (b >= a ? b - a : b);
  return {
    answered: since(before.answered, after.answered),
    failed: since(before.failed, after.failed),
    held: since(before.held, after.held),
    late: since(before.late ?? 0, after.late ?? 0),
  };
}
