/**
 * What an agent does next in a live drill. Every agent evaluates this, so a drill depends on neither the command nor one agent.
 *
 * - DRILL-4. Only the agent process that ran when the drill was ordered injects the fault, once, and only while DRILL-1 holds.
 *     The other hosts of the region then apply a request fault to their edges too.
 * - DRILL-5. Every drill stops: when Holdfast has reacted, at its time limit (ORDER-2), or at the limit of DRILL-3.
 * - DRILL-6. A fault of requests stops as soon as redundancy is lost, or a brake holds the evacuation.
 */

import { hostOf } from "../model/hosts.ts";
import { describeSpan } from "../model/primitives/describe.ts";
import type { DrillBody } from "../model/review/drill.ts";
import {
  type CrashFault,
  type FaultOrder,
  type FaultResult,
  faultText,
  type RequestFault,
  type StopCode,
} from "../model/review/fault.ts";
import type { SpanMs } from "../model/time.ts";
import {
  affectedServices,
  type DrillFacts,
  impactLimitMs,
  missingRedundancy,
  missingReplica,
  refuseDrill,
} from "./drill-admission.ts";
import type { IncidentRecord } from "./incident.ts";

export interface DrillProgressFacts extends DrillFacts {
  readonly order: FaultOrder;
  /** This agent's boot ID. */
  readonly boot: string;
  /** Whether this agent has injected the fault, and has run with the same topology since. */
  readonly isInjector: boolean;
  /** The time since this agent first saw the order or, once the fault is injected, the injection. */
  readonly elapsedMs: SpanMs;
  readonly incidents: readonly IncidentRecord[];
}

export type DrillStep =
  { readonly kind: "inject" | "continue" } | { readonly kind: "stop"; readonly result: FaultResult };

const injectWithinMs: SpanMs = 10_000;
/** Other agents stop a drill this much later than its own, which has the request counts for the verdict. */
const graceMs: SpanMs = 2000;
/** Faulty requests in 10 s with which a missing evacuation counts against Holdfast. */
const enoughRequests = 40;
/** These safeguards often apply only until the comparison has more samples. */
const transientSafeguards: readonly string[] = ["one-client", "one-route", "database", "backlog"];
/** These safeguards would also apply in a real failure, however long ago the last evacuation was. */
const permanentSafeguards: readonly string[] = ["sovereignty", "capacity", "surge"];

export function stopped(code: StopCode, outcome: FaultResult["outcome"], because: string): FaultResult {
  return { code, outcome, because, detectedMs: null, recoveredMs: null };
}

const stop = (...result: Parameters<typeof stopped>): DrillStep => ({
  kind: "stop",
  result: stopped(...result),
});

export function nextDrillStep(facts: DrillProgressFacts): DrillStep {
  const { order, view, elapsedMs } = facts;
  if (order.injectedAt !== null)
    return order.fault.kind === "primary-crash"
      ? afterCrash(order.fault, facts)
      : duringRequestFault(order.fault, facts);
  if (injectWithinMs <= elapsedMs)
    return stop("not-injected", "unproven", `the agent of ${order.region} did not inject the fault`);
  if (hostOf(view) !== hostOf(order)) return { kind: "continue" };
  // DRILL-4
  if (facts.boot !== order.boot)
    return stop("not-injected", "unproven", `the agent of ${order.region} has restarted`);
  const refusal = refuseDrill(order, facts);
  return refusal === null ? { kind: "inject" } : stop("not-injected", "unproven", refusal.because);
}

/** A kill cannot be undone, so the drill only waits for the verdict. */
function afterCrash(fault: CrashFault, { order, view, incidents, elapsedMs }: DrillProgressFacts): DrillStep {
  const { chronicle } =
    incidents
      .filter(({ dataStore, epoch }) => dataStore === fault.dataStore && fault.epoch < epoch)
      .toSorted((a, b) => a.epoch - b.epoch)[0] ?? {};
  const times = { detectedMs: chronicle?.t1Detected ?? null, recoveredMs: chronicle?.t5Writable ?? null };
  const isNewEpoch = view.dataStores.some(
    ({ name, epoch }) => name === fault.dataStore && fault.epoch < epoch,
  );
  const lack = missingReplica(fault.dataStore, view);
  if (isNewEpoch && lack === null && times.recoveredMs !== null) {
    const outcome = order.rtoMs === null ? "done" : times.recoveredMs <= order.rtoMs ? "met" : "missed";
    const because = `writes were back after ${describeSpan(Math.round(times.recoveredMs))}, and every standby streams again`;
    return { kind: "stop", result: { code: "recovered", outcome, because, ...times } };
  }
  if (elapsedMs < order.forMs) return { kind: "continue" };
  if (!isNewEpoch && lack === null) return stop("not-injected", "unproven", "the primary kept running");
  const because = `after ${describeSpan(order.forMs)}, ${lack ?? "the failover has not finished"}`;
  return { kind: "stop", result: { code: "time-over", outcome: "missed", because, ...times } };
}

function duringRequestFault(fault: RequestFault, facts: DrillProgressFacts): DrillStep {
  const { order, view, topology, isInjector } = facts;
  const { region } = order;
  const drain = view.regions
    .find(({ name }) => name === region)
    ?.drains?.find(({ service }) => (service ?? fault.service) === fault.service);
  if (drain?.automatic) {
    const recoveredMs = Math.max(0, drain.at - (order.injectedAt ?? drain.at));
    const because = `traffic left ${region} after ${describeSpan(recoveredMs)}, and returns after the hold-down`;
    const outcome = recoveredMs <= (order.rtoMs ?? recoveredMs) ? "met" : "missed";
    return { kind: "stop", result: { ...stopped("evacuated", outcome, because), recoveredMs } };
  }
  if (drain) return stop("operator", "unproven", `${drain.by} drained ${region}`);
  if (hostOf(view) === hostOf(order) && !isInjector)
    return stop("interrupted", "unproven", `the agent of ${region} has restarted, or has a new topology`);
  // DRILL-6
  const lack = missingRedundancy(order, facts);
  if (lack !== null) return stop("redundancy", "unproven", lack);
  const held = view.traffic?.held.find((one) => one.service === fault.service && one.region === region);
  if (held && !transientSafeguards.includes(held.brake)) {
    const outcome = permanentSafeguards.includes(held.brake) ? "missed" : "unproven";
    return stop("brake", outcome, `traffic stayed in ${region}, because ${held.because}`);
  }
  // DRILL-5
  const [service] = affectedServices(fault, topology);
  const limitMs = service ? impactLimitMs(service.objectives, fault.percent) : 0;
  const elapsedMs = facts.elapsedMs - (isInjector ? 0 : graceMs);
  if (elapsedMs < Math.min(order.forMs, limitMs)) return { kind: "continue" };
  if (order.forMs < limitMs)
    return stop("time-over", "unproven", `traffic was still in ${region} after ${describeSpan(order.forMs)}`);
  const responses = view.traffic?.clients.find((one) => one.service === fault.service)?.responses ?? 0;
  const because = `traffic was still in ${region} after ${describeSpan(limitMs)}, the most that the objectives of ${fault.service} allow`;
  return isInjector && enoughRequests <= (responses * fault.percent) / 100
    ? stop("objective", "missed", because)
    : stop("objective", "unproven", `${because}; there may have been too few requests to compare`);
}

/** The record of a finished drill. */
export function drillOfOrder(order: FaultOrder, result: FaultResult, version: string): DrillBody {
  const { at, fault, region, rtoMs, injectedAt, ended } = order;
  const { outcome, because, detectedMs, recoveredMs } = result;
  const label =
    fault.kind === "primary-crash" ? "Longest time without writes" : "Traffic has left the region";
  const met = recoveredMs !== null && recoveredMs <= (rtoMs ?? 0);
  return {
    at,
    failure: fault.kind,
    text: faultText(order),
    isSimulated: false,
    outcome,
    problems: outcome === "met" || outcome === "done" ? [] : [because],
    objectives:
      rtoMs === null || outcome === "unproven"
        ? []
        : [{ label, unit: "ms", atMost: rtoMs, measured: recoveredMs, met }],
    detectedMs,
    recoveredMs,
    version,
    report: "",
    events: [
      { atMs: 0, who: order.by, what: `ordered the drill: ${order.why}` },
      ...(injectedAt === null ? [] : [{ atMs: injectedAt - at, who: region, what: "injected the fault" }]),
      { atMs: (ended?.at ?? at) - at, who: "drill", what: `stopped: ${because}` },
    ],
  };
}
