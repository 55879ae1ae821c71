/**
 * Runs the read-only synthetic checks of a service directly against its endpoint in this region and in the
 * next one, and compares the results.
 *
 * It does so after a check has failed, and while the service is evacuated from this region. So it also covers
 * a service whose users do not pass an edge, and one without users at the moment.
 */

import type { RegionName, ServiceName } from "../../core/model/id.ts";
import { isReadOnlyCheck } from "../../core/model/synthetic-check.ts";
import type { InstantMs, SpanMs } from "../../core/model/time.ts";
import type { Endpoint, Service, SyntheticCheck } from "../../core/model/topology.ts";
import type { RequestSample, TrafficFailoverRules } from "../../core/model/traffic/traffic-failover.ts";
import { compareRegion, evacuationStrictness } from "../../core/traffic/failover/compare.ts";
import type { Finding } from "../../core/traffic/failover/evacuation.ts";
import type { TrafficParts } from "./parts.ts";

export interface CheckResult {
  /** Null if there is no evidence against the region. */
  readonly finding: Finding | null;
  readonly doPass: boolean;
}

export const passing: CheckResult = { finding: null, doPass: true };

/** The first finding, and whether all pass. */
export function combineResults(results: readonly CheckResult[]): CheckResult {
  const finding = results.find((result) => result.finding !== null)?.finding ?? null;
  return { finding, doPass: results.every(({ doPass }) => doPass) };
}

export interface SyntheticFacts {
  readonly rules: TrafficFailoverRules;
  /** The endpoint that would get this region's requests, if there is one. */
  readonly other: Place | undefined;
  /**
   * Whether the last synthetic check through the edge failed. Null if the region has no edge that runs them.
   */
  readonly hasFailed: boolean | null;
  readonly isEvacuated: boolean;
  /** Older runs do not count. */
  readonly withinMs: SpanMs;
}

/** A comparison without a difference ends after `comparesForMs`, and is not begun again for `pauseMs`. */
const comparesForMs: SpanMs = 15_000;
const pauseMs: SpanMs = 60_000;
const keptMs: SpanMs = 30_000;
const runsMin = 3;
/** The limit for all services together. */
const underWayMax = 40;

type Place = Pick<Endpoint, "region" | "url" | "instances" | "relays">;

interface Watch {
  runs: { readonly at: InstantMs; readonly sample: Omit<RequestSample, "ageMs"> }[];
  comparesUntil: InstantMs;
  /** Without an edge: when the checks run next, and whether one has failed. */
  dueAt: InstantMs;
  hasFailed: boolean;
  problem: string;
  turn: number;
}

/** The result is to be called once a second for each service. It starts runs, and returns what earlier ones have shown. */
export function createSyntheticChecks(
  region: RegionName,
  { prober, clock }: Pick<TrafficParts, "prober" | "clock">,
): (service: Service, facts: SyntheticFacts) => CheckResult {
  const watches = new Map<ServiceName, Watch>();
  let underWay = 0;

  const run = async (watch: Watch, endpoint: Place, journey: SyntheticCheck, isPaired: boolean) => {
    const at = clock.now();
    underWay++;
    const { ok, tookMs, problem } = await prober.journey(
      endpoint.url,
      journey.steps,
      journey.timeoutMs,
      endpoint.instances && endpoint,
    );
    underWay--;
    if (!ok && endpoint.region === region) Object.assign(watch, { problem: `${journey.name}, ${problem}` });
    if (!isPaired) watch.hasFailed ||= !ok;
    // A declared synthetic check always matters, so all runs count as one route and one client (COMPARE-4).
    const origin = { region: endpoint.region, route: 0, client: 0, isRandomized: true };
    if (isPaired) watch.runs.push({ at, sample: { ...origin, outcome: ok ? "ok" : "failed", tookMs } });
  };

  return (service, { rules, other, hasFailed, isEvacuated, withinMs }) => {
    const journeys = service.journeys.filter(isReadOnlyCheck);
    const own = service.endpoints.find((endpoint) => endpoint.region === region);
    // Synthetic checks use HTTP/1.1, so they reach an HTTP/2 service only through an edge.
    if (!own || own.protocol || !other || journeys.length === 0) return passing;
    const now = clock.now();
    const never = Number.NEGATIVE_INFINITY;
    const watch = watches.get(service.name) ?? {
      runs: [],
      comparesUntil: never,
      dueAt: now,
      hasFailed: false,
      problem: "",
      turn: 0,
    };
    watches.set(service.name, watch);
    if (hasFailed === null && watch.dueAt <= now && underWay < underWayMax) {
      watch.dueAt = now + Math.min(...journeys.map(({ everyMs }) => everyMs));
      for (const journey of journeys) void run(watch, own, journey, false);
    }
    if ((hasFailed ?? watch.hasFailed) && watch.comparesUntil + pauseMs <= now)
      watch.comparesUntil = now + comparesForMs;
    watch.hasFailed = false;
    const pairs = isEvacuated ? 1 : now < watch.comparesUntil ? 2 : 0;
    for (let pair = 0; pair < pairs && underWay < underWayMax; pair++) {
      const journey = journeys[watch.turn++ % journeys.length] as SyntheticCheck;
      for (const endpoint of [own, other]) void run(watch, endpoint, journey, true);
    }
    watch.runs = watch.runs.filter(({ at }) => now - at < Math.min(keptMs, withinMs));
    const samples = watch.runs.map(({ at, sample }) => ({ ...sample, ageMs: now - at }));
    const found = compareRegion({
      samples,
      region,
      rules,
      strictness: evacuationStrictness,
      comparesLatency: false,
    });
    if (found.kind !== "same") watch.comparesUntil = now + comparesForMs;
    const doPass = found.kind === "same" && 2 * runsMin <= samples.length;
    if (found.kind !== "worse") return { finding: null, doPass };
    const last = ` (last: ${watch.problem})`;
    return {
      finding: { cause: "journey", source: "region", evidence: `journeys: ${found.evidence}${last}` },
      doPass,
    };
  };
}
