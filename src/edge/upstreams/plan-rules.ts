/** The traffic rules of a service, prepared once per route so that each request only looks them up. */
import type { SpanMs } from "../../core/model/time.ts";
import type { AffinityRules, TrafficRules } from "../../core/model/traffic/traffic.ts";
import { type ArrangeRules, defaultArrangeRules } from "../../core/traffic/levels.ts";
import { compileSovereignty, type LimitOf } from "../../core/traffic/sovereignty.ts";

export interface PlanRules {
  /** How requests are balanced between regions. */
  readonly arrange: ArrangeRules;
  readonly byLatency: boolean;
  /** Largest share of the service's upstreams that may be ejected, see `boundEjections`. */
  readonly ejectedShareMax: number;
  /** Maps a request to the regions that may serve it; null without sovereignty rules. */
  readonly limitOf: LimitOf | null;
  readonly affinity: AffinityRules | null;
  readonly deadlineMs: SpanMs | null;
  /** The hedging threshold (see `HedgeRules`), or null if hedging is off. */
  readonly hedgeAfter: number | null;
}

/** The rules of a service without traffic rules: one shared object, so that they cost nothing. */
export const defaultPlanRules: PlanRules = {
  arrange: defaultArrangeRules,
  byLatency: false,
  ejectedShareMax: 1,
  limitOf: null,
  affinity: null,
  deadlineMs: null,
  hedgeAfter: null,
};

export function planRules(traffic: TrafficRules | undefined): PlanRules {
  if (!traffic || Object.keys(traffic).every((name) => name === "failover")) return defaultPlanRules;
  const { sovereignty, balance, affinity, outliers, deadlineMs, hedge } = traffic;
  return {
    arrange: balance ?? defaultArrangeRules,
    byLatency: balance?.pick === "latency",
    ejectedShareMax: outliers?.shareMax ?? 1,
    limitOf: sovereignty ? compileSovereignty(sovereignty) : null,
    affinity: affinity ?? null,
    deadlineMs: deadlineMs ?? null,
    hedgeAfter: hedge?.after ?? null,
  };
}
