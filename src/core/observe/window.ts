/**
 * Turns samples into one vantage point's observation.
 *
 * WINDOW-1. Asymmetric on purpose, after gdnsd: down after few failures in a row, up again only after more
 *     successes in a     row, so that a flapping target stays down and its traffic does not flap.
 */

export interface Window {
  readonly sight: Observation;
  /** Failures in a row, or successes in a row since the last failure. */
  readonly failures: number;
  readonly successes: number;
}

export type Observation = "up" | "suspected" | "down";

/** Three losses in a row at 1 % loss: once in 12 days at one sample a second. Two: every 3 hours. */
const downAfter = 3;
const upAfter = 5;

/** A target that has not been probed yet counts as up. */
export const emptyWindow: Window = { sight: "up", failures: 0, successes: 0 };

export function observe(window: Window, ok: boolean): Window {
  if (!ok) {
    const failures = window.failures + 1;
    if (window.sight === "down") return { sight: "down", failures, successes: 0 };
    return { sight: failures >= downAfter ? "down" : "suspected", failures, successes: 0 };
  }
  const successes = window.successes + 1;
  if (window.sight === "down" && successes < upAfter) return { sight: "down", failures: 0, successes };
  return { sight: "up", failures: 0, successes };
}
