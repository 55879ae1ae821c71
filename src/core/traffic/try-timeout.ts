/**
 * Decides whether an edge keeps waiting for a response: it leaves a silent region soon, but waits for a slow
 * request.
 *
 * The edge checks a try twice within `tryTimeoutMs`, and at the same rate afterwards. Each check probes the
 * target for a sign of life, which must arrive before the next check. So a dead target is left after
 * `tryTimeoutMs`, however long its responses may take.
 */

import type { SpanMs } from "../model/time.ts";
import { responseTimeoutOf, type ServiceRules } from "../model/traffic/rules.ts";

/** Long polls are recognized at the first check, and should not keep others waiting until then. */
const checkEveryMaxMs: SpanMs = 1000;

export interface WaitFacts {
  /** Since the request was sent, or its body or response last moved. */
  readonly quietMs: SpanMs;
  /**
   * What the target did since the last check. `answers`: any request; `accepts`: it took a connection, but
   * may hang.
   */
  readonly target: "answers" | "accepts" | "silent";
  /**
   * How long the target has been `silent` without a break. A single check can miss a sign of life, if either
   * host is busy.
   */
  readonly silentMs: SpanMs;
  /** Whether slow requests may be occupying all workers of a target that only `accepts` (`ServiceHabits`). */
  readonly mayBeBusy?: boolean;
  /** Whether the request may be sent again. */
  readonly mayRetry: boolean;
  /** Whether another healthy target has room for it. */
  readonly hasOtherTarget: boolean;
  /** The primary that the service needs does not respond. */
  readonly isPrimaryLost: boolean;
  /**
   * Present while the service's SQL sessions wait for the next primary. `isInPrimaryRegion`: the target is in the lost primary's region,
   * where a frozen host still accepts connections.
   */
  readonly failover?: { readonly isInPrimaryRegion: boolean } | undefined;
  /** The target fails others too. */
  readonly isEjected: boolean;
}

export type WaitDecision =
  | { readonly kind: "wait"; readonly forMs: SpanMs }
  /** The target shows no life, but the response can come from nowhere else. */
  | { readonly kind: "doubt"; readonly forMs: SpanMs }
  /** The try is over, and the request may go elsewhere. `isTargetFault`: the target is to blame. */
  | { readonly kind: "leave"; readonly isTargetFault: boolean }
  | { readonly kind: "too-slow"; readonly afterMs: SpanMs };

/** Timers may fire slightly early. An extra check caused by that would leave no time for a sign of life. */
const earlyMs: SpanMs = 10;

/** Whether a try has had the time that a silent target is given. */
export function isOverdue({ tryTimeoutMs }: Pick<ServiceRules, "tryTimeoutMs">, waitedMs: SpanMs): boolean {
  return tryTimeoutMs <= waitedMs + earlyMs;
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
  const mostMs = responseTimeoutOf(rules);
  if (mostMs <= quietMs) return { kind: "too-slow", afterMs: mostMs };
  const forMs = Math.min(everyMs, mostMs - quietMs);
  // An abandoned try would complete too: it occupies a worker, and may consume a one-time message.
  if (failover && (target === "answers" || (target === "accepts" && !failover.isInPrimaryRegion)))
    return { kind: "wait", forMs };
  if (mayRetry && facts.isPrimaryLost) return { kind: "leave", isTargetFault: target !== "answers" };
  if (target === "answers" || (target === "accepts" && facts.mayBeBusy)) return { kind: "wait", forMs };
  if (mayRetry && (facts.hasOtherTarget || target === "silent"))
    return { kind: "leave", isTargetFault: true };
  // A target that accepts no connections is awaited for as long as a request may be held, in case only the
  // network was down.
  const isGone = (facts.isEjected ? 2 * rules.tryTimeoutMs : rules.holdMaxMs) <= facts.silentMs;
  return target === "silent" && isGone ? { kind: "leave", isTargetFault: true } : { kind: "doubt", forMs };
}
