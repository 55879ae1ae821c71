/** Gathers the facts for a move away from the running primary, and requests and counts the automatic switchovers. */

import type { MoveDecision, MoveFacts } from "../../decide/voluntary-move.ts";
import type { Lsn } from "../../model/database/lsn.ts";
import { type StorageMove, storagePolicyOf } from "../../model/database/storage.ts";
import { hostOfMember } from "../../model/hosts.ts";
import type { HostName } from "../../model/id.ts";
import type { LeaseRecord, RequestRecord } from "../../model/record.ts";
import { hasMultiHostRegion } from "../../model/survival.ts";
import type { InstantMs, SpanMs } from "../../model/time.ts";
import { isVoteQuorum, votersOn } from "../../model/voters.ts";
import type { DataStoreDraft, TransitionContext } from "../context.ts";
import { patchHolderState } from "../context.ts";
import { automaticRequester } from "../failback.ts";
import { hasRecentHeartbeat } from "../reachability.ts";
import { rankingFacts, reportsOf } from "../reports.ts";
import { approvalFor } from "../requests.ts";

const lossDelayMs: SpanMs = 10_000;
const dayMs: SpanMs = 24 * 3_600_000;

export function moveFacts(
  context: TransitionContext,
  draft: DataStoreDraft,
  lease: LeaseRecord,
  position: Lsn,
): MoveFacts {
  const { at, state } = context;
  const { topology } = state;
  // Packet loss delays the heartbeats, while the beacons show that their senders are alive.
  const delayMs = (host: HostName) =>
    state.lossyLinks?.clean.some(({ from }) => from === host) ? lossDelayMs : 0;
  const isRecent = (host: HostName) => hasRecentHeartbeat(state, at - delayMs(host), host);
  const reports = [...reportsOf(context, draft)].filter(([name]) =>
    isRecent(hostOfMember(draft.dataStore, name) ?? state.self),
  );
  return {
    ...rankingFacts(state, draft.dataStore, lease, new Map(reports)),
    policy: storagePolicyOf(topology),
    mode: topology.mode,
    regions: topology.regions,
    position,
    hasVotes: isVoteQuorum(votersOn(lease, topology), isRecent),
    moveAgesMs: recentMoves(draft, at).map(({ ageMs }) => ageMs),
    isApproved: approvalFor(context, draft, lease) !== null,
  };
}

/** The request for a switchover away from slow storage or an unusable primary, or null if none is due. */
export function dueSwitchover(
  context: TransitionContext,
  draft: DataStoreDraft,
  record: LeaseRecord,
  storageDecision: MoveDecision | null,
): Omit<RequestRecord, "id"> | null {
  const decision = [draft.holderState?.unusable?.decision, storageDecision].find(
    (one) => one?.kind === "switch-over",
  );
  if (!decision || storageDecision?.kind === "fail-over") return null;
  return {
    schema: 1,
    kind: "switchover",
    dataStore: draft.dataStore.name,
    toRegion: decision.to,
    ...(hasMultiHostRegion(draft.dataStore) && { toMember: decision.member }),
    ifEpoch: record.epoch,
    by: automaticRequester,
    why: decision.because,
    at: context.wall,
    status: "pending",
    detail: "",
  };
}

/** Counts a switchover when it begins, so that the hold-down also spaces out attempts that are cancelled. */
export function countSwitchover(context: TransitionContext, draft: DataStoreDraft, because: string): void {
  const { holderState } = draft;
  if (!holderState) return;
  const move = {
    epoch: holderState.epoch,
    cause: holderState.unusable?.decision.kind === "switch-over" ? "unusable" : "slow",
    ageMs: holderState.since - context.at,
    stalledMs: 0,
    because,
  } as const;
  // Outages may exceed the daily limit (USABLE-5). Further entries would only enlarge the lease record.
  const { perDayMax } = storagePolicyOf(context.state.topology);
  const kept = (holderState.storageMoves ?? []).filter(
    ({ cause }, index, { length }) => cause !== "unusable" || length - perDayMax <= index,
  );
  patchHolderState(draft, { storageMoves: [...kept, move] });
}

export function recentMoves(draft: DataStoreDraft, at: InstantMs): readonly StorageMove[] {
  const { holderState } = draft;
  if (!holderState?.storageMoves) return [];
  return holderState.storageMoves
    .map((move) => ({ ...move, ageMs: Math.round(move.ageMs + at - holderState.since) }))
    .filter(({ ageMs }) => ageMs < dayMs);
}
