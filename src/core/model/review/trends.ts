/** Monthly statistics of incidents and drills. */
import type { SpanMs } from "../time.ts";

export interface TrendsView {
  /** Newest first, including empty months, back to the first month with an incident or drill. */
  readonly months: readonly TrendMonth[];
  /** The strictest availability objective, 0 to 1, which defines the error budget. Null without services. */
  readonly availability: number | null;
}

export interface TrendMonth {
  /** `2026-12`, in UTC. */
  readonly month: string;
  readonly incidents: TrendFigures & {
    /** The time to acknowledge. */
    readonly acknowledged: DurationStats | null;
    readonly failedRequests: number;
    /** The total time for which clients were affected. */
    readonly hurtMs: SpanMs;
    /** Share of the month's error budget, by failed requests or else by time: 1 is all of it. The value is null if there is no service. */
    readonly budget: number | null;
  };
  readonly drills: TrendFigures & { readonly missed: number };
}

export interface TrendFigures {
  readonly count: number;
  readonly detected: DurationStats | null;
  readonly recovered: DurationStats | null;
}

/** Statistics of measured durations, with the sample size in `of`. */
export interface DurationStats {
  readonly of: number;
  readonly medianMs: SpanMs;
  readonly worstMs: SpanMs;
}
