/** Computes a request's remaining time until its deadlines, and whether its service's retry budget allows another attempt. */
import type { InstantMs, SpanMs } from "../../core/model/time.ts";
import { remainingMs } from "../../core/traffic/deadline.ts";
import { isWithinRetryBudget, type RetryBudget } from "../../core/traffic/retry-budget.ts";
import { monotonicNow } from "../../host/monotonic.ts";
import type { ServicePlan } from "../upstreams/service-plan.ts";

/** Concurrent retries that are always allowed, regardless of the ratio. Envoy uses the same minimum. */
const retriesMin = 3;

/** Time until the service's deadline; infinite without one. */
export function timeLeftMs({ rules: { deadlineMs } }: ServicePlan, arrivedAt: InstantMs): SpanMs {
  return deadlineMs === null ? Number.POSITIVE_INFINITY : remainingMs(deadlineMs, arrivedAt, monotonicNow());
}

/** Time for which the request may still be held. `since`: when the last part of its body was seen, if that came after its head. */
export function holdLeftMs(plan: ServicePlan, arrivedAt: InstantMs, since = arrivedAt): SpanMs {
  const { holdMaxMs } = plan.rulesSince(arrivedAt);
  return Math.min(remainingMs(holdMaxMs, since, monotonicNow()), timeLeftMs(plan, arrivedAt));
}

/** `isResend`: an earlier try may have sent a part of the request. */
export function mayRetryNow(plan: ServicePlan, isResend: boolean): boolean {
  return isWithinRetryBudget(budgetOf(plan), plan.active, plan.retrying) && (!isResend || mayResendNow(plan));
}

export function mayResendNow(plan: ServicePlan): boolean {
  return plan.ledger.mayResend(budgetOf(plan), monotonicNow());
}

function budgetOf({ route }: ServicePlan): RetryBudget {
  return { ratio: route.rules.retryBudget, atLeast: retriesMin };
}
