/**
 * Numbers the *publications* of an epoch: the changes to the standbys that the lease record lists. Members save the latest
 * number on disk, which reveals a control store that was restored to an earlier point of the same epoch.
 *
 * PUBLISH-1. Members save only numbers that are in the store, where the number only rises. If a member has a higher number,
 *   the store was rolled back, and no agent claims without an operator (`decide/claim.ts`).
 * PUBLISH-2. A primary that is still running republishes its standbys with a number above every member's. The store is then
 *   trustworthy again.
 *
 * No step waits until members have saved the number: that takes milliseconds, and restoring a store takes longer.
 */
import { highestSavedPublication } from "../decide/claim.ts";
import { diskEpochOf, type LeaseRecord } from "../model/record.ts";
import { type DataStoreDraft, patchLocal, type TransitionContext } from "./context.ts";
import { reportsOf } from "./reports.ts";

export function savePublication(context: TransitionContext, draft: DataStoreDraft): void {
  const { lease, member, local } = draft;
  const { inspection } = local;
  const { primary, durable } = lease?.record ?? {};
  if (!member || !primary || !durable || !inspection || diskEpochOf(inspection) !== primary.epoch) return;
  const publication = durable.publication ?? 0;
  if (publication <= (inspection.publication ?? 0) || context.at < local.publicationRetryAt) return;
  // An inspection shows whether the number is on disk. If not, the agent tries again.
  patchLocal(draft, { publicationRetryAt: context.at + context.state.timing.retryMs });
  context.commands.push({ kind: "remember", member, epoch: primary.epoch, publication });
}

/** PUBLISH-2: whether a member has saved a higher number than this primary has published. */
export function isOutdated(context: TransitionContext, draft: DataStoreDraft, record: LeaseRecord): boolean {
  return (record.durable.publication ?? 0) < highestSaved(context, draft, record);
}

export function nextPublication(
  context: TransitionContext,
  draft: DataStoreDraft,
  record: LeaseRecord,
): number {
  return Math.max(record.durable.publication ?? 0, highestSaved(context, draft, record)) + 1;
}

function highestSaved(context: TransitionContext, draft: DataStoreDraft, record: LeaseRecord): number {
  return highestSavedPublication(reportsOf(context, draft), record.epoch);
}
