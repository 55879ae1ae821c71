/** Tells a backlog that is being worked off from one that only fluctuates. */
import type { InstantMs, SpanMs } from "../time.ts";

export interface CatchUp {
  readonly progressAt: InstantMs;
  /** The backlog at `progressAt`. */
  readonly lowBytes: number;
  /** The largest backlog since then. */
  readonly peak: { readonly bytes: number; readonly at: InstantMs };
  /** How often progress has been counted from a later peak. */
  readonly setbacks: number;
}

/** A backlog that has stayed below its peak for this long has stopped growing. */
const pastPeakMs: SpanMs = 5000;
/** Recurring batches would otherwise prolong a wait forever. */
const setbacksMax = 3;

/** Progress is a new low, or a decline from a later peak. Returns `before` if nothing has changed. */
export function observeCatchUp(before: CatchUp | undefined, bytes: number, at: InstantMs): CatchUp {
  const progress = { progressAt: at, lowBytes: bytes, peak: { bytes, at }, setbacks: before?.setbacks ?? 0 };
  if (!before || bytes < before.lowBytes) return progress;
  const { peak, setbacks } = before;
  if (peak.bytes < bytes) return { ...before, peak: progress.peak };
  const isDeclining = bytes < peak.bytes && peak.at + pastPeakMs <= at;
  return isDeclining && setbacks < setbacksMax ? { ...progress, setbacks: setbacks + 1 } : before;
}
