/**
 * Replaces a primary whose storage is stalled or slow, or whose links are lossy, as `decide/storage.ts` decides.
 *
 * STORAGE-6. The holder of a stalled primary first records the move in the lease. That shows that the control store works, and passes the
 *     reason and the limits on to the next holder. Then it gives the lease up as after a crash (HOLDER-2). Processes that wait for a disk
 *     cannot be killed, so the lease usually expires instead of becoming vacant, and the closed gate is the fence.
 * STORAGE-7. A frozen volume may block the agent's queries too. While a sync is outstanding, such a primary does not count as hung: its lease
 *     is renewed, and these rules decide. That needs standbys that report their storage.
 */

import { decideStorage, type StorageDecision } from "../decide/storage.ts";
import { type StorageMove, storagePolicyOf } from "../model/database/storage.ts";
import { hostOfMember } from "../model/hosts.ts";
import type { HostName } from "../model/id.ts";
import type { LeaseRecord, RequestRecord } from "../model/record.ts";
import { hasMultiHostRegion } from "../model/survival.ts";
import type { InstantMs, SpanMs } from "../model/time.ts";
import { isVoteQuorum, votersOn } from "../model/voters.ts";
import {
  holderStateOf,
  inspectionOf,
  patchHolderState,
  setPendingDecision,
  setWaitReason,
} from "./accessors.ts";
import {
  type DataStoreDraft,
  isGivingUpLease,
  note,
  scheduleWakeUp,
  type TransitionContext,
} from "./context.ts";
import { drainedRegions } from "./drains.ts";
import { automaticRequester } from "./failback.ts";
import { reportsOf } from "./reports.ts";
import { approvalFor } from "./requests.ts";

const dayMs: SpanMs = 24 * 3_600_000;
/** Shorter than an inspection's timeout, so that a sync which starts after one timeout can explain the next. */
const blockingMs: SpanMs = 200;

/** Reacts to the committed primary's storage condition. Slow storage causes a switchover instead: see `dueStorageSwitchover`. */
export function watchStorage(context: TransitionContext, draft: DataStoreDraft, record: LeaseRecord): void {
  const holderState = holderStateOf(draft);
  if (!holderState || isGivingUpLease(holderState)) return;
  const isStalled = draft.local.storage?.report.condition === "stalled";
  // A switchover in progress must not be reported as prevented by its own hold-down.
  if (holderState.change && !isStalled) return;
  const decision = decide(context, draft, record);
  const code = decision?.kind === "hold" ? decision.code : decision?.kind;
  const isNew = code !== holderState.storageDecision;
  if (isNew) patchHolderState(draft, { storageDecision: code });
  if (decision?.kind === "fail-over" && isNew) {
    patchHolderState(draft, { nextRenewAt: context.at });
    scheduleWakeUp(draft, context.at);
  }
  if (decision?.kind !== "hold") return;
  const { because } = decision;
  setWaitReason(draft, because);
  if (isStalled && code === "mode" && context.state.topology.mode === "approve")
    setPendingDecision(draft, because, { kind: "approval", awaits: [] });
  if (isNew) note(context, isStalled ? "alarm" : "warning", draft.dataStore.name, because);
}

/** Whether an outstanding sync explains why the primary does not respond, so that it does not count as hung (STORAGE-7). */
export function isBlockedByStorage(
  context: TransitionContext,
  draft: DataStoreDraft,
  { durable }: LeaseRecord,
): boolean {
  const inspection = inspectionOf(draft.local);
  const { state, storage } = inspection ?? {};
  if (state !== "hung" || !storage || storage.isStarved || storage.waitingMs < blockingMs) return false;
  // HOLDER-8: this agent has not seen its member as primary yet.
  if (holderStateOf(draft)?.unseenSince !== undefined) return false;
  const reports = reportsOf(context, draft);
  return durable.standbys.every(
    ({ member }) => member === draft.dataStore.walCopy?.name || reports.get(member)?.storage !== undefined,
  );
}

/** The failover that the holder of this epoch has recorded (STORAGE-6). */
export function recordedStallOf({ storageMoves, epoch }: LeaseRecord): StorageMove | undefined {
  return storageMoves?.find((move) => move.epoch === epoch && move.cause === "stalled");
}

/** The request for a switchover away from slow storage, or null if none is due. */
export function dueStorageSwitchover(
  context: TransitionContext,
  draft: DataStoreDraft,
  record: LeaseRecord,
): Omit<RequestRecord, "id"> | null {
  const decision = decide(context, draft, record);
  if (decision?.kind !== "switch-over") return null;
  return {
    schema: 1,
    kind: "switchover",
    dataStore: draft.dataStore.name,
    toRegion: decision.to,
    ...(hasMultiHostRegion(draft.dataStore) && { toMember: decision.member }),
    ifEpoch: record.epoch,
    by: automaticRequester,
    why: decision.because,
    at: context.wall,
    status: "pending",
    detail: "",
  };
}

/** Counts a switchover when it begins, so that the hold-down also spaces out attempts that are cancelled. */
export function countSwitchover(context: TransitionContext, draft: DataStoreDraft, because: string): void {
  const holderState = holderStateOf(draft);
  if (!holderState) return;
  const move = {
    epoch: holderState.epoch,
    cause: "slow",
    ageMs: holderState.since - context.at,
    stalledMs: 0,
    because,
  } as const;
  patchHolderState(draft, { storageMoves: [...(holderState.storageMoves ?? []), move] });
}

/** What the next write of the lease lists: the moves of the last 24 hours, and a failover that is due now (STORAGE-6). */
export function movesToRecord(
  context: TransitionContext,
  draft: DataStoreDraft,
  record: LeaseRecord,
): Pick<LeaseRecord, "storageMoves"> {
  const moves = [...recentMoves(draft, context.at)];
  const decision = decide(context, draft, record);
  if (decision?.kind === "fail-over" && !isGivingUpLease(holderStateOf(draft))) {
    const stalledMs = draft.local.storage?.report.waitingMs ?? 0;
    moves.push({ epoch: record.epoch, cause: "stalled", ageMs: 0, stalledMs, because: decision.because });
  }
  if (moves.length > 0) return { storageMoves: moves };
  return record.storageMoves ? { storageMoves: undefined } : {};
}

function recentMoves(draft: DataStoreDraft, at: InstantMs): readonly StorageMove[] {
  const holderState = holderStateOf(draft);
  if (!holderState?.storageMoves) return [];
  return holderState.storageMoves
    .map((move) => ({ ...move, ageMs: Math.round(move.ageMs + at - holderState.since) }))
    .filter(({ ageMs }) => ageMs < dayMs);
}

function decide(
  context: TransitionContext,
  draft: DataStoreDraft,
  lease: LeaseRecord,
): StorageDecision | null {
  const { dataStore, local } = draft;
  const inspection = inspectionOf(local);
  const primaryStorage = local.storage?.report;
  const { lossyLinks } = context.state;
  if (
    !primaryStorage ||
    (primaryStorage.condition === "ok" && !lossyLinks) ||
    !inspection ||
    lease.phase !== "committed"
  )
    return null;
  if (inspection.state !== "primary" && !isBlockedByStorage(context, draft, lease)) return null;
  const { topology, agents, self, timing } = context.state;
  // An older report may be from before a fault that all regions share.
  const hasRecentHeartbeat = (host: HostName) =>
    host !== self &&
    context.at - (agents[host]?.seenAt ?? Number.NEGATIVE_INFINITY) <= 2 * timing.beatMs + 500;
  const voters = votersOn(lease, topology);
  return decideStorage({
    policy: storagePolicyOf(topology),
    mode: topology.mode,
    lease,
    dataStore,
    regions: topology.regions,
    primaryStorage,
    lossyLinks,
    position: inspection.position,
    reports: new Map(
      [...reportsOf(context, draft)].filter(([name]) =>
        hasRecentHeartbeat(hostOfMember(dataStore, name) ?? self),
      ),
    ),
    hasVotes: isVoteQuorum(voters, hasRecentHeartbeat),
    drained: drainedRegions(context.state),
    moveAgesMs: recentMoves(draft, context.at).map(({ ageMs }) => ageMs),
    isApproved: approvalFor(context, draft, lease) !== null,
  });
}
