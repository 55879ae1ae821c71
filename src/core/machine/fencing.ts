/**
 * Controls the three fencing mechanisms that stop writes when a lease is not renewed: the write freeze, the fencer and the gate.
 *
 * HOLDER-4. The fencer and the gate stop a primary on their own at a deadline. It counts from the last renewal that the
 *   control store confirmed, or from the last extension request that a majority of agents granted (LEASE-6).
 */

import { effectiveProfile, holderDeadlines } from "../lease/lease.ts";
import type { HostName } from "../model/id.ts";
import type { LeaseProfile } from "../model/profile.ts";
import { diskEpochOf } from "../model/record.ts";
import { type InstantMs, NEVER } from "../model/time.ts";
import type { GateMode } from "../model/traffic/data-plane.ts";
import {
  type DataStoreDraft,
  isGivingUpLease,
  note,
  patchHolderState,
  runOp,
  scheduleWakeUp,
  type TransitionContext,
} from "./context.ts";
import { rpoHoldAt } from "./rpo/bound.ts";
import { majorityAcknowledgedAt, shortDeadlineToObey } from "./short-deadline/holder-deadline.ts";
import type { AgentState, DataStoreState, HolderState, PlannedChange } from "./state.ts";

/** The instant from which the holder's deadlines count (HOLDER-4). */
export function confirmedAt(holderState: HolderState): InstantMs {
  return Math.max(holderState.renewedAt, holderState.extendedAt);
}

/** The profile that applies to the current lease. */
export function profileOf(context: TransitionContext, { lease }: DataStoreDraft): LeaseProfile {
  return effectiveProfile(lease?.record, context.state.topology.profile);
}

export function freeze(context: TransitionContext, draft: DataStoreDraft, why: "lease" | "rpo"): void {
  const { holderState } = draft;
  const { fencingOp, fencingRetryAt } = draft.local;
  if (!holderState || holderState.frozen || fencingOp || draft.lease?.record.phase !== "committed") return;
  if (context.at < fencingRetryAt) return scheduleWakeUp(draft, fencingRetryAt);
  patchHolderState(draft, { frozen: why });
  runOp(context, draft, { kind: "freeze" }, context.state.timing.endWithinMs);
  note(
    context,
    "warning",
    draft.dataStore.name,
    why === "lease"
      ? "writes are paused: the lease could not be renewed"
      : "writes are paused: the standbys are further behind than the RPO allows",
  );
}

/** Extends the deadlines of the fencer and the gate, after a confirmed renewal or extension (HOLDER-4). */
export function extendFencingDeadlines(context: TransitionContext, draft: DataStoreDraft): void {
  sendKeepalive(context, draft);
  extendGateDeadlines(context, draft);
}

export function extendGateDeadlines(context: TransitionContext, draft: DataStoreDraft): void {
  const { holderState } = draft;
  if (!holderState || isGivingUpLease(holderState) || draft.lease?.record.phase !== "committed") return;
  if (gateModeOf(holderState) !== "closed") sendGateMode(context, draft);
}

export function sendKeepalive(context: TransitionContext, draft: DataStoreDraft): void {
  const { member, local, holderState, previousLease } = draft;
  const { inspection } = local;
  // ADOPT-2, HANDOVER-2: an armed fencer could kill a cluster that Holdfast does not manage yet.
  if (!holderState || !member || isGivingUpLease(holderState) || inspection?.adoptable || inspection?.follows)
    return;
  const deadline = holderDeadlines(confirmedAt(holderState), profileOf(context, draft)).stopAt;
  if (!Number.isFinite(deadline)) return;
  const wait = previousLease && context.at <= previousLease.until && { singletonsAfter: previousLease.until };
  context.commands.push({ kind: "keepalive", member, epoch: holderState.epoch, deadline, ...wait });
}

/**
 * Disarms the fencer, which watches only primaries and would otherwise kill a member that comes back as a standby. The fencer refuses an
 * epoch below its own, and `leaseEpoch` may be one if the control store was restored from a backup. The member's disk and the fencer
 * still know the later epoch.
 */
export function disarm(
  context: TransitionContext,
  { member, local }: DataStoreDraft,
  leaseEpoch: number,
): void {
  const { inspection } = local;
  if (!member) return;
  const epoch = Math.max(leaseEpoch, diskEpochOf(inspection), local.firedEpoch);
  context.commands.push({ kind: "disarm", member, epoch });
}

/** Mode of the gate while the lease is fresh. A planned change sets it to hold, and closes it before the stop. */
export function gateModeOf(holderState: HolderState): "open" | "hold" | "closed" {
  const log = holderState.change?.log ?? [];
  const stop = log.findLast((entry) => entry.step === "stop");
  if (stop && stop.event !== "failed") return "closed";
  const drain = log.findLast((entry) => entry.step === "drain");
  return drain && !drain.event.startsWith("undo") ? "hold" : "open";
}

export function sendGateMode(context: TransitionContext, draft: DataStoreDraft, mode?: GateMode): void {
  const { member, holderState, previousLease } = draft;
  if (!holderState || !member) return;
  const { freezeAt, stopAt } = holderDeadlines(confirmedAt(holderState), profileOf(context, draft));
  if (!Number.isFinite(stopAt) && mode !== "closed") return;
  const wanted = mode ?? gateModeOf(holderState);
  const shortAt = heardAt(context.state, draft) + (shortDeadlineToObey(context, draft) ?? NEVER);
  const readsUntil = Math.min(freezeAt, shortAt);
  const holdAt = Math.min(readsUntil, rpoHoldAt(draft));
  const lostRegions = wanted === "closed" ? [] : lostHostsOf(context);
  context.commands.push({
    kind: "gate",
    member,
    epoch: holderState.epoch,
    mode: wanted,
    holdAt: wanted === "closed" ? context.at : holdAt,
    cutAt: wanted === "closed" ? context.at : stopAt,
    ...(wanted !== "closed" && holdAt < readsUntil && { readsUntil, ...confirmedFreezeOf(draft) }),
    ...(wanted !== "closed" && shortAt !== NEVER && { fencesAtHold: true, keepsLocks: true }),
    ...(previousLease && context.at < previousLease.until && { locksAfter: previousLease.until }),
    ...(lostRegions.length > 0 && { lostRegions }),
  });
  if (holderState.gateOpen !== (wanted !== "closed"))
    patchHolderState(draft, { gateOpen: wanted !== "closed" });
  const gateFencedAt = shortAt === NEVER ? stopAt : readsUntil;
  if (wanted !== "closed" && (holderState.gateFencedAt ?? Number.NEGATIVE_INFINITY) < gateFencedAt)
    patchHolderState(draft, { gateFencedAt });
}

/** SHORT-1. The instant from which a holder's short deadline counts. */
export function heardAt(state: AgentState, current: DataStoreState): InstantMs {
  const { holderState } = current;
  if (!holderState) return Number.NEGATIVE_INFINITY;
  return Math.max(confirmedAt(holderState), majorityAcknowledgedAt(state, current));
}

/** GATE-6 */
function confirmedFreezeOf({ holderState, local }: DataStoreDraft): { readonly frozenAt?: InstantMs } {
  const frozenAt = holderState?.frozenAt;
  const isFrozen = holderState?.frozen === "rpo" && !local.fencingOp && local.inspection?.frozen;
  return isFrozen && frozenAt !== undefined ? { frozenAt } : {};
}

/** Hosts whose heartbeats have stopped. If all have, this agent is the one that is partitioned, and the list is empty. */
function lostHostsOf({ at, state }: TransitionContext): HostName[] {
  const others = Object.entries(state.agents).filter(([host]) => host !== state.self);
  const lost = others.filter(([, { seenAt }]) => state.timing.lostMs < at - seenAt);
  return lost.length < others.length ? lost.map(([host]) => host).sort() : [];
}

/** In the first step of a planned change, the primary writes its dirty buffers. It can last minutes, and the gate stays open. */
export function isPreparing({ log }: PlannedChange): boolean {
  return log.every(({ step, event }) => step === "prepare" && event !== "succeeded");
}

/** In the second step, if there is one, following state moves. It can last seconds, and the gate stays open too. */
export function isMovingState(change: PlannedChange): boolean {
  const isUnfinished = change.log.every(
    ({ step, event }) => step === "prepare" || (step === "state" && event !== "succeeded"),
  );
  return change.movesState === true && isUnfinished && !isPreparing(change);
}

/** Whether the primary still serves SQL as if there were no change. */
export function isBeforePause(change: PlannedChange): boolean {
  return isPreparing(change) || isMovingState(change);
}

/** Whether the preparation needs more than one operation. */
export function awaitsCheckpoint(change: PlannedChange): boolean {
  return isPreparing(change) && change.log[0]?.event === "unknown";
}

/** A planned change suspends changes of the commit quorum and of the RPO bound, except during its long steps. */
export function suspendsQuorum({ change }: HolderState): boolean {
  return change !== null && !awaitsCheckpoint(change) && !isMovingState(change);
}
