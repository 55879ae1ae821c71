/** The traffic rules of a service, prepared once per route so that each request only looks them up. */
import type { SpanMs } from "../../core/model/time.ts";
import type { AffinityRules, TrafficRules } from "../../core/model/traffic/traffic.ts";
import { defaultRankingRules, type RankingRules } from "../../core/traffic/priority-levels.ts";
import { compileSovereignty, type LimitOf } from "../../core/traffic/sovereignty.ts";

export interface BackendRules {
  /** How requests are balanced between regions. */
  readonly balancing: RankingRules;
  readonly byLatency: boolean;
  /** Largest share of the service's upstreams that may be ejected, see `boundEjections`. */
  readonly ejectedShareMax: number;
  /** Maps a request to the regions that may serve it; null without sovereignty rules. */
  readonly allowedRegionsOf: LimitOf | null;
  readonly affinity: AffinityRules | null;
  readonly deadlineMs: SpanMs | null;
  /** The hedging threshold (see `HedgeRules`), or null if hedging is off. */
  readonly hedgePercentile: number | null;
}

/** The rules of a service without traffic rules: one shared object, so that they cost nothing. */
export const defaultBackendRules: BackendRules = {
  balancing: defaultRankingRules,
  byLatency: false,
  ejectedShareMax: 1,
  allowedRegionsOf: null,
  affinity: null,
  deadlineMs: null,
  hedgePercentile: null,
};

export function backendRules(traffic: TrafficRules | undefined): BackendRules {
  if (!traffic || Object.keys(traffic).every((name) => name === "failover")) return defaultBackendRules;
  const { sovereignty, balance, affinity, outliers, deadlineMs, hedge } = traffic;
  return {
    balancing: balance ?? defaultRankingRules,
    byLatency: balance?.pick === "latency",
    ejectedShareMax: outliers?.shareMax ?? 1,
    allowedRegionsOf: sovereignty ? compileSovereignty(sovereignty) : null,
    affinity: affinity ?? null,
    deadlineMs: deadlineMs ?? null,
    hedgePercentile: hedge?.after ?? null,
  };
}
