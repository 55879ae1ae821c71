/** The types of traffic failover: its thresholds, what edges measure, and what agents conclude (ADR 0062). */

import type { HostName, RegionName, ServiceName, StoreName } from "../id.ts";
import type { SpanMs } from "../time.ts";
import { type OverloadRates, type OverloadReport, sumOverloads } from "./overload.ts";
import { type Share, sumShares } from "./significance.ts";

export interface TrafficFailoverRules {
  readonly enabled: boolean;
  /** A region is worse if its share of failed requests exceeds that of another region by this much, 0 to 1. */
  readonly errorRate: number;
  /** A region is worse if it takes this many times as long as another region, and longer than `slowAboveMs`. */
  readonly slowdown: number;
  readonly slowAboveMs: SpanMs;
  /** The minimum duration of an evacuation, and how long after a move no other region of the service is evacuated. */
  readonly holdDownMs: SpanMs;
  /** The maximum number of evacuations of the service in 24 hours. */
  readonly movesPerDay: number;
}

/**
 * The rules for services without the field `trafficFailover`. They are not compiled into the topology, so its digest stays
 * the same.
 */
const defaultTrafficFailover: TrafficFailoverRules = {
  enabled: true,
  errorRate: 0.05,
  slowdown: 3,
  slowAboveMs: 100,
  holdDownMs: 120_000,
  movesPerDay: 4,
};

export function rulesOf({
  traffic,
}: {
  readonly traffic?: { readonly failover?: TrafficFailoverRules };
}): TrafficFailoverRules {
  return traffic?.failover ?? defaultTrafficFailover;
}

/** The first attempt of one request, recorded while a region is compared with another. */
export interface RequestSample {
  /** The time since the attempt began. */
  readonly ageMs: SpanMs;
  readonly region: RegionName;
  /** The route and the client are hashed, so that no client input leaves the edge. */
  readonly route: number;
  readonly client: number;
  /** Whether the region was chosen at random. Only such samples are compared between regions. */
  readonly isRandomized: boolean;
  /** `rejected`: status 4xx, or not served for a reason that may not be the region's.
   * `failed`: status 5xx, or a lost connection. `open`: no response yet, or the client left before it. */
  readonly outcome: "ok" | "rejected" | "failed" | "open";
  /** The time until the response headers arrived. For `open` it is a lower bound. */
  readonly tookMs: SpanMs;
}

/** Responses of the last `totalsOverMs`. */
export interface ResponseTotals {
  readonly responses: number;
  readonly failed: number;
  /**
   * Other unsuccessful attempts, for which the region may not be at fault: timeouts in transit, and status 429. The
   * field is absent if there were no such attempts.
   */
  readonly unserved?: number;
  readonly sumMs: SpanMs;
}

/** The length of the window over which edges sum up responses. */
export const totalsOverMs: SpanMs = 10_000;

/** What an edge has recently seen of one service. Services without requests in the last minute are not reported. */
export interface ServiceTraffic {
  readonly service: ServiceName;
  /** The responses that clients received, after retries. */
  readonly clients: ResponseTotals;
  /** The time since a client last got a status below 500, or null if no client ever did. */
  readonly succeededMsAgo: SpanMs | null;
  /** First attempts, by the region that got them. */
  readonly regions: readonly (ResponseTotals & { readonly region: RegionName })[];
  /** The baseline share of failed first attempts. The field is absent if the edge is too old to report it. */
  readonly usual?: Share;
  /** The edge's own region, while it is much slower than usual. */
  readonly slowed: readonly RegionName[];
  readonly samples: readonly RequestSample[];
  /** The service's data stores whose primary does not respond to the edge, if any. */
  readonly unreached?: readonly StoreName[];
  /** The data stores whose primary the edge reaches through a third region, if any. */
  readonly detoured?: readonly StoreName[];
  /** The regions in which an instance works on a slow request of any edge, if any. */
  readonly busy?: readonly RegionName[];
  /** The regions in which requests queue at an instance that serves them, if any. */
  readonly queued?: readonly RegionName[];
  /** Present while the edge refuses requests because of an overload. */
  readonly overload?: OverloadRates;
  /** Requests queue in the primary's region, so the edge serves some locally. */
  readonly isFasterLocally?: true;
}

/** The first attempts of one `totalsOverMs` at the edges of one agent, while traffic of the service is shifted. */
export interface ShiftResults {
  readonly service: ServiceName;
  /** Identifies the drains that were active, so that the results of different steps are not added up. */
  readonly split: string;
  readonly regions: readonly (Share & { readonly region: RegionName })[];
}

export type EvacuationCause = "errors" | "latency" | "journey" | "dependency";

/** Marks a drain that an agent ordered automatically. */
export interface AutomaticDrain {
  /** The region whose agent gave the order, and brings the traffic back. */
  readonly owner: HostName;
  /** An `EvacuationCause`, or a value that a newer version has added. */
  readonly cause: string;
  /** The number of failbacks that were rolled back. Each doubles the hold-down. */
  readonly relapses: number;
  /** The region's error rate and mean latency when it was evacuated. */
  readonly failedShare: number;
  readonly meanMs: SpanMs;
}

/** The safeguard that blocks the evacuation of a region that performs worse than another. */
export type EvacuationBlocker =
  | "one-client"
  | "one-route"
  | "database"
  | "callee"
  | "surge"
  | "overloaded"
  | "backlog"
  | "sovereignty"
  | "capacity"
  | "other-region"
  | "hold-down"
  | "daily-limit"
  | "operator"
  | "approval"
  | "advice";

export interface BlockedEvacuation {
  readonly service: ServiceName;
  readonly region: RegionName;
  /** An `EvacuationCause` and an `EvacuationBlocker`, or values that a newer version has added. */
  readonly cause: string;
  readonly brake: string;
  /** Texts for operators: the measured comparison, and why the evacuation is blocked. */
  readonly evidence: string;
  readonly because: string;
}

/** The responses that a service's clients received at the edges that one agent watches, in the last `totalsOverMs`. */
export interface ClientResults {
  readonly service: ServiceName;
  /** The agent's region. */
  readonly region: RegionName;
  readonly responses: number;
  readonly failed: number;
  readonly meanMs: SpanMs;
  /** The measurement window, if it was extended because the service has few requests. */
  readonly overMs?: SpanMs | undefined;
}

export interface TrafficView {
  /** Services with recent responses at the edges of this region. */
  readonly clients: readonly ClientResults[];
  /** The time since a client of these edges last got a status below 500, or null if no client did in the last minute. */
  readonly succeededMsAgo: SpanMs | null;
  /** The services, in any region, whose clients have received too many errors for several seconds. */
  readonly failing: readonly ClientResults[];
  /** The evacuations that are blocked, in all regions. Evacuations that took place are among the drains of their regions. */
  readonly held: readonly BlockedEvacuation[];
  /** The services, in any region, whose edges refuse requests because of an overload. Absent if there are none. */
  readonly overloaded?: readonly OverloadReport[];
}

export function sumTotals(all: readonly ResponseTotals[]): ResponseTotals {
  return {
    responses: all.reduce((sum, { responses }) => sum + responses, 0),
    failed: all.reduce((sum, { failed }) => sum + failed, 0),
    unserved: all.reduce((sum, { unserved = 0 }) => sum + unserved, 0),
    sumMs: all.reduce((sum, { sumMs }) => sum + sumMs, 0),
  };
}

/** Merges the reports of several processes or edges into one for each service. */
export function mergeTraffic(all: readonly ServiceTraffic[]): readonly ServiceTraffic[] {
  return [...Map.groupBy(all, ({ service }) => service)].map(([service, reports]) => {
    const successes = reports.flatMap(({ succeededMsAgo }) => succeededMsAgo ?? []);
    const unreachable = [...new Set(reports.flatMap((report) => report.unreached ?? []))];
    const busy = [...new Set(reports.flatMap((report) => report.busy ?? []))];
    const queued = [...new Set(reports.flatMap((report) => report.queued ?? []))];
    const overloads = reports.flatMap(({ overload }) => overload ?? []);
    const relayed = [...new Set(reports.flatMap((report) => report.detoured ?? []))];
    const regions = Map.groupBy(
      reports.flatMap((report) => report.regions),
      ({ region }) => region,
    );
    return {
      service,
      clients: sumTotals(reports.map(({ clients }) => clients)),
      succeededMsAgo: successes.length === 0 ? null : Math.min(...successes),
      regions: [...regions].map(([region, totals]) => ({ region, ...sumTotals(totals) })),
      usual: sumShares(reports.flatMap(({ usual: baseline }) => baseline ?? [])),
      slowed: [...new Set(reports.flatMap(({ slowed }) => slowed))],
      samples: reports.flatMap(({ samples }) => samples),
      ...(0 < unreachable.length && { unreached: unreachable }),
      ...(0 < busy.length && { busy }),
      ...(0 < queued.length && { queued }),
      ...(0 < overloads.length && { overload: sumOverloads(overloads) }),
      ...(0 < relayed.length && { detoured: relayed }),
      ...(reports.some(({ isFasterLocally }) => isFasterLocally) && { isFasterLocally: true }),
    };
  });
}
