/**
 * Replaces a primary whose storage is stalled or slow, as `decide/storage.ts` decides.
 *
 * STORAGE-6. The holder of a stalled primary first records the move in the lease. That shows that the control store works, and passes the
 *     reason and the limits on to the next holder. Then it gives the lease up as after a crash (HOLDER-2). Processes that wait for a disk
 *     cannot be killed, so the lease usually expires instead of becoming vacant, and the closed gate is the fence.
 * STORAGE-7. A frozen volume may block the agent's queries too. While a sync is outstanding, such a primary does not count as hung: its lease
 *     is renewed, and these rules decide. That needs standbys that report their storage.
 */

import { decideStorage } from "../../decide/storage.ts";
import type { MoveDecision } from "../../decide/voluntary-move.ts";
import type { StorageMove } from "../../model/database/storage.ts";
import type { LeaseRecord } from "../../model/record.ts";
import type { SpanMs } from "../../model/time.ts";
import {
  type DataStoreDraft,
  isGivingUpLease,
  note,
  patchHolderState,
  scheduleWakeUp,
  type TransitionContext,
} from "../context.ts";
import { reportsOf } from "../reports.ts";
import { moveFacts, recentMoves } from "./voluntary-move.ts";

/** Shorter than an inspection's timeout, so that a sync which starts after one timeout can explain the next. */
const blockingMs: SpanMs = 200;

/** Reacts to the committed primary's storage condition. Slow storage causes a switchover instead: see `dueSwitchover`. */
export function watchStorage(context: TransitionContext, draft: DataStoreDraft, record: LeaseRecord): void {
  const { holderState } = draft;
  if (!holderState || isGivingUpLease(holderState)) return;
  const isStalled = draft.local.storage?.report.condition === "stalled";
  // A switchover in progress must not be reported as prevented by its own hold-down.
  if (holderState.change && !isStalled) return;
  const decision = decideOnStorage(context, draft, record);
  const code = decision?.kind === "hold" ? decision.code : decision?.kind;
  const isNew = code !== holderState.storageDecision;
  if (isNew) patchHolderState(draft, { storageDecision: code });
  if (decision?.kind === "fail-over" && isNew) {
    patchHolderState(draft, { nextRenewAt: context.at });
    scheduleWakeUp(draft, context.at);
  }
  if (decision?.kind !== "hold") return;
  const { because } = decision;
  draft.waitReason = because;
  if (isStalled && code === "mode" && context.state.topology.mode === "approve")
    draft.pendingDecision = { because, decision: { kind: "approval", awaits: [] } };
  if (isNew) note(context, isStalled ? "alarm" : "warning", draft.dataStore.name, because);
}

/** Whether an outstanding sync explains why the primary does not respond, so that it does not count as hung (STORAGE-7). */
export function isBlockedByStorage(
  context: TransitionContext,
  draft: DataStoreDraft,
  { durable }: LeaseRecord,
): boolean {
  const { inspection } = draft.local;
  const { state, storage } = inspection ?? {};
  if (state !== "hung" || !storage || storage.isStarved || storage.waitingMs < blockingMs) return false;
  // HOLDER-8: this agent has not seen its member as primary yet.
  if (draft.holderState?.cloneWatchSince !== undefined) return false;
  const reports = reportsOf(context, draft);
  return durable.standbys.every(
    ({ member }) => member === draft.dataStore.walCopy?.name || reports.get(member)?.storage !== undefined,
  );
}

/** The failover that the holder of this epoch has recorded (STORAGE-6). */
export function recordedStallOf({ storageMoves, epoch }: LeaseRecord): StorageMove | undefined {
  return storageMoves?.find((move) => move.epoch === epoch && move.cause === "stalled");
}

/** What the next write of the lease lists: the moves of the last 24 hours, and a failover that is due now (STORAGE-6). */
export function movesToRecord(
  context: TransitionContext,
  draft: DataStoreDraft,
  record: LeaseRecord,
): Pick<LeaseRecord, "storageMoves"> {
  const moves = [...recentMoves(draft, context.at)];
  const decision = decideOnStorage(context, draft, record);
  if (decision?.kind === "fail-over" && !isGivingUpLease(draft.holderState)) {
    const stalledMs = draft.local.storage?.report.waitingMs ?? 0;
    moves.push({ epoch: record.epoch, cause: "stalled", ageMs: 0, stalledMs, because: decision.because });
  }
  if (moves.length > 0) return { storageMoves: moves };
  return record.storageMoves ? { storageMoves: undefined } : {};
}

export function decideOnStorage(
  context: TransitionContext,
  draft: DataStoreDraft,
  lease: LeaseRecord,
): MoveDecision | null {
  const { inspection } = draft.local;
  const primaryStorage = draft.local.storage?.report;
  if (!primaryStorage || primaryStorage.condition === "ok" || !inspection || lease.phase !== "committed")
    return null;
  if (inspection.state !== "primary" && !isBlockedByStorage(context, draft, lease)) return null;
  // A stall is an outage, which an earlier move for a fault of the network must not prolong.
  const moveAgesMs = recentMoves(draft, context.at)
    .filter(({ cause }) => cause !== "unusable" || primaryStorage.condition !== "stalled")
    .map(({ ageMs }) => ageMs);
  return decideStorage({
    ...moveFacts(context, draft, lease, inspection.position),
    moveAgesMs,
    primaryStorage,
  });
}
