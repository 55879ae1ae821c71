/** Collects the findings about the running primary, and carries out or reports what `decide/voluntary-move.ts` decides. */

import { chooseMove, type Move, type MoveFacts } from "../../decide/voluntary-move.ts";
import { storagePolicyOf } from "../../model/database/storage.ts";
import { hostOfMember } from "../../model/hosts.ts";
import type { HostName } from "../../model/id.ts";
import type { LeaseRecord, RequestRecord } from "../../model/record.ts";
import { hasMultiHostRegion } from "../../model/survival.ts";
import type { SpanMs } from "../../model/time.ts";
import { isVoteQuorum, votersOn } from "../../model/voters.ts";
import {
  type DataStoreDraft,
  giveUpLease,
  isGivingUpLease,
  note,
  patchHolderState,
  scheduleWakeUp,
  type TransitionContext,
} from "../context.ts";
import { automaticRequester } from "../failback.ts";
import { hasRecentHeartbeat } from "../reachability.ts";
import { rankingFacts, reportsOf } from "../reports.ts";
import { approvalFor } from "../requests.ts";
import { detectFullDisk, withFullDiskTime } from "./disk-space.ts";
import { recentMoves } from "./history.ts";
import { detectBadStorage } from "./storage.ts";
import { detectUnresponsive } from "./unresponsive.ts";
import { detectUnusable } from "./usability.ts";

const lossDelayMs: SpanMs = 10_000;

/** Judges the committed primary, and starts a failover that is due (HOLDER-2). `advanceChange` starts a due switchover. */
export function watchPrimary(context: TransitionContext, draft: DataStoreDraft, lease: LeaseRecord): void {
  const { holderState } = draft;
  if (!holderState || isGivingUpLease(holderState) || lease.phase !== "committed") return;
  const findings = [detectFullDisk, detectUnusable, detectBadStorage, detectUnresponsive].flatMap(
    (detect) => detect(context, draft, lease) ?? [],
  );
  const move = findings.length === 0 ? null : chooseMove(findings, moveFacts(context, draft, lease));
  const { move: before, change } = holderState;
  // A switchover in progress must not be reported as prevented by its own hold-down.
  if (!move || (change && move.decision.kind !== "fail-over" && move.cause !== "stalled")) {
    if (before) patchHolderState(draft, { move: undefined });
    return;
  }
  patchHolderState(draft, { move });
  const { cause, decision } = move;
  const isNew = !before || summaryOf(before) !== summaryOf(move);
  if (decision.kind === "hold" && isNew)
    note(context, cause === "slow" ? "warning" : "alarm", draft.dataStore.name, decision.because);
  if (decision.kind !== "fail-over") return;
  if (cause === "disk-full") giveUpLease(draft, withFullDiskTime(context, draft));
  else if (cause !== "stalled") giveUpLease(draft, decision.because);
  else if (isNew) {
    // The next renewal records the stall, and only then does the holder give up (STORAGE-6).
    patchHolderState(draft, { nextRenewAt: context.at });
    scheduleWakeUp(draft, context.at);
  }
}

/** Reports why the primary stays. That matters more than other reasons to wait, so call it last. */
export function reportHeldMove(draft: DataStoreDraft): void {
  const decision = draft.holderState?.move?.decision;
  if (decision?.kind !== "hold") return;
  const { because } = decision;
  draft.waitReason = because;
  if (decision.awaitsApproval)
    draft.pendingDecision = { because, decision: { kind: "approval", awaits: [] } };
}

/** The request for the switchover that is due, or null. */
export function dueSwitchover(
  context: TransitionContext,
  draft: DataStoreDraft,
  record: LeaseRecord,
): Omit<RequestRecord, "id"> | null {
  const decision = draft.holderState?.move?.decision;
  if (decision?.kind !== "switch-over") return null;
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

function summaryOf({ cause, decision }: Move): string {
  return `${cause} ${decision.kind === "hold" ? decision.code : decision.kind}`;
}

function moveFacts(context: TransitionContext, draft: DataStoreDraft, lease: LeaseRecord): MoveFacts {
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
    hasVotes: isVoteQuorum(votersOn(lease, topology), isRecent),
    moves: recentMoves(draft, at),
    isApproved: approvalFor(context, draft, lease) !== null,
  };
}
