/**
 * Decides whether the traffic of a service leaves a region that is worse than another, and how it returns.
 *
 * - EVACUATE-1. Traffic leaves only on a comparison that found the region worse, and only if no brake holds.
 * - EVACUATE-2. One region is evacuated at a time, and no other until the hold-down has passed.
 * - EVACUATE-3. An operator's order is never replaced, and an evacuation that an operator ended is not repeated during the hold-down.
 * - EVACUATE-4. Traffic returns in steps, after the hold-down and while probes pass. A step that is worse is rolled back, and doubles the
 *   hold-down.
 * - EVACUATE-5. If clients fare no better elsewhere, the return begins without the hold-down.
 */

import type { RegionName } from "../../model/id.ts";
import { describeSpan } from "../../model/primitives/describe.ts";
import type { SpanMs } from "../../model/time.ts";
import type { PolicyMode } from "../../model/topology.ts";
import {
  type AutomaticDrain,
  type Brake,
  type EvacuationCause,
  type RequestSample,
  type ResponseTotals,
  type ServiceTraffic,
  type TrafficFailoverRules,
  totalsOverMs,
} from "../../model/traffic/traffic-failover.ts";
import { mayHaveBacklog } from "./backlog.ts";
import { compareRegion, toLeave, toRollBack } from "./compare.ts";

/** Why a region is worse than another. */
export interface Finding {
  readonly cause: EvacuationCause;
  readonly evidence: string;
  readonly source: "region" | "one-client" | "one-route";
}

export interface RegionFacts {
  readonly region: RegionName;
  readonly rules: TrafficFailoverRules;
  readonly mode: PolicyMode;
  /** null: the edges had no requests for the service. */
  readonly traffic: ServiceTraffic | null;
  /** What synthetic checks and dependencies show against the region; null: nothing. */
  readonly probes: Finding | null;
  /** For how long each data store of the service has had a primary that takes writes. */
  readonly databaseCalmMs: SpanMs;
}

export interface BrakeFacts {
  /** Whether clients send far more requests than usual (`surge.ts`). */
  readonly isSurge: boolean;
  /** Whether some requests may be served only there. */
  readonly isNeeded: boolean;
  /** Why the other regions cannot take the load; empty: they can. */
  readonly shortage: string;
  /** Another region that is evacuated now, or was within the hold-down. */
  readonly otherRegion: { readonly name: RegionName; readonly isEvacuated: boolean } | null;
  readonly movesToday: number;
  /** `stands`: an operator or a plan has drained the service there, or tries a version. `ended`: one has just ended a drain. */
  readonly operatorOrder: "none" | "stands" | "ended";
  readonly doAgentsReadDrains: boolean;
}

export type EvacuationDecision =
  | { readonly kind: "stay" }
  | { readonly kind: "hold"; readonly finding: Finding; readonly brake: Brake; readonly because: string }
  | { readonly kind: "evacuate"; readonly finding: Finding };

/** Services reconnect, and their caches are cold, for some seconds after a change of primary. */
export const settleMs: SpanMs = 5000;

/** `brakes` is called only for a region that is worse. */
export function decideEvacuation(facts: RegionFacts, brakes: () => BrakeFacts): EvacuationDecision {
  if (!facts.rules.enabled || facts.mode === "observe") return { kind: "stay" };
  const measured = findingOf(facts);
  const finding = measured?.source === "region" ? measured : (facts.probes ?? measured);
  // EVACUATE-1
  if (finding === null) return { kind: "stay" };
  const [brake, because] = brakeOn(finding, facts, brakes()) ?? [];
  return brake && because ? { kind: "hold", finding, brake, because } : { kind: "evacuate", finding };
}

/** What happened without a primary says nothing about a region. */
function calmSamplesOf({ traffic, databaseCalmMs }: RegionFacts): readonly RequestSample[] {
  return (traffic?.samples ?? []).filter(({ ageMs }) => ageMs < databaseCalmMs - settleMs);
}

function findingOf(facts: RegionFacts): Finding | null {
  const { traffic, region, rules } = facts;
  const samples = calmSamplesOf(facts);
  if (samples.length === 0) return null;
  const comparesLatency = hasSlowed(traffic, region);
  const found = compareRegion({ samples, region, rules, strictness: toLeave, comparesLatency });
  if (found.kind !== "worse") return null;
  const { responses, failed } = totalsIn(traffic, region);
  // The samples favour the routes that fail, and are kept for longer than a fault may last.
  return found.cause === "errors" && failed < Math.max(1, rules.errorRate * responses) ? null : found;
}

function hasSlowed(traffic: ServiceTraffic | null, region: RegionName): boolean {
  return traffic?.slowed.includes(region) ?? false;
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
  return { failedShare: failed / count, meanMs: Math.round(Math.max(sumMs / count, sampledMs)) };
}

function totalsIn(traffic: ServiceTraffic | null, region: RegionName): ResponseTotals {
  return traffic?.regions.find((one) => one.region === region) ?? { responses: 0, failed: 0, sumMs: 0 };
}

function brakeOn(
  { source, cause }: Finding,
  regionFacts: RegionFacts,
  facts: BrakeFacts,
): readonly [Brake, string] | null {
  const { region, rules, mode, traffic, databaseCalmMs } = regionFacts;
  const samples = calmSamplesOf(regionFacts);
  const { otherRegion, operatorOrder } = facts;
  const holdDown = describeSpan(rules.holdDownMs);
  const { responses, failed } = totalsIn(traffic, region);
  if (source === "one-client") return [source, "one client causes it, and the others are served well"];
  if (source === "one-route") return [source, "one route causes it, and the others are served well"];
  if (databaseCalmMs < settleMs) return ["database", "a data store of the service is changing its primary"];
  if (mayHaveBacklog(samples, region, rules.slowdown))
    return [
      "backlog",
      "requests hung in every region within the last minute, and this one may still have a backlog",
    ];
  // EVACUATE-3
  if (operatorOrder === "stands") return ["operator", "an operator's drain or canary is in force there"];
  if (operatorOrder === "ended") return ["operator", `an operator ended a drain within the last ${holdDown}`];
  if (facts.isNeeded) return ["sovereignty", "no other region may serve some of the requests"];
  if (facts.shortage !== "") return ["capacity", facts.shortage];
  // Clients that retry also raise the load, but then most requests fail.
  if (facts.isSurge && (cause === "latency" || (cause === "errors" && failed < responses / 2)))
    return ["surge", "the load is at least twice the usual, and would overload the next region too"];
  // EVACUATE-2
  if (otherRegion?.isEvacuated) return ["other-region", `${otherRegion.name} is evacuated already`];
  if (otherRegion) return ["hold-down", `traffic of ${otherRegion.name} moved within the last ${holdDown}`];
  if (rules.movesPerDay <= facts.movesToday)
    return ["daily-limit", `the service has reached its limit of ${rules.movesPerDay} moves in 24 h`];
  if (!facts.doAgentsReadDrains) return ["upgrade", "an agent is unknown, or too old to follow a drain"];
  if (mode === "approve") return ["approval", "the mode is approve, so the move waits for an operator"];
  if (mode === "advise") return ["advice", "the mode is advise; in mode auto the traffic would move now"];
  return null;
}

export interface ReturnFacts extends RegionFacts {
  readonly order: AutomaticDrain;
  /** The share of the requests that is drained, and for how long it has been. */
  readonly percent: number;
  readonly stoodMs: SpanMs;
  /** Whether the health check, the synthetic checks and the dependencies pass in the region. */
  readonly doProbesPass: boolean;
}

export type ReturnDecision =
  | { readonly kind: "wait" }
  /** `percent` 0: all traffic is back. */
  | { readonly kind: "step"; readonly percent: number; readonly because: string }
  | { readonly kind: "roll-back"; readonly because: string };

/** The first step is small, since it is a test with the requests of users. */
const steps = [95, 75, 50, 0];
const stepMinMs: SpanMs = 10_000;
const stepRequestsMin = 20;
/** A step without enough requests ends after this time. */
const stepMaxMs: SpanMs = 60_000;
const holdDownMaxMs: SpanMs = 3_600_000;

export function decideReturn(facts: ReturnFacts): ReturnDecision {
  const { region, rules, traffic, percent, stoodMs, order } = facts;
  if (!rules.enabled) return { kind: "step", percent: 0, because: "traffic failover is turned off" };
  const next = (because: string): ReturnDecision => ({
    kind: "step",
    percent: steps.find((step) => step < percent) ?? 0,
    because,
  });
  if (percent === 100) {
    // EVACUATE-4
    if (!facts.doProbesPass) return { kind: "wait" };
    const holdDownMs = Math.min(
      Math.max(holdDownMaxMs, rules.holdDownMs),
      rules.holdDownMs * 2 ** order.relapses,
    );
    if (holdDownMs <= stoodMs) return next("the hold-down has passed, and the probes succeed");
    return isNoBetter(facts) ? next("clients fare no better in the other regions") : { kind: "wait" };
  }
  if (facts.probes) return { kind: "roll-back", because: facts.probes.evidence };
  const sinceMs = Math.min(stoodMs, facts.databaseCalmMs - settleMs);
  const samples = (traffic?.samples ?? []).filter(({ ageMs }) => ageMs < sinceMs);
  const comparesLatency = hasSlowed(traffic, region);
  const found = compareRegion({ samples, region, rules, strictness: toRollBack, comparesLatency });
  if (found.kind === "worse" && found.source === "region")
    return { kind: "roll-back", because: found.evidence };
  if (found.kind === "unclear" || !facts.doProbesPass || sinceMs < stepMinMs) return { kind: "wait" };
  if (found.kind === "same" && stepRequestsMin <= found.compared)
    return next(`${found.compared} compared requests were served as well as elsewhere`);
  return stepMaxMs <= sinceMs
    ? next("the probes succeed, and no comparison blames the region")
    : { kind: "wait" };
}

/** EVACUATE-5. It applies once: a region that then proves worse gets its full hold-down. */
function isNoBetter({ order, traffic, stoodMs, rules, databaseCalmMs }: ReturnFacts): boolean {
  if (traffic === null || 0 < order.relapses) return false;
  if (Math.min(stoodMs, databaseCalmMs) < totalsOverMs + settleMs) return false;
  const { responses, failed, sumMs } = traffic.clients;
  if (responses < stepRequestsMin) return false;
  if (order.cause === "latency") return Math.max(order.meanMs, rules.slowAboveMs) <= sumMs / responses;
  return Math.max(order.failedShare, rules.errorRate) <= failed / responses;
}
