/** Computes a request's remaining time until its deadlines, and whether its service's retry budget allows another attempt. */
import type { InstantMs, SpanMs } from "../../core/model/time.ts";
import { remainingMs } from "../../core/traffic/deadline.ts";
import { holdEndsAt } from "../../core/traffic/hold.ts";
import { isWithinRetryBudget, type RetryBudget } from "../../core/traffic/retry-budget.ts";
import { monotonicNow } from "../../host/monotonic.ts";
import type { ServiceBackend } from "../upstreams/service-backend.ts";

/** Concurrent retries that are always allowed, regardless of the ratio. Envoy uses the same minimum. */
const retriesMin = 3;

/** Time until the service's deadline; infinite without one. */
export function timeLeftMs({ rules: { deadlineMs } }: ServiceBackend, arrivedAt: InstantMs): SpanMs {
  return deadlineMs === null ? Number.POSITIVE_INFINITY : remainingMs(deadlineMs, arrivedAt, monotonicNow());
}

export interface Arrival {
  readonly arrivedAt: InstantMs;
  /** The time that the request has waited for stalled commits, which does not count towards `holdMaxMs`. */
  readonly stalledMs: SpanMs;
}

/** Time for which the request may still be held. */
export function holdLeftMs(backend: ServiceBackend, { arrivedAt, stalledMs }: Arrival): SpanMs {
  const endsAt = holdEndsAt(backend.rulesSince(arrivedAt), arrivedAt + stalledMs, backend.release.movedAt);
  return Math.min(endsAt - monotonicNow(), timeLeftMs(backend, arrivedAt));
}

/** `isResend`: an earlier try may have sent a part of the request. */
export function mayRetryNow(backend: ServiceBackend, isResend: boolean): boolean {
  return (
    isWithinRetryBudget(budgetOf(backend), backend.active, backend.activeRetries) &&
    (!isResend || mayResendNow(backend))
  );
}

export function mayResendNow(backend: ServiceBackend): boolean {
  return backend.retryCounter.mayResend(budgetOf(backend), monotonicNow());
}

function budgetOf({ route }: ServiceBackend): RetryBudget {
  return { ratio: route.rules.retryBudget, atLeast: retriesMin };
}
