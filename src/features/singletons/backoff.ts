/** The pause before a failed singleton or hook runs again. */
import type { SpanMs } from "../../core/model/time.ts";

/** Doubles from 500 ms to 30 s. `failures` counts consecutive failures, starting at 1. */
export function backoffMs(failures: number): SpanMs {
  return Math.min(30_000, 250 * 2 ** failures);
}
