/** Measures a member's replay rate from its inspections, and estimates the time that its backlog needs. */

import { assumedReplayBytesPerMs, delayedFromMs } from "../model/database/time-to-serve.ts";
import type { MemberInspection, WalBacklog } from "../model/inspection.ts";
import type { InstantMs, SpanMs } from "../model/time.ts";

export interface ReplayRate {
  /** The rate at which the last long backlog was replayed, or a higher one at which the member has kept pace since. */
  readonly usualBytesPerMs: number;
  /** The last backlog of the running standby, and when it was at that position first. */
  readonly lastSeen?: (WalBacklog & { readonly at: InstantMs }) | undefined;
  /** The backlog at the last inspection, if there was one. */
  readonly backlog?: WalBacklog | undefined;
  /** When the replay last advanced, or the backlog appeared. */
  readonly advancedAt: InstantMs;
  /** The recent replay of this backlog, up to `advancedAt`. Absent until the backlog has outlasted an inspection. */
  readonly window?: { readonly bytes: number; readonly ms: SpanMs };
  readonly leftMs: SpanMs;
}

/** Long enough to even out bursts, and short enough to notice that replay has begun to wait for the disk. */
const windowMs: SpanMs = 5000;
/** A query may block replay for a second before that is reported, so a shorter window may show only a brief stall. */
const representativeFromMs: SpanMs = 1500;
/** Replay that has not advanced yet counts as having done this much, so that its estimate is finite. */
const replayedMinBytes = 16 * 1024;

export function observeReplay(
  before: ReplayRate | undefined,
  { backlog, replay, state }: MemberInspection,
  at: InstantMs,
): ReplayRate | undefined {
  // A missed inspection says nothing about the backlog.
  if (!backlog && (!before?.backlog || state === "hung")) return before;
  const previous = before?.backlog;
  const seen = state === "standby" ? before?.lastSeen : undefined;
  const usualBytesPerMs = Math.max(
    before?.usualBytesPerMs ?? assumedReplayBytesPerMs,
    provenRate(seen, backlog, at),
  );
  const lastSeen =
    backlog && state === "standby"
      ? { ...backlog, at: backlog.replayed === seen?.replayed ? seen.at : at }
      : seen;
  const leftBytes = backlog ? backlog.end - backlog.replayed : 0;
  const unmeasured = {
    usualBytesPerMs,
    lastSeen,
    backlog,
    advancedAt: at,
    leftMs: leftBytes / usualBytesPerMs,
  };
  // A failover removes what blocks the replay, so blocked time does not count.
  if (!before || !backlog || !previous || replay?.heldBy) return unmeasured;
  const advancedBytes = backlog.replayed - previous.replayed;
  // Replay that has finished the previous backlog may have been idle since. After a crash it starts over.
  if (advancedBytes < 0 || (advancedBytes > 0 && previous.end <= backlog.replayed)) return unmeasured;
  const { advancedAt, window = { bytes: 0, ms: 0 } } = before;
  const elapsedMs = Math.max(1, at - advancedAt);
  // A brief stall postpones a claim or a switchover, but is no reason to pass the member over.
  const leftMaxMs =
    window.ms + elapsedMs < representativeFromMs
      ? Math.max(delayedFromMs, unmeasured.leftMs)
      : Number.POSITIVE_INFINITY;
  if (advancedBytes === 0) {
    // A starting server shows its position only once per segment.
    if (state !== "standby" && window.bytes === 0) return { ...unmeasured, advancedAt };
    const leftMs = (leftBytes * (window.ms + elapsedMs)) / Math.max(window.bytes, replayedMinBytes);
    return { ...unmeasured, advancedAt, window, leftMs: Math.min(leftMs, leftMaxMs) };
  }
  const weight = Math.max(0, 1 - elapsedMs / windowMs);
  const [bytes, ms] = [weight * window.bytes + advancedBytes, weight * window.ms + elapsedMs];
  const bytesPerMs = Math.max(bytes, replayedMinBytes) / ms;
  return {
    usualBytesPerMs: representativeFromMs <= ms ? bytesPerMs : usualBytesPerMs,
    lastSeen,
    backlog,
    advancedAt: at,
    window: { bytes, ms },
    leftMs: Math.min(leftBytes / bytesPerMs, leftMaxMs),
  };
}

/** The least rate of a standby that has finished the backlog `seen`, or 0. It may have been idle for a part of the time. */
function provenRate(seen: ReplayRate["lastSeen"], backlog: WalBacklog | undefined, at: InstantMs): number {
  if (!seen || at <= seen.at) return 0;
  const replayed = backlog?.replayed ?? seen.end;
  return replayed < seen.end ? 0 : (replayed - seen.replayed) / (at - seen.at);
}

/** When the current backlog was last seen to advance, or -Infinity. */
export function replayAdvancedAt(rate: ReplayRate | undefined): InstantMs {
  return rate?.window?.bytes ? rate.advancedAt : Number.NEGATIVE_INFINITY;
}
