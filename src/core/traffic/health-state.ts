/** Active health checks of an upstream: several equal results in a row change its health. */

import type { SpanMs } from "../model/time.ts";
import type { CheckRules } from "../model/traffic/traffic.ts";

export interface HealthState {
  readonly isHealthy: boolean;
  /** The number of consecutive results that contradict `isHealthy`. */
  readonly contraryResults: number;
}

/** An upstream counts as healthy before its first check, so that an edge serves at once after its start. */
export const unchecked: HealthState = { isHealthy: true, contraryResults: 0 };

/** An instance that joins others gets requests after its first passed check, because DNS may list it before it is ready. */
export const awaitingFirstCheck: HealthState = {
  isHealthy: false,
  contraryResults: Number.POSITIVE_INFINITY,
};

/** For instances of a service without `checks`. Agents only judge a region as a whole, so edges must find its unhealthy instances. */
export const instanceChecks: CheckRules = {
  path: null,
  everyMs: 1000,
  jitter: 0.2,
  timeoutMs: 2000,
  healthyAfter: 1,
  unhealthyAfter: 2,
};

export function afterCheck(state: HealthState, passed: boolean, rules: CheckRules): HealthState {
  if (passed === state.isHealthy)
    return state.contraryResults === 0 ? state : { ...state, contraryResults: 0 };
  const contraryResults = state.contraryResults + 1;
  const needed = state.isHealthy ? rules.unhealthyAfter : rules.healthyAfter;
  return contraryResults < needed ? { ...state, contraryResults } : { isHealthy: passed, contraryResults: 0 };
}

/** Returns `everyMs` with uniform jitter, so that edges do not check at the same moment. `random` is in [0, 1). */
export function nextCheckIn({ everyMs, jitter }: CheckRules, random: number): SpanMs {
  return everyMs * (1 + jitter * (2 * random - 1));
}
