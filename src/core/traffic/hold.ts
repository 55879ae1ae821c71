/** Decides how long an edge holds a request, and how often it checks whether the request can continue. */

import type { InstantMs, SpanMs } from "../model/time.ts";
import type { ServiceRules } from "../model/traffic/rules.ts";

export type HoldDecision =
  | { readonly kind: "wait"; readonly pauseMs: SpanMs }
  | { readonly kind: "give-up"; readonly because: string };

export interface HoldFacts {
  readonly now: InstantMs;
  /** When the request came in. */
  readonly arrivedAt: InstantMs;
  /** Number of its pauses so far. */
  readonly pauses: number;
  /** Other requests that this edge holds now. */
  readonly held: number;
  /** Whether an event wakes the request. Polling is then only a fallback. */
  readonly isWokenByEvent: boolean;
}

interface Pauses {
  readonly firstMs: SpanMs;
  readonly longestMs: SpanMs;
}

/** Ten checks per second: a change of primary without a new table is noticed after 50 ms on average. */
const pollingPauses: Pauses = { firstMs: 5, longestMs: 100 };
/** Hundreds of requests with ten useless checks per second each would take CPU time from requests that can continue. */
const fallbackPauses: Pauses = { firstMs: 50, longestMs: 1000 };

/** Pauses of 5, 10, 20, 40, 80, 100, 100, ... milliseconds, or ten times as long if an event wakes the request. A new table ends a pause. */
export function decideHold(rules: ServiceRules, facts: HoldFacts): HoldDecision {
  if (rules.holdMaxCount <= facts.held)
    return { kind: "give-up", because: `${facts.held} requests are held already` };
  const leftMs = facts.arrivedAt + rules.holdMaxMs - facts.now;
  if (leftMs <= 0) return { kind: "give-up", because: `held for ${rules.holdMaxMs} ms` };
  const { firstMs, longestMs } = facts.isWokenByEvent ? fallbackPauses : pollingPauses;
  const backoffMs = Math.min(longestMs, firstMs * 2 ** Math.min(facts.pauses, 10));
  return { kind: "wait", pauseMs: Math.min(backoffMs, leftMs) };
}
