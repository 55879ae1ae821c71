/** Computes a request's remaining time until its deadlines, and whether its service's retry budget allows another attempt. */
import type { InstantMs, SpanMs } from "../../core/model/time.ts";
import { remainingMs } from "../../core/traffic/deadline.ts";
import { holdEndsAt } from "../../core/traffic/hold.ts";
import { chainBudgetOf, isWithinRetryBudget, type RetryBudget } from "../../core/traffic/retry-budget.ts";
import { monotonicNow } from "../../host/monotonic.ts";
import type { ServiceBackend } from "../upstreams/service-backend.ts";

/** Concurrent retries that are always allowed, regardless of the ratio. Envoy uses the same minimum. */
const retriesMin = 3;

/** The shorter of the service's deadline and its caller's; infinite without either. */
export function deadlineOf({ rules }: ServiceBackend, { callerDeadlineMs }: Arrival): SpanMs {
  return Math.min(rules.deadlineMs ?? callerDeadlineMs, callerDeadlineMs);
}

export function timeLeftMs(backend: ServiceBackend, arrival: Arrival): SpanMs {
  const deadlineMs = deadlineOf(backend, arrival);
  return Number.isFinite(deadlineMs)
    ? remainingMs(deadlineMs, arrival.arrivedAt, monotonicNow())
    : deadlineMs;
}

export interface Arrival {
  readonly arrivedAt: InstantMs;
  /** The time that the calling service had left at the arrival; infinite without a deadline. */
  readonly callerDeadlineMs: SpanMs;
  /** The time that the request has waited for stalled commits or a callee's primary, which does not count towards `holdMaxMs`. */
  readonly stalledMs: SpanMs;
}

/** Time for which the request may still be held. */
export function holdLeftMs(backend: ServiceBackend, arrival: Arrival): SpanMs {
  const { arrivedAt, stalledMs } = arrival;
  const endsAt = holdEndsAt(backend.rulesSince(arrivedAt), arrivedAt + stalledMs, backend.release.movedAt);
  return Math.min(endsAt - monotonicNow(), timeLeftMs(backend, arrival));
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

/** BUDGET-5 */
export function mayChainResend({ route: { graph }, chainCounter }: ServiceBackend): boolean {
  return graph === undefined || chainCounter.mayResend(chainBudgetOf(graph.chainLength), monotonicNow());
}

function budgetOf({ route }: ServiceBackend): RetryBudget {
  return { ratio: route.rules.retryBudget, atLeast: retriesMin };
}
