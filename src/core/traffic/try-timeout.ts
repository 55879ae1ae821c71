/**
 * Decides whether an edge keeps waiting for a response. It abandons an unresponsive target quickly, but waits
 * for a slow request.
 *
 * The edge checks a try twice within `tryTimeoutMs`, and at the same rate afterwards. Each check sends a
 * liveness probe, which must succeed before the next check. A dead target is thus abandoned after
 * `tryTimeoutMs`, however long the response timeout is.
 */

import type { SpanMs } from "../model/time.ts";
import { responseTimeoutOf, type ServiceRules } from "../model/traffic/rules.ts";

/** Long polls are recognized at the first check, and should not keep others waiting until then. */
const checkEveryMaxMs: SpanMs = 1000;

export interface WaitFacts {
  /** The time since the request was sent, or since its body or response last made progress. */
  readonly quietMs: SpanMs;
  /**
   * The target's activity since the last check. `answers` means that it responded to some request, and
   * `accepts` that it only accepted a connection, so it may be hung.
   */
  readonly target: "answers" | "accepts" | "silent";
  /**
   * How long the target has been `silent` without a break. A single check can miss a sign of life, if either
   * host is busy.
   */
  readonly silentMs: SpanMs;
  /** Whether slow requests may be occupying all workers of a target that only `accepts` (`ServiceBaseline`). */
  readonly mayBeBusy?: boolean;
  readonly isWrite?: boolean;
  /** Whether the request may be sent again. */
  readonly mayRetry: boolean;
  /** Whether another healthy target has capacity for the request. */
  readonly hasOtherTarget: boolean;
  /** The primary that the service needs does not respond. */
  readonly isPrimaryLost: boolean;
  /**
   * Present while the try waits for the next primary, or behind the requests that did. `mayBeFrozen`: the target may have been lost
   * with the primary, and a frozen host still accepts connections.
   */
  readonly failover?: { readonly mayBeFrozen: boolean } | undefined;
  /** Whether the target has been ejected. */
  readonly isEjected: boolean;
}

export type WaitDecision =
  | { readonly kind: "wait"; readonly forMs: SpanMs }
  /** The target is unresponsive, but the request cannot be retried elsewhere, so the edge keeps waiting. */
  | { readonly kind: "doubt"; readonly forMs: SpanMs }
  /** The edge abandons the try. `isTargetFault` says whether that counts as a failure of the target. */
  | { readonly kind: "leave"; readonly isTargetFault: boolean }
  | { readonly kind: "too-slow"; readonly afterMs: SpanMs };

/** Timers may fire slightly early. An extra check caused by that would leave no time for a sign of life. */
const timerToleranceMs: SpanMs = 10;

/** Whether a try has waited for `tryTimeoutMs`. */
export function isOverdue({ tryTimeoutMs }: Pick<ServiceRules, "tryTimeoutMs">, waitedMs: SpanMs): boolean {
  return tryTimeoutMs <= waitedMs + timerToleranceMs;
}

export function progressCheckEveryMs({ tryTimeoutMs }: ServiceRules): SpanMs {
  return Math.min(checkEveryMaxMs, tryTimeoutMs / 2);
}

/** How long slow requests can explain a target's silence. The last quarter of the time limit is left for a retry. */
export function busyMaxMs(rules: ServiceRules): SpanMs {
  return 0.75 * responseTimeoutOf(rules);
}

export function decideWait(rules: ServiceRules, facts: WaitFacts): WaitDecision {
  const { quietMs, target, mayRetry, failover } = facts;
  const everyMs = progressCheckEveryMs(rules);
  if (!isOverdue(rules, quietMs))
    return { kind: "wait", forMs: Math.min(everyMs, rules.tryTimeoutMs - quietMs) };
  const responseTimeoutMs = responseTimeoutOf(rules);
  if (responseTimeoutMs <= quietMs + timerToleranceMs)
    return { kind: "too-slow", afterMs: responseTimeoutMs };
  const forMs = Math.min(everyMs, responseTimeoutMs - quietMs);
  const isAlive = target === "answers" || (target === "accepts" && failover?.mayBeFrozen === false);
  // An abandoned read would complete too: it occupies a worker, and may consume a one-time message.
  if (failover && isAlive && !facts.isWrite) return { kind: "wait", forMs };
  if (mayRetry && facts.isPrimaryLost) return { kind: "leave", isTargetFault: !isAlive };
  if (isAlive || (target === "accepts" && facts.mayBeBusy)) return { kind: "wait", forMs };
  if (mayRetry && (facts.hasOtherTarget || target === "silent"))
    return { kind: "leave", isTargetFault: true };
  // A target that accepts no connections is awaited for as long as a request may be held, in case only the
  // network was down.
  const isUnreachable = (facts.isEjected ? 2 * rules.tryTimeoutMs : rules.holdMaxMs) <= facts.silentMs;
  return target === "silent" && isUnreachable
    ? { kind: "leave", isTargetFault: true }
    : { kind: "doubt", forMs };
}
