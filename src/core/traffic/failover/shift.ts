/**
 * Decides how much of a service's traffic stays away from an evacuated region, from what the users of all regions got since the last step.
 *
 * - SHIFT-1. If the other regions fail more than usual, as many requests go back as fail there, since they may be overloaded.
 * - SHIFT-2. While the region is worse and the others serve well, more traffic leaves, up to the share that last overloaded them. That
 *   limit is tested again after a hold-down.
 * - SHIFT-3. Each such step is measured, and undone if it made things worse.
 * - SHIFT-4. Traffic returns in steps, after the hold-down and while probes pass. A step that is worse is rolled back, and doubles the
 *   hold-down. From half of the traffic on, a step waits for enough requests to show the fault, however long a quiet service takes to get them.
 * - SHIFT-5. If traffic left for latency and is no faster elsewhere, the return begins without the hold-down.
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
  /** In other regions from which traffic is shifted. Their own shifts respond to their failures, so `elsewhere` omits them. */
  readonly shifted: Share;
  /** How many of them entered at the edges of the deciding agent. */
  readonly own: number;
}

/** What earlier steps have shown. An agent that restarts learns it again. */
export interface ShiftState {
  /** The step before this one, while this one is on trial (SHIFT-3). */
  readonly before: { readonly percent: number; readonly outcome: ShiftOutcome } | null;
  /** The lowest percent that overloaded the other regions, or null if none is known. */
  readonly ceiling: number | null;
  /** Failures of the other regions that do not depend on their load. */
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
  /** The most that declared capacity and the mode allow. */
  readonly percentMax: () => number;
  /** The outcome since the last step, or null if no new measurement has arrived since the last decision. */
  readonly outcome: ShiftOutcome | null;
  /** Since the service last had a request; infinite if it had none since the evacuation. */
  readonly idleMs: SpanMs;
}

export type ShiftDecision =
  | { readonly kind: "wait"; readonly memory: ShiftState }
  /** `percent` 0: all traffic is back. `memory` applies once the step is in force. */
  | {
      readonly kind: "step" | "roll-back";
      readonly percent: number;
      readonly because: string;
      readonly memory: ShiftState;
    };

/** See `logLikelihoodRatio`. A wrong step is undone, so it needs less evidence than an evacuation. */
const evidence = { toStep: 5, toRelapse: 4, toJudge: 3 };
/** No step is made to save a smaller share of all requests. */
const gainMin = 0.004;
/** A trial without a clear result ends after this many failures elsewhere, or a raise after this many requests. */
const enough = { failures: 40, requests: 100, requestsForSpeed: 3000 };
/** The first step is small, since it is a test with the requests of users. */
const returnSteps = [95, 75, 50, 0];
/** After a relapse, since a region that has lost capacity fails only under most of its load. */
const carefulSteps = [95, 75, 50, 25, 10, 0];
const stepMinMs: SpanMs = 10_000;
const stepRequestsMin = 20;
/** A step without enough requests ends after this time, and a late one when the service has been idle for `idleAfterMs`. */
const stepMaxMs: SpanMs = 60_000;
const idleAfterMs: SpanMs = 600_000;
const holdDownMaxMs: SpanMs = 3_600_000;

export function decideShift(facts: ShiftFacts, known: ShiftState): ShiftDecision {
  if (!facts.rules.enabled) return step(0, "traffic failover is turned off", known);
  const { outcome } = facts;
  if (outcome === null) return decideReturn(facts, known);
  const judged = judgeTrial(facts, outcome, known);
  if (judged.kind !== "wait") return judged;
  const { memory } = judged;
  const next = memory.before ? null : (relieve(facts, outcome, memory) ?? raise(facts, outcome, memory));
  return next ?? decideReturn(facts, memory);
}

/** SHIFT-3 */
function judgeTrial(facts: ShiftFacts, now: ShiftOutcome, memory: ShiftState): ShiftDecision {
  const { before, ceiling, usual } = memory;
  if (before === null)
    return wait(isWorse(usual, now.elsewhere) ? { ...memory, usual: now.elsewhere } : memory);
  const done = { ...memory, before: null };
  const hasHarmed = isWorse(allOf(now), allOf(before.outcome));
  const because = `the last step did not help: ${describe(allOf(now))}, and before that step ${describe(allOf(before.outcome))}`;
  if (before.percent < facts.percent) {
    if (!hasHarmed && !isWorse(now.elsewhere, before.outcome.elsewhere))
      return wait(allOf(now).total < enough.requests ? memory : done);
    const setbacks = memory.setbacks + Number(ceiling === null);
    return step(before.percent, because, { ...done, ceiling: facts.percent, setbacks });
  }
  if (isWorse(before.outcome.elsewhere, now.elsewhere) || isWorse(allOf(before.outcome), allOf(now)))
    return wait({ ...done, ceiling: before.percent });
  const isDecided = hasHarmed || enough.failures <= now.elsewhere.bad || isWorse(now.elsewhere, now.here);
  if (!isDecided) return wait(memory);
  // A step that is undone sets the usual failures, which a few requests cannot show.
  if (facts.doProbesPass && now.elsewhere.total < stepRequestsMin) return wait(memory);
  if (hasHarmed || !facts.doProbesPass)
    return step(before.percent, because, {
      ...done,
      usual: unrelatedFailures(before.outcome.elsewhere, now.elsewhere),
    });
  // In doubt, less traffic is shifted. The next step is judged against the same one, so that small losses cannot add up.
  return relieve(facts, now, memory) ?? wait(done);
}

/** What the other regions fail at any load. A few lucky requests cap it. */
function unrelatedFailures(before: Share, after: Share): Share {
  return before.bad < 5 && shareOf(before) < shareOf(after) ? before : sumShares([before, after]);
}

/**
 * The usual share of failures, less two standard errors. Too high an estimate hides an overload for good. Too low a one only causes
 * another trial, which has more requests to judge by.
 */
function usualAtLeast({ usual }: ShiftState): number {
  const standardError = Math.sqrt(usual.bad * (1 - shareOf(usual)));
  return shareOf({ total: usual.total, bad: Math.max(0, usual.bad - 2 * standardError) });
}

/** SHIFT-1 */
function relieve(facts: ShiftFacts, outcome: ShiftOutcome, memory: ShiftState): ShiftDecision | null {
  const { percent, order } = facts;
  const { here } = outcome;
  // If only shifted regions get the traffic, they count once they fail more than this one. No trial can then be measured.
  const elsewhere = isWorse(othersOf(outcome), here) ? othersOf(outcome) : outcome.elsewhere;
  const total = Math.max(memory.usual.total, elsewhere.total);
  const usual = { total, bad: total * usualAtLeast(memory) };
  if (percent === 1 || logLikelihoodRatio(elsewhere, usual) < evidence.toStep) return null;
  const excess = elsewhere.bad - shareOf(usual) * elsewhere.total;
  const perPoint = requestsPerPoint(outcome, percent);
  const failsHere = here.total < stepRequestsMin ? order.failedShare : shareOf(here);
  const saved = facts.doProbesPass ? excess * (1 - failsHere) : 0;
  // A heavy overload is relieved even if the requests fail here too, since it harms the users of the other regions.
  if (saved < gainMin * allOf(outcome).total && excess < 0.1 * percent * perPoint) return null;
  if (excess < gainMin * allOf(outcome).total) return null;
  // The better the region serves, the less it costs to send too many back.
  const points = Math.ceil(
    Math.max(((2 - failsHere) * excess) / perPoint, failsHere < facts.rules.errorRate ? percent / 3 : 0),
  );
  const lower = Math.max(Math.ceil(percent / 4), percent - points);
  const because = `the other regions may be overloaded: ${describe(elsewhere)} there`;
  const learnt =
    outcome.elsewhere.total === 0
      ? { before: null, ceiling: percent }
      : { before: memory.before ?? { percent, outcome } };
  return step(lower, because, { ...memory, ...learnt, returnsFrom: null });
}

/** SHIFT-2 */
function raise(facts: ShiftFacts, outcome: ShiftOutcome, memory: ShiftState): ShiftDecision | null {
  const { percent } = facts;
  const { here } = outcome;
  const elsewhere = othersOf(outcome);
  if (percent === 100 || memory.returnsFrom !== null || allOf(outcome).total < enough.requests) return null;
  // Failures that are too few for SHIFT-1 may still be the beginning of an overload.
  if (
    facts.probes === null &&
    2 <= elsewhere.bad &&
    usualAtLeast(memory) + Math.max(0.01, shareOf(here) / 20) < shareOf(elsewhere)
  )
    return null;
  const gain = Math.max(0, shareOf(here) - shareOf(elsewhere)) * requestsPerPoint(outcome, percent);
  // A raise that only makes requests faster must cause almost no failures, so it is small and rare.
  const isForSpeed = facts.probes === null && !isWorse(here, elsewhere);
  if (isForSpeed && facts.requests < enough.requestsForSpeed) return null;
  const next = nextRaise(percent, memory, {
    pointsMin: (gainMin * allOf(outcome).total) / gain,
    mayRetest: hasHeld(facts, memory.setbacks) && 5 * enough.requests <= facts.requests,
  });
  if (next === null) return null;
  const found = compareStep(facts);
  const isWorseHere = found.kind === "worse" || (found.kind === "unclear" && isWorse(here, elsewhere));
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
  const lower = (order.relapses === 0 ? returnSteps : carefulSteps).find((one) => one < percent) ?? 0;
  const next = (because: string) =>
    step(lower, because, { ...memory, before: null, returnsFrom: returnsFrom ?? percent });
  if (returnsFrom === null) {
    const isRaiseOnTrial =
      memory.before !== null && memory.before.percent < percent && facts.idleMs < idleAfterMs;
    if (!doProbesPass || isRaiseOnTrial) return wait(memory);
    if (isNoFaster(facts)) return next("clients are served no better in the other regions");
    if (!hasHeld(facts, order.relapses)) return wait(memory);
    if (percent === 100) return next("the hold-down has passed, and the probes succeed");
  }
  // Without a return under way nothing is urgent, and the samples of a busy service are many.
  if (returnsFrom === null && facts.outcome === null && facts.idleMs < stepMaxMs) return wait(memory);
  const found = compareStep(facts);
  const against = facts.probes ?? (found.kind === "worse" && found.source !== "one-client" ? found : null);
  if (against && returnsFrom !== null)
    return {
      kind: "roll-back",
      percent: returnsFrom,
      because: against.evidence,
      memory: { ...memory, returnsFrom: null },
    };
  const sinceMs = Math.min(unchangedMs, facts.databaseStableMs - settleMs);
  if (against || found.kind === "unclear" || !doProbesPass || sinceMs < stepMinMs) return wait(memory);
  const isLate = percent <= (order.relapses === 0 ? 50 : 75);
  if (found.kind === "same" && (isLate ? requestsToShow(order) : stepRequestsMin) <= found.compared)
    return next(`${found.compared} compared requests were served as well as elsewhere`);
  const awaitsRequests = isLate && found.kind === "same" && facts.idleMs < idleAfterMs;
  // Requests that a cookie keeps in a region are never compared.
  const limitMs = awaitsRequests ? Math.min(holdDownMaxMs, idleAfterMs * (1 + found.compared)) : stepMaxMs;
  return limitMs <= sinceMs
    ? next("the probes succeed, and no comparison shows that the region is worse")
    : wait(memory);
}

/** With five failures expected, a lasting fault shows none in under 1 % of the returns. */
function requestsToShow({ cause, failedShare }: AutomaticDrain): number {
  return cause === "errors" ? Math.max(stepRequestsMin, 5 / Math.max(0.05, failedShare)) : stepRequestsMin;
}

/** SHIFT-5. It applies once: a region that then proves worse gets its full hold-down. */
function isNoFaster({ order, percent, traffic, unchangedMs, rules, databaseStableMs }: ShiftFacts): boolean {
  if (traffic === null || order.cause !== "latency" || 0 < order.relapses || percent < 100) return false;
  if (Math.min(unchangedMs, databaseStableMs) < totalsOverMs + settleMs) return false;
  const { responses, sumMs } = traffic.clients;
  return stepRequestsMin <= responses && Math.max(order.meanMs, rules.slowAboveMs) <= sumMs / responses;
}

/** The requests that one percentage point moves. While the region gets too few to tell, those of the agent's own edges stand in. */
function requestsPerPoint({ here, own }: ShiftOutcome, percent: number): number {
  return percent < 100 && 10 <= here.total ? here.total / (100 - percent) : Math.max(1, own) / 100;
}

/** Each attempt that fails costs a few requests, so the next one also waits for a number of them. */
function hasHeld({ rules, unchangedMs, requests, idleMs }: ShiftFacts, doublings: number): boolean {
  const holdDownMs = Math.min(Math.max(holdDownMaxMs, rules.holdDownMs), rules.holdDownMs * 2 ** doublings);
  const requestsMin = enough.requests * Math.min(3, doublings) ** 2;
  return holdDownMs <= unchangedMs && (requestsMin <= requests || holdDownMaxMs <= idleMs);
}

/** Half the threshold applies, so that a fault near it does not pass by chance. After a relapse, so does less evidence. */
function compareStep(facts: ShiftFacts): RegionComparison {
  const { order, outcome, region } = facts;
  const rules = { ...facts.rules, errorRate: facts.rules.errorRate / 2 };
  const strictness =
    order.relapses === 0 ? rollbackStrictness : { ...rollbackStrictness, evidence: evidence.toRelapse };
  const found = compareSince({ ...facts, rules }, facts.unchangedMs, strictness);
  if (found.kind === "worse" || outcome === null || order.cause !== "errors") return found;
  // The region's users may enter at the edges of other agents, which publish only totals.
  const { here } = outcome;
  const others = othersOf(outcome);
  const isCompared = found.kind === "same" && stepRequestsMin <= found.compared;
  if (isCompared || shareOf(here) < shareOf(others) + facts.rules.errorRate) return found;
  if (logLikelihoodRatio(here, others) < strictness.evidence) return found;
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
