/**
 * A finished change of primary in, an incident out: what happened when, by one agent's clock, with the reasons.
 *
 * Instants are milliseconds after `impactAt`, the first thing this agent knows of the fault (for silence: the last
 * renewal that it saw, so that every figure is an upper bound).
 */
import type { Epoch, MemberName, RegionName, StoreName } from "../model/id.ts";
import { leaseProfiles } from "../model/profile.ts";
import type { SpanMs, WallMs } from "../model/time.ts";
import type { Topology } from "../model/topology.ts";

export interface IncidentRecord {
  readonly schema: 1;
  readonly id: string;
  readonly kind: "failover" | "switchover" | "failback" | "bootstrap";
  readonly dataStore: StoreName;
  readonly epochBefore: Epoch;
  readonly epoch: Epoch;
  readonly from: MemberName | null;
  readonly to: MemberName;
  readonly writtenBy: RegionName;
  readonly impactAt: WallMs;
  readonly chronicle: IncidentTimeline;
  /** Why it was decided, after a failure also how the last lease ended: evidence for P8. */
  readonly because: string;
  readonly steps: readonly IncidentStep[];
  readonly status: "running" | "declared" | "paused";
  /** For how many standbys each commit waited when clients were admitted. */
  readonly redundancy: number;
  /** For so long after `impactAt` the old primary hung or had a full disk, and kept its lease. Absent: it did not. */
  readonly stuckMs?: SpanMs;
  /** Of a planned change: who asked for it, and why, stands there. */
  readonly request?: string;
  /** It has waited for a person. */
  readonly isApproved?: true;
  /** It began with restored data. Its `kind` is `switchover`, which all versions know. */
  readonly isRestore?: true;
}

/** Null: has not happened (yet). */
export interface IncidentTimeline {
  readonly t0Impact: SpanMs;
  readonly t1Detected: SpanMs | null;
  readonly t2Acknowledged: SpanMs | null;
  readonly t3Decided: SpanMs | null;
  readonly t4Fenced: SpanMs | null;
  readonly t5Writable: SpanMs | null;
  readonly t6Routed: SpanMs | null;
  readonly t7Validated: SpanMs | null;
  readonly t8Mitigated: SpanMs | null;
}

export interface IncidentStep {
  readonly at: SpanMs;
  readonly name: string;
  readonly outcome: "started" | "succeeded" | "failed" | "unknown" | "undone";
  readonly because: string;
}

export const emptyTimeline: IncidentTimeline = {
  t0Impact: 0,
  t1Detected: null,
  t2Acknowledged: null,
  t3Decided: null,
  t4Fenced: null,
  t5Writable: null,
  t6Routed: null,
  t7Validated: null,
  t8Mitigated: null,
};

/** TTD, TTA, the recovery time achieved: spans between marks; null where a mark is missing. */
export function measured(chronicle: IncidentTimeline): {
  readonly ttdMs: SpanMs | null;
  readonly ttaMs: SpanMs | null;
  readonly writableMs: SpanMs | null;
  readonly recoveryMs: SpanMs | null;
} {
  const since = (to: SpanMs | null, from: SpanMs | null) => (to === null || from === null ? null : to - from);
  return {
    ttdMs: since(chronicle.t1Detected, chronicle.t0Impact),
    ttaMs: since(chronicle.t2Acknowledged, chronicle.t1Detected),
    writableMs: since(chronicle.t5Writable, chronicle.t0Impact),
    recoveryMs: since(chronicle.t7Validated, chronicle.t0Impact),
  };
}

/** Until writes were back, without what a person took to decide; null: not known. */
export function unaidedMs({ chronicle, isApproved }: IncidentRecord): SpanMs | null {
  const { writableMs, ttaMs } = measured(chronicle);
  if (!isApproved || writableMs === null) return writableMs;
  return ttaMs === null ? null : writableMs - ttaMs;
}

type Profile = Pick<Topology, "profile">;

/** Failovers for which a lease had to end (LEASE-1): the region of the primary was silent. */
export function silencesIn(
  incidents: readonly IncidentRecord[],
  topology: Profile,
): readonly IncidentRecord[] {
  return incidents.filter((one) => isFailover(one) && isSilence(one, topology));
}

/** Those of which the agent beside the primary told the others. */
export function crashesIn(
  incidents: readonly IncidentRecord[],
  topology: Profile,
): readonly IncidentRecord[] {
  return incidents.filter((one) => isFailover(one) && !isSilence(one, topology));
}

/** One after a stuck primary says nothing of how long a crash or a silence takes. */
const isFailover = ({ kind, from, to, stuckMs }: IncidentRecord) =>
  kind === "failover" && from !== to && !stuckMs;
/** How long a fitted lease was is not known afterwards; a crash is told before the shortest one ends. */
export const isSilence = ({ chronicle }: Pick<IncidentRecord, "chronicle">, { profile }: Profile) =>
  (profile.name === "fitted" ? leaseProfiles.fast : profile).leaseMs <= (measured(chronicle).ttdMs ?? 0);

/** For people. A failover to the member that led before is none: it started again, alone or after everybody was down. */
export function titleOf({
  kind,
  dataStore,
  from,
  to,
  isRestore,
}: Pick<IncidentRecord, "kind" | "dataStore" | "from" | "to" | "isRestore">): string {
  if (isRestore) return `restore of ${dataStore} in place, on ${to}`;
  if (kind === "failover" && from === to) return `restart of ${dataStore}: ${to} is primary again`;
  return `${kind} of ${dataStore}${from ? ` from ${from}` : ""} to ${to}`;
}

const statusTexts: Readonly<Record<string, string>> = {
  // A change of primary is stored before its validation only if its checks keep failing.
  running: "not validated",
  stands: "open",
  declared: "over",
  ended: "over",
};

/** The status of an incident of any kind, for people. */
export const statusText = (status: string): string => statusTexts[status] ?? status;

/** At most this many steps are kept: a failover takes some twelve; a flapping one must not fill the store. */
const stepsMax = 100;

/** Steps that each change of primary has, for people. */
const stepTexts: Readonly<Record<string, string>> = {
  claim: "the primary of the next epoch was chosen",
  promote: "PostgreSQL was promoted",
  commit: "the new epoch was confirmed",
  writable: "writes were accepted again",
  route: "every running edge had confirmed the new epoch",
  validate: "test requests passed",
  declare: "the change was complete",
};

/** What readers of a review need: what moved on, and what went wrong. */
function isSignificant({ name, outcome }: Pick<IncidentStep, "name" | "outcome">): boolean {
  return outcome !== "succeeded" || name in stepTexts;
}

/** Without what was tried again at once and failed again. */
export function significantSteps(steps: readonly IncidentStep[]): readonly IncidentStep[] {
  return steps.filter(isSignificant).filter(({ name, outcome }, at, all) => {
    const before = all[at - 1];
    return outcome !== "failed" || before?.name !== name || before.outcome !== outcome;
  });
}

export function stepText({ name, outcome }: Pick<IncidentStep, "name" | "outcome">): string {
  if (name === "validate" && outcome === "failed") return "test requests failed, and were repeated";
  return outcome === "succeeded" ? (stepTexts[name] ?? name) : `${name} ${outcome}`;
}

export function withStep(incident: IncidentRecord, step: IncidentStep): IncidentRecord {
  return incident.steps.length < stepsMax ? { ...incident, steps: [...incident.steps, step] } : incident;
}
