/**
 * Runs a rolling restart. Each standby is restarted by its own agent. The primary comes last, through a switchover, or in
 * place if its settings require that (RESTART-2).
 *
 * The primary's agent writes the next member into the request, and that member's agent records when it is done. After a
 * failover the next holder continues from the request. Restarting a member twice is harmless.
 */

import { decideRestart, describeMember, describeSkipped, membersToRestart } from "../decide/restart.ts";
import { isUpdateRestart } from "../model/package-update.ts";
import type { LeaseRecord, MemberRestart, RequestRecord, RestartProgress } from "../model/record.ts";
import type { SpanMs } from "../model/time.ts";
import { type DataStoreDraft, note, scheduleWakeUp, type TransitionContext } from "./context.ts";
import type { MemberOutcome } from "./event.ts";
import { evaluateSwitchover } from "./planned-change.ts";
import { isSpare } from "./replication-quorum.ts";
import { confirmedReports, lastHeartbeatAt } from "./reports.ts";
import { createRequest, writeRequest } from "./requests.ts";
import {
  assignMemberRestart,
  cancelMemberRestart,
  fail,
  finishMemberRestart,
  refuseOthers,
  restartOf,
  stepSince,
  waitFor,
} from "./restart-request.ts";
import { defersToWork } from "./session-wait.ts";
import type { ObservedRequest } from "./state.ts";

/**
 * Enough for a standby to raise its settings or follow a new primary. A request does not wait for a reseed, because the
 * restart would then begin unattended hours later.
 */
const beginWithinMs: SpanMs = 60_000;

/** Advances a restart as the holder. If the primary must restart in place, returns the id of the request, and the caller begins. */
export function advanceRestart(
  context: TransitionContext,
  draft: DataStoreDraft,
  lease: LeaseRecord,
): string | null {
  const cached = restartOf(context, draft);
  if (!cached) return null;
  // The last primary failed during its in-place restart. Closing that incident must not complete the request (RESTART-3).
  if (draft.incident?.request === cached.record.id) draft.incident = { ...draft.incident, request: "" };
  // An update of the request is still in flight.
  if (cached.pendingUpdate) return null;
  const { record: request } = cached;
  const progress = request.restart ?? null;
  if (request.status === "pending" || progress === null) {
    begin(context, draft, cached, lease);
    return null;
  }
  refuseOthers(context, draft, request.id);
  const { turn: current } = progress;
  if (current === null) continueRestart(context, draft, cached, lease, progress);
  // An update would overwrite a value that only a newer version understands (FORMAT-2).
  else if (current.how === "unknown")
    draft.waitReason = `the rolling restart waits: the restart of ${current.member} is in a step that only a newer version knows; upgrade this agent`;
  else if (current.member !== lease.holder) awaitReturn(context, draft, cached, lease, progress, current);
  // The member was to restart as a standby, but is the primary now, so it comes last.
  else if (current.how === "start")
    cancelMemberRestart(context, cached, progress, `${current.member} is the primary now`);
  // The member was killed during its restart and is primary again, so another restart would only pause writes.
  else if (request.ifEpoch !== 0 && request.ifEpoch < lease.epoch)
    finishMemberRestart(context, cached, progress, current.member);
  else if (isUpdateRestart(request) && defersToWork(draft, "restart after a package update")) return null;
  else if (current.how === "in-place") return request.id;
  else handOver(context, draft, cached, lease, progress);
  return null;
}

/** Returns the ID of the request if the local standby must restart now, or null. */
export function dueStandbyRestart(context: TransitionContext, draft: DataStoreDraft): string | null {
  const cached = restartOf(context, draft);
  const current = cached?.record.restart?.turn;
  const isLocalMember = cached?.record.status === "running" && current?.member === draft.member;
  return isLocalMember && !cached.pendingUpdate && current?.how === "start" ? cached.record.id : null;
}

/** Records the outcome of the local member's restart. */
export function recordRestartOutcome(
  context: TransitionContext,
  draft: DataStoreDraft,
  id: string,
  outcome: MemberOutcome,
): void {
  const cached = context.state.requests[id];
  const progress = cached?.record.restart;
  // Meanwhile the request may have finished, or moved on to another member.
  if (!draft.member || cached?.record.status !== "running" || progress?.turn?.member !== draft.member) return;
  if (outcome.kind === "succeeded") return finishMemberRestart(context, cached, progress, draft.member);
  // The primary was lost meanwhile. The next holder continues the request (RESTART-3).
  if (
    draft.holderState === null &&
    (draft.leaseEndedAt !== null || draft.lease?.record.phase !== "committed")
  )
    return;
  fail(
    context,
    cached,
    `the restart of ${draft.member} ${outcome.kind === "failed" ? "failed" : "has an unknown outcome"}: ${outcome.because}`,
  );
}

function begin(
  context: TransitionContext,
  draft: DataStoreDraft,
  cached: ObservedRequest,
  lease: LeaseRecord,
): void {
  const { record: request, revision } = cached;
  const { dataStore } = draft;
  const refuse = (because: string) => writeRequest(context, request, revision, "refused", because);
  if (request.ifEpoch !== 0 && request.ifEpoch !== lease.epoch)
    return refuse(`requested for epoch ${request.ifEpoch}, but ${dataStore.name} is at epoch ${lease.epoch}`);
  const reports = confirmedReports(context, draft);
  const isAfterUpdate = isUpdateRestart(request);
  const decision = decideRestart({
    isAfterUpdate,
    dataStore,
    lease,
    reports,
    progress: null,
    canHandOver: canHandOver(context, draft, request, lease),
  });
  if (decision.kind === "refuse") return refuse(`${decision.because}; bring it back first`);
  if (decision.kind === "wait") {
    if (waitFor(context, draft, cached, decision.because, beginWithinMs)) return;
    return refuse(`${decision.because}; try again when "holdfast status" no longer shows this problem`);
  }
  if (decision.kind === "finished")
    return refuse(isAfterUpdate ? "no member needs a restart" : "no member runs");
  const members = membersToRestart({ dataStore, reports, isAfterUpdate });
  assignMemberRestart(context, cached, { members, done: [], turn: null }, decision.next, lease);
  note(
    context,
    "info",
    dataStore.name,
    `${members.join(", ")} ${members.length === 1 ? "restarts" : "restart one after the other"}, requested by ${request.by}: ${request.why || "no reason given"}`,
  );
}

function continueRestart(
  context: TransitionContext,
  draft: DataStoreDraft,
  cached: ObservedRequest,
  lease: LeaseRecord,
  progress: RestartProgress,
): void {
  const facts = {
    dataStore: draft.dataStore,
    lease,
    reports: confirmedReports(context, draft),
    progress,
    spareStandbys: draft.dataStore.members
      .filter((one) => isSpare(context, draft, one))
      .map(({ name }) => name),
    canHandOver: canHandOver(context, draft, cached.record, lease),
    isAfterUpdate: isUpdateRestart(cached.record),
    isWarmedUp: isWarmedUp(context, draft, cached),
  };
  const decision = decideRestart(facts);
  if (decision.kind === "restart") {
    if (decision.next.how === "hand-over" && !facts.isWarmedUp) return;
    return assignMemberRestart(context, cached, progress, decision.next, lease);
  }
  if (decision.kind === "wait" || decision.kind === "refuse")
    return waitOrFail(context, draft, cached, decision.because);
  const { done } = progress;
  const skipped = facts.isAfterUpdate ? "" : describeSkipped(facts, done);
  const restarted = `${done.join(", ")} ${done.length === 1 ? "has" : "have"} restarted`;
  const detail = `${restarted}; ${lease.holder} is the primary of epoch ${lease.epoch}${skipped && `; ${skipped}`}`;
  writeRequest(context, cached.record, cached.revision, "succeeded", detail);
  note(context, skipped === "" ? "info" : "warning", draft.dataStore.name, detail);
}

/**
 * Whether the last restarted standby has warmed up. With cold caches a switchover takes up to 2.3 times as long; after 5 s it
 * takes the usual time.
 */
function isWarmedUp(context: TransitionContext, draft: DataStoreDraft, cached: ObservedRequest): boolean {
  const at = stepSince(context, draft, cached) + context.state.timing.settledAfterMs;
  if (context.at < at) scheduleWakeUp(draft, at);
  return at <= context.at;
}

/** Waits for the standby that restarts now, or for the old primary, which comes back as a standby. */
function awaitReturn(
  context: TransitionContext,
  draft: DataStoreDraft,
  cached: ObservedRequest,
  lease: LeaseRecord,
  progress: RestartProgress,
  { member, how }: MemberRestart,
): void {
  const report = confirmedReports(context, draft).get(member);
  const isStreaming = report?.state === "standby" && report.streaming && report.epoch === lease.epoch;
  if (isStreaming && how !== "start") return finishMemberRestart(context, cached, progress, member);
  // RESTART-4: the member was unreachable before its restart began.
  if (report === undefined && lastHeartbeatAt(context, draft, member) <= stepSince(context, draft, cached))
    return cancelMemberRestart(context, cached, progress, `${member} is ${describeMember(report)}`);
  const because = `${member} has not come back from its restart: it is ${describeMember(report)}`;
  waitOrFail(context, draft, cached, because);
}

/** Creates a separate request for the handover, so that it is carried out and recorded like any planned change. */
function handOver(
  context: TransitionContext,
  draft: DataStoreDraft,
  cached: ObservedRequest,
  lease: LeaseRecord,
  progress: RestartProgress,
): void {
  const { record: request } = cached;
  // A handover of an earlier epoch says nothing about this one.
  const id = `${request.id}-hand-over-${lease.epoch}`;
  const change = context.state.requests[id]?.record;
  if (change === undefined)
    return createRequest(context, {
      schema: 1,
      id,
      kind: "switchover",
      dataStore: request.dataStore,
      toRegion: null,
      ifEpoch: lease.epoch,
      by: request.by,
      why: `so that ${lease.holder} can restart`,
      at: context.wall,
      status: "pending",
      detail: "",
    });
  if (change.status === "pending" || change.status === "running") return;
  if (change.status === "succeeded") return finishMemberRestart(context, cached, progress, lease.holder);
  fail(context, cached, `${lease.holder} could not hand over: ${change.detail}`);
  note(
    context,
    "warning",
    draft.dataStore.name,
    `${lease.holder} has not restarted, and keeps its old settings`,
  );
}

function canHandOver(
  context: TransitionContext,
  draft: DataStoreDraft,
  request: RequestRecord,
  lease: LeaseRecord,
): boolean {
  return (
    evaluateSwitchover(context, draft, lease, { ...request, toRegion: null, ifEpoch: 0 }).kind === "hand-over"
  );
}

/** Waits for a member to return, and fails the request on timeout. */
function waitOrFail(
  context: TransitionContext,
  draft: DataStoreDraft,
  cached: ObservedRequest,
  because: string,
): void {
  if (!waitFor(context, draft, cached, because, context.state.timing.restartWithinMs))
    fail(context, cached, because);
}
