/**
 * A failover that begins at the short deadline, while the old primary may still run until its lease expires.
 *
 * EARLY-1. An agent votes early only if the primary's PostgreSQL port accepts no connection either. The kernel accepts them for
 *   stalled processes, so those get the whole lease. Safety does not depend on this.
 * EARLY-2. An early claim needs a proof that no write is lost. Two independent things then stop the old primary: its gate holds, and
 *   the sealed standbys confirm no commit (EARLY-5). Any other claim waits until the lease has expired.
 * EARLY-3. Until then, every write of the new lease states how long the old one has left. So locks (GATE-8), singletons and
 *   claims that may lose writes also wait after a restart, or a further change of primary.
 */

import { expiresAt, type ObservedLease } from "../../lease/lease.ts";
import { earlyVoteAt } from "../../lease/short-deadline.ts";
import type { MemberName } from "../../model/id.ts";
import { type LeaseRecord, shortDeadlineOf } from "../../model/record.ts";
import { type InstantMs, NEVER, type SpanMs } from "../../model/time.ts";
import type { Topology } from "../../model/topology.ts";
import { type DataStoreDraft, scheduleWakeUp, type TransitionContext } from "../context.ts";
import type { DataStoreState } from "../state.ts";

/** The probes fill the last 500 ms of the shortest deadline. They begin later than a punctual renewal arrives. */
const probesBeforeVote = 5;
const probesPerDeadline = 12;
/** Each probe stays in the listen queue of a stalled PostgreSQL, and a full queue would look like a lost host. */
const afterResponseMs: SpanMs = 500;

/** Whether this agent may vote early (SHORT-3, EARLY-1). Sends the probes that decide it. */
export function hasShortDeadlinePassed(
  context: TransitionContext,
  draft: DataStoreDraft,
  lease: ObservedLease,
): boolean {
  const voteAt = earlyVoteAt(lease, draft.acknowledgedAt, context.state.topology.profile);
  const primary = draft.dataStore.members.find(({ name }) => name === lease.record.holder);
  if (voteAt === NEVER || !primary) return false;
  const everyMs = (shortDeadlineOf(lease.record) ?? 0) / probesPerDeadline;
  const timeoutMs = probesBeforeVote * everyMs;
  const { unanswered, nextAt } =
    draft.primaryProbes?.voteAt === voteAt
      ? draft.primaryProbes
      : { unanswered: 0, nextAt: voteAt - timeoutMs };
  // Probes are counted, not timed, so that an agent which was stalled itself does not vote on waking.
  const isSilent = probesBeforeVote <= unanswered;
  const dueAt = isSilent ? Math.max(nextAt, voteAt + 0.001) : nextAt;
  if (context.at < dueAt) scheduleWakeUp(draft, dueAt);
  else if (isSilent) return true;
  else {
    context.commands.push({
      kind: "probe-primary",
      member: primary.name,
      address: primary.address,
      timeoutMs,
    });
    draft.primaryProbes = { voteAt, unanswered: unanswered + 1, nextAt: context.at + everyMs };
    scheduleWakeUp(draft, context.at + everyMs);
  }
  return false;
}

export function handlePrimaryResponse(
  { at }: TransitionContext,
  draft: DataStoreDraft,
  member: MemberName,
): void {
  if (draft.primaryProbes && draft.lease?.record.holder === member)
    draft.primaryProbes = { ...draft.primaryProbes, unanswered: 0, nextAt: at + afterResponseMs };
}

/** When this agent votes if the holder stays silent, or `NEVER` while it has no reason to expect that. */
export function expectedEarlyVoteAt(
  { primaryProbes, lease, acknowledgedAt }: DataStoreState,
  { profile }: Topology,
): InstantMs {
  const voteAt = lease ? earlyVoteAt(lease, acknowledgedAt, profile) : NEVER;
  return primaryProbes?.voteAt === voteAt && primaryProbes.unanswered > 0 ? voteAt : NEVER;
}

/** EARLY-2. After this instant no earlier primary runs, other than one whose fencer has failed. */
export function previousPrimaryStoppedAt(
  { state }: TransitionContext,
  { previousLease }: DataStoreDraft,
  lease: ObservedLease,
): InstantMs {
  const expiry =
    lease.record.phase === "vacant" ? Number.NEGATIVE_INFINITY : expiresAt(lease, state.topology.profile);
  return Math.max(expiry, previousLease?.until ?? Number.NEGATIVE_INFINITY);
}

/** EARLY-3. Every record gives an upper bound, and the earliest one counts. */
export function watchPreviousLease({ state }: TransitionContext, draft: DataStoreDraft): void {
  const { lease, previousLease: known } = draft;
  if (!lease?.record.previousLease) return;
  const { epoch, leftMs } = lease.record.previousLease;
  const until = lease.seenAt + leftMs * (1 + state.topology.profile.maxClockDriftRatio);
  if (known?.epoch !== epoch || until < known.until) draft.previousLease = { epoch, until };
}

/** EARLY-3. What a write that is sent at `at` states. */
export function previousLeaseAt(
  at: InstantMs,
  known: DataStoreState["previousLease"],
): LeaseRecord["previousLease"] {
  return known && at <= known.until ? { epoch: known.epoch, leftMs: Math.ceil(known.until - at) } : undefined;
}
