/** Active health checks of an upstream: several equal results in a row change its health. */

import type { SpanMs } from "../model/time.ts";
import type { CheckRules } from "../model/traffic/traffic.ts";

export interface HealthState {
  readonly isHealthy: boolean;
  /** Results in a row that speak against `isHealthy`. */
  readonly contraryResults: number;
}

/** An upstream counts as healthy before its first check, so that an edge serves at once after its start. */
export const unchecked: HealthState = { isHealthy: true, contraryResults: 0 };

/** An instance that joins others gets requests after its first passed check, because DNS may list it before it is ready. */
export const unproven: HealthState = { isHealthy: false, contraryResults: Number.POSITIVE_INFINITY };

/** For instances of a service without `checks`. Agents only judge a region as a whole, so edges must find its unhealthy instances. */
export const instanceChecks: CheckRules = {
  path: null,
  everyMs: 1000,
  jitter: 0.2,
  timeoutMs: 2000,
  healthyAfter: 1,
  unhealthyAfter: 2,
};

export function afterCheck(before: HealthState, passed: boolean, rules: CheckRules): HealthState {
  if (passed === before.isHealthy)
    return before.contraryResults === 0 ? before : { ...before, contraryResults: 0 };
  const contraryResults = before.contraryResults + 1;
  const needed = before.isHealthy ? rules.unhealthyAfter : rules.healthyAfter;
  return contraryResults < needed
    ? { ...before, contraryResults }
    : { isHealthy: passed, contraryResults: 0 };
}

/** `point` in [0, 1): spreads the pauses evenly around `everyMs`, so that edges do not check at the same moment. */
export function nextCheckIn({ everyMs, jitter }: CheckRules, point: number): SpanMs {
  return everyMs * (1 + jitter * (2 * point - 1));
}
