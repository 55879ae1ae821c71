/**
 * Compares a region with the others, using requests that were assigned to a region at random. Both sides then
 * had the same clients and routes at the same time, so a difference is due to the region.
 *
 * - COMPARE-1. A region is worse only if the difference is statistically significant and exceeds the
 *   service's threshold. Equally bad regions do not differ.
 * - COMPARE-2. The difference must have lasted for `lastsMs`, and must still be present.
 * - COMPARE-3. A region that rejects or fails the requests instead, or lets them hang, is not better.
 * - COMPARE-4. If many other clients, or the other routes, are served well, the result names one client or
 *   one route as the source.
 * - COMPARE-5. Requests that fail in every region do not hide a difference among the others.
 */

import type { RegionName } from "../../model/id.ts";
import { describeSpan } from "../../model/primitives/describe.ts";
import type { SpanMs } from "../../model/time.ts";
import { logLikelihoodRatio, type Share, shareOf } from "../../model/traffic/significance.ts";
import type { RequestSample, TrafficFailoverRules } from "../../model/traffic/traffic-failover.ts";

export type RegionComparison =
  /** `compared` is the number of the region's requests that were compared. With 0, nothing is known. */
  | { readonly kind: "same"; readonly compared: number }
  /** The region looks worse, but the evidence is insufficient. */
  | { readonly kind: "unclear" }
  | {
      readonly kind: "worse";
      readonly cause: "errors" | "latency";
      readonly evidence: string;
      /** COMPARE-4 */
      readonly source: "region" | "one-client" | "one-route";
    };

export interface Strictness {
  /** See `logLikelihoodRatio`. */
  readonly evidence: number;
  readonly lastsMs: SpanMs;
}

/** Strict, because testing once a second multiplies false positives, and a snapshot can freeze a host for 3 s. */
export const evacuationStrictness: Strictness = { evidence: 10, lastsMs: 4000 };
/** Less strict, because rolling back a return by mistake costs only another hold-down. */
export const rollbackStrictness: Strictness = { evidence: 7, lastsMs: 0 };

/** The evidence needed to stop a comparison that causes failures. A false positive only pauses the comparison. */
const harmEvidence = 3;

/** Edges keep samples for this time, and those of a quiet service for longer. */
export const samplesKeptMs: SpanMs = 60_000;
/**
 * Recent samples reveal a new fault, and the full set reveals a small one. The recent window covers `ms`, and
 * at least `count` samples.
 */
const recentWindow = { ms: 10_000 as SpanMs, count: 40 };
/** The share of slow requests must exceed that of the other regions by this much. */
const slowExcess = 0.25;
/**
 * Quantiles of the latency elsewhere. The upper quartile needs fewer requests, and the median is not moved by
 * a long tail.
 */
const quantiles = [0.75, 0.5];
/** A request hangs if it takes this long, and `slowdown` times as long as nearly all requests elsewhere. */
export const hangsAfterMs: SpanMs = 1000;
const hangQuantile = 0.99;
/** COMPARE-2: one of this many newest requests must be bad. */
const stillBadWindow = 30;
/**
 * COMPARE-4: the minimum number of other requests and clients. Fewer requests are inconclusive, and fewer
 * clients may all be monitors.
 */
const othersMin = 10;

/** The `isBad` predicates return null while the sample is inconclusive. */
interface Measure {
  readonly cause: "errors" | "latency";
  readonly excess: number;
  readonly what: string;
  isBadHere(sample: RequestSample): boolean | null;
  isBadElsewhere(sample: RequestSample): boolean | null;
}

export interface ComparisonArguments {
  readonly samples: readonly RequestSample[];
  readonly region: RegionName;
  readonly rules: TrafficFailoverRules;
  readonly strictness: Strictness;
  /**
   * Set only if the region has become slower. Otherwise its distance from the edge or primary would look like
   * a fault.
   */
  readonly comparesLatency: boolean;
}

export function compareRegion(request: ComparisonArguments): RegionComparison {
  const { samples, region, rules, comparesLatency } = request;
  const results = windowsOf(samples).flatMap((recent) => {
    const randomized = withoutRoutesFailingEverywhere(recent.filter(({ isRandomized }) => isRandomized));
    const here = randomized.filter((sample) => sample.region === region);
    const elsewhere = randomized.filter((sample) => sample.region !== region);
    const all = recent.filter((sample) => sample.region === region);
    const slowness = (quantile: number) => latencyOf(elsewhere, quantile, rules);
    const latencies = comparesLatency ? [...quantiles.map(slowness), hangsOf(elsewhere, rules)] : [];
    const measures = [errorsOf(rules), ...latencies];
    return measures.map((measure) => compareBy(measure, { here, elsewhere, all }, request));
  });
  const compared = Math.max(...results.map((result) => (result.kind === "same" ? result.compared : 0)));
  return (
    results.find((result) => result.kind === "worse" && result.source !== "region") ??
    results.find(({ kind }) => kind === "worse") ??
    results.find(({ kind }) => kind === "unclear") ?? { kind: "same", compared }
  );
}

function windowsOf(samples: readonly RequestSample[]): readonly (readonly RequestSample[])[] {
  if (samples.length <= recentWindow.count) return [samples];
  const recent = samples.filter(({ ageMs }) => ageMs <= recentWindow.ms);
  if (recent.length === samples.length) return [samples];
  if (recentWindow.count <= recent.length) return [recent, samples];
  return [[...samples].sort((a, b) => b.ageMs - a.ageMs).slice(-recentWindow.count), samples];
}

function errorsOf({ errorRate }: TrafficFailoverRules): Measure {
  const isBad = ({ outcome }: RequestSample) => (outcome === "open" ? null : outcome === "failed");
  return { cause: "errors", excess: errorRate, what: "failed", isBadHere: isBad, isBadElsewhere: isBad };
}

/** The threshold for other regions is `slowdown` times lower, so that a small difference near it does not count. */
function latencyOf(
  elsewhere: readonly RequestSample[],
  quantile: number,
  rules: TrafficFailoverRules,
): Measure {
  const times = elsewhere.map(({ tookMs }) => tookMs).sort((a, b) => a - b);
  const usualMs = times[Math.floor(times.length * quantile)] ?? 0;
  const limitMs = Math.max(rules.slowAboveMs, rules.slowdown * usualMs);
  // Requests younger than the threshold are inconclusive, because only the fast ones have finished.
  const isAbove =
    (boundMs: SpanMs) =>
    ({ ageMs, tookMs, outcome }: RequestSample) =>
      ageMs <= boundMs || (outcome === "open" && tookMs <= boundMs) ? null : boundMs < tookMs;
  return {
    cause: "latency",
    excess: slowExcess,
    what: `took longer than ${describeSpan(limitMs)}`,
    isBadHere: isAbove(limitMs),
    isBadElsewhere: isAbove(limitMs / rules.slowdown),
  };
}

/** A request that hangs is as bad for its client as one that fails, so the threshold for errors applies. */
function hangsOf(elsewhere: readonly RequestSample[], rules: TrafficFailoverRules): Measure {
  const slowAboveMs = Math.max(rules.slowAboveMs, hangsAfterMs);
  return { ...latencyOf(elsewhere, hangQuantile, { ...rules, slowAboveMs }), excess: rules.errorRate };
}

type Sides = Readonly<Record<"here" | "elsewhere" | "all", readonly RequestSample[]>>;

function compareBy(
  measure: Measure,
  { here, elsewhere, all }: Sides,
  { region, strictness }: ComparisonArguments,
): RegionComparison {
  const [badHere, badElsewhere] = [count(here, measure.isBadHere), count(elsewhere, measure.isBadElsewhere)];
  // COMPARE-1
  if (shareOf(badHere) < shareOf(badElsewhere) + measure.excess)
    return { kind: "same", compared: badHere.total };
  if (logLikelihoodRatio(badHere, badElsewhere) < strictness.evidence) return { kind: "unclear" };
  // COMPARE-2
  const conclusive = here
    .filter((sample) => measure.isBadHere(sample) !== null)
    .sort((a, b) => a.ageMs - b.ageMs);
  const ages = conclusive.filter(measure.isBadHere).map(({ ageMs }) => ageMs);
  if (ages.length < 2 || (ages.at(-1) ?? 0) - (ages[0] ?? 0) < strictness.lastsMs) return { kind: "unclear" };
  if (!conclusive.slice(0, stillBadWindow).some(measure.isBadHere)) return { kind: "unclear" };
  // COMPARE-3
  const isUnserved = ({ outcome }: RequestSample) => (outcome === "open" ? null : outcome !== "ok");
  const gain = shareOf(count(here, isUnserved)) - shareOf(count(elsewhere, isUnserved));
  if (gain < (measure.cause === "errors" ? measure.excess / 2 : -slowExcess / 2))
    return { kind: "same", compared: badHere.total };
  const [lostHere, lostElsewhere] = [count(here, isLost), count(elsewhere, isLost)];
  if (measure.cause === "errors" && logLikelihoodRatio(lostHere, lostElsewhere) < strictness.evidence)
    return { kind: "unclear" };
  const others = [...new Set(elsewhere.map((sample) => sample.region))].sort().join(" and ");
  const evidence = `${badHere.bad} of ${badHere.total} compared requests ${measure.what} in ${region}, ${count(elsewhere, measure.isBadHere).bad} of ${badElsewhere.total} in ${others}`;
  return { kind: "worse", cause: measure.cause, evidence, source: sourceOf(all, measure) };
}

function sourceOf(all: readonly RequestSample[], measure: Measure) {
  if (isOnlySource(all, "client", measure)) return "one-client";
  return isOnlySource(all, "route", measure) ? "one-route" : "region";
}

/** Whether the requests that a comparison sends away from `region` fare worse than those that stay. */
export function isWorseElsewhere(samples: readonly RequestSample[], region: RegionName): boolean {
  const here = samples.filter((one) => one.isRandomized && one.region === region);
  const elsewhere = samples.filter((one) => one.isRandomized && one.region !== region);
  const isWorseBy = (isBad: Measure["isBadHere"], evidence: number) => {
    if (logLikelihoodRatio(count(elsewhere, isBad), count(here, isBad)) < evidence) return false;
    // A shorter time may be the cold start of the other region.
    const ages = elsewhere.filter(isBad).map(({ ageMs }) => ageMs);
    return evacuationStrictness.lastsMs <= Math.max(...ages) - Math.min(...ages);
  };
  if (isWorseBy(({ outcome }) => outcome === "failed", harmEvidence)) return true;
  if (isWorseBy(isLost, evacuationStrictness.evidence)) return true;
  // A slow response, as from a region far from the primary, is still better than none.
  return (
    !here.some(isLost) && isWorseBy(({ tookMs }) => hangsAfterMs < tookMs, evacuationStrictness.evidence)
  );
}

/** Whether the requests that a comparison sends away from `region` fail too, and no less often than those that stay. */
export function failsAsMuchElsewhere(samples: readonly RequestSample[], region: RegionName): boolean {
  const here = samples.filter((one) => one.isRandomized && one.region === region);
  const elsewhere = samples.filter((one) => one.isRandomized && one.region !== region);
  const lost = count(elsewhere, isLost);
  return 0 < lost.bad && shareOf(count(here, isLost)) <= shareOf(lost);
}

/** An edge records a timeout in another region as `rejected`, since the link may be at fault. */
function isLost({ outcome, tookMs }: RequestSample): boolean | null {
  if (outcome === "failed" || (outcome !== "ok" && hangsAfterMs < tookMs)) return true;
  return outcome === "open" ? null : false;
}

function count(samples: readonly RequestSample[], isBad: Measure["isBadHere"]): Share {
  const share = { total: 0, bad: 0 };
  for (const sample of samples) {
    const result = isBad(sample);
    if (result !== null) share.total++;
    if (result) share.bad++;
  }
  return share;
}

/** COMPARE-4 */
function isOnlySource(all: readonly RequestSample[], key: "client" | "route", measure: Measure): boolean {
  const groups = [...Map.groupBy(all.filter(measure.isBadHere), (sample) => sample[key]).values()];
  const topSource = groups.sort((a, b) => b.length - a.length)[0]?.[0]?.[key];
  const rest = all.filter((sample) => sample[key] !== topSource);
  if (key === "client" && new Set(rest.map(({ client }) => client)).size < othersMin) return false;
  const others = count(rest, measure.isBadHere);
  return othersMin <= others.total && shareOf(others) < measure.excess / 2;
}

/** COMPARE-5. Such routes are identified from both sides together, so that omitting them favours neither. */
function withoutRoutesFailingEverywhere(samples: readonly RequestSample[]): readonly RequestSample[] {
  const served = new Set<number>();
  for (const { route, outcome } of samples) if (outcome === "ok" || outcome === "rejected") served.add(route);
  const failed = samples.filter(({ route, outcome }) => outcome === "failed" && !served.has(route));
  const failingEverywhere = new Set<number>();
  for (const [route, failures] of Map.groupBy(failed, (sample) => sample.route))
    if (failures.some(({ region }) => region !== failures[0]?.region)) failingEverywhere.add(route);
  return failingEverywhere.size === 0
    ? samples
    : samples.filter(({ route }) => !failingEverywhere.has(route));
}
