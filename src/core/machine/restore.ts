/**
 * Lets a data store begin again with data of an earlier moment, when a person asks.
 *
 * The agent of the primary first has that data restored beside its member (`features/restore/decisions.ts`), while everything runs. Then the
 * primary stops as for a handover, and the same agent claims the next epoch with the restored data.
 *
 * RESTORE-4. Until the restored data leads, the lease says of the copies what it said before. If the claim fails, any member that has every
 *     write takes over, and its agent goes on with the request.
 * RESTORE-5. No copy is part of the restored history: commits wait for none before it has joined, and each compares histories first.
 */
import { basisOf, type SeenLease } from "../lease/lease.ts";
import type { LeaseRecord } from "../model/record.ts";
import { writeLease } from "./lease-write.ts";
import { reportsOf } from "./reports.ts";
import { writeRequest } from "./requests.ts";
import { type DataStoreDraft, patchLocal, type Transition } from "./turn.ts";

/** The request for which restored data lies ready beside the local member; null: none does. */
export function readyRestore(turn: Transition, { local }: DataStoreDraft): string | null {
  const { restored } = local.sight ?? {};
  const request = restored?.isReady ? turn.state.requests[restored.request]?.record : undefined;
  return request?.kind === "restore" && request.status === "running" ? request.id : null;
}

/** Whether the holder claimed this epoch with restored data, and does not lead yet. */
export function isRestoring({ phase, epoch, restored }: LeaseRecord): boolean {
  return phase === "claimed" && restored?.at === epoch;
}

/** Whether the lease began with the data for which `request` asked. */
export function isRestored({ phase, restored }: LeaseRecord, request: string): boolean {
  return phase === "committed" && restored?.request === request;
}

/** RESTORE-4. `record`: what the holder would leave to others. Its member has ended in order. */
export function claimRestored(
  turn: Transition,
  draft: DataStoreDraft,
  lease: SeenLease,
  record: LeaseRecord,
  request: string,
): void {
  const floors = [...reportsOf(turn, draft).values()].map(({ floor }) => floor);
  const epoch = Math.max(record.epoch, ...floors) + 1;
  // After a handover a member rests for a while, but nobody else leads meanwhile.
  patchLocal(draft, { retryAt: turn.at });
  writeLease(turn, draft, "claim", {
    ...record,
    epoch,
    phase: "claimed",
    renewal: 0,
    basis: basisOf(lease.record, lease.revision),
    restored: { at: epoch, request },
    because: `${draft.dataStore.name} begins again with ${draft.local.sight?.restored?.what ?? "restored data"}`,
  });
}

/** Answers the request if the member did not begin with the restored data: the next one would fail in the same way, and writes pause for each. */
export function failRestore(
  turn: Transition,
  { lease, member }: Pick<DataStoreDraft, "lease" | "member">,
  because: string,
): void {
  const request = turn.state.requests[lease?.record.restored?.request ?? ""];
  const detail = `${member} did not begin with the restored data: ${because}`;
  if (request) writeRequest(turn, request.record, request.revision, "failed", detail);
}

/** Answers a request whose data leads already: the agent was killed before it had declared that. */
export function settleRestores(turn: Transition, draft: DataStoreDraft, record: LeaseRecord): void {
  for (const { record: request, revision } of Object.values(turn.state.requests))
    if (
      request.kind === "restore" &&
      request.status === "running" &&
      isRestored(record, request.id) &&
      draft.incident?.request !== request.id
    )
      writeRequest(turn, request, revision, "succeeded", record.because);
}
