/**
 * Warns about low disk space, and fails over from a primary with a full disk.
 *
 * HOLDER-7. A primary with a full disk can renew its lease, but cannot write. It gives up the lease only if every published
 *   standby is intact and has free space, a live agent and a working gate. Otherwise the failover might fail, and reads would
 *   stop too.
 */

import { hostOfMember } from "../../model/hosts.ts";
import type { MemberInspection } from "../../model/inspection.ts";
import { hasUnresponsiveGate } from "../../model/member-diagnostic.ts";
import { type LeaseRecord, lowFreePercent } from "../../model/record.ts";
import {
  type DataStoreDraft,
  giveUpLease,
  isAlive,
  note,
  patchHolderState,
  scheduleWakeUp,
  type TransitionContext,
} from "../context.ts";
import { reportsOf } from "../reports.ts";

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

/** Gives up the lease if the disk stays full, and the standbys can take over (HOLDER-7). */
export function watchDiskSpace(
  context: TransitionContext,
  draft: DataStoreDraft,
  { durable }: LeaseRecord,
): void {
  const { local, holderState } = draft;
  const { inspection } = local;
  if (!holderState) return;
  if (!inspection?.full) {
    if (holderState.diskFullSince !== null) patchHolderState(draft, { diskFullSince: null });
    return;
  }
  const since = holderState.diskFullSince ?? context.at;
  if (holderState.diskFullSince === null) patchHolderState(draft, { diskFullSince: since });
  const until = since + context.state.timing.hungMs;
  if (context.at < until) return scheduleWakeUp(draft, until);
  const reports = reportsOf(context, draft);
  const areStandbysHealthy = durable.standbys.every((standby) => {
    const host = hostOfMember(draft.dataStore, standby.member);
    const report = reports.get(standby.member);
    const isStreaming = report?.incarnation === standby.incarnation && report.streaming;
    const isHealthy = isStreaming && !report.full && !report.damaged && !hasUnresponsiveGate(report);
    return host !== undefined && isAlive(context, host) && isHealthy;
  });
  // A WAL copy cannot be promoted.
  const hasCandidate = durable.standbys.some(({ member }) => member !== draft.dataStore.walCopy?.name);
  if (areStandbysHealthy && hasCandidate && durable.acknowledgements > 0)
    giveUpLease(draft, `the disk of ${draft.member} has been full for ${Math.round(context.at - since)} ms`);
}
