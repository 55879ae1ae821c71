/**
 * Completes an in-place point-in-time recovery by making the restored data primary.
 *
 * The primary's agent first stages the restored data while the primary keeps serving (`features/restore/decisions.ts`). Then
 * the primary stops as for a switchover, and the same agent claims the next epoch with the restored data.
 *
 * RESTORE-4. Until that epoch is committed, the lease keeps its published standbys and position. If the claim fails, any
 *   member with every write takes over, and its agent continues the request.
 * RESTORE-5. No standby is assumed to share the restored timeline. Each compares histories first, and commits wait for it
 *   only after it has rejoined.
 */
import { type ObservedLease, sealRevisionOfLease } from "../lease/lease.ts";
import { diskEpochOf, type LeaseRecord } from "../model/record.ts";
import { type DataStoreDraft, patchLocal, type TransitionContext } from "./context.ts";
import { writeLease } from "./lease-write.ts";
import { reportsOf } from "./reports.ts";
import { writeRequest } from "./requests.ts";

/** The ID of the request whose restored data is staged on this host, or null. */
export function stagedRestoreRequest(context: TransitionContext, { local }: DataStoreDraft): string | null {
  const { inspection } = local;
  const { restored } = inspection ?? {};
  const request = restored?.isReady ? context.state.requests[restored.request]?.record : undefined;
  return request?.kind === "restore" && request.status === "running" ? request.id : null;
}

/** Whether the holder claimed this epoch with restored data, and has not committed yet. */
export function isRestoring({ phase, epoch, restored }: LeaseRecord): boolean {
  return phase === "claimed" && restored?.at === epoch;
}

/** Whether a primary has committed with the data that `request` restored. */
export function isRestored({ phase, restored }: LeaseRecord, request: string): boolean {
  return phase === "committed" && restored?.request === request;
}

/**
 * Claims the next epoch for the restored data (RESTORE-4). The member must have shut down cleanly, and `record` must contain
 * its final position.
 */
export function claimRestored(
  context: TransitionContext,
  draft: DataStoreDraft,
  lease: ObservedLease,
  record: LeaseRecord,
  request: string,
): void {
  const diskEpochs = [...reportsOf(context, draft).values()].map(diskEpochOf);
  const epoch = Math.max(record.epoch, ...diskEpochs) + 1;
  // Skip the usual restart delay after a switchover, because no other member takes over.
  patchLocal(draft, { retryAt: context.at });
  writeLease(context, draft, "claim", {
    ...record,
    epoch,
    phase: "claimed",
    renewal: 0,
    basis: sealRevisionOfLease(lease.record, lease.revision),
    restored: { at: epoch, request },
    because: `${draft.dataStore.name} begins again with ${draft.local.inspection?.restored?.what ?? "restored data"}`,
  });
}

/** Fails the request if the restored data did not start. The next member would fail too, and each attempt pauses writes. */
export function failRestore(
  context: TransitionContext,
  { lease, member }: Pick<DataStoreDraft, "lease" | "member">,
  because: string,
): void {
  const request = context.state.requests[lease?.record.restored?.request ?? ""];
  const detail = `${member} did not start with the restored data: ${because}`;
  if (request) writeRequest(context, request.record, request.revision, "failed", detail);
}

/** Completes a request whose restore is committed, if the agent crashed before recording that. */
export function completeCommittedRestores(
  context: TransitionContext,
  draft: DataStoreDraft,
  record: LeaseRecord,
): void {
  for (const { record: request, revision } of Object.values(context.state.requests))
    if (
      request.kind === "restore" &&
      request.status === "running" &&
      isRestored(record, request.id) &&
      draft.incident?.request !== request.id
    )
      writeRequest(context, request, revision, "succeeded", record.because);
}
