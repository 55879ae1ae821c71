/**
 * Builds the incident record of a finished change of primary: events, reasons, and times by one agent's
 * clock.
 *
 * Times are milliseconds after `impactAt`, this agent's earliest evidence of the fault. For a silent primary
 * that is the last observed renewal, so every figure is an upper bound.
 */
import type { StateLoss } from "../model/database/following-state.ts";
import type { Epoch, HostName, MemberName, StoreName } from "../model/id.ts";
import { shortDeadlineMinMs } from "../model/profile.ts";
import type { SpanMs, WallMs } from "../model/time.ts";
import { regionOf, type Topology } from "../model/topology.ts";

export interface IncidentRecord {
  readonly schema: 1;
  readonly id: string;
  readonly kind: "failover" | "switchover" | "failback" | "bootstrap";
  readonly dataStore: StoreName;
  readonly epochBefore: Epoch;
  readonly epoch: Epoch;
  readonly from: MemberName | null;
  readonly to: MemberName;
  readonly writtenBy: HostName;
  readonly impactAt: WallMs;
  readonly chronicle: IncidentTimeline;
  /** The reason for the decision and, after a failure, how the last lease ended. This is evidence for P8. */
  readonly because: string;
  readonly steps: readonly IncidentStep[];
  readonly status: "running" | "declared" | "paused";
  /** The number of standbys that each commit waited for when clients were admitted. */
  readonly redundancy: number;
  /** How long after `impactAt` the old primary kept its lease while it hung or had a full disk, if it did. */
  readonly stuckMs?: SpanMs;
  /** For a planned change, the ID of the request, which has the operator and the reason. */
  readonly request?: string;
  /** Set if the failover waited for an operator's approval. */
  readonly isApproved?: true;
  /** Set if the new primary started from restored data. `kind` is then `switchover`, which all versions know. */
  readonly isRestore?: true;
  /** Set if the new primary's copies of following state may lack writes (STATE-2). */
  readonly stateLoss?: StateLoss;
}

/** A time is null if the event has not happened. */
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

/** Returns TTD, TTA and the achieved recovery time. Each is null if a timestamp is missing. */
export function incidentDurations(chronicle: IncidentTimeline): {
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

/** Returns the time until writes resumed, excluding the wait for approval, or null if unknown. */
export function recoveryWithoutApprovalMs({ chronicle, isApproved }: IncidentRecord): SpanMs | null {
  const { writableMs, ttaMs } = incidentDurations(chronicle);
  if (!isApproved || writableMs === null) return writableMs;
  return ttaMs === null ? null : writableMs - ttaMs;
}

type Profile = Pick<Topology, "profile">;

/** Returns the failovers that waited for the lease to expire (LEASE-1), because the primary's region was silent. */
export function silencesIn(
  incidents: readonly IncidentRecord[],
  topology: Profile,
): readonly IncidentRecord[] {
  return incidents.filter((one) => isFailover(one) && isSilence(one, topology));
}

/** As `silencesIn`, without the failovers to a neighbour, which prove nothing about the loss of a region. */
export function regionLossesIn(
  incidents: readonly IncidentRecord[],
  topology: Pick<Topology, "profile" | "dataStores">,
): readonly IncidentRecord[] {
  const all = { members: topology.dataStores.flatMap((store) => store.members) };
  return silencesIn(incidents, topology).filter(({ from, to }) => {
    const left = from ? regionOf(all, from) : undefined;
    return left === undefined || left !== regionOf(all, to);
  });
}

/** Returns the switchovers and failbacks. */
export function plannedMovesIn(incidents: readonly IncidentRecord[]): readonly IncidentRecord[] {
  return incidents.filter(
    ({ kind, isRestore }) => !isRestore && (kind === "switchover" || kind === "failback"),
  );
}

/** Returns the failovers in which the primary's agent reported a crash. */
export function crashesIn(
  incidents: readonly IncidentRecord[],
  topology: Profile,
): readonly IncidentRecord[] {
  return incidents.filter((one) => isFailover(one) && !isSilence(one, topology));
}

/** Excludes failovers from a stuck primary, whose duration does not predict that of a crash or a silent region. */
const isFailover = ({ kind, from, to, stuckMs }: IncidentRecord) =>
  kind === "failover" && from !== to && !stuckMs;
/** A fitted lease's duration is not recorded, but a crash is reported before the shortest deadline passes. */
export const isSilence = ({ chronicle }: Pick<IncidentRecord, "chronicle">, { profile }: Profile) =>
  (profile.name === "fitted" ? shortDeadlineMinMs : profile.leaseMs) <=
  (incidentDurations(chronicle).ttdMs ?? 0);

/** Returns the display title. A failover to the previous primary is a restart, of that member or of all members. */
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

/** Returns the display text of an incident's status. */
export const statusText = (status: string): string => statusTexts[status] ?? status;

/** A failover has about twelve steps. The limit keeps a flapping one from filling the store. */
const stepsMax = 100;

/** The display text of the steps that every change of primary has. */
const stepTexts: Readonly<Record<string, string>> = {
  claim: "the primary of the next epoch was chosen",
  fence: "the old primary was fenced",
  "catch-up": "the replica had every write",
  promote: "the database was promoted",
  commit: "the new epoch was confirmed",
  writable: "writes were accepted again",
  route: "every running edge had confirmed the new epoch",
  validate: "test requests passed",
  declare: "the change was complete",
};

/** Whether a step shows progress or a failure, and so belongs in a review. */
function isSignificant({ name, outcome }: Pick<IncidentStep, "name" | "outcome">): boolean {
  return outcome !== "succeeded" || name in stepTexts;
}

/** Omits immediate retries that failed again. */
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
