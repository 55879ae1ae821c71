/**
 * Decides what share of a service's traffic is shifted away from an evacuated region, based on the responses
 * in all regions since the last step.
 *
 * - SHIFT-1. If failures in the other regions exceed their baseline, they may be overloaded, so as many
 *   requests are shifted back as fail there.
 * - SHIFT-2. While the region is worse and the others are healthy, more traffic is shifted (a raise), up to
 *   the share that last overloaded them. That ceiling is tested again after a hold-down.
 * - SHIFT-3. Each such step is a trial: it is measured, and undone if it made things worse.
 * - SHIFT-4. Traffic returns in steps, after the hold-down and while probes pass. A step that is worse is
 *   rolled back, and doubles the hold-down. Once half of the traffic is back, a step waits for enough
 *   requests to detect the fault, however long a quiet service takes to get them.
 * - SHIFT-5. If traffic was shifted for latency and is no faster elsewhere, the return skips the hold-down.
 */
import type { SpanMs } from "../../model/time.ts";
import { logLikelihoodRatio, type Share, shareOf, sumShares } from "../../model/traffic/significance.ts";
import { type AutomaticDrain, totalsOverMs } from "../../model/traffic/traffic-failover.ts";
import { type RegionComparison, rollbackStrictness } from "./compare.ts";
import { compareSince, type RegionFacts, settleMs } from "./evacuation.ts";

/** First tries in the evacuated region and in all others, at the edges of all regions. */
export interface ShiftOutcome {
  readonly here: Share;
  readonly elsewhere: Share;
  /** Tries in other evacuated regions. Their own shifts handle their failures, so `elsewhere` omits them. */
  readonly shifted: Share;
  /** How many of them entered at the edges of the deciding agent. */
  readonly own: number;
}

/** State learnt from earlier steps. It is not persisted, so a restarted agent learns it again. */
export interface ShiftState {
  /** The step before this one, while this one is on trial (SHIFT-3). */
  readonly before: { readonly percent: number; readonly outcome: ShiftOutcome } | null;
  /** The lowest percent that overloaded the other regions, or null if none is known. */
  readonly ceiling: number | null;
  /** The baseline: failures in the other regions that do not depend on their load. */
  readonly usual: Share;
  /** Percentage points of the next raise without a ceiling, and how many such raises were undone. */
  readonly stride: number;
  readonly setbacks: number;
  /** The percent at which the current return began, or null if traffic is not returning. */
  readonly returnsFrom: number | null;
}

export const initialShiftState: ShiftState = {
  before: null,
  ceiling: null,
  usual: { total: 0, bad: 0 },
  stride: 5,
  setbacks: 0,
  returnsFrom: null,
};

export interface ShiftFacts extends RegionFacts {
  readonly order: AutomaticDrain;
  /** The share of the requests that is drained, and for how long it has been. */
  readonly percent: number;
  readonly unchangedMs: SpanMs;
  /** The number of the service's requests in that time. */
  readonly requests: number;
  /** Whether the health check, the synthetic checks and the dependencies pass in the region. */
  readonly doProbesPass: boolean;
  /** The highest percentage that the declared capacity and the mode allow. */
  readonly percentMax: () => number;
  /** The outcome since the last step, or null if no new measurement has arrived since the last decision. */
  readonly outcome: ShiftOutcome | null;
  /** The time since the service's last request, or Infinity if it had none since the evacuation. */
  readonly idleMs: SpanMs;
}

export type ShiftDecision =
  | { readonly kind: "wait"; readonly memory: ShiftState }
  /** A `percent` of 0 means that all traffic is back. `memory` is the state once the step is in effect. */
  | {
      readonly kind: "step" | "roll-back";
      readonly percent: number;
      readonly because: string;
      readonly memory: ShiftState;
    };

/** See `logLikelihoodRatio`. A wrong step is undone, so it needs less evidence than an evacuation. */
const evidence = { toStep: 5, toRelapse: 4, toJudge: 3 };
/** A step must save at least this share of all requests. */
const gainMin = 0.004;
/** A trial without a clear result ends after this many failures elsewhere, or a raise after this many requests. */
const sampleSizes = { failures: 40, requests: 100, requestsForSpeed: 3000 };
/** The first step is small, since it is a test with the requests of users. */
const returnSteps = [95, 75, 50, 0];
/** Smaller steps are needed here, since a region that has lost capacity fails only near its full load. */
const returnStepsAfterRelapse = [95, 75, 50, 25, 10, 0];
const stepMinMs: SpanMs = 10_000;
const stepRequestsMin = 20;
/** A step without enough requests ends after this time, and a late one when the service has been idle for `idleAfterMs`. */
const stepMaxMs: SpanMs = 60_000;
const idleAfterMs: SpanMs = 600_000;
const holdDownMaxMs: SpanMs = 3_600_000;

export function decideShift(facts: ShiftFacts, state: ShiftState): ShiftDecision {
  if (!facts.rules.enabled) return step(0, "traffic failover is turned off", state);
  const { outcome } = facts;
  if (outcome === null) return decideReturn(facts, state);
  const trialDecision = evaluateTrial(facts, outcome, state);
  if (trialDecision.kind !== "wait") return trialDecision;
  const { memory } = trialDecision;
  const next = memory.before
    ? null
    : (relieveOverload(facts, outcome, memory) ?? raiseShift(facts, outcome, memory));
  return next ?? decideReturn(facts, memory);
}

/** SHIFT-3 */
function evaluateTrial(facts: ShiftFacts, outcome: ShiftOutcome, memory: ShiftState): ShiftDecision {
  const { before, ceiling, usual } = memory;
  if (before === null)
    return wait(isWorse(usual, outcome.elsewhere) ? { ...memory, usual: outcome.elsewhere } : memory);
  const done = { ...memory, before: null };
  const hasHarmed = isWorse(allOf(outcome), allOf(before.outcome));
  const because = `the last step did not help: ${describe(allOf(outcome))}, and before that step ${describe(allOf(before.outcome))}`;
  if (before.percent < facts.percent) {
    if (!hasHarmed && !isWorse(outcome.elsewhere, before.outcome.elsewhere))
      return wait(allOf(outcome).total < sampleSizes.requests ? memory : done);
    const setbacks = memory.setbacks + Number(ceiling === null);
    return step(before.percent, because, { ...done, ceiling: facts.percent, setbacks });
  }
  if (isWorse(before.outcome.elsewhere, outcome.elsewhere) || isWorse(allOf(before.outcome), allOf(outcome)))
    return wait({ ...done, ceiling: before.percent });
  const isDecided =
    hasHarmed || sampleSizes.failures <= outcome.elsewhere.bad || isWorse(outcome.elsewhere, outcome.here);
  if (!isDecided) return wait(memory);
  // Undoing a step sets the baseline failure rate, which needs more than a few requests.
  if (facts.doProbesPass && outcome.elsewhere.total < stepRequestsMin) return wait(memory);
  if (hasHarmed || !facts.doProbesPass)
    return step(before.percent, because, {
      ...done,
      usual: unrelatedFailures(before.outcome.elsewhere, outcome.elsewhere),
    });
  // If the trial is inconclusive, prefer shifting less. The next step is compared with the same reference, so
  // that small regressions cannot accumulate.
  return relieveOverload(facts, outcome, memory) ?? wait(done);
}

/**
 * Estimates the other regions' load-independent failures. An earlier sample with few failures caps the
 * estimate.
 */
function unrelatedFailures(before: Share, after: Share): Share {
  return before.bad < 5 && shareOf(before) < shareOf(after) ? before : sumShares([before, after]);
}

/**
 * The baseline failure rate minus two standard errors. An overestimate would hide an overload permanently. An
 * underestimate only causes another trial, which has more samples.
 */
function baselineLowerBound({ usual }: ShiftState): number {
  const standardError = Math.sqrt(usual.bad * (1 - shareOf(usual)));
  return shareOf({ total: usual.total, bad: Math.max(0, usual.bad - 2 * standardError) });
}

/** SHIFT-1 */
function relieveOverload(facts: ShiftFacts, outcome: ShiftOutcome, memory: ShiftState): ShiftDecision | null {
  const { percent, order } = facts;
  const { here } = outcome;
  // If only shifted regions get the traffic, they count once they fail more than this one. No trial can then be measured.
  const elsewhere = isWorse(othersOf(outcome), here) ? othersOf(outcome) : outcome.elsewhere;
  const total = Math.max(memory.usual.total, elsewhere.total);
  const usual = { total, bad: total * baselineLowerBound(memory) };
  if (percent === 1 || logLikelihoodRatio(elsewhere, usual) < evidence.toStep) return null;
  const excess = elsewhere.bad - shareOf(usual) * elsewhere.total;
  const perPoint = requestsPerPoint(outcome, percent);
  const localFailureRate = here.total < stepRequestsMin ? order.failedShare : shareOf(here);
  const saved = facts.doProbesPass ? excess * (1 - localFailureRate) : 0;
  // A heavy overload is relieved even if the requests fail here too, since it harms the users of the other regions.
  if (saved < gainMin * allOf(outcome).total && excess < 0.1 * percent * perPoint) return null;
  if (excess < gainMin * allOf(outcome).total) return null;
  // The better the region serves, the less it costs to send too many back.
  const points = Math.ceil(
    Math.max(
      ((2 - localFailureRate) * excess) / perPoint,
      localFailureRate < facts.rules.errorRate ? percent / 3 : 0,
    ),
  );
  const lower = Math.max(Math.ceil(percent / 4), percent - points);
  const because = `the other regions may be overloaded: ${describe(elsewhere)} there`;
  const stateUpdate =
    outcome.elsewhere.total === 0
      ? { before: null, ceiling: percent }
      : { before: memory.before ?? { percent, outcome } };
  return step(lower, because, { ...memory, ...stateUpdate, returnsFrom: null });
}

/** SHIFT-2 */
function raiseShift(facts: ShiftFacts, outcome: ShiftOutcome, memory: ShiftState): ShiftDecision | null {
  const { percent } = facts;
  const { here } = outcome;
  const elsewhere = othersOf(outcome);
  if (percent === 100 || memory.returnsFrom !== null || allOf(outcome).total < sampleSizes.requests)
    return null;
  // Failures that are too few for SHIFT-1 may still be the beginning of an overload.
  if (
    facts.probes === null &&
    2 <= elsewhere.bad &&
    baselineLowerBound(memory) + Math.max(0.01, shareOf(here) / 20) < shareOf(elsewhere)
  )
    return null;
  const gain = Math.max(0, shareOf(here) - shareOf(elsewhere)) * requestsPerPoint(outcome, percent);
  // A raise that only makes requests faster must cause almost no failures, so it is small and rare.
  const isForSpeed = facts.probes === null && !isWorse(here, elsewhere);
  if (isForSpeed && facts.requests < sampleSizes.requestsForSpeed) return null;
  const next = nextRaise(percent, memory, {
    pointsMin: (gainMin * allOf(outcome).total) / gain,
    mayRetest: hasHoldDownPassed(facts, memory.setbacks) && 5 * sampleSizes.requests <= facts.requests,
  });
  if (next === null) return null;
  const comparison = compareStep(facts);
  const isWorseHere =
    comparison.kind === "worse" || (comparison.kind === "unclear" && isWorse(here, elsewhere));
  if (!isWorseHere && facts.probes === null) return null;
  // Every request beyond the capacity of the others fails, so a small gain justifies only a small step.
  const pointsMax = facts.probes ? 100 : Math.ceil(200 * (shareOf(here) - shareOf(elsewhere)));
  const higher = Math.min(
    percent + Math.min(next.points, isForSpeed ? initialShiftState.stride : pointsMax),
    facts.percentMax(),
  );
  if (higher <= percent) return null;
  const because = `the other regions can take more: ${describe(elsewhere)} there, and ${describe(here)} in ${facts.region}`;
  return step(higher, because, {
    ...memory,
    ceiling: next.ceiling,
    stride: 2 * (higher - percent),
    before: { percent, outcome },
  });
}

/** Halves the distance to the ceiling while that is worth a step. Without a ceiling, each raise is twice the last. */
function nextRaise(
  percent: number,
  { ceiling, stride }: ShiftState,
  { pointsMin, mayRetest }: { readonly pointsMin: number; readonly mayRetest: boolean },
): { readonly points: number; readonly ceiling: number | null } | null {
  if (ceiling === null) return { points: stride, ceiling };
  const points = Math.floor((ceiling - percent) / 2);
  if (Math.max(1, pointsMin) <= points) return { points, ceiling };
  return mayRetest ? { points: initialShiftState.stride, ceiling: null } : null;
}

/** SHIFT-4 */
function decideReturn(facts: ShiftFacts, memory: ShiftState): ShiftDecision {
  const { percent, unchangedMs, order, doProbesPass } = facts;
  const { returnsFrom } = memory;
  const lower =
    (order.relapses === 0 ? returnSteps : returnStepsAfterRelapse).find((one) => one < percent) ?? 0;
  const next = (because: string) =>
    step(lower, because, { ...memory, before: null, returnsFrom: returnsFrom ?? percent });
  if (returnsFrom === null) {
    const isRaiseOnTrial =
      memory.before !== null && memory.before.percent < percent && facts.idleMs < idleAfterMs;
    if (!doProbesPass || isRaiseOnTrial) return wait(memory);
    if (isNoFaster(facts)) return next("clients are served no better in the other regions");
    if (!hasHoldDownPassed(facts, order.relapses)) return wait(memory);
    if (percent === 100) return next("the hold-down has passed, and the probes succeed");
  }
  // Skip the comparison: it is expensive for a busy service, and not urgent unless traffic is returning.
  if (returnsFrom === null && facts.outcome === null && facts.idleMs < stepMaxMs) return wait(memory);
  const comparison = compareStep(facts);
  const regression =
    facts.probes ?? (comparison.kind === "worse" && comparison.source !== "one-client" ? comparison : null);
  if (regression && returnsFrom !== null)
    return {
      kind: "roll-back",
      percent: returnsFrom,
      because: regression.evidence,
      memory: { ...memory, returnsFrom: null },
    };
  const sinceMs = Math.min(unchangedMs, facts.databaseStableMs - settleMs);
  if (regression || comparison.kind === "unclear" || !doProbesPass || sinceMs < stepMinMs)
    return wait(memory);
  const isLateStep = percent <= (order.relapses === 0 ? 50 : 75);
  if (
    comparison.kind === "same" &&
    (isLateStep ? requestsToDetectFault(order) : stepRequestsMin) <= comparison.compared
  )
    return next(`${comparison.compared} compared requests were served as well as elsewhere`);
  const awaitsRequests = isLateStep && comparison.kind === "same" && facts.idleMs < idleAfterMs;
  // Requests that a cookie keeps in a region are never compared.
  const limitMs = awaitsRequests
    ? Math.min(holdDownMaxMs, idleAfterMs * (1 + comparison.compared))
    : stepMaxMs;
  return limitMs <= sinceMs
    ? next("the probes succeed, and no comparison shows that the region is worse")
    : wait(memory);
}

/** With five failures expected, a lasting fault shows none in under 1 % of the returns. */
function requestsToDetectFault({ cause, failedShare }: AutomaticDrain): number {
  return cause === "errors" ? Math.max(stepRequestsMin, 5 / Math.max(0.05, failedShare)) : stepRequestsMin;
}

/** SHIFT-5. It applies once: a region that then proves worse gets its full hold-down. */
function isNoFaster({ order, percent, traffic, unchangedMs, rules, databaseStableMs }: ShiftFacts): boolean {
  if (traffic === null || order.cause !== "latency" || 0 < order.relapses || percent < 100) return false;
  if (Math.min(unchangedMs, databaseStableMs) < totalsOverMs + settleMs) return false;
  const { responses, sumMs } = traffic.clients;
  return stepRequestsMin <= responses && Math.max(order.meanMs, rules.slowAboveMs) <= sumMs / responses;
}

/**
 * The number of requests that one percentage point shifts. If the region gets too few, it is estimated from
 * the requests at the agent's own edges.
 */
function requestsPerPoint({ here, own }: ShiftOutcome, percent: number): number {
  return percent < 100 && 10 <= here.total ? here.total / (100 - percent) : Math.max(1, own) / 100;
}

/** Each failed attempt costs a few requests, so the hold-down also requires a minimum number of requests. */
function hasHoldDownPassed({ rules, unchangedMs, requests, idleMs }: ShiftFacts, doublings: number): boolean {
  const holdDownMs = Math.min(Math.max(holdDownMaxMs, rules.holdDownMs), rules.holdDownMs * 2 ** doublings);
  const requestsMin = sampleSizes.requests * Math.min(3, doublings) ** 2;
  return holdDownMs <= unchangedMs && (requestsMin <= requests || holdDownMaxMs <= idleMs);
}

/**
 * Halves the error threshold, so that a borderline fault does not pass by chance. After a relapse, less
 * evidence is required too.
 */
function compareStep(facts: ShiftFacts): RegionComparison {
  const { order, outcome, region } = facts;
  const rules = { ...facts.rules, errorRate: facts.rules.errorRate / 2 };
  const strictness =
    order.relapses === 0 ? rollbackStrictness : { ...rollbackStrictness, evidence: evidence.toRelapse };
  const comparison = compareSince({ ...facts, rules }, facts.unchangedMs, strictness);
  if (comparison.kind === "worse" || outcome === null || order.cause !== "errors") return comparison;
  // The region's users may enter at the edges of other agents, which publish only totals.
  const { here } = outcome;
  const others = othersOf(outcome);
  const isCompared = comparison.kind === "same" && stepRequestsMin <= comparison.compared;
  if (isCompared || shareOf(here) < shareOf(others) + facts.rules.errorRate) return comparison;
  if (logLikelihoodRatio(here, others) < strictness.evidence) return comparison;
  const numbers = `${describe(here)} in ${region}, and ${describe(others)} elsewhere`;
  return { kind: "worse", cause: "errors", source: "region", evidence: numbers };
}

function othersOf({ elsewhere, shifted }: ShiftOutcome): Share {
  return elsewhere.total === 0 ? shifted : elsewhere;
}

function isWorse(one: Share, other: Share): boolean {
  return evidence.toJudge <= logLikelihoodRatio(one, other);
}

export function allOf({ here, elsewhere, shifted }: ShiftOutcome): Share {
  return sumShares([here, elsewhere, shifted]);
}

function describe({ total, bad }: Share): string {
  return `${Math.round(bad)} of ${Math.round(total)} requests failed`;
}

function step(percent: number, because: string, memory: ShiftState): ShiftDecision {
  return { kind: "step", percent, because, memory };
}

function wait(memory: ShiftState): ShiftDecision {
  return { kind: "wait", memory };
}
