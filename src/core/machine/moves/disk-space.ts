/**
 * Warns about low disk space, and detects that the disk of the primary is full.
 *
 * HOLDER-7. A primary with a full disk can renew its lease and serve reads, but cannot write. It is replaced like any other
 *   running primary (MOVE-2), once the disk has been full for as long as a primary may hang.
 */

import { fullDiskFinding } from "../../decide/storage.ts";
import type { Finding } from "../../decide/voluntary-move.ts";
import type { MemberInspection } from "../../model/inspection.ts";
import { type LeaseRecord, lowFreePercent } from "../../model/record.ts";
import {
  type DataStoreDraft,
  note,
  patchHolderState,
  scheduleWakeUp,
  type TransitionContext,
} from "../context.ts";
import { isBeforePause } from "../fencing.ts";

/** Logs a warning while there is still time to free space. HOLDER-7 applies when the disk is full. */
export function logLowDiskSpace(
  context: TransitionContext,
  draft: DataStoreDraft,
  latest: MemberInspection,
): void {
  const { local, dataStore, member } = draft;
  const previous = local.inspection;
  const wasLow = (previous?.freePercent ?? 100) < lowFreePercent;
  const isLow = (latest.freePercent ?? 100) < lowFreePercent;
  if (latest.full && !previous?.full)
    note(
      context,
      "alarm",
      dataStore.name,
      `the disk of ${member} is full: writes fail as soon as they need disk space`,
    );
  else if (isLow && !wasLow)
    note(
      context,
      "warning",
      dataStore.name,
      `the disk of ${member} is nearly full: ${latest.freePercent} % free`,
    );
}

export function detectFullDisk(
  context: TransitionContext,
  draft: DataStoreDraft,
  { holder }: LeaseRecord,
): Finding | null {
  const { local, holderState } = draft;
  if (!holderState || local.inspection?.state !== "primary") return null;
  const { diskFullSince, change } = holderState;
  const since = local.inspection.full ? (diskFullSince ?? context.at) : null;
  if (since !== diskFullSince) patchHolderState(draft, { diskFullSince: since });
  if (since === null || (change && !isBeforePause(change))) return null;
  const dueAt = since + context.state.timing.hungMs;
  if (dueAt <= context.at) return fullDiskFinding(holder);
  scheduleWakeUp(draft, dueAt);
  return null;
}

/** The reason for a failover, from which the next holder reads how long writes have failed. */
export function withFullDiskTime({ at }: TransitionContext, { member, holderState }: DataStoreDraft): string {
  return `the disk of ${member} has been full for ${Math.round(at - (holderState?.diskFullSince ?? at))} ms`;
}
