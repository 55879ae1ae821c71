/**
 * Sends lease writes, one at a time, and handles their outcomes. Only a renewal may be superseded while it is in flight. Its
 * outcome then does not matter: either it is applied first and overwritten, or it fails against an old revision.
 */

import { fittedLeaseMsToWrite, leaseMsToWrite, writeStampOf } from "../lease/lease.ts";
import { withShortDeadline } from "../lease/short-deadline.ts";
import { listsHosts } from "../model/hosts.ts";
import type { HostName } from "../model/id.ts";
import { restartLeaseMs } from "../model/profile.ts";
import { type LeaseRecord, recordKeys, shortDeadlineOf } from "../model/record.ts";
import { standbysAndFollowers } from "../model/survival.ts";
import type { InstantMs, SpanMs } from "../model/time.ts";
import { soleVoterOf, votersNext } from "../model/voters.ts";
import { fittedLeaseOf } from "./adaptive-timing.ts";
import {
  type DataStoreDraft,
  isAlive,
  isGivingUpLease,
  nextId,
  patchHolderState,
  scheduleWakeUp,
  type TransitionContext,
} from "./context.ts";
import type { WriteOutcome } from "./event.ts";
import { confirmedAt } from "./fencing.ts";
import { previousLeaseAt } from "./short-deadline/early-failover.ts";
import { keepsLongLease, shortDeadlineToWrite } from "./short-deadline/holder-deadline.ts";
import type { AgentState, LeaseWrite } from "./state.ts";

/**
 * Sends a compare-and-swap against the revision that this agent last saw. The caller must ensure that no other write is in
 * flight, except that a write which gives up the epoch may supersede a renewal.
 */
export function writeLease(
  context: TransitionContext,
  draft: DataStoreDraft,
  purpose: LeaseWrite["purpose"],
  { previousLease: claimed, ...unstamped }: Omit<LeaseRecord, "stamp" | "voters" | "leaseMs">,
): void {
  const id = nextId(context);
  const soleVoter = soleVoterOf(draft.dataStore, unstamped);
  const voters = soleVoter === null ? votersFor(context, draft) : [soleVoter];
  const leaseMs = leaseDurationFor(context, draft, unstamped.phase);
  const { boot, topology, startedAt, stampsUptime = listsHosts(topology) } = context.state;
  const stamp = withShortDeadline(
    writeStampOf(boot, id, stampsUptime ? context.at - startedAt : null),
    stampsUptime && unstamped.phase === "committed" ? shortDeadlineToWrite(context, draft) : undefined,
  );
  const previousLease = purpose === "claim" ? claimed : previousLeaseAt(context.at, draft.previousLease);
  const record: LeaseRecord = {
    ...unstamped,
    voters,
    leaseMs,
    stamp,
    ...(previousLease && { previousLease }),
  };
  const superseded = draft.write?.record;
  const graceMs = outlastsRestart(context.state, unstamped) && restartLeaseMs - topology.profile.leaseMs;
  draft.write = { id, sentAt: context.at, record, purpose, ...(graceMs && { graceMs }) };
  context.commands.push({
    kind: "write",
    id,
    key: recordKeys.lease(draft.dataStore.name),
    expect: draft.lease?.revision ?? 0,
    record,
    ...(superseded && { over: superseded }),
    timeoutMs: context.state.timing.storeTimeoutMs,
  });
}

/** The lease duration that the next write states (LEASE-8, LEASE-9). */
function leaseDurationFor(
  context: TransitionContext,
  draft: DataStoreDraft,
  phase: LeaseRecord["phase"],
): SpanMs {
  const { lease, holderState } = draft;
  const { startedAt, topology } = context.state;
  const fitted = fittedLeaseOf(context);
  const before = lease?.record;
  if (outlastsRestart(context.state, { phase })) return Math.max(restartLeaseMs, before?.leaseMs ?? 0);
  if (!fitted) return leaseMsToWrite(before, phase, topology.profile, context.at - startedAt);
  const since = Math.max(startedAt, holderState ? confirmedAt(holderState) : startedAt);
  const wantedMs = keepsLongLease(context, draft) ? topology.profile.leaseMs : fitted.leaseMs;
  return fittedLeaseMsToWrite(before, phase, topology.profile, wantedMs, context.at - since);
}

/** LEASE-11 */
function outlastsRestart(
  { isStopping, topology }: AgentState,
  { phase }: Pick<LeaseRecord, "phase">,
): boolean {
  return isStopping === true && phase === "committed" && topology.profile.leaseMs < restartLeaseMs;
}

/** LEASE-11. Whether this agent holds a lease that would not outlast its restart yet. */
export function awaitsRestartLease(state: AgentState): boolean {
  return Object.values(state.dataStores).some(
    ({ holderState, lease }) =>
      holderState &&
      lease &&
      !isGivingUpLease(holderState) &&
      outlastsRestart(state, lease.record) &&
      (lease.record.leaseMs ?? 0) < restartLeaseMs,
  );
}

/** The voters that the next write lists (VOTER-2, VOTER-3). */
function votersFor(context: TransitionContext, { lease }: DataStoreDraft): readonly string[] {
  return votersNext(lease?.record, context.state.topology, (host) => isConfirmedAlive(context, host));
}

/** The control store still has the last heartbeat of a removed host, so only a second heartbeat proves that an agent runs. */
function isConfirmedAlive(context: TransitionContext, host: HostName): boolean {
  const { agents, self } = context.state;
  const agent = agents[host];
  return host === self || (agent !== undefined && agent.aliveSince < agent.seenAt && isAlive(context, host));
}

/** The holder sends two writes before it freezes, and some more if the store stalls and then continues. */
const unconfirmedWritesMax = 8;

/**
 * Any unconfirmed write may be in the store, so the first is retained for each set of voters (VOTER-2), of members that may
 * take over (RPO-1), and each short deadline (SHORT-2). Later ones add no obligation.
 */
function withoutOldest(writes: readonly LeaseWrite[]): readonly LeaseWrite[] {
  const obligations = writes.map(({ record }) => {
    const successors = standbysAndFollowers(record.durable).map(({ member }) => member);
    return JSON.stringify([record.voters, successors, record.durable.rpo?.maxMs, shortDeadlineOf(record)]);
  });
  return writes.filter(
    (_, index) =>
      writes.length - index <= unconfirmedWritesMax ||
      obligations.indexOf(obligations[index] ?? "") === index,
  );
}

/** Handles the outcome of the lease write in flight. Returns that write if it succeeded. */
export function handleLeaseOutcome(
  context: TransitionContext,
  draft: DataStoreDraft,
  outcome: WriteOutcome,
): LeaseWrite | null {
  const write = draft.write;
  if (!write) return null;
  draft.write = null;
  if (outcome.kind === "unknown") {
    // The store may apply the write now, later or never. Only a later success proves that it never will (TRAP-8): the next
    // write expects the same revision, so at most one of the two succeeds. A write that superseded a renewal may succeed even
    // after that renewal, which is safe because it vacates the lease of a member that has already stopped.
    draft.unknownOutcomeRevision = draft.lease?.revision ?? 0;
    const { holderState } = draft;
    if (holderState)
      patchHolderState(draft, {
        unconfirmedWrites: withoutOldest([...holderState.unconfirmedWrites, write]),
      });
    scheduleWakeUp(draft, context.at);
    return null;
  }
  if (outcome.kind === "conflict") return null;
  if (outcome.revision > draft.leaseRevision) {
    draft.lease = { record: write.record, revision: outcome.revision, seenAt: context.at };
    draft.leaseRevision = outcome.revision;
  }
  confirmRenewal(draft, write);
  return write;
}

/**
 * Whether an earlier write of this agent may have changed the lease in the store. This includes writes from before a restart, until a
 * renewal from after it is in the store.
 */
export function hasUnconfirmedWrite(draft: DataStoreDraft): boolean {
  const { write, lease, unknownOutcomeRevision, holderState } = draft;
  const isRestarted = holderState?.renewedAt === Number.NEGATIVE_INFINITY;
  const mayStillApply = unknownOutcomeRevision !== null && unknownOutcomeRevision >= (lease?.revision ?? 0);
  return write !== null || mayStillApply || isRestarted;
}

/** Confirms a write that timed out, when the watch reports it after all. This is common with a distant store or a slow disk. */
export function confirmTimedOutWrite(draft: DataStoreDraft, { stamp }: LeaseRecord): boolean {
  const write = draft.holderState?.unconfirmedWrites.find(({ record }) => record.stamp === stamp);
  if (write) confirmRenewal(draft, write);
  return write !== undefined;
}

/** LEASE-1: the holder counts from before it sent the write. Any of its writes that is in the store is a renewal. */
export function confirmRenewal(draft: DataStoreDraft, write: LeaseWrite): void {
  const { holderState } = draft;
  if (!holderState || holderState.epoch !== write.record.epoch) return;
  // All other unconfirmed writes expected an earlier revision, so none of them can succeed any more (TRAP-8).
  patchHolderState(draft, {
    renewedAt: Math.max(holderState.renewedAt, write.sentAt + (write.graceMs ?? 0)),
  });
  patchHolderState(draft, { unconfirmedWrites: [] });
}

/**
 * When a lease that is renewed now is due again: after `renewMs`, or earlier together with another lease of this agent, but never later.
 * Renewals at the same instant share a wake-up, a commit of the embedded store and a request to the gates.
 */
export function nextRenewalAt(
  { at, state }: Pick<TransitionContext, "at" | "state">,
  renewMs: SpanMs,
): InstantMs {
  let dueAt = at + renewMs;
  if (!state.alignsRenewals) return dueAt;
  // Less than half, so that of any two schedules at least one joins the other.
  const earliestAt = at + renewMs / 3;
  for (const { holderState } of Object.values(state.dataStores))
    if (holderState && earliestAt <= holderState.nextRenewAt)
      dueAt = Math.min(dueAt, holderState.nextRenewAt);
  return dueAt;
}
