/** Time series of outcomes: buckets of one width, the oldest first. */
import { type OutcomeBucket, type OutcomeCounts, sumOutcomes } from "../../model/review/outcomes.ts";
import type { SpanMs, WallMs } from "../../model/time.ts";

export const minuteMs: SpanMs = 60_000;
export const hourMs: SpanMs = 60 * minuteMs;
export const dayMs: SpanMs = 24 * hourMs;

export function addTo(buckets: OutcomeBucket[], widthMs: SpanMs, when: WallMs, counts: OutcomeCounts): void {
  const at = when - (when % widthMs);
  const index = buckets.findLastIndex((bucket) => bucket.at <= at);
  const found = buckets[index];
  if (found?.at === at) buckets[index] = { at, ...sumOutcomes([found, counts]) };
  else buckets.splice(index + 1, 0, { at, ...counts });
}

/** The buckets that start after `from`, and no later than `to`. */
export function between(
  buckets: readonly OutcomeBucket[],
  from: WallMs,
  to: WallMs,
): readonly OutcomeBucket[] {
  const after = (limit: WallMs) => buckets.findLastIndex(({ at }) => at <= limit) + 1;
  return buckets.slice(after(from), after(to));
}
