/**
 * Detects that the storage of the primary is stalled or slow.
 *
 * STORAGE-6. The holder of a stalled primary first records the move in the lease. That shows that the control store works, and passes the
 *     reason and the limits on to the next holder. Then it gives the lease up as after a crash (HOLDER-2). Processes that wait for a disk
 *     cannot be killed, so the lease usually expires instead of becoming vacant, and the closed gate is the fence.
 * STORAGE-7. A frozen volume may block the agent's queries too. While a sync is outstanding, such a primary does not count as hung: its lease
 *     is renewed, and these rules decide. That needs standbys that report their storage. A fast sync during the hang shows that it has
 *     another cause, so a later slow one does not delay the failover.
 */

import { storageFinding } from "../../decide/storage.ts";
import type { Finding } from "../../decide/voluntary-move.ts";
import { type StorageMove, storagePolicyOf } from "../../model/database/storage.ts";
import type { LeaseRecord } from "../../model/record.ts";
import type { SpanMs } from "../../model/time.ts";
import type { DataStoreDraft, TransitionContext } from "../context.ts";
import { reportsOf } from "../reports.ts";

/** Shorter than an inspection's timeout, so that a sync which starts after one timeout can explain the next. */
const blockingMs: SpanMs = 200;
/** The probe's pause between syncs, and an idle agent's between inspections. */
const nextSyncWithinMs: SpanMs = 2000;

export function detectBadStorage(
  context: TransitionContext,
  draft: DataStoreDraft,
  lease: LeaseRecord,
): Finding | null {
  const { inspection, storage } = draft.local;
  if (!storage || storage.report.condition === "ok" || !inspection) return null;
  if (inspection.state !== "primary" && !isBlockedByStorage(context, draft, lease)) return null;
  return storageFinding({
    primary: lease.holder,
    storage: storage.report,
    position: inspection.position,
    policy: storagePolicyOf(context.state.topology),
  });
}

/** Whether an outstanding sync explains why the primary does not respond, so that it does not count as hung (STORAGE-7). */
export function isBlockedByStorage(
  context: TransitionContext,
  draft: DataStoreDraft,
  { durable }: LeaseRecord,
): boolean {
  const { inspection, inspectionStartedAt, lastResponsive } = draft.local;
  const { state, storage } = inspection ?? {};
  if (state !== "hung" || !storage || storage.isStarved || storage.waitingMs < blockingMs) return false;
  const syncStartedAt = inspectionStartedAt - storage.waitingMs;
  const isLaterSync = lastResponsive !== undefined && lastResponsive.since + nextSyncWithinMs < syncStartedAt;
  if (isLaterSync && storage.syncMs < blockingMs) return false;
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
