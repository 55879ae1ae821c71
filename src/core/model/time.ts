/** Instants and durations. Leases use the monotonic clock; the wall clock is for display. */

/** Milliseconds on one host's monotonic clock (CLOCK_MONOTONIC, fractions allowed). Never compared between hosts. */
export type InstantMs = number;

/** A span in milliseconds, zero or more. */
export type SpanMs = number;

/** Milliseconds since 1970 on the wall clock: for reports and audit, never for a decision. */
export type WallMs = number;

/** An instant after all others, for a timer that is not set. */
export const NEVER: InstantMs = Number.POSITIVE_INFINITY;
