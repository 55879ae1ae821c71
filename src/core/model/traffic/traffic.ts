/** A service's load balancing and upstream protection. Each part is absent unless the topology configures it. */

import type { RegionName } from "../id.ts";
import type { SpanMs } from "../time.ts";
import type { TrafficFailoverRules } from "./traffic-failover.ts";

export interface TrafficRules {
  readonly sovereignty?: RequestSovereignty;
  readonly balance?: BalanceRules;
  readonly affinity?: AffinityRules;
  /** A recovered upstream ramps up to its full share over this time. */
  readonly slowStartMs?: SpanMs;
  readonly outliers?: OutlierRules;
  readonly checks?: CheckRules;
  readonly bulkhead?: BulkheadRules;
  /** The total time limit until the response headers, including queueing and retries. */
  readonly deadlineMs?: SpanMs;
  readonly hedge?: HedgeRules;
  /** The topology has turned the overload protection off. */
  readonly allowsOverload?: true;
  /** If this field is absent, the default rules apply (see `rulesOf`). */
  readonly failover?: TrafficFailoverRules;
}

/** Restricts the serving regions by properties of the request, within the service's own limit (SAFE-14). */
export interface RequestSovereignty {
  /** All matching limits apply, so that a client cannot widen one limit by also matching another. */
  readonly limits: readonly RequestLimit[];
  /** Whether a request that matches no limit is served in any allowed region, or refused. */
  readonly others: "allow" | "refuse";
}

export interface RequestLimit {
  readonly when: RequestMatcher;
  /** The allowed regions, compiled from regions and jurisdictions. An empty list allows no region. */
  readonly regions: readonly RegionName[];
}

export type RequestMatcher =
  /** The name is case-insensitive; the value must match exactly. */
  | { readonly kind: "header"; readonly name: string; readonly value: string }
  /** A host name, or a wildcard such as `*.example.com`. */
  | { readonly kind: "host"; readonly name: string }
  /** Begins with `/`; compared with the path as a server would read it. */
  | { readonly kind: "path"; readonly prefix: string }
  /** Matches the connection's source address, never `X-Forwarded-For`. */
  | { readonly kind: "network"; readonly cidr: string };

export interface BalanceRules {
  /**
   * `local-first`: the edge's own region, then the others in the order of the plan. `shared`: all active ones, by weight. The others
   * are `local-first` with a `Preference` in the route.
   */
  readonly regions: "local-first" | "shared" | "follow-primary" | "writes-follow-primary" | "primary-only";
  /** Whether edges track each user's last write in a cookie (`core/traffic/distance/own-writes.ts`). */
  readonly readYourWrites?: boolean | undefined;
  /** `latency` draws two upstreams by weight, and picks the faster. */
  readonly pick: "weight" | "latency";
  /** Traffic spills over from a region when its healthy share times this factor is below 1. Envoy: 1.4. */
  readonly overprovisioning: number;
  /** If the healthy share is below this everywhere, all upstreams are treated as healthy, 0 to 1. Envoy: 0.5. */
  readonly panicBelow: number;
}

/** The same key goes to the same upstream, from every edge. */
export type AffinityRules =
  | { readonly kind: "header"; readonly name: string }
  | { readonly kind: "cookie"; readonly name: string }
  | { readonly kind: "client" };

export interface OutlierRules {
  /** Consecutive failures before an ejection. */
  readonly failures: number;
  /** `gateway` counts missing responses, 502 and 504. `all-5xx` also counts other 5xx responses, unless they ask the edge to hold. */
  readonly count: "gateway" | "all-5xx";
  /** The n-th ejection lasts n times this; n decreases by 1 for each `ejectionMaxMs` without an ejection. */
  readonly ejectionMs: SpanMs;
  readonly ejectionMaxMs: SpanMs;
  /** The largest share of a service's upstreams that may be ejected, 0 to 1. One upstream may always be ejected. */
  readonly shareMax: number;
}

/** Active health checks, which every edge sends to every upstream. */
export interface CheckRules {
  /** The path to check, or null to use the upstream's health path. */
  readonly path: string | null;
  readonly everyMs: SpanMs;
  /** The random variation of `everyMs`, 0 to 1, so that edges do not check in step. */
  readonly jitter: number;
  readonly timeoutMs: SpanMs;
  /** Both thresholds count consecutive results. */
  readonly healthyAfter: number;
  readonly unhealthyAfter: number;
}

/** Limits per edge and upstream. */
export interface BulkheadRules {
  readonly connections: number;
  /** Requests waiting for a connection. */
  readonly pending: number;
  /** Requests in flight. */
  readonly requests: number;
}

/** Hedging sends a second attempt to another upstream when the first is slow. It applies to safe methods, within the retry budget. */
export interface HedgeRules {
  /** The percentile of recent latencies after which the second attempt starts, 0 to 1. */
  readonly after: number;
}
