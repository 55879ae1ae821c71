/**
 * A planned change of primary, run by the holder of the lease: prepare, move following state, announce, hold, drain, stop, then vacate the lease for the target.
 * If a step before the stop fails, the holder undoes the change. After the stop it can only go forward (SAGA-3).
 *
 * A target that misses the end of the WAL cannot take over. So it must flush a new record before writes are held, and again if the
 * drain does not finish.
 */

import { nextSagaStep, type SagaEntry, type SagaStep } from "../act/saga.ts";
import type { SwitchoverDecision } from "../decide/switchover.ts";
import { stopsWrites } from "../decide/voluntary-move.ts";
import { movedState } from "../model/database/following-state.ts";
import { describeBacklog, isDelayed } from "../model/database/time-to-serve.ts";
import { hostOfMember } from "../model/hosts.ts";
import { describeNames } from "../model/primitives/describe.ts";
import type { LeaseRecord, RequestRecord } from "../model/record.ts";
import { isInScope } from "../model/scope.ts";
import type { NextPrimary } from "../model/session.ts";
import { regionOf } from "../model/topology.ts";
import {
  type DataStoreDraft,
  giveUpLease,
  isAlive,
  isGivingUpLease,
  nextId,
  note,
  patchHolderState,
  runOp,
  scheduleWakeUp,
  type TransitionContext,
} from "./context.ts";
import { regionsInMaintenance } from "./drains.ts";
import type { MemberOutcome } from "./event.ts";
import { dueFailback } from "./failback.ts";
import { awaitsCheckpoint, isPreparing, sendGateMode } from "./fencing.ts";
import { writeLease } from "./lease-write.ts";
import { finishCancelled } from "./moves/cancellation.ts";
import { countSwitchover, movesToRecord } from "./moves/history.ts";
import { dueSwitchover } from "./moves/moves.ts";
import { awaitReadiness, awaitsTargetReport, evaluateSwitchover, wantedRegion } from "./planned-change.ts";
import { reportOf } from "./reports.ts";
import { refuseStaleApprovals, writeRequest } from "./requests.ts";
import { advanceRestart, recordRestartOutcome } from "./restart.ts";
import { completeCommittedRestores, isRestored, stagedRestoreRequest } from "./restore.ts";
import { isAppliedByAll } from "./routing.ts";
import {
  awaitSessions,
  defersToWork,
  isBetweenChecks,
  recordInterrupted,
  sessionCheck,
} from "./session-wait.ts";
import type { PlannedChange } from "./state.ts";

const steps: readonly SagaStep[] = [
  { name: "prepare", undoable: false },
  // The host undoes this step by itself when the change ends.
  { name: "state", undoable: false },
  { name: "announce", undoable: true },
  { name: "hold", undoable: false },
  { name: "drain", undoable: true },
  { name: "stop", undoable: false, pointOfNoReturn: true },
];

const stepsWithoutState = steps.filter(({ name }) => name !== "state");

export function advanceChange(context: TransitionContext, draft: DataStoreDraft, record: LeaseRecord): void {
  const { holderState } = draft;
  if (!holderState || isGivingUpLease(holderState) || holderState.frozen === "lease") return;
  if (!holderState.change) return startNextChange(context, draft, record);

  if (awaitsCheckpoint(holderState.change))
    draft.waitReason = holderState.change.sessionWait
      ? `the planned change waits for SQL sessions: ${holderState.change.sessionWait.sessions}`
      : `${draft.member} writes its dirty buffers ${holderState.change.inPlace ? "" : `and lets ${holderState.change.to} warm its cache `}before it stops, and serves clients meanwhile`;
  const next = nextSagaStep(
    holderState.change.movesState ? steps : stepsWithoutState,
    holderState.change.log,
  );
  switch (next.kind) {
    case "run":
      return runStep(context, draft, record, next.step);
    case "undo":
      return undoStep(context, draft, record, next.step);
    case "wait":
      return pollStep(context, draft, record, next.step, next.undoing);
    case "finished": {
      if (next.outcome === "succeeded") return;
      const isUndone = next.outcome === "undone";
      const { request: id, inPlace } = holderState.change;
      const request = context.state.requests[id];
      if (inPlace === "restart") {
        const kind = isUndone ? "failed" : "unknown";
        recordRestartOutcome(context, draft, id, { kind, op: "restart", because: next.because });
      } else if (request) {
        const status = isUndone ? "failed" : "unknown";
        const detail = isUndone ? `${next.because}; nothing was changed` : next.because;
        writeRequest(context, request.record, request.revision, status, detail);
        patchHolderState(draft, { cancelled: { id, status, detail } });
      }
      const changeText = inPlace ? `the ${inPlace} of ${draft.member}` : "the planned change of primary";
      note(context, "warning", draft.dataStore.name, `${changeText} was cancelled: ${next.because}`);
      patchHolderState(draft, { change: null });
      return;
    }
    default:
      return next satisfies never;
  }
}

function startNextChange(context: TransitionContext, draft: DataStoreDraft, record: LeaseRecord): void {
  const { inspection } = draft.local;
  if (inspection?.state !== "primary" || draft.write || draft.local.op) return;
  // STORAGE-5: an approval may be meant for this stall.
  if (draft.local.storage?.report.condition !== "stalled") refuseStaleApprovals(context, draft, record);
  finishCancelled(context, draft, record);
  for (const cached of Object.values(context.state.requests)) {
    const { record: request, revision } = cached;
    // A request that this agent has just created cannot be updated before it is in the store.
    if (request.dataStore !== draft.dataStore.name || revision === 0) continue;
    if (request.kind !== "switchover" && request.kind !== "failback") continue;
    const cancelled = draft.holderState?.cancelled;
    if (request.status === "running" && cancelled?.id === request.id) {
      // The result overtook the update to `running`, and conflicted with it.
      writeRequest(context, request, revision, cancelled.status, cancelled.detail);
      continue;
    }
    if (request.status === "running" && record.handover?.request === request.id)
      // The agent was killed during the change. It undoes nothing, since steps may have taken effect, and starts the change again.
      return beginChange(context, draft, { request: request.id, to: record.handover.to });
    if (request.status === "running") {
      completeInheritedRequest(context, draft, request, revision, record);
      continue;
    }
    // This agent's last update of the request must be confirmed first.
    if (request.status !== "pending" || cached.pendingUpdate) continue;
    const decision = evaluateSwitchover(context, draft, record, request);
    if (decision.kind === "hand-over") return handOver(context, draft, request, revision, decision);
    if (decision.kind === "wait" && awaitReadiness(context, draft, cached, record, decision.because))
      continue;
    writeRequest(context, request, revision, "refused", decision.because);
  }
  completeCommittedRestores(context, draft, record);
  const restore = stagedRestoreRequest(context, draft);
  if (restore !== null)
    return beginChange(context, draft, { request: restore, to: record.holder, inPlace: "restore" });
  if (draft.cutover?.stopEpoch === record.epoch)
    return beginChange(context, draft, { request: draft.cutover.id, to: record.holder, inPlace: "cutover" });
  const restart = advanceRestart(context, draft, record);
  if (restart !== null)
    return beginChange(context, draft, { request: restart, to: record.holder, inPlace: "restart" });
  // The agent was killed during a change that was cancelled since. Edges would hold writes for ever.
  if (record.handover !== null) return withdrawHandover(context, draft, record);
  const due = dueSwitchover(context, draft, record) ?? dueFailback(context, draft, record);
  if (due === null) return;
  if (due.kind === "failback" && defersToWork(draft, "failback")) return;
  const request: RequestRecord = { ...due, id: `${context.state.boot}-${nextId(context)}` };
  const decision = evaluateSwitchover(context, draft, record, request);
  if (decision.kind !== "hand-over") {
    draft.waitReason = decision.because;
    return;
  }
  if (request.kind === "switchover") countSwitchover(context, draft, request.why);
  handOver(context, draft, request, 0, decision);
}

function handOver(
  context: TransitionContext,
  draft: DataStoreDraft,
  request: RequestRecord,
  revision: number,
  { to, because }: Extract<SwitchoverDecision, { kind: "hand-over" }>,
): void {
  // The holder requests a switchover itself only if its member is unhealthy.
  const isUrgent = revision === 0 && request.kind === "switchover";
  writeRequest(context, request, revision, "running", because);
  note(context, "info", draft.dataStore.name, `handing over to ${to}: ${because}`);
  const move = draft.holderState?.move;
  const isOutage = isUrgent && move !== undefined && stopsWrites(move);
  beginChange(context, draft, {
    request: request.id,
    to,
    ...(isUrgent && { isUrgent }),
    ...(isOutage && { isOutage }),
  });
}

function withdrawHandover(context: TransitionContext, draft: DataStoreDraft, record: LeaseRecord): void {
  writeLease(context, draft, "announce", { ...record, renewal: record.renewal + 1, handover: null });
}

/** Completes a request that another agent started, so that its client does not wait forever. */
function completeInheritedRequest(
  context: TransitionContext,
  draft: DataStoreDraft,
  request: RequestRecord,
  revision: number,
  record: LeaseRecord,
): void {
  // This agent made the change itself, and completes the request when it declares the incident.
  if (draft.incident?.request === request.id) return;
  completeRequest(context, draft, request, revision, record, false);
}

/**
 * Completes a request, successfully if its target is primary now. `because` is the reason in the lease. `isChange` says
 * whether the primary has changed, which is enough for a request without a target.
 */
export function completeRequest(
  context: TransitionContext,
  draft: DataStoreDraft,
  request: RequestRecord,
  revision: number,
  { holder, epoch, because }: Pick<LeaseRecord, "holder" | "epoch" | "because">,
  isChange: boolean,
): void {
  if (request.kind === "restore") {
    // RESTORE-4: another member may have taken over on the way.
    if (draft.lease && isRestored(draft.lease.record, request.id))
      writeRequest(context, request, revision, "succeeded", because);
    return;
  }
  const wanted = wantedRegion(draft, request);
  const reached =
    wanted === null
      ? isChange
      : regionOf(draft.dataStore, holder) === wanted && holder === (request.toMember ?? holder);
  const primaryText = `${holder} is primary in epoch ${epoch}`;
  const detail = reached
    ? primaryText
    : `${primaryText}, and not ${request.toMember ?? wanted ?? "another"}: ${because}`;
  // STATE-1: if the old primary fails during a planned change, the target may still take over, but by a failover.
  const failovers = draft.lease?.record.stateFailovers ?? {};
  const unsynced = Object.keys(failovers).filter((name) => failovers[name] === epoch);
  const isPlanned = request.kind === "switchover" || request.kind === "failback";
  const hasLostState = isPlanned && unsynced.length > 0;
  const status = reached && (!hasLostState || request.acceptsStateLoss) ? "succeeded" : "failed";
  const loss = hasLostState ? `; the last writes of ${describeNames(unsynced)} may have been lost` : "";
  writeRequest(context, request, revision, status, `${detail}${loss}`);
}

function beginChange(
  context: TransitionContext,
  draft: DataStoreDraft,
  change: Pick<PlannedChange, "request" | "to" | "inPlace" | "isUrgent" | "isOutage">,
): void {
  const movesState = !change.inPlace && 0 < movedState(draft.dataStore).length;
  patchHolderState(draft, { change: { ...change, ...(movesState && { movesState }), log: [] } });
  scheduleWakeUp(draft, context.at);
}

function runStep(context: TransitionContext, draft: DataStoreDraft, record: LeaseRecord, step: string): void {
  const change = draft.holderState?.change;
  if (!change || draft.local.fencingOp) return;
  // SAGA-2: a step whose outcome is unknown may have taken effect.
  const isFirst = step !== "prepare" && change.log.every((entry) => entry.step !== step);
  // CANCEL-1. The preparation repeats in short operations, and changes nothing.
  const mayStop = isFirst || (step === "prepare" && !draft.local.op && record.handover === null);
  const unavailableReason =
    (mayStop && whyUnwanted(context, draft, change)) ||
    (isFirst ? whyTargetUnavailable(context, draft, change) : "");
  if (unavailableReason !== "") {
    logStep(context, draft, step, "failed", unavailableReason);
    return scheduleWakeUp(draft, context.at);
  }
  const { timing } = context.state;
  switch (step) {
    case "prepare":
      if (draft.local.op || isBetweenChecks(context, draft, change)) return;
      logStep(context, draft, step, "started");
      // A change that resumes after an agent crash is already announced. Edges hold writes, and logins at the next primary would prolong
      // that.
      return runOp(
        context,
        draft,
        {
          kind: "prepare-stop",
          ...(change.isOutage && { skipsCheckpoint: true }),
          ...(change.movesState && { keepsServices: true }),
          ...(record.handover === null && {
            ...nextPrimaryOf(draft, change),
            ...sessionCheck(context, draft, change),
          }),
        },
        30_000,
      );
    case "state":
      return logStep(context, draft, step, "started");
    case "announce":
      if (draft.write || (isFirst && awaitsTargetReport(context, draft, change))) return;
      logStep(context, draft, step, "started");
      return writeLease(context, draft, "announce", {
        ...record,
        ...movesToRecord(context, draft, record),
        renewal: record.renewal + 1,
        handover: {
          to: change.to,
          request: change.request,
          ...(change.movesState && { syncedState: draft.stateReport?.sync?.synced }),
        },
      });
    case "hold":
      logStep(context, draft, step, "started");
      return scheduleWakeUp(draft, context.at);
    case "drain":
      if (draft.local.op) return;
      logStep(context, draft, step, "started");
      // An urgent change may be leaving lossy links, on which a short wait for the target proves nothing.
      return runOp(
        context,
        draft,
        change.isUrgent
          ? { kind: "drain", isUrgent: true }
          : { kind: "drain", ...(!change.inPlace && { target: change.to }) },
        timing.drainWithinMs,
      );
    case "stop":
      if (draft.local.op) return;
      logStep(context, draft, step, "started");
      sendGateMode(context, draft, "closed");
      if (change.inPlace === "restart")
        return runOp(
          context,
          draft,
          { kind: "restart", as: "primary", request: change.request },
          timing.promoteWithinMs,
        );
      return runOp(context, draft, { kind: "stop-in-order" }, timing.shutdownStallMs);
  }
}

/** Returns what operators have done since the change began that forbids it, or an empty string. */
function whyUnwanted(context: TransitionContext, draft: DataStoreDraft, change: PlannedChange): string {
  const { cancelledBy } = context.state.requests[change.request]?.record ?? {};
  if (cancelledBy !== undefined && change.inPlace !== "restart") return `cancelled by ${cancelledBy}`;
  const target = change.inPlace ? undefined : draft.dataStore.members.find(({ name }) => name === change.to);
  const scope = [...regionsInMaintenance(context.state)].find((one) => target && isInScope(one, target));
  return scope === undefined ? "" : `${scope} has entered maintenance`;
}

/** Returns why the target can no longer take over, or an empty string. Other candidates and clients would wait for it in vain. */
function whyTargetUnavailable(
  context: TransitionContext,
  draft: DataStoreDraft,
  { to, inPlace, request }: PlannedChange,
): string {
  const { dataStore, cutover } = draft;
  const { inspection } = draft.local;
  if (inPlace === "cutover" && cutover?.id !== request) return "the upgrade was cancelled";
  // If the primary refuses the agent's connection, its list of streaming standbys is unknown.
  if (inPlace || !inspection?.waitsFor) return "";
  const host = hostOfMember(dataStore, to);
  if (host !== undefined && !isAlive(context, host)) return `the agent of ${host} is silent`;
  const report = reportOf(context, host ?? "", to);
  if (isDelayed(report)) return `${to} has fallen behind, and must replay ${describeBacklog(report)}`;
  const streams = inspection.replicas.some(({ member, streaming }) => member === to && streaming);
  return streams ? "" : `${to} does not stream any more`;
}

function nextPrimaryOf(
  { dataStore }: DataStoreDraft,
  { to, inPlace }: PlannedChange,
): { next?: NextPrimary } {
  const member = dataStore.members.find(({ name }) => name === to);
  if (!member || inPlace) return {};
  return { next: { member: member.name, region: member.region, gate: member.gate } };
}

/** Completes a step that has no reply: `state` when the host has reported it, and `hold` once all edges hold requests or its time is up. */
function pollStep(
  context: TransitionContext,
  draft: DataStoreDraft,
  record: LeaseRecord,
  step: string,
  undoing: boolean,
): void {
  const change = draft.holderState?.change;
  // CANCEL-1. Clients are held during this step, and the host can undo it at any point.
  const unwanted = step === "state" && change ? whyUnwanted(context, draft, change) : "";
  if (unwanted !== "") {
    logStep(context, draft, step, "failed", unwanted);
    return scheduleWakeUp(draft, context.at);
  }
  const sync = draft.stateReport?.sync;
  if (step === "state" && sync && sync.request === change?.request) {
    logStep(context, draft, step, sync.problem ? "failed" : "succeeded", sync.problem);
    return scheduleWakeUp(draft, context.at);
  }
  if (!change || undoing || step !== "hold") return;
  const startedAt = change.log.findLast((entry) => entry.step === step)?.at ?? context.at;
  const table = context.state.routing.signed?.table;
  const announced = table?.stores[draft.dataStore.name];
  const areEdgesHolding =
    announced?.changing === true &&
    announced.epoch === record.epoch &&
    isAppliedByAll(context, table?.generation ?? 0);
  const until = startedAt + context.state.timing.holdWithinMs;
  // An unresponsive edge does not block the change. At worst it fails a request that is not idempotent.
  if (!areEdgesHolding && context.at < until) return scheduleWakeUp(draft, until);
  logStep(
    context,
    draft,
    "hold",
    "succeeded",
    areEdgesHolding ? "all edges hold requests" : "not all edges answered in time",
  );
  scheduleWakeUp(draft, context.at);
}

function undoStep(
  context: TransitionContext,
  draft: DataStoreDraft,
  record: LeaseRecord,
  step: string,
): void {
  switch (step) {
    case "drain":
      logStep(context, draft, step, "undo-started");
      sendGateMode(context, draft, "open");
      logStep(context, draft, step, "undo-succeeded");
      return scheduleWakeUp(draft, context.at);
    case "announce":
      if (draft.write) return;
      logStep(context, draft, step, "undo-started");
      return withdrawHandover(context, draft, record);
  }
}

/** A long checkpoint and busy `sessions` are awaited in short operations, so that the commit quorum can change in between. */
export function repeatPreparation(
  context: TransitionContext,
  draft: DataStoreDraft,
  sessions?: string,
): void {
  const change = draft.holderState?.change;
  if (!change || !isPreparing(change)) return;
  patchHolderState(draft, { change: { ...change, log: [] } });
  logStep(context, draft, "prepare", "unknown");
  if (sessions !== undefined) awaitSessions(context, draft, sessions);
  scheduleWakeUp(draft, context.at);
}

/** Records the reply of an operation or a write as the result of its step. */
export function handleStepOutcome(
  context: TransitionContext,
  draft: DataStoreDraft,
  step: "prepare" | "announce" | "drain" | "stop",
  event: "succeeded" | "failed" | "unknown",
  because: string,
): void {
  const last = draft.holderState?.change?.log.findLast((entry) => entry.step === step);
  if (last?.event === "started") {
    // If a session does not finish in time, the change continues. The stop terminates that session, and its client does not know the outcome.
    logStep(context, draft, step, step === "drain" && event !== "succeeded" ? "succeeded" : event, because);
    if (step === "stop" && event === "succeeded") logStepDurations(context, draft);
  } else if (last?.event === "undo-started")
    logStep(context, draft, step, event === "succeeded" ? "undo-succeeded" : "undo-failed", because);
  scheduleWakeUp(draft, context.at);
}

export function handleDrainOutcome(
  context: TransitionContext,
  draft: DataStoreDraft,
  outcome: MemberOutcome,
): void {
  handleStepOutcome(
    context,
    draft,
    "drain",
    outcome.kind,
    outcome.kind === "succeeded" ? "" : outcome.because,
  );
  if (outcome.kind === "failed" && outcome.isTargetStalled)
    return logStep(context, draft, "stop", "failed", outcome.because);
  const refusal =
    outcome.kind !== "unknown" && outcome.sessions
      ? recordInterrupted(context, draft, outcome.sessions)
      : null;
  if (refusal !== null) logStep(context, draft, "stop", "failed", refusal);
}

/** Handles the result of an in-place restart. If the member may have stopped, the agent gives up the lease. */
export function handlePrimaryRestart(
  context: TransitionContext,
  draft: DataStoreDraft,
  request: string,
  outcome: MemberOutcome,
): void {
  if (outcome.kind === "failed") return handleStepOutcome(context, draft, "stop", "failed", outcome.because);
  if (outcome.kind === "unknown")
    return giveUpLease(draft, `${draft.member} did not come back from its restart: ${outcome.because}`);
  handleStepOutcome(context, draft, "stop", "succeeded", "");
  patchHolderState(draft, { change: null });
  recordRestartOutcome(context, draft, request, outcome);
}

/** Logs how long each step took, which explains the pause in writes. */
function logStepDurations(context: TransitionContext, draft: DataStoreDraft): void {
  const log = draft.holderState?.change?.log ?? [];
  const durations = log.flatMap(({ step, event, at, because }) => {
    const startEntry = log.findLast((entry) => entry.step === step && entry.event === "started");
    if (event !== "succeeded" || !startEntry) return [];
    return [`${step} ${Math.round(at - startEntry.at)} ms${because && ` (${because})`}`];
  });
  note(
    context,
    "info",
    draft.dataStore.name,
    `${draft.member} stopped for the handover: ${durations.join(", ")}`,
  );
}

function logStep(
  context: TransitionContext,
  draft: DataStoreDraft,
  step: string,
  event: SagaEntry["event"],
  because = "",
): void {
  const change = draft.holderState?.change;
  if (!change) return;
  patchHolderState(draft, {
    change: { ...change, log: [...change.log, { step, at: context.at, event, because }] },
  });
}
