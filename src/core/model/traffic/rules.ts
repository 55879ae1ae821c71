/** A service's limits for holding, retrying and timing out requests, and for serving stale responses. */
import type { SpanMs } from "../time.ts";

export interface ServiceRules {
  /** The longest time that a request is held. The edge then responds with 503 and Retry-After. */
  readonly holdMaxMs: SpanMs;
  /** The maximum number of the service's requests that one edge holds at a time. */
  readonly holdMaxCount: number;
  /** Which of `holdMax` and `holdMaxCount` the topology leaves to the edges (`core/traffic/hold.ts`). */
  readonly adaptive?: readonly string[];
  /** The edge abandons an attempt after its target has sent nothing, on any request, for this long. */
  readonly tryTimeoutMs: SpanMs;
  /** The time limit for a live target to start its response. Default: 60 s, or `tryTimeoutMs` if that is longer. */
  readonly answerTimeoutMs?: SpanMs;
  /** Retries as a share of requests, 0 to 1 (Envoy: 0.2, at least 3 at once). */
  readonly retryBudget: number;
  /** The maximum age of stale content that is served when all targets are bad. With 0, no stale content is served. */
  readonly staleMaxMs: SpanMs;
  /** The TTL in DNS responses. */
  readonly ttlMs: SpanMs;
}

/** The values in the rules of a service that omits these limits, and so lists them in `adaptive`. */
export const holdDefaults = { holdMax: 10_000, holdMaxCount: 1000 } as const;

export function isAdaptive({ adaptive }: ServiceRules, limit: keyof typeof holdDefaults): boolean {
  return adaptive?.includes(limit) === true;
}

/** The default of nginx and most load balancers. */
const defaultResponseTimeoutMs: SpanMs = 60_000;

export function responseTimeoutOf(rules: Pick<ServiceRules, "tryTimeoutMs" | "answerTimeoutMs">): SpanMs {
  return Math.max(rules.answerTimeoutMs ?? defaultResponseTimeoutMs, rules.tryTimeoutMs);
}
