/** Updates the state with the results of inspections of the local member, and of operations on it. */

import { storagePolicyOf } from "../model/database/storage.ts";
import { isDelayed } from "../model/database/time-to-serve.ts";
import { hostOf } from "../model/hosts.ts";
import { type MemberInspection, sealRevisionOf } from "../model/inspection.ts";
import { membersAndWalCopy } from "../model/topology.ts";
import { observeReplay } from "../observe/replay.ts";
import { observeStorage } from "../observe/storage.ts";
import type { MemberOp } from "./command.ts";
import {
  type DataStoreDraft,
  giveUpLease,
  isAlive,
  isGivingUpLease,
  note,
  patchHolderState,
  patchLocal,
  requestHeartbeat,
  type TransitionContext,
} from "./context.ts";
import type { MemberOutcome } from "./event.ts";
import { isUrgentChange } from "./heartbeat.ts";
import { describeHandover, markStep } from "./incident.ts";
import { logLowDiskSpace } from "./moves/disk-space.ts";
import { localTimeToServe } from "./progress/progress.ts";
import { notifyPeers, reportOf } from "./reports.ts";
import { completeReseed } from "./reseed.ts";
import { recordRestartOutcome } from "./restart.ts";
import { failRestore } from "./restore.ts";
import { invalidateRouting } from "./routing.ts";
import type { LocalMemberState } from "./state.ts";
import {
  handleDrainOutcome,
  handlePrimaryRestart,
  handleStepOutcome,
  repeatPreparation,
} from "./switchover.ts";

export function handleInspection(
  context: TransitionContext,
  draft: DataStoreDraft,
  latest: MemberInspection,
  startedAt: number,
): void {
  const { local } = draft;
  const previous = local.inspection;
  if (startedAt < local.changedAt || startedAt < local.inspectionStartedAt) return;
  if (isUrgentChange(previous, latest)) requestHeartbeat(context);
  if (latest.areCommitsStalled !== previous?.areCommitsStalled) invalidateRouting(context);
  if (latest.damaged && !previous?.damaged)
    note(
      context,
      "alarm",
      draft.dataStore.name,
      `the data of ${draft.member} is damaged: pages failed their checksum`,
    );
  const blockedBy = latest.replay?.heldBy ?? "";
  if (blockedBy !== "" && blockedBy !== previous?.replay?.heldBy)
    note(context, "warning", draft.dataStore.name, `replay of ${draft.member} is blocked by ${blockedBy}`);
  if (latest.outdated && haveSamePasswords(context, draft, latest.passwords) && draft.member)
    context.commands.push({ kind: "renew-passwords", member: draft.member });
  logLowDiskSpace(context, draft, latest);
  const storage = observeStorage(local.storage, latest, startedAt, storagePolicyOf(context.state.topology));
  patchLocal(draft, {
    inspection: latest,
    inspectionStartedAt: startedAt,
    storage,
    lastResponsive: lastResponsiveOf(local, latest, startedAt),
    uninspectedBytes: 0,
    replayRate: observeReplay(local.replayRate, latest, startedAt),
  });
  // During a change of primary, other agents decide by this whether to wait for the member.
  const isChanging = draft.leaseEndedAt !== null || draft.lease?.record.handover;
  const isDelayedIn = (state: LocalMemberState) => isDelayed({ timeToServe: localTimeToServe(state) });
  if (isChanging && isDelayedIn(local) !== isDelayedIn(draft.local)) requestHeartbeat(context);
}

function lastResponsiveOf(
  { inspection, lastResponsive }: LocalMemberState,
  latest: MemberInspection,
  startedAt: number,
): LocalMemberState["lastResponsive"] {
  if (latest.state !== "hung") return undefined;
  return inspection?.state === "primary" ? { inspection, since: startedAt } : lastResponsive;
}

/**
 * Whether all agents have the same passwords. Operators change the files region by region, and a member with the old password
 * must be able to stream and be promoted until it has the new one.
 */
function haveSamePasswords(context: TransitionContext, draft: DataStoreDraft, passwords?: string): boolean {
  const { dataStore, member, lease, holderState } = draft;
  if (!holderState || isGivingUpLease(holderState) || lease?.record.phase !== "committed") return false;
  return membersAndWalCopy(dataStore).every(({ name, ...location }) => {
    const reported = reportOf(context, hostOf(location), name)?.passwords;
    // A lost witness may be the reason for the change. A WAL copy that could not be opened has no report.
    const isExempt =
      name === dataStore.walCopy?.name && (reported === undefined || !isAlive(context, hostOf(location)));
    return name === member || reported === passwords || isExempt;
  });
}

/** Quicker operations do not count as progress, because a member that keeps crashing could repeat them for ever. */
const longOperationMs = 1000;

export function handleMemberOutcome(
  context: TransitionContext,
  draft: DataStoreDraft,
  id: number,
  outcome: MemberOutcome,
): void {
  const { local } = draft;
  const slot = (["op", "fencingOp"] as const).find((name) => local[name]?.id === id);
  if (!slot) return;
  const running = local[slot];
  const { timing } = context.state;
  const ok = outcome.kind === "succeeded";
  if (slot === "fencingOp")
    patchLocal(draft, {
      fencingOp: null,
      changedAt: context.at,
      // A running operation may start the member again. The agent then kills it again, after a pause.
      fencingRetryAt: ok && !local.op ? context.at : context.at + timing.fencingRetryMs,
    });
  else {
    const failures = ok ? 0 : local.failures + 1;
    const pauseMs = ok ? 0 : Math.min(timing.retryMaxMs, timing.retryMs * 2 ** Math.min(failures - 1, 10));
    patchLocal(draft, { op: null, changedAt: context.at, failures, retryAt: context.at + pauseMs });
  }
  if (!running) return;
  if (ok && running.startedAt + longOperationMs < context.at)
    patchHolderState(draft, { workedAt: context.at });
  const because = outcome.kind === "succeeded" ? (outcome.detail ?? "") : outcome.because;
  markStep(context, draft, running.op.kind, outcome.kind, because);
  // A failed `follow` is the normal way for a standby to detect divergence, for example after an in-place restore.
  const problem =
    running.op.kind === "follow" && outcome.kind === "failed" && outcome.mustRejoin
      ? `${draft.member} cannot stream from the primary at its WAL position, so it is rejoining`
      : `${running.op.kind} of ${draft.member} failed: ${because}`;
  patchLocal(draft, { problem: ok ? "" : problem });
  if (ok || running.op.kind === "start-sealed") patchLocal(draft, { hasStartFailed: !ok });
  if (!ok) {
    context.commands.push({
      kind: "note",
      level: "warning",
      subject: draft.dataStore.name,
      text: `${running.op.kind} of ${draft.member} ${outcome.kind === "unknown" ? "has an unknown outcome" : "failed"}: ${because}`,
    });
  }
  applyOperation(context, draft, running.op, outcome, because);
}

function applyOperation(
  context: TransitionContext,
  draft: DataStoreDraft,
  op: MemberOp,
  outcome: MemberOutcome,
  because: string,
): void {
  const ok = outcome.kind === "succeeded";
  const patchInspection = (patch: Partial<MemberInspection>) => {
    const previous = draft.local.inspection;
    if (!previous) return;
    const inspection = { ...previous, ...patch };
    if (isUrgentChange(previous, inspection)) requestHeartbeat(context);
    patchLocal(draft, { inspection });
  };
  switch (op.kind) {
    case "end":
      if (!ok) return;
      patchInspection({ state: "stopped", streaming: false, replicas: [], waitsFor: null });
      // LEASE-4. A kill that was ordered under an earlier lease does not prove that the member is stopped now.
      if (isGivingUpLease(draft.holderState))
        patchHolderState(draft, { isMemberStopped: true, nextRenewAt: context.at });
      return;
    case "switch-data":
      // After a failure, only an inspection can determine which data the member has.
      return patchInspection({
        ...(ok ? { state: "stopped", incarnation: op.to } : { state: "unknown", incarnation: null }),
        position: 0,
        epoch: 0,
        sealedBasis: 0,
        sealedPosition: 0,
        streaming: false,
      });
    case "take-wal":
      if (!ok || outcome.position === undefined) return;
      // `sealedPosition` stays, because fetched WAL is not this member's own evidence.
      patchInspection({ position: outcome.position });
      if (outcome.position < op.position && !outcome.isComplete) return;
      return patchLocal(draft, {
        fetchedWal: { basis: op.basis, from: op.from, position: Math.max(op.position, outcome.position) },
      });
    case "replay-archive":
      if (ok && outcome.position !== undefined) patchInspection({ position: outcome.position });
      if (ok && because === "") return;
      return patchLocal(draft, {
        archiveReplay: { basis: op.basis, summary: ok ? because : `the archive was skipped: ${because}` },
      });
    case "seal":
    case "start-sealed": {
      const before = draft.local.inspection;
      // A second seal keeps the WAL that was fetched after the first (PROOF-8).
      const isRepeated = op.kind === "seal" && before !== null && sealRevisionOf(before) !== 0;
      const position = ok ? Math.max(outcome.position ?? 0, isRepeated ? before.position : 0) : 0;
      if (ok && op.kind === "seal")
        patchLocal(draft, { uninspectedBytes: position - (before?.position ?? 0) });
      if (ok && outcome.position !== undefined)
        patchInspection({
          state: "standby",
          sealedBasis: op.basis,
          sealedPosition: outcome.position,
          position,
          streaming: false,
          epoch: 0,
          ...(op.kind === "start-sealed" && { backlog: undefined, replay: undefined }),
        });
      if (ok) notifyPeers(context, draft);
      return;
    }
    case "follow":
      if (ok) return patchInspection({ epoch: op.upstream.epoch, sealedBasis: 0, sealedPosition: 0 });
      if (outcome.kind === "failed" && outcome.mustRejoin)
        patchLocal(draft, { mustRejoin: true, retryAt: context.at });
      return;
    case "rejoin":
      if (ok)
        patchInspection({
          state: "standby",
          epoch: op.upstream.epoch,
          sealedBasis: 0,
          sealedPosition: 0,
          streaming: true,
          ...(outcome.incarnation ? { incarnation: outcome.incarnation } : {}),
        });
      if (op.reseed !== undefined) completeReseed(context, draft, op.reseed, outcome);
      return;
    case "initialize":
    case "promote":
      // If the restored data does not start, the holder abandons its claim (RESTORE-4).
      if (!ok && op.kind === "initialize" && op.restores) {
        if (outcome.kind === "failed") failRestore(context, draft, because);
        giveUpLease(draft, because);
      }
      if (ok && outcome.position !== undefined && outcome.incarnation !== undefined) {
        patchInspection({
          state: "primary",
          epoch: op.epoch,
          floor: op.epoch,
          publication: 0,
          incarnation: outcome.incarnation,
          position: outcome.position,
          timeline: outcome.timeline ?? 1,
          sealedBasis: 0,
          replicas: [],
          frozen: false,
          backlog: undefined,
          adoptable: undefined,
          restored: undefined,
          follows: undefined,
        });
        if (op.kind === "initialize" && op.adopts) return patchHolderState(draft, { adopted: true });
        return patchHolderState(draft, {
          promoted: {
            position: outcome.position,
            incarnation: outcome.incarnation,
            ...(outcome.fork && { fork: outcome.fork }),
          },
        });
      }
      return;
    case "set-quorum":
      if (ok) return patchHolderState(draft, { configuredAt: context.at });
      // Either the old or the new set is in force. The published set is weaker than both (QUORUM-2), so assume only that one.
      return patchHolderState(draft, {
        configured: draft.lease?.record.durable ?? { acknowledgements: 0, standbys: [] },
        configuredAt: context.at,
      });
    case "freeze":
      patchInspection({ frozen: ok });
      if (ok && draft.holderState?.frozen === "rpo") invalidateRouting(context);
      return patchHolderState(draft, ok ? { frozenAt: context.at } : { frozen: "" });
    case "thaw":
      return patchInspection({ frozen: !ok });
    case "prepare-stop":
      if (ok && (outcome.isPartial || outcome.sessions))
        return repeatPreparation(context, draft, outcome.sessions);
      return handleStepOutcome(context, draft, "prepare", outcome.kind, because);
    case "drain":
      return handleDrainOutcome(context, draft, outcome);
    case "restart":
      if (op.as === "standby") {
        // The next inspection shows whether it streams again.
        if (ok) patchInspection({ state: "standby", streaming: false });
        return recordRestartOutcome(context, draft, op.request, outcome);
      }
      if (ok) patchInspection({ state: "primary", replicas: [] });
      return handlePrimaryRestart(context, draft, op.request, outcome);
    case "stop-in-order":
      if (ok && outcome.position !== undefined) {
        patchInspection({ state: "stopped", position: outcome.position, streaming: false, replicas: [] });
        handleStepOutcome(context, draft, "stop", "succeeded", "");
        // The member starts again only after its successor is up, since a start costs CPU and disk at the worst moment.
        patchLocal(draft, { retryAt: context.at + context.state.topology.profile.leaseMs });
        return patchHolderState(draft, {
          giveUpReason: describeHandover(draft.holderState?.change ?? null, context.at),
          isMemberStopped: true,
          finalPosition: outcome.position,
          nextRenewAt: context.at,
        });
      }
      return giveUpLease(draft, `${draft.member} did not shut down cleanly: ${because}`);
    default:
      return op satisfies never;
  }
}
