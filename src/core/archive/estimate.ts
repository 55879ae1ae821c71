/** Estimates the duration of a restore from earlier restores. */
import type { RestoreRates } from "../model/archive.ts";
import { briefRestoreMs } from "../model/archive-text.ts";
import { describeSize, describeSpan } from "../model/primitives/describe.ts";
import type { SpanMs } from "../model/time.ts";

/** The rates of a small host with one disk, used until a restore has been measured. */
export const defaultRates: RestoreRates = { copy: 80e6, replay: 40e6 };
/** The fixed cost of finding the target time in the WAL and starting a server. */
const startMs: SpanMs = 1000;
/** Below this size, the time is dominated by a thousand small files, or by server startup. */
const tellingBytes = 64 * 2 ** 20;

export interface RestoreSizes {
  readonly bytes: number;
  readonly walBytes: number;
}

export function restoreMs({ bytes, walBytes }: RestoreSizes, { copy, replay }: RestoreRates): SpanMs {
  return Math.round(1000 * (bytes / copy + walBytes / replay) + startMs);
}

/** Derives rates from a restore. A small restore says little about a large one. */
export function ratesOf(
  took: RestoreSizes & { readonly copyMs: SpanMs; readonly recoveryMs: SpanMs },
): RestoreRates {
  return {
    copy: rateOf(took.bytes, took.copyMs, defaultRates.copy),
    replay: rateOf(took.walBytes, took.recoveryMs, defaultRates.replay),
  };
}

function rateOf(bytes: number, ms: SpanMs, otherwise: number): number {
  return bytes < tellingBytes ? otherwise : Math.round((1000 * bytes) / Math.max(1, ms));
}

export interface RestoreProgress {
  readonly what: "copy" | "recovery";
  readonly doneBytes: number;
  readonly totalBytes: number;
  /** The time until the whole restore finishes. */
  readonly leftMs: SpanMs;
}

/** `since` is this step's progress and elapsed time. Its own rate is used once the sample is large enough. */
export function progressOf(
  what: RestoreProgress["what"],
  doneBytes: number,
  since: { readonly bytes: number; readonly ms: SpanMs },
  { bytes, walBytes }: RestoreSizes,
  { copy, replay }: RestoreRates,
): RestoreProgress {
  const totalBytes = what === "copy" ? bytes : walBytes;
  const rate = rateOf(since.bytes, since.ms, what === "copy" ? copy : replay);
  const laterMs = restoreMs({ bytes: 0, walBytes: what === "copy" ? walBytes : 0 }, { copy, replay });
  return {
    what,
    doneBytes,
    totalBytes,
    leftMs: (1000 * Math.max(0, totalBytes - doneBytes)) / rate + laterMs,
  };
}

/** Rounds down to a multiple of 10. */
export function percentOf({ doneBytes, totalBytes }: RestoreProgress): number {
  return Math.min(100, Math.floor((10 * doneBytes) / Math.max(1, totalBytes)) * 10);
}

export function describeProgress(progress: RestoreProgress): string {
  const { what, totalBytes, leftMs } = progress;
  const size = `${percentOf(progress)} % of ${describeSize(totalBytes)}`;
  return `${what === "copy" ? `copied ${size}` : `replayed ${size} of WAL`}; ${describeEstimate(leftMs)} left`;
}

/**
 * Avoids false precision: a short restore is mostly server startup, which takes several times as long on a
 * busy host.
 */
export function describeEstimate(ms: SpanMs): string {
  const unit = ms < 120_000 ? 1000 : 60_000;
  return ms < briefRestoreMs ? "some seconds" : `about ${describeSpan(Math.ceil(ms / unit) * unit)}`;
}
