/** How long a restore takes, from what the last ones took. */
import type { RestoreRates } from "../model/archive.ts";
import { briefRestoreMs } from "../model/archive-text.ts";
import { describeSize, describeSpan } from "../model/primitives/describe.ts";
import type { SpanMs } from "../model/time.ts";

/** Of a small host with one disk, where nothing was restored yet. */
export const defaultRates: RestoreRates = { copy: 80e6, replay: 40e6 };
/** What no rate includes: finding the moment in the WAL, and a server that starts. */
const startMs: SpanMs = 1000;
/** Of less, the time is that of a thousand small files, or of the start of a server. */
const tellingBytes = 64 * 2 ** 20;

export interface RestoreSizes {
  readonly bytes: number;
  readonly walBytes: number;
}

export function restoreMs({ bytes, walBytes }: RestoreSizes, { copy, replay }: RestoreRates): SpanMs {
  return Math.round(1000 * (bytes / copy + walBytes / replay) + startMs);
}

/** What a restore has shown. A small one says little of a large one. */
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
  /** Until the whole restore is over. */
  readonly leftMs: SpanMs;
}

/** `since`: what this step has done so far, and in what time. Its own pace counts once that says enough. */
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

/** In steps of 10. */
export function percentOf({ doneBytes, totalBytes }: RestoreProgress): number {
  return Math.min(100, Math.floor((10 * doneBytes) / Math.max(1, totalBytes)) * 10);
}

export function describeProgress(progress: RestoreProgress): string {
  const { what, totalBytes, leftMs } = progress;
  const size = `${percentOf(progress)} % of ${describeSize(totalBytes)}`;
  return `${what === "copy" ? `copied ${size}` : `replayed ${size} of WAL`}; ${describeEstimate(leftMs)} left`;
}

/** No finer than it is known: a short restore is mostly the start of a server, which a busy host takes several times as long for. */
export function describeEstimate(ms: SpanMs): string {
  const unit = ms < 120_000 ? 1000 : 60_000;
  return ms < briefRestoreMs ? "some seconds" : `about ${describeSpan(Math.ceil(ms / unit) * unit)}`;
}
