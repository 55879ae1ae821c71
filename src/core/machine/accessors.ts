/** Descriptive accessors for fields of the state whose names are fixed, because recordings store them. `state.ts` documents each field. */

import type { Revision } from "../model/id.ts";
import type { MemberInspection } from "../model/inspection.ts";
import type { InstantMs } from "../model/time.ts";
import type {
  AgentState,
  DataStoreState,
  Draft,
  HeartbeatState,
  HolderState,
  LocalMemberState,
  RunningOp,
} from "./state.ts";

export function heartbeatOf(state: AgentState): HeartbeatState {
  return state.own;
}

export function setHeartbeat(state: Draft<AgentState>, heartbeat: HeartbeatState): void {
  state.own = heartbeat;
}

/** Returns null unless this agent holds the lease. */
export function holderStateOf(state: DataStoreState): HolderState | null {
  return state.tenure;
}

export function setHolderState(draft: Draft<DataStoreState>, holderState: HolderState | null): void {
  draft.tenure = holderState;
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
