/** Records a change of primary that this agent performs: its incident timeline, its validation and the final report. */

import { hostOfMember } from "../model/hosts.ts";
import type { LeaseRecord, RequestRecord } from "../model/record.ts";
import { abandonedPrimaryOf, recordKeys } from "../model/record.ts";
import type { InstantMs, SpanMs } from "../model/time.ts";
import { emptyTimeline, type IncidentRecord, type IncidentTimeline, withStep } from "../review/incident.ts";
import { type DataStoreDraft, nextId, note, scheduleWakeUp, type TransitionContext } from "./context.ts";
import type { WriteOutcome } from "./event.ts";
import { recordedStallOf } from "./moves/storage.ts";
import { reportsOf } from "./reports.ts";
import { isRestoring } from "./restore.ts";
import { isAppliedByAll } from "./routing.ts";
import { stateLossOf } from "./singletons/following-state.ts";
import type { LeaseWrite, OpenIncident, PlannedChange } from "./state.ts";
import { completeRequest } from "./switchover.ts";
import { writeGapOf } from "./write-gap.ts";

/** Applications have reconnected by then, so a check that still fails needs an operator. */
const validationMs: SpanMs = 20_000;
const revalidateMaxMs: SpanMs = 60_000;

export function openIncident(
  context: TransitionContext,
  draft: DataStoreDraft,
  before: LeaseRecord | null,
  { record: claimed, sentAt }: LeaseWrite,
): void {
  const stall = before ? recordedStallOf(before) : undefined;
  const vacant = before?.phase === "vacant" ? before : null;
  // A restore in place claims the next epoch without a vacant lease.
  const recordedGap = vacant?.writeGap?.epoch === vacant?.epoch ? vacant?.writeGap : undefined;
  const gap = vacant ? recordedGap : draft.holderState && writeGapOf(draft.holderState, sentAt);
  const stuckMs =
    stall?.stalledMs ?? (vacant && (abandonedPrimaryOf(vacant)?.unusableMs ?? gap?.stuckMs)) ?? 0;
  const pauseMs = gap?.pauseMs ?? null;
  const detectedAt = (draft.leaseEndedAt ?? sentAt) - stuckMs;
  const isEarly = !vacant && claimed.previousLease?.epoch === claimed.epoch;
  const lastSignAt = Math.max(
    lastPrimaryAt(context, draft),
    (isEarly && draft.acknowledgedAt) || Number.NEGATIVE_INFINITY,
  );
  const startedAt = pauseMs === null ? Math.min(lastSignAt, context.at) - stuckMs : detectedAt - pauseMs;
  const request = claimed.handover ? context.state.requests[claimed.handover.request]?.record : undefined;
  const kind = incidentKind(claimed, request);
  const since = (at: number | null) => (at === null ? null : Math.max(0, at - startedAt));
  const decided = since(context.at);
  // An agent that was dead or cut off does not know when the others noticed.
  const isRestartedHolder = before?.holder === claimed.holder && startedAt < context.state.startedAt;
  const missedDetection =
    kind === "failover" &&
    (isRestartedHolder || 3 * context.state.topology.profile.leaseMs < detectedAt - startedAt);
  const because =
    kind === "failover" && before
      ? `${whyEnded(before, draft, isEarly)}; ${claimed.because}`
      : claimed.because;
  const stateLoss = stateLossOf(draft, claimed);
  const record: IncidentRecord = {
    schema: 1,
    id: `${draft.dataStore.name}-${claimed.epoch}`,
    kind,
    dataStore: draft.dataStore.name,
    epochBefore: before?.primary?.epoch ?? 0,
    epoch: claimed.epoch,
    from: before?.primary?.member ?? null,
    to: claimed.holder,
    writtenBy: context.state.self,
    impactAt: context.wall - (context.at - startedAt),
    chronicle: {
      ...emptyTimeline,
      // A hung primary's agent detected the problem when it began.
      t1Detected: missedDetection ? null : since(detectedAt),
      t2Acknowledged: decided,
      t3Decided: decided,
      // A claim is only possible after the old holder is fenced: it wrote `vacant`, or its gate's deadline has passed by every clock.
      t4Fenced: decided,
    },
    because,
    steps: [
      { at: decided ?? 0, name: "claim", outcome: "succeeded", because },
      ...describeLostSlots(context, draft, before, claimed).map((because) => ({
        at: decided ?? 0,
        name: "logical slots",
        outcome: "failed" as const,
        because,
      })),
    ],
    status: "running",
    redundancy: 0,
    ...(stuckMs > 0 && { stuckMs }),
    ...(request && { request: request.id }),
    ...(kind === "failover" && draft.proof?.approval && { isApproved: true }),
    ...(isRestoring(claimed) && { isRestore: true }),
    ...(stateLoss && { stateLoss }),
  };
  draft.incident = {
    record,
    revision: 0,
    startedAt,
    dirty: false,
    pending: null,
    request: claimed.handover?.request ?? draft.proof?.approval ?? "",
    validating: null,
    validateAt: context.at,
  };
}

function incidentKind(claimed: LeaseRecord, request: RequestRecord | undefined): IncidentRecord["kind"] {
  if (claimed.primary === null) return "bootstrap";
  if (request?.kind === "failback") return "failback";
  return claimed.handover ? "switchover" : "failover";
}

/** A vacant lease contains the holder's reason. An expired one shows only that it was not renewed. */
function whyEnded(lease: LeaseRecord, { dataStore }: DataStoreDraft, isEarly: boolean): string {
  const { phase, because, holder } = lease;
  if (phase === "vacant") return because;
  const host = hostOfMember(dataStore, holder) ?? holder;
  const stall = recordedStallOf(lease);
  if (stall) return `${stall.because}; ${host} closed the gate of ${holder} and let its lease expire`;
  if (isEarly) return `${host} was silent beyond its short deadline, so the gate of ${holder} holds`;
  return `${host} did not renew its lease, and the deadlines of the fencer and the gate of ${holder} have passed`;
}

/** The reason stored in the lease after a clean shutdown. */
export function describeHandover(change: PlannedChange | null, at: InstantMs): string {
  const hold = change?.log.findLast(({ step, event }) => step === "hold" && event === "started");
  return `handed over to ${change?.to ?? "another"}${hold ? ` after a pause of ${Math.round(at - hold.at)} ms` : ""}`;
}

/** When the data store last had a primary. An agent that started during the outage uses the other agents' reports. */
function lastPrimaryAt(
  { at, state }: TransitionContext,
  { dataStore, lastRenewalSeenAt }: DataStoreDraft,
): InstantMs {
  const reportedTimes = Object.values(state.agents).flatMap(({ record, seenAt }) => {
    const withoutPrimaryMs = record.unledMs?.[dataStore.name];
    return withoutPrimaryMs === undefined || seenAt + state.timing.silentMs < at
      ? []
      : [seenAt - withoutPrimaryMs];
  });
  const earliest = Math.min(...reportedTimes);
  return earliest < state.startedAt ? earliest : lastRenewalSeenAt;
}

/** Describes logical replication slots that the new primary lacks, to explain why their consumers have stopped. */
function describeLostSlots(
  context: TransitionContext,
  draft: DataStoreDraft,
  before: LeaseRecord | null,
  claimed: LeaseRecord,
): readonly string[] {
  const oldPrimary = before?.primary?.member;
  const reports = reportsOf(context, draft);
  const syncedSlots = reports.get(claimed.holder)?.slotCopies ?? [];
  const slots = (reports.get(oldPrimary ?? "")?.slots ?? []).filter((slot) => !syncedSlots.includes(slot));
  if (oldPrimary === claimed.holder || slots.length === 0) return [];
  return [
    `${slots.join(", ")} of ${oldPrimary} did not move to the new primary: their consumers must start from a new snapshot`,
  ];
}

export function markStep(
  context: TransitionContext,
  draft: DataStoreDraft,
  name: string,
  outcome: "started" | "succeeded" | "failed" | "unknown",
  because = "",
): void {
  const incident = draft.incident;
  if (incident?.record.status !== "running") return;
  patch(draft, {
    record: withStep(incident.record, { at: context.at - incident.startedAt, name, outcome, because }),
  });
}

export function advanceIncident(context: TransitionContext, draft: DataStoreDraft): void {
  const incident = draft.incident;
  if (!incident || incident.pending !== null) return;
  const { lease, holderState } = draft;
  if (!holderState || lease?.record.phase !== "committed" || holderState.epoch !== incident.record.epoch) {
    if (lease && lease.record.epoch > incident.record.epoch) draft.incident = null;
    return;
  }
  if (incident.dirty) return write(context, draft);
  if (incident.record.status !== "running") return;
  const { chronicle: timeline } = incident.record;
  const writable = isWritable(draft);
  if (timeline.t5Writable === null && writable) {
    mark(context, draft, { t5Writable: context.at - incident.startedAt }, "writable");
    patch(draft, {
      record: { ...draft.incident!.record, redundancy: holderState.configured.acknowledgements },
    });
  }
  if (timeline.t6Routed === null && isRouted(context, draft))
    mark(context, draft, { t6Routed: context.at - incident.startedAt }, "route");
  const latestTimeline = draft.incident?.record.chronicle;
  if (
    !latestTimeline ||
    latestTimeline.t5Writable === null ||
    latestTimeline.t6Routed === null ||
    incident.validating !== null
  )
    return;
  if (latestTimeline.t7Validated === null) {
    if (context.at < incident.validateAt) return scheduleWakeUp(draft, incident.validateAt);
    const id = nextId(context);
    const timeoutMs = Math.max(1000, context.state.topology.profile.leaseMs);
    patch(draft, { validating: id, validateAt: context.at + timeoutMs / 2 });
    const checksData = draft.dataStore.checks !== undefined && incident.record.kind !== "bootstrap";
    context.commands.push({
      kind: "validate",
      id,
      dataStore: draft.dataStore.name,
      timeoutMs,
      ...(checksData && { checksData }),
    });
    return;
  }
  declareMitigated(context, draft);
}

export function handleValidation(
  context: TransitionContext,
  draft: DataStoreDraft,
  ok: boolean,
  because: string,
): void {
  const incident = draft.incident;
  if (!incident) return;
  patch(draft, { validating: null });
  const elapsedMs = context.at - incident.startedAt;
  if (ok) return mark(context, draft, { t7Validated: elapsedMs }, "validate");
  const { t5Writable, t6Routed } = incident.record.chronicle;
  const failingMs = elapsedMs - Math.max(t5Writable ?? 0, t6Routed ?? 0);
  if (failingMs < validationMs) {
    markStep(context, draft, "validate", "failed", because);
    return scheduleWakeUp(draft, incident.validateAt);
  }
  const validateAt = context.at + Math.min(revalidateMaxMs, failingMs / 4);
  patch(draft, { validateAt });
  scheduleWakeUp(draft, validateAt);
  if (wasOverdue(incident.record)) return;
  // The incident is stored, and stays open. Its request finishes, so that an operator can move the primary again.
  const { record } = incident;
  const step = { at: elapsedMs, name: overdueStep, outcome: "failed", because } as const;
  patch(draft, { record: { ...record, steps: [...record.steps, step] }, dirty: true });
  note(
    context,
    "warning",
    record.dataStore,
    `${record.to} is primary, but the recovery is not validated: ${because}`,
  );
  finishRequest(context, draft, incident);
  patch(draft, { request: "" });
}

const overdueStep = "recovery checks";
const wasOverdue = ({ steps }: IncidentRecord) => steps.some(({ name }) => name === overdueStep);

function finishRequest(context: TransitionContext, draft: DataStoreDraft, incident: OpenIncident): void {
  const request = context.state.requests[incident.request];
  const { to: holder, epoch, because } = incident.record;
  if (request)
    completeRequest(context, draft, request.record, request.revision, { holder, epoch, because }, true);
}

export function handleIncidentOutcome(
  context: TransitionContext,
  draft: DataStoreDraft,
  outcome: WriteOutcome,
): void {
  const incident = draft.incident;
  if (!incident) return;
  patch(draft, {
    pending: null,
    ...(outcome.kind === "succeeded"
      ? { revision: outcome.revision }
      : { dirty: outcome.kind === "unknown" }),
  });
  // An earlier write of the unvalidated incident succeeded without a response, and must be replaced.
  if (outcome.kind === "conflict" && outcome.revision !== undefined && wasOverdue(incident.record))
    patch(draft, { revision: outcome.revision, dirty: true });
  if (outcome.kind !== "succeeded") scheduleWakeUp(draft, context.at + context.state.timing.retryMs);
}

function declareMitigated(context: TransitionContext, draft: DataStoreDraft): void {
  const incident = draft.incident;
  if (!incident) return;
  mark(context, draft, { t8Mitigated: context.at - incident.startedAt }, "declare");
  patch(draft, { record: { ...draft.incident!.record, status: "declared" } });
  const { record } = draft.incident!;
  note(
    context,
    "info",
    record.dataStore,
    `${record.kind === "failover" && record.from === record.to ? "restart" : record.kind} declared: ${record.to} is primary in epoch ${record.epoch}, writable after ${Math.round(record.chronicle.t5Writable ?? 0)} ms, validated after ${Math.round(record.chronicle.t7Validated ?? 0)} ms`,
  );
  finishRequest(context, draft, incident);
  write(context, draft);
}

/** Whether writes can be acknowledged: enough standbys stream, and confirm. */
function isWritable(draft: DataStoreDraft): boolean {
  const { local, holderState } = draft;
  const { inspection } = local;
  if (!holderState || holderState.frozen || inspection?.state !== "primary") return false;
  const confirming = holderState.configured.standbys.filter((standby) =>
    inspection.replicas.some(
      ({ member, streaming, isMute: hasConfirmedNothing }) =>
        member === standby.member && streaming && !hasConfirmedNothing,
    ),
  );
  return confirming.length >= holderState.configured.acknowledgements;
}

/** Whether the data planes of every live agent use a table with this epoch. */
function isRouted(context: TransitionContext, draft: DataStoreDraft): boolean {
  const table = context.state.routing.signed?.table;
  const route = table?.stores[draft.dataStore.name];
  if (!table || route?.epoch !== draft.holderState?.epoch || route?.changing) return false;
  // After an early claim, the old primary's agent would count as alive for another six seconds.
  const { holderState, previousLease, dataStore } = draft;
  const host = hostOfMember(dataStore, holderState?.formerPrimary ?? "") ?? "";
  const isLost =
    previousLease?.epoch === route?.epoch &&
    (context.state.agents[host]?.seenAt ?? 0) < (holderState?.since ?? 0);
  return isAppliedByAll(context, table.generation, isLost ? [host] : []);
}

function mark(
  context: TransitionContext,
  draft: DataStoreDraft,
  marks: Partial<IncidentTimeline>,
  step: string,
): void {
  const incident = draft.incident;
  if (!incident) return;
  patch(draft, { record: { ...incident.record, chronicle: { ...incident.record.chronicle, ...marks } } });
  markStep(context, draft, step, "succeeded");
}

function write(context: TransitionContext, draft: DataStoreDraft): void {
  const incident = draft.incident;
  if (!incident) return;
  const id = nextId(context);
  patch(draft, { pending: id, dirty: false });
  context.commands.push({
    kind: "write",
    id,
    key: recordKeys.incident(incident.record.id),
    expect: incident.revision,
    record: incident.record,
    timeoutMs: context.state.timing.storeTimeoutMs,
  });
}

function patch(draft: DataStoreDraft, change: Partial<OpenIncident>): void {
  if (draft.incident) draft.incident = { ...draft.incident, ...change };
}
