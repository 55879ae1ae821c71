/**
 * Handles an operator's request to reseed a corrupt standby. The standby's own agent performs it. The request stays pending
 * until the reseed finishes, so an agent that restarts midway starts over.
 */

import { decideReseed } from "../decide/reseed.ts";
import type { LeaseRecord } from "../model/record.ts";
import { isTargetOf } from "../model/survival.ts";
import type { Member } from "../model/topology.ts";
import type { DataStoreDraft, TransitionContext } from "./context.ts";
import { regionsExcludedFromQuorum } from "./drains.ts";
import type { MemberOutcome } from "./event.ts";
import { awaitReadiness } from "./planned-change.ts";
import { reportsOf } from "./reports.ts";
import { writeRequest } from "./requests.ts";

/**
 * Returns the ID of the reseed request that the local member must run now, or null, and refuses invalid requests. The
 * primary's agent refuses those that match no member.
 */
export function acceptReseed(
  context: TransitionContext,
  draft: DataStoreDraft,
  lease: LeaseRecord,
): string | null {
  const { dataStore } = draft;
  for (const cached of Object.values(context.state.requests)) {
    const { record: request, revision } = cached;
    if (request.kind !== "reseed" || request.status !== "pending" || request.dataStore !== dataStore.name)
      continue;
    const responsibleMember = dataStore.members.find((one) => isTargetOf(request, one))?.name ?? lease.holder;
    if (responsibleMember !== draft.member) continue;
    const decision = decideReseed({
      request,
      lease,
      dataStore,
      reports: reportsOf(context, draft),
      excluded: regionsExcludedFromQuorum(context.state),
    });
    if (decision.kind === "reseed") {
      if (cached.pendingUpdate) continue;
      if (!request.isWaiting) return request.id;
      // A request that waits can be cancelled, so the data stays until the store has accepted the end of the wait.
      writeRequest(context, request, revision, "pending", "");
      continue;
    }
    if (decision.kind === "wait" && (decision.because === "" || cached.pendingUpdate)) continue;
    if (decision.kind === "wait" && awaitReadiness(context, draft, cached, lease, decision.because)) continue;
    writeRequest(context, request, revision, "refused", decision.because);
  }
  return null;
}

/** Whether a reseed of this member is pending. Commits must then stop relying on it (PROOF-1). */
export function isReseedRequested(
  context: TransitionContext,
  draft: DataStoreDraft,
  member: Pick<Member, "name" | "region">,
): boolean {
  return Object.values(context.state.requests).some(
    ({ record }) =>
      record.kind === "reseed" &&
      record.status === "pending" &&
      record.dataStore === draft.dataStore.name &&
      isTargetOf(record, member),
  );
}

export function completeReseed(
  context: TransitionContext,
  draft: DataStoreDraft,
  id: string,
  outcome: MemberOutcome,
): void {
  const request = context.state.requests[id];
  if (!request) return;
  const detail =
    outcome.kind === "succeeded" ? `${draft.member} was replaced with a new clone` : outcome.because;
  writeRequest(context, request.record, request.revision, outcome.kind, detail);
}
