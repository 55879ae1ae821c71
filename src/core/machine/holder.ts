/**
 * The behaviour of the agent that holds a data store's lease: it promotes its member, renews the lease, or gives it up.
 *
 * HOLDER-1. The agent compares its member's expected and actual role at each step, and gives up the lease if they differ
 *   (TRAP-2). It also abandons a claim that makes no progress towards a primary (TRAP-3).
 * HOLDER-5. The agent promotes only the data that had the proof. If the member was rolled back since, the agent gives up.
 * HOLDER-6. If a claim predates the agent's restart or a promise to another holder, the promotion waits until every such
 *   promise has expired (LEASE-6).
 * HOLDER-9. A primary that lacks WAL which it has sent to a standby was rolled back while running: its host was resumed from
 *   a memory snapshot, or is a clone of the real primary's host. The agent gives up the lease.
 */

import type { QuorumSet } from "../act/quorum.ts";
import { holderDeadlines, observedLeaseMs, renewedLease } from "../lease/lease.ts";
import { promotionOf } from "../lease/promotion-wal.ts";
import type { Lsn } from "../model/database/lsn.ts";
import { isChosenByOperator, type LeaseRecord, type MemberRef } from "../model/record.ts";
import type { InstantMs } from "../model/time.ts";
import { replayAdvancedAt } from "../observe/replay.ts";
import { advanceAsynchronous } from "./asynchronous/asynchronous.ts";
import { whyDataUnusable } from "./bootstrap.ts";
import {
  type DataStoreDraft,
  giveUpLease,
  isGivingUpLease,
  note,
  patchHolderState,
  runOp,
  scheduleWakeUp,
  type TransitionContext,
} from "./context.ts";
import { shutdownRequestPrefix } from "./failback.ts";
import { confirmedAt, freeze, gateModeOf, profileOf, sendGateMode, sendKeepalive } from "./fencing.ts";
import { withFollowers } from "./followers.ts";
import { initialQuorum } from "./initial-quorum.ts";
import { requestExtensionIfDue } from "./lease-extension.ts";
import { nextRenewalAt, writeLease } from "./lease-write.ts";
import { movesToRecord } from "./moves/history.ts";
import { reportHeldMove, watchPrimary } from "./moves/moves.ts";
import { isBlockedByStorage, recordedStallOf } from "./moves/storage.ts";
import { isHangHeldDown } from "./moves/unresponsive.ts";
import { afterProbation } from "./moves/usability.ts";
import { relinquish } from "./relinquish.ts";
import { advanceQuorum, publishedPosition, withFlushed } from "./replication-quorum.ts";
import { acceptReseed } from "./reseed.ts";
import { isRestoring } from "./restore.ts";
import { invalidateRouting } from "./routing.ts";
import { rpoDueAt } from "./rpo/bound.ts";
import { trackWrites } from "./rpo-hold/rpo-hold.ts";
import { awaitsFinalSeals } from "./short-deadline/provisional-seals.ts";
import { advanceStateHold, stateFieldsOf } from "./singletons/following-state.ts";
import { awaitsWarmStart } from "./startup/cold-start.ts";
import { advanceChange } from "./switchover.ts";

/** `configured`: the commit quorum that PostgreSQL has, or gets at the promotion. Recordings store the field names. */
export function initHolderState(
  draft: DataStoreDraft,
  record: LeaseRecord,
  at: InstantMs,
  renewedAt: InstantMs,
  configured: QuorumSet,
): void {
  draft.holderState = {
    epoch: record.epoch,
    since: at,
    promoteFrom: at,
    renewedAt,
    unconfirmedWrites: [],
    extendedAt: Number.NEGATIVE_INFINITY,
    nextRenewAt: at,
    frozen: "",
    giveUpReason: "",
    isMemberStopped: false,
    announcedBasis: null,
    finalPosition: null,
    hungSince: null,
    diskFullSince: null,
    promoted: null,
    vacateRevision: null,
    extensionRequests: [],
    configured: { acknowledgements: configured.acknowledgements, standbys: configured.standbys },
    configuredAt: at,
    detachedSince: {}, // Since when each standby has not streamed, or has had no live agent.
    change: null,
    healthySince: null,
    gateOpen: false,
    walSamples: [],
    walSampledAt: at,
    ...(record.storageMoves && { storageMoves: record.storageMoves }),
  };
}

export function advanceHolder(context: TransitionContext, draft: DataStoreDraft): void {
  const lease = draft.lease;
  if (!lease || !draft.member) return;
  draft.leaseEndedAt = null;
  draft.waitReason = "";
  if (draft.holderState?.epoch !== lease.record.epoch) {
    // This agent has restarted and still holds the lease. Nothing is confirmed before the first renewal.
    const { record } = lease;
    const configured = record.phase === "claimed" ? initialQuorum(context, draft, null) : record.durable;
    initHolderState(draft, record, context.at, Number.NEGATIVE_INFINITY, configured);
    patchHolderState(draft, {
      // This host may be a clone, so watch for renewals by the original until the member is confirmed as primary (HOLDER-8).
      cloneWatchSince: context.at,
      // The gate may still have an order of the previous process (SHORT-2).
      gateFencedAt: context.state.startedAt + observedLeaseMs(record, context.state.topology.profile),
      // The age of unreplicated writes is unknown, so they count as exceeding the RPO until a standby has them (P3).
      walSampledAt: context.at - Math.max(draft.dataStore.rpoMs, record.durable.rpo?.maxMs ?? 0),
      // The claim may be older than a promise of this agent, so the promotion waits until the promise ends (LEASE-2, LEASE-6).
      promoteFrom:
        record.primary === null
          ? context.at
          : Math.max(
              draft.promisedUntil,
              context.state.startedAt + observedLeaseMs(record, context.state.topology.profile),
            ),
    });
    invalidateRouting(context);
  }

  watchRole(context, draft);
  watchDeadlines(context, draft);
  watchPrimary(context, draft, lease.record);
  if (isGivingUpLease(draft.holderState)) return relinquish(context, draft);

  if (lease.record.phase === "claimed") advancePromotion(context, draft, lease.record);
  else advancePrimary(context, draft, lease.record);
}

/** Gives up the lease if the member does not have the role that the lease implies (HOLDER-1). */
function watchRole(context: TransitionContext, draft: DataStoreDraft): void {
  const { local, holderState } = draft;
  const lease = draft.lease;
  if (!holderState || isGivingUpLease(holderState) || !lease) return;
  if (local.firedEpoch >= holderState.epoch)
    return giveUpLease(draft, `the fencer killed ${draft.member} in epoch ${holderState.epoch}`);
  // The lease already records a failover because of stalled storage (STORAGE-6).
  const stall = recordedStallOf(lease.record);
  if (stall) return giveUpLease(draft, stall.because);
  const { inspection } = local;
  if (!inspection || inspection.state === "unknown" || isStopping(draft)) return;
  if (lease.record.phase !== "committed") {
    if (needsInitialization(lease.record)) return;
    if (inspection.state === "standby" && inspection.position < provenPosition(draft))
      return giveUpLease(
        draft,
        Number.isFinite(provenPosition(draft))
          ? `the WAL of ${draft.member} ends at ${inspection.position}, earlier than when it claimed the lease: its disk was rolled back`
          : `the agent of ${draft.member} has restarted since its claim, and has no proof that it has every write`,
      );
    const isDown = inspection.state === "stopped" || inspection.state === "absent";
    if (isDown && !local.op)
      giveUpLease(
        draft,
        `${draft.member} is ${inspection.state} and cannot be promoted${inspection.problem ? ` (${inspection.problem})` : ""}`,
      );
    return;
  }

  const { record } = lease;
  const { inserted } = inspection;
  if (inspection.state === "primary") {
    if (inspection.epoch !== holderState.epoch)
      return giveUpLease(
        draft,
        `${draft.member} is primary in epoch ${inspection.epoch} according to its disk, but the lease is for epoch ${holderState.epoch}`,
      );
    const ahead = record.durable.standbys.find(({ flushed = 0 }) => 0 < inserted && inserted < flushed);
    if (ahead)
      return patchHolderState(draft, {
        giveUpReason: `${draft.member} lacks writes that ${ahead.member} has received from it: it was rolled back while it was running`,
        cloneWatchSince: holderState.cloneWatchSince ?? context.at,
      });
    if (holderState.hungSince !== null || holderState.cloneWatchSince !== undefined)
      patchHolderState(draft, { hungSince: null, cloneWatchSince: undefined });
    return;
  }
  if (inspection.state === "hung" || inspection.state === "rejoining") {
    const since = holderState.hungSince ?? context.at;
    if (holderState.hungSince === null) patchHolderState(draft, { hungSince: since });
    if (isBlockedByStorage(context, draft, record)) {
      // After a stall PostgreSQL gets the full time to respond again.
      if (local.storage?.report.condition === "stalled") patchHolderState(draft, { hungSince: context.at });
      return;
    }
    if (isHangHeldDown(context, draft)) return;
    const until = since + context.state.timing.hungMs;
    if (context.at < until) return scheduleWakeUp(draft, until);
    return giveUpLease(draft, `${draft.member} has not answered for ${Math.round(context.at - since)} ms`);
  }
  giveUpLease(
    draft,
    `PostgreSQL of ${draft.member} is ${inspection.state}${inspection.problem ? ` (${inspection.problem})` : ""}`,
  );
}

/**
 * The position that the claim was proven for (HOLDER-5): an older data directory may be restored between claim and promotion.
 * After a restart the agent uses the position of its reported seal. Without a final one, nothing is proven (EARLY-5).
 */
function provenPosition(draft: DataStoreDraft): Lsn {
  const { proof, claim, holderState } = draft;
  if (proof?.epoch === holderState?.epoch) return proof?.position ?? Number.POSITIVE_INFINITY;
  const isFinal = claim?.epoch === holderState?.epoch && !claim?.isProvisional;
  return (isFinal ? claim?.position : null) ?? Number.POSITIVE_INFINITY;
}

/** LEASE-5: freezes, then stops the member, by the holder's own clock. The gate and the fencer use their own clocks (LEASE-7). */
function watchDeadlines(context: TransitionContext, draft: DataStoreDraft): void {
  const { holderState } = draft;
  if (!holderState || isGivingUpLease(holderState)) return;
  const confirmed = confirmedAt(holderState);
  if (confirmed === Number.NEGATIVE_INFINITY) return;
  const { freezeAt, stopAt } = holderDeadlines(confirmed, profileOf(context, draft));
  if (context.at >= stopAt)
    return giveUpLease(
      draft,
      `the lease of epoch ${holderState.epoch} was not renewed for ${Math.round(context.at - confirmed)} ms`,
    );
  scheduleWakeUp(draft, stopAt);
  if (context.at < freezeAt) return scheduleWakeUp(draft, freezeAt);
  freeze(context, draft, "lease");
}

/** Turns a claim of this agent into a primary: promotes the member, then commits. */
function advancePromotion(context: TransitionContext, draft: DataStoreDraft, record: LeaseRecord): void {
  const { holderState } = draft;
  if (!holderState || !draft.member) return;
  const { promoteWithinMs, initializeWithinMs } = context.state.timing;
  const withinMs = needsInitialization(record) ? initializeWithinMs : promoteWithinMs;
  const { local } = draft;
  const progressAt = Math.max(holderState.workedAt ?? holderState.since, replayAdvancedAt(local.replayRate));
  const giveUpAt = progressAt + withinMs;
  // A running operation fails by itself once it stalls (TIMELIMIT-1). A kill would make the replay start over.
  if (context.at >= giveUpAt && !local.op) {
    giveUpLease(
      draft,
      `${draft.member} did not become primary of epoch ${holderState.epoch} within ${withinMs} ms of its last progress`,
    );
    return relinquish(context, draft);
  }
  if (context.at < giveUpAt) scheduleWakeUp(draft, giveUpAt);
  const { inspection } = local;

  const { promoted } = holderState;
  if (promoted) {
    if (draft.write) return;
    // Clients may authenticate while the commit is in flight.
    sendGateMode(context, draft, "login");
    if (record.primary) patchHolderState(draft, { formerPrimary: record.primary.member });
    if (record.primary && !record.durable.final) patchHolderState(draft, { tookOverAt: context.at });
    invalidateRouting(context);
    return writeLease(context, draft, "commit", {
      ...record,
      phase: "committed",
      renewal: record.renewal + 1,
      basis: 0, // Seals refer to this record's own revision.
      primary: {
        member: draft.member,
        incarnation: promoted.incarnation,
        epoch: holderState.epoch,
        ...(promoted.fork && { fork: promoted.fork }),
        ...(wasChosenByOperator(record) && { asked: true }),
      },
      // All writes before the promotion are below this position. A standby that has not reached it is not trusted (PROOF-3).
      durable: {
        ...holderState.configured,
        position: promoted.position,
        final: false,
        ...promotionOf(record, promoted),
      },
      handover: null,
      ...stateFieldsOf(draft, record),
      because: record.because,
    });
  }
  renewIfDue(context, draft);
  if (holderState.renewedAt === Number.NEGATIVE_INFINITY) return;
  if (context.at < holderState.promoteFrom) return scheduleWakeUp(draft, holderState.promoteFrom);
  if (record.primary && awaitsWarmStart(context, draft)) {
    giveUpLease(draft, `${draft.member} claimed epoch ${record.epoch} before a cold start`);
    return relinquish(context, draft);
  }
  if (local.op || local.fencingOp || !inspection || inspection.state === "unknown") return;
  if (context.at < local.retryAt) return scheduleWakeUp(draft, local.retryAt);
  sendKeepalive(context, draft);
  // The gate may still be open from an earlier epoch, which an agent forgets when it restarts. In this epoch it stays closed until
  // the commit.
  sendGateMode(context, draft, "closed");
  if (draft.proof?.isProvisional && draft.proof.epoch === record.epoch) {
    if (awaitsFinalSeals(context, draft, record)) return;
    patchHolderState(draft, { configured: initialQuorum(context, draft, null) });
  }
  if (needsInitialization(record) && !advanceInitialization(context, draft, record)) return;
  const { standbys } = (draft.holderState ?? holderState).configured;
  const acknowledgements = Math.min(
    draft.dataStore.replication === "synchronous" ? draft.dataStore.acknowledgements : 0,
    standbys.length,
  );
  const quorum = {
    acknowledgements,
    standbys: acknowledgements > 0 || draft.dataStore.replication === "asynchronous" ? standbys : [],
  };
  patchHolderState(draft, { configured: quorum });
  runOp(
    context,
    draft,
    {
      kind: "promote",
      epoch: holderState.epoch,
      acknowledgements,
      standbys: acknowledgements > 0 ? names(quorum.standbys) : [],
    },
    giveUpAt - context.at,
  );
}

/** Whether an operator chose this primary (FAILBACK-1). The choice persists if the same member becomes primary again after a crash. */
function wasChosenByOperator({ holder, handover, primary }: LeaseRecord): boolean {
  if (primary?.member === holder) return isChosenByOperator(primary);
  return handover?.to === holder && !handover.request.startsWith(shutdownRequestPrefix);
}

/** Whether the claim needs data that the member does not have yet: for a first primary, or for a restore. */
function needsInitialization(record: LeaseRecord): boolean {
  return record.primary === null || isRestoring(record);
}

/** Creates, adopts or restores the member's data, resuming an interrupted attempt. Returns true when it is ready for promotion. */
function advanceInitialization(
  context: TransitionContext,
  draft: DataStoreDraft,
  record: LeaseRecord,
): boolean {
  const { local, lease, holderState } = draft;
  const { inspection } = local;
  if (!holderState || !inspection || !lease) return false;
  const { state, epoch, position, incarnation, adoptable, follows: externalPrimary } = inspection;
  const { initializeWithinMs } = context.state.timing;
  if (isRestoring(record) && state !== "primary") {
    const op = { kind: "initialize", epoch: record.epoch, adopts: true, restores: true } as const;
    runOp(context, draft, op, initializeWithinMs);
    return false;
  }
  if (
    (state === "standby" && !externalPrimary) ||
    (state === "primary" && epoch === holderState.epoch && holderState.adopted)
  )
    return true;
  const unusableReason = whyDataUnusable(inspection);
  if (unusableReason !== "") giveUpLease(draft, unusableReason);
  else if (state === "absent" || adoptable)
    runOp(
      context,
      draft,
      { kind: "initialize", epoch: record.epoch, ...(adoptable && { adopts: true }) },
      initializeWithinMs,
    );
  else if (state === "stopped")
    runOp(
      context,
      draft,
      { kind: "start-sealed", basis: lease.revision },
      context.state.timing.stopWithinMs * 10,
    );
  else if (state === "primary" && epoch === holderState.epoch && incarnation) {
    patchHolderState(draft, { promoted: { position, incarnation } });
    scheduleWakeUp(draft, context.at);
  }
  return false;
}

/** Runs a committed primary: renews the lease, extends its fencing deadlines, maintains the commit quorum and performs planned changes. */
function advancePrimary(context: TransitionContext, draft: DataStoreDraft, record: LeaseRecord): void {
  const { inspection } = draft.local;
  // The lease is renewed only after an inspection has shown a primary (HOLDER-1).
  if (!inspection || inspection.state === "unknown") return;
  const renew = () => {
    if (inspection.state === "primary" || isStopping(draft)) renewIfDue(context, draft);
    if (isBlockedByStorage(context, draft, record) || isHangHeldDown(context, draft))
      renewIfDue(context, draft);
  };
  // A restarted agent first finds out whether it still holds the lease.
  if (draft.holderState?.renewedAt === Number.NEGATIVE_INFINITY) renew();
  requestExtensionIfDue(context, draft);
  const { holderState } = draft;
  if (!holderState) return;
  const confirmed = confirmedAt(holderState);
  const isLeaseFresh =
    confirmed !== Number.NEGATIVE_INFINITY && context.at < confirmed + profileOf(context, draft).freezeMs;
  trackWrites(context, draft);
  const isStaleFreeze =
    holderState.frozen === "" && inspection.frozen && draft.local.inspectionStartedAt > holderState.since;
  const { fencingOp, fencingRetryAt } = draft.local;
  const hasNeedlessFreeze = (holderState.frozen === "lease" || isStaleFreeze) && isLeaseFresh && !fencingOp;
  // If the RPO requires it too, writes stay on hold, now for that reason.
  if (hasNeedlessFreeze && rpoDueAt(draft) <= context.at) patchHolderState(draft, { frozen: "rpo" });
  const mayUnfreeze = hasNeedlessFreeze && draft.holderState?.frozen !== "rpo";
  if (mayUnfreeze && context.at < fencingRetryAt) scheduleWakeUp(draft, fencingRetryAt);
  else if (mayUnfreeze) {
    patchHolderState(draft, { frozen: "" });
    runOp(context, draft, { kind: "thaw" }, context.state.timing.endWithinMs);
    note(context, "info", draft.dataStore.name, "writes continue: the lease is renewed");
  }
  if (isLeaseFresh && !holderState.gateOpen && gateModeOf(holderState) !== "closed")
    sendGateMode(context, draft);
  if (draft.dataStore.replication === "asynchronous") advanceAsynchronous(context, draft, record);
  else advanceQuorum(context, draft, record);
  advanceStateHold(context, draft, record);
  advanceChange(context, draft, record);
  // The writes above renew the lease too. They come first, because a slow store leaves no gap between renewals.
  renew();
  reportHeldMove(draft);
  // A primary is never reseeded, so this only refuses invalid requests.
  acceptReseed(context, draft, record);
}

/** Whether this agent is stopping the member itself: a clean shutdown (`stop-in-order`) for a handover, or a restart. */
function isStopping({ local }: DataStoreDraft): boolean {
  return local.op?.op.kind === "stop-in-order" || local.op?.op.kind === "restart";
}

function renewIfDue(context: TransitionContext, draft: DataStoreDraft): void {
  const { lease, holderState } = draft;
  if (!holderState || !lease) return;
  if (draft.write) return;
  if (context.at < holderState.nextRenewAt) return scheduleWakeUp(draft, holderState.nextRenewAt);
  const nextRenewAt = nextRenewalAt(context, profileOf(context, draft).renewMs);
  patchHolderState(draft, { nextRenewAt });
  const { durable } = lease.record;
  const record = {
    ...lease.record,
    ...movesToRecord(context, draft, lease.record),
    ...afterProbation(context, draft, lease.record),
    durable: withFollowers(context, draft, { ...durable, standbys: withFlushed(draft, durable.standbys) }),
  };
  writeLease(context, draft, "renew", renewedLease(record, publishedPosition(draft)));
  scheduleWakeUp(draft, nextRenewAt);
}

function names(standbys: readonly MemberRef[]): string[] {
  return standbys.map((standby) => standby.member);
}
