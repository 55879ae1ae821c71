/**
 * Decides whether the traffic of a service leaves a region that is worse than another. `shift.ts` decides what follows.
 *
 * - EVACUATE-1. Traffic leaves only on a comparison that found the region worse, and only if no safeguard blocks it.
 * - EVACUATE-2. A service leaves one region in each hold-down, and never the last that has all its traffic.
 * - EVACUATE-3. An operator's order is never replaced, and an evacuation that an operator ended is not repeated during the hold-down.
 * - EVACUATE-4. Latency that the distance to the primary can explain is no fault.
 * - EVACUATE-5. The first move takes all the traffic, unless the fault is mild or the other regions fail under a small part of it. An
 *   overload would then cost far more than the fault, so the move begins with a part.
 */

import type { RegionName } from "../../model/id.ts";
import { describeSpan } from "../../model/primitives/describe.ts";
import type { SpanMs } from "../../model/time.ts";
import type { PolicyMode } from "../../model/topology.ts";
import type {
  AutomaticDrain,
  EvacuationBlocker,
  EvacuationCause,
  RequestSample,
  ResponseTotals,
  ServiceTraffic,
  TrafficFailoverRules,
} from "../../model/traffic/traffic-failover.ts";
import { mayHaveBacklog } from "./backlog.ts";
import { type CalleeFacts, calleeOutcomesWithinMs, faultyCallee } from "./callee-fault.ts";
import { compareRegion, evacuationStrictness, type RegionComparison, type Strictness } from "./compare.ts";

/** Why a region is worse than another. */
export interface Finding {
  readonly cause: EvacuationCause;
  readonly evidence: string;
  readonly source: "region" | "one-client" | "one-route";
}

export interface RegionFacts {
  readonly region: RegionName;
  /**
   * Where the edges of `traffic` send requests while nothing is shifted. Omitted if they use several regions.
   */
  readonly firstRegion?: RegionName | undefined;
  readonly rules: TrafficFailoverRules;
  readonly mode: PolicyMode;
  /** Null if the edges had no requests for the service. */
  readonly traffic: ServiceTraffic | null;
  /** A problem that synthetic checks or dependency checks found in the region, or null. */
  readonly probes: Finding | null;
  /** For how long each data store of the service has had a primary that takes writes. */
  readonly databaseStableMs: SpanMs;
  /**
   * The round trip from the region to the farthest primary of the service, or 0 if they are in the region.
   */
  readonly primaryDistanceMs: SpanMs;
}

export interface EvacuationLimitFacts {
  /** Whether clients send far more requests than usual (`surge.ts`). */
  readonly isSurge: boolean;
  /** Whether some requests may be served only there. */
  readonly isNeeded: boolean;
  /** Why the other regions cannot take the load, or an empty string if they can. */
  readonly shortage: string;
  /** The share of the traffic for which the other regions have declared capacity. */
  readonly percentMax: number;
  /** Positive if traffic has only recently returned to the region. */
  readonly relapses: number;
  /** EVACUATE-2 */
  readonly otherRegion: { readonly name: RegionName; readonly isEvacuated: boolean } | null;
  readonly movesToday: number;
  /**
   * `stands` means that an operator's or plan's drain or canary is active there, and `ended` that an operator
   * has just ended a drain.
   */
  readonly operatorOrder: "none" | "stands" | "ended";
  /** Omitted for a service that calls no other. */
  readonly callees?: CalleeFacts | undefined;
}

export type EvacuationDecision =
  | { readonly kind: "stay" }
  | {
      readonly kind: "hold";
      readonly finding: Finding;
      readonly brake: EvacuationBlocker;
      readonly because: string;
    }
  | {
      readonly kind: "evacuate";
      readonly finding: Finding;
      readonly percent: number;
      readonly relapses: number;
    };

/** Services reconnect, and their caches are cold, for some seconds after a change of primary. */
export const settleMs: SpanMs = 5000;

/** EVACUATE-4: a page may make this many queries, one after the other. Shorter round trips are within a site, or noise. */
const queriesMax = 200;
const distantFromMs: SpanMs = 5;

/** EVACUATE-5: the failure rates that make a fault severe or mild. */
const severeFrom = 0.9;
const mildBelow = 0.12;

/** `readLimitFacts` is called only for a region that is worse. */
export function decideEvacuation(
  facts: RegionFacts,
  readLimitFacts: () => EvacuationLimitFacts,
): EvacuationDecision {
  if (!facts.rules.enabled || facts.mode === "observe") return { kind: "stay" };
  const measured = findingOf(facts);
  const finding = measured?.source === "region" ? measured : (facts.probes ?? measured);
  // EVACUATE-1
  if (finding === null) return { kind: "stay" };
  const limitFacts = readLimitFacts();
  const [brake, because] = findBlocker(finding, facts, limitFacts) ?? [];
  if (brake && because) return { kind: "hold", finding, brake, because };
  const percent = Math.min(limitFacts.percentMax, finding.cause === "errors" ? initialPercent(facts) : 100);
  return { kind: "evacuate", finding, percent, relapses: limitFacts.relapses };
}

/** EVACUATE-5 */
function initialPercent(facts: RegionFacts): number {
  // Any other region gets only a part anyway, which a small drain would not reduce.
  if (facts.firstRegion !== facts.region) return 100;
  const finished = samplesWithStablePrimary(facts).filter(({ outcome }) => outcome !== "open");
  const compared = finished.filter(({ isRandomized }) => isRandomized);
  const elsewhere = compared.filter(({ region }) => region !== facts.region);
  const testedPercent = Math.ceil((100 * elsewhere.length) / compared.length);
  // Includes the routes that are not compared, because the evacuation moves them too.
  const here = finished.filter(({ region }) => region === facts.region);
  const failedShare = here.filter(({ outcome }) => outcome === "failed").length / here.length;
  const { responses, failed } = totalsIn(facts.traffic, facts.region);
  const isMild = failedShare < mildBelow && (responses < 100 || failed < mildBelow * responses);
  // Edges send so few only after the other region has failed in an earlier comparison (SUSPECT-3).
  const isStrained = testedPercent < 25 && failedShare < severeFrom;
  return isMild || isStrained ? Math.min(testedPercent, 35) : 100;
}

/** Drops samples from before the primary was stable, since they say nothing about a region. */
function samplesWithStablePrimary(
  { traffic, databaseStableMs }: RegionFacts,
  withinMs = Number.POSITIVE_INFINITY,
): readonly RequestSample[] {
  return (traffic?.samples ?? []).filter(
    ({ ageMs }) => ageMs < withinMs && ageMs < databaseStableMs - settleMs,
  );
}

/** Compares the region with the others by the samples of the last `withinMs`. */
export function compareSince(facts: RegionFacts, withinMs: SpanMs, strictness: Strictness): RegionComparison {
  const { traffic, region, primaryDistanceMs } = facts;
  const samples = samplesWithStablePrimary(facts, withinMs);
  const comparesLatency = traffic?.slowed.includes(region) ?? false;
  const travelMs = primaryDistanceMs < distantFromMs ? 0 : queriesMax * primaryDistanceMs;
  const rules = { ...facts.rules, slowAboveMs: facts.rules.slowAboveMs + travelMs };
  return compareRegion({ samples, region, rules, strictness, comparesLatency });
}

function findingOf(facts: RegionFacts): Finding | null {
  const { traffic, region, rules } = facts;
  const { responses, failed } = totalsIn(traffic, region);
  // Samples can outlive the fault, so the current totals must still show it.
  if (failed === 0 && !traffic?.slowed.includes(region)) return null;
  const comparison = compareSince(facts, Number.POSITIVE_INFINITY, evacuationStrictness);
  if (comparison.kind !== "worse") return null;
  // The samples favour the routes that fail, so the totals decide whether enough requests are affected.
  if (comparison.cause === "errors" && failed < Math.max(1, rules.errorRate * responses))
    return comparison.source === "region" ? null : comparison;
  // An address that sends most of the requests is a proxy with many users behind it.
  return comparison.source === "one-client" && failed < responses / 2
    ? comparison
    : { ...comparison, source: "region" };
}

/** What an evacuation records of the region. The samples include requests that have no response yet. */
export function conditionIn(
  traffic: ServiceTraffic | null,
  region: RegionName,
): Pick<AutomaticDrain, "failedShare" | "meanMs"> {
  const { responses, failed, sumMs } = totalsIn(traffic, region);
  const times = (traffic?.samples ?? []).flatMap((one) => (one.region === region ? [one.tookMs] : []));
  const sampledMs = times.reduce((sum, ms) => sum + ms, 0) / Math.max(1, times.length);
  const count = Math.max(1, responses);
  // The totals of a quiet service are a request or two, and those of a busy one include the time before the fault.
  const finished = (traffic?.samples ?? []).filter((one) => one.region === region && one.outcome !== "open");
  const sampled = finished.filter(({ outcome }) => outcome === "failed").length / finished.length;
  return {
    failedShare: finished.length === 0 ? failed / count : sampled,
    meanMs: Math.round(Math.max(sumMs / count, sampledMs)),
  };
}

function totalsIn(traffic: ServiceTraffic | null, region: RegionName): ResponseTotals {
  return traffic?.regions.find((one) => one.region === region) ?? { responses: 0, failed: 0, sumMs: 0 };
}

function findBlocker(
  { source, cause }: Finding,
  regionFacts: RegionFacts,
  facts: EvacuationLimitFacts,
): readonly [EvacuationBlocker, string] | null {
  const { region, rules, mode, databaseStableMs } = regionFacts;
  const samples = samplesWithStablePrimary(regionFacts);
  const { otherRegion, operatorOrder } = facts;
  const holdDown = describeSpan(rules.holdDownMs);
  if (source === "one-client")
    return [source, "one client causes the problem, and other clients are served well"];
  if (source === "one-route")
    return [source, "one rarely used route causes the problem, and other routes are served well"];
  if (databaseStableMs < settleMs) return ["database", "a data store of the service is changing its primary"];
  if (facts.callees) {
    // EVACUATE-6
    const callee = faultyCallee(facts.callees, {
      region,
      cause,
      totals: totalsIn(regionFacts.traffic, region),
    });
    if (callee) return ["callee", `its calls to ${callee} cause the problem`];
    if (facts.callees.suspectedMs < calleeOutcomesWithinMs)
      return ["callee", "the outcomes of its calls to other services are not known yet"];
  }
  if (cause !== "errors" && cause !== "dependency" && regionFacts.traffic?.queued?.includes(region))
    return ["overloaded", "it is overloaded but serves, and edges already use what other regions can spare"];
  if (mayHaveBacklog(samples, region, rules.slowdown))
    return [
      "backlog",
      "requests hung in every region within the last minute, and this one may still have a backlog",
    ];
  // EVACUATE-3
  if (operatorOrder === "stands")
    return ["operator", "an operator's drain or canary is active in that region"];
  if (operatorOrder === "ended") return ["operator", `an operator ended a drain within the last ${holdDown}`];
  if (facts.isNeeded) return ["sovereignty", "no other region may serve some of the requests"];
  if (facts.percentMax === 0) return ["capacity", facts.shortage];
  if (facts.isSurge && cause === "latency")
    return ["surge", "the load is at least twice the usual, and would overload the next region too"];
  // EVACUATE-2
  if (otherRegion?.isEvacuated) return ["other-region", `${otherRegion.name} is evacuated already`];
  if (otherRegion) return ["hold-down", `traffic of ${otherRegion.name} moved within the last ${holdDown}`];
  if (rules.movesPerDay <= facts.movesToday)
    return ["daily-limit", `the service has reached its limit of ${rules.movesPerDay} moves in 24 h`];
  if (mode === "approve") return ["approval", "the mode is approve, so the move waits for an operator"];
  if (mode === "advise") return ["advice", "the mode is advise; in mode auto the traffic would move now"];
  return null;
}
