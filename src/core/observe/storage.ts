/**
 * Turns the inspections of a member into a report on its storage and its commits.
 *
 * STORAGE-1. Storage is stalled only if a sync does not return and, on a primary, a real commit makes no progress either. A lock or a slow
 *     standby delays no sync.
 * STORAGE-2. Time that the probe waits for a CPU, or in which the agent does not run, is not counted against the storage.
 * STORAGE-3. Storage that transfers a lot of data is overloaded, and the load would follow the primary. It is never called slow, and
 *     stalled only after a multiple of the usual time.
 */

import type { Lsn } from "../model/database/lsn.ts";
import {
  type CommitWait,
  type StoragePolicy,
  type StorageReport,
  type StorageSample,
  syncOverdueMs,
} from "../model/database/storage.ts";
import type { MemberInspection } from "../model/inspection.ts";
import type { InstantMs, SpanMs } from "../model/time.ts";

export interface StorageWatch {
  readonly at: InstantMs;
  /** Flushed WAL position at `at`. */
  readonly position: Lsn;
  /** Moving averages. */
  readonly syncMs: SpanMs;
  readonly controlMs: SpanMs;
  readonly stalledMs: SpanMs;
  /** Counts down from the end of a stall. */
  readonly recoveringMs: SpanMs;
  /** Rises while syncs are slow and falls while they are not. Storage becomes slow at `slowForMs`, and recovers at 0. */
  readonly slowMs: SpanMs;
  readonly isSlow: boolean;
  /** How long the test commit has waited without any flush. */
  readonly unflushedMs: SpanMs;
  /** A flushed position that too few standbys have confirmed, and for how long. */
  readonly unconfirmed: { readonly position: Lsn; readonly ms: SpanMs } | null;
  /** A commit that waits although it needs no standby, and for how long. */
  readonly blocked?: { readonly commit: string; readonly ms: SpanMs };
  readonly report: StorageReport;
}

/** STORAGE-2: an idle agent inspects about once a second. After a longer gap it was paused. */
const stepMaxMs: SpanMs = 1500;
/** Time constant of the moving averages. */
const averageMs: SpanMs = 5000;
/** STORAGE-2: a sync wakes a few kernel threads, and on a starved host each waits about as long as the control call. */
const controlFactor = 10;
/** STORAGE-3: 30 s with the default limit. */
const busyFactor = 6;
/** Commits that wait this long are reported. */
const commitOverdueMs: SpanMs = 2000;

/** Returns undefined if the member does not run, or its storage is not measured. */
export function observeStorage(
  before: StorageWatch | undefined,
  seen: MemberInspection,
  at: InstantMs,
  policy: StoragePolicy,
): StorageWatch | undefined {
  const { storage: sample, position } = seen;
  if (!sample) return undefined;
  const stepMs = before ? Math.min(at - before.at, stepMaxMs) : 0;
  const average = (old: SpanMs | undefined, now: SpanMs) =>
    old === undefined ? now : old + ((now - old) * stepMs) / averageMs;
  const syncMs = average(before?.syncMs, sample.syncMs);
  const controlMs = average(before?.controlMs, sample.controlMs);

  const hasFlushed = position !== before?.position;
  // STORAGE-1. Test commits do not touch a separate data volume, and a standby cannot commit.
  const needsCommit = seen.state === "primary" && !sample.isDataVolume;
  const stalledMs =
    needsCommit && hasFlushed
      ? 0
      : Math.min((before?.stalledMs ?? 0) + stepMs * stallWeight(sample), sample.waitingMs);
  const isStalled = policy.stalledAfterMs <= stalledMs && (!needsCommit || sample.isCommitPending === true);
  const recoveringMs = isStalled ? policy.stalledAfterMs : Math.max(0, (before?.recoveringMs ?? 0) - stepMs);

  const isSlowNow = !sample.isBusy && Math.max(policy.slowAboveMs, controlFactor * controlMs) <= syncMs;
  const slowMs = Math.max(
    0,
    Math.min(policy.slowForMs, (before?.slowMs ?? 0) + (isSlowNow ? stepMs : -stepMs)),
  );
  // After syncs of 2 s, the average stays high for another 10 s. Storage that has recovered meanwhile is no reason for a move.
  const becomesSlow = policy.slowForMs <= slowMs && policy.slowAboveMs <= sample.syncMs;
  const isSlow = before?.isSlow ? 0 < slowMs : becomesSlow;

  const unflushedMs = sample.isCommitPending && !hasFlushed ? (before?.unflushedMs ?? 0) + stepMs : 0;
  const unconfirmed = unconfirmedOf(before?.unconfirmed ?? null, seen, stepMs);
  const blocked = blockedOf(before?.blocked, seen, stepMs);
  const commitWait = commitWaitOf(sample, Math.max(unflushedMs, blocked?.ms ?? 0), unconfirmed?.ms ?? 0);
  const report: StorageReport = {
    condition: isStalled ? "stalled" : isSlow ? "slow" : "ok",
    syncMs: Math.round(syncMs),
    ...(syncOverdueMs <= sample.waitingMs && { waitingMs: Math.round(sample.waitingMs) }),
    ...(!isStalled && 0 < recoveringMs && { isRecovering: true }),
    ...(commitWait && { commitWait }),
  };
  return {
    at,
    position,
    syncMs,
    controlMs,
    stalledMs,
    recoveringMs,
    slowMs,
    isSlow,
    unflushedMs,
    unconfirmed,
    ...(blocked && { blocked }),
    report,
  };
}

/** The share of the time that counts as a stall. */
function stallWeight({ isStarved, isBusy }: StorageSample): number {
  if (isStarved) return 0;
  return isBusy ? 1 / busyFactor : 1;
}

function unconfirmedOf(
  before: StorageWatch["unconfirmed"],
  { waitsFor, replicas, position }: MemberInspection,
  stepMs: SpanMs,
): StorageWatch["unconfirmed"] {
  if (!waitsFor) return null;
  const isConfirmed = (upTo: Lsn) =>
    waitsFor.acknowledgements <=
    replicas.filter(({ member, flushed }) => upTo <= flushed && waitsFor.standbys.includes(member)).length;
  if (before && !isConfirmed(before.position)) return { position: before.position, ms: before.ms + stepMs };
  return isConfirmed(position) ? null : { position, ms: 0 };
}

function blockedOf(
  before: StorageWatch["blocked"],
  { blockedCommit: commit }: MemberInspection,
  stepMs: SpanMs,
): StorageWatch["blocked"] {
  if (commit === undefined) return undefined;
  return { commit, ms: before?.commit === commit ? before.ms + stepMs : 0 };
}

function commitWaitOf(sample: StorageSample, localMs: SpanMs, unconfirmedMs: SpanMs): CommitWait | null {
  if (commitOverdueMs <= localMs) {
    const isStorage = syncOverdueMs <= sample.waitingMs && !sample.isStarved;
    return { ms: Math.round(localMs), on: isStorage ? "storage" : "server" };
  }
  return commitOverdueMs <= unconfirmedMs ? { ms: Math.round(unconfirmedMs), on: "standbys" } : null;
}
