/** The moves of the last 24 hours. The lease lists them, so that their limits pass to the next holder. */

import { type StorageMove, storagePolicyOf } from "../../model/database/storage.ts";
import type { LeaseRecord } from "../../model/record.ts";
import type { InstantMs, SpanMs } from "../../model/time.ts";
import {
  type DataStoreDraft,
  isGivingUpLease,
  patchHolderState,
  type TransitionContext,
} from "../context.ts";

const dayMs: SpanMs = 24 * 3_600_000;

/** What the next write of the lease lists: the recent moves, and a failover from stalled storage that is due (STORAGE-6). */
export function movesToRecord(
  context: TransitionContext,
  draft: DataStoreDraft,
  record: LeaseRecord,
): Pick<LeaseRecord, "storageMoves"> {
  const moves = [...recentMoves(draft, context.at)];
  const { cause, decision } = draft.holderState?.move ?? {};
  if (cause === "stalled" && decision?.kind === "fail-over" && !isGivingUpLease(draft.holderState)) {
    const stalledMs = draft.local.storage?.report.waitingMs ?? 0;
    moves.push({ epoch: record.epoch, cause, ageMs: 0, stalledMs, because: decision.because });
  }
  if (moves.length > 0) return { storageMoves: moves };
  return record.storageMoves ? { storageMoves: undefined } : {};
}

/** Counts a switchover when it begins, so that the hold-down also spaces out attempts that are cancelled. */
export function countSwitchover(context: TransitionContext, draft: DataStoreDraft, because: string): void {
  const { holderState } = draft;
  if (!holderState) return;
  const move = {
    epoch: holderState.epoch,
    cause: holderState.move?.cause === "slow" ? "slow" : "unusable",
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
