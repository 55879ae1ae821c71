/** Descriptive accessors for fields of the state whose names are fixed, because recordings store them. `state.ts` documents each field. */

import type { FetchedWal } from "../decide/proof.ts";
import type { Lsn } from "../model/database/lsn.ts";
import type { Revision } from "../model/id.ts";
import type { MemberInspection } from "../model/inspection.ts";
import type { PendingDecision } from "../model/pending-decision.ts";
import type { InstantMs, SpanMs } from "../model/time.ts";
import type {
  AgentState,
  DataStoreState,
  Draft,
  ExtensionRequest,
  HeartbeatState,
  HolderState,
  LeaseWrite,
  LocalMemberState,
  ObservedRequest,
  RunningOp,
  WalSamples,
} from "./state.ts";
import type { Timing } from "./timing.ts";

export function heartbeatOf(state: AgentState): HeartbeatState {
  return state.own;
}

export function setHeartbeat(state: Draft<AgentState>, heartbeat: HeartbeatState): void {
  state.own = heartbeat;
}

/** Returns null unless this agent holds the lease. */
export function holderStateOf(state: Pick<DataStoreState, "tenure">): HolderState | null {
  return state.tenure;
}

export function setHolderState(draft: Draft<DataStoreState>, holderState: HolderState | null): void {
  draft.tenure = holderState;
}

export function patchHolderState(draft: Draft<DataStoreState>, patch: Partial<HolderState>): void {
  const holderState = holderStateOf(draft);
  if (holderState) setHolderState(draft, { ...holderState, ...patch });
}

/** Why the holder is giving up its lease, or empty if it is not. */
export function giveUpReasonOf(holderState: HolderState | null): string {
  return holderState?.over ?? "";
}

/** The patch that makes a holder give up its lease. */
export function givingUp(reason: string): Partial<HolderState> {
  return { over: reason };
}

/** Why the agent waits instead of acting, as the status shows it. */
export function waitReasonOf(state: DataStoreState): string {
  return state.holding;
}

export function setWaitReason(draft: Draft<DataStoreState>, reason: string): void {
  draft.holding = reason;
}

/** When this agent first saw the lease expired or vacant, or null while it is valid. */
export function leaseEndedAt(state: DataStoreState): InstantMs | null {
  return state.overSince;
}

/** Keeps an earlier time if one is set. */
export function markLeaseEnded(draft: Draft<DataStoreState>, at: InstantMs): void {
  draft.overSince ??= at;
}

export function clearLeaseEnded(draft: Draft<DataStoreState>): void {
  draft.overSince = null;
}

/** Records the revision that a lease write with an unknown outcome expected (TRAP-8). */
export function setUnknownOutcomeRevision(draft: Draft<DataStoreState>, revision: Revision): void {
  draft.doubtful = revision;
}

export function inspectionOf(local: LocalMemberState): MemberInspection | null {
  return local.sight;
}

export function inspectionStartedAt(local: LocalMemberState): InstantMs {
  return local.sightAt;
}

export function runningFencingOp(local: LocalMemberState): RunningOp | null {
  return local.guard;
}

export function nextFencingAttemptAt(local: LocalMemberState): InstantMs {
  return local.guardRetryAt;
}

export function fetchedWalOf(local: LocalMemberState, sealRevision: Revision): FetchedWal | null {
  return local.taken?.basis === sealRevision ? local.taken : null;
}

export function lastStoreResponseAt(state: AgentState): InstantMs {
  return state.storeHeardAt;
}

export function lastStoreWriteAt(state: AgentState): InstantMs {
  return state.storeSeenAt;
}

export function pendingUpdateOf(request: ObservedRequest): ObservedRequest["answer"] {
  return request.answer;
}

export function stopReportOf(state: DataStoreState): DataStoreState["toldEnd"] {
  return state.toldEnd;
}

export function unknownOutcomeRevisionOf(state: DataStoreState): Revision | null {
  return state.doubtful;
}

export function pendingDecisionOf(state: DataStoreState, waitReason: string): PendingDecision | undefined {
  return state.asked?.because === waitReason ? state.asked.ask : undefined;
}

export function setPendingDecision(
  draft: Draft<DataStoreState>,
  waitReason: string,
  decision: PendingDecision | undefined,
): void {
  draft.asked = decision && { because: waitReason, ask: decision };
}

export function extensionScheduleOf(timing: Timing): { firstAfterMs: SpanMs; intervalMs: SpanMs } {
  return { firstAfterMs: timing.askAfterMs, intervalMs: timing.askEveryMs };
}

export function extensionRequestsOf(holderState: HolderState): readonly ExtensionRequest[] {
  return holderState.asks;
}

export function setExtensionRequests(
  draft: Draft<DataStoreState>,
  requests: readonly ExtensionRequest[],
): void {
  patchHolderState(draft, { asks: requests });
}

export function unconfirmedWritesOf(holderState: HolderState | null): readonly LeaseWrite[] {
  return holderState?.unanswered ?? [];
}

export function setUnconfirmedWrites(draft: Draft<DataStoreState>, writes: readonly LeaseWrite[]): void {
  patchHolderState(draft, { unanswered: writes });
}

export function healthySinceOf(holderState: HolderState): InstantMs | null {
  return holderState.calmSince;
}

export function setHealthySince(draft: Draft<DataStoreState>, since: InstantMs | null): void {
  patchHolderState(draft, { calmSince: since });
}

export function underReplicatedUpTo(holderState: HolderState | null): Lsn {
  return holderState?.looseTo ?? 0;
}

export function setUnderReplicatedUpTo(draft: Draft<DataStoreState>, position: Lsn): void {
  patchHolderState(draft, { looseTo: position });
}

export function walSamplesOf(holderState: HolderState | null): WalSamples {
  return holderState?.track ?? [];
}

export function walSampledAt(holderState: HolderState): InstantMs {
  return holderState.trackedAt;
}

export function setWalSamples(draft: Draft<DataStoreState>, samples: WalSamples, sampledAt: InstantMs): void {
  patchHolderState(draft, { track: samples, trackedAt: sampledAt });
}
