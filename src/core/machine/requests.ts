/**
 * Updates the status of operator requests in the control store, and finds approvals of a failover.
 *
 * REQUEST-1. An agent retries an update until the store has this update or another. If a refusal were lost, the next primary
 *   would carry out the request.
 * REQUEST-2. An approval, or an acceptance of data loss, applies to the current outage only. If the primary returns, its
 *   agent refuses the request, which would otherwise take effect in a later failure.
 */
import type { LeaseRecord, RequestRecord } from "../model/record.ts";
import { recordKeys } from "../model/record.ts";
import type { InstantMs } from "../model/time.ts";
import { NEVER } from "../model/time.ts";
import { type DataStoreDraft, nextId, type TransitionContext } from "./context.ts";
import type { WriteOutcome } from "./event.ts";
import type { ObservedRequest } from "./state.ts";

export function writeRequest(
  context: TransitionContext,
  request: RequestRecord,
  revision: number,
  status: RequestRecord["status"],
  detail: string,
  isWaiting = false,
): void {
  const { isWaiting: _before, ...rest } = request;
  // Apply the update locally at once, so that the request runs only once. A later record from the store overrides it.
  send(context, { record: { ...rest, status, detail, ...(isWaiting && { isWaiting }) }, revision });
}

/** Creates a request on the agent's own behalf, as a step of another request. */
export function createRequest(context: TransitionContext, record: RequestRecord): void {
  send(context, { record, revision: 0 });
}

function send(context: TransitionContext, { record, revision }: ObservedRequest): void {
  const id = nextId(context);
  context.commands.push({
    kind: "write",
    id,
    key: recordKeys.request(record.id),
    expect: revision,
    record,
    timeoutMs: context.state.timing.storeTimeoutMs,
  });
  cacheRequest(context, { record, revision, pendingUpdate: { id, retryAt: NEVER } });
}

/** Handles the outcome of a request update. Returns false if `id` belongs to another write. */
export function handleRequestOutcome(context: TransitionContext, id: number, outcome: WriteOutcome): boolean {
  const cached = Object.values(context.state.requests).find((request) => request.pendingUpdate?.id === id);
  if (!cached) return false;
  const { record, revision } = cached;
  // REQUEST-1. After a conflict the watch reports the current record.
  if (outcome.kind === "unknown")
    cacheRequest(context, {
      ...cached,
      pendingUpdate: { id, retryAt: context.at + context.state.timing.retryMs },
    });
  else
    cacheRequest(context, { record, revision: outcome.kind === "succeeded" ? outcome.revision : revision });
  return true;
}

/** Resends the updates whose outcome is unknown (REQUEST-1). */
export function retryRequestUpdates(context: TransitionContext): void {
  for (const cached of Object.values(context.state.requests))
    if (updateRetryAt(cached) <= context.at) send(context, cached);
}

export function nextRequestRetryAt({ requests }: TransitionContext["state"]): InstantMs {
  return Math.min(NEVER, ...Object.values(requests).map(updateRetryAt));
}

function updateRetryAt(request: ObservedRequest): InstantMs {
  return request.pendingUpdate?.retryAt ?? NEVER;
}

function cacheRequest(context: TransitionContext, cached: ObservedRequest): void {
  const { id } = cached.record;
  const seenAt = context.state.requests[id]?.seenAt ?? context.at;
  context.state.requests = { ...context.state.requests, [id]: { ...cached, seenAt } };
}

export const isApproval = ({ kind }: RequestRecord): boolean =>
  kind === "approve" || kind === "allow-data-loss";

/** An operator's pending approval of this failover, or null. Accepting data loss implies approval. */
export function approvalFor(
  context: TransitionContext,
  draft: DataStoreDraft,
  lease: LeaseRecord,
): RequestRecord | null {
  const approvals = Object.values(context.state.requests)
    .map(({ record }) => record)
    .filter(
      (record) =>
        isApproval(record) &&
        record.dataStore === draft.dataStore.name &&
        record.status === "pending" &&
        // Failed claims also raise the lease's epoch, so compare with the last primary's.
        (record.ifEpoch === 0 || (lease.primary?.epoch ?? 0) <= record.ifEpoch),
    );
  return approvals.find(({ kind }) => kind === "allow-data-loss") ?? approvals[0] ?? null;
}

/** Refuses leftover approvals (REQUEST-2). The one that allowed this primary's claim is completed with its incident. */
export function refuseStaleApprovals(
  context: TransitionContext,
  draft: DataStoreDraft,
  { holder, epoch }: LeaseRecord,
): void {
  for (const { record, revision } of Object.values(context.state.requests))
    if (
      isApproval(record) &&
      record.dataStore === draft.dataStore.name &&
      record.status === "pending" &&
      record.id !== draft.incident?.request
    )
      writeRequest(
        context,
        record,
        revision,
        "refused",
        `not needed: ${holder} is the primary of epoch ${epoch}`,
      );
}
