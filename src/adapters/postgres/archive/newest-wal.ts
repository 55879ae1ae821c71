/** Finds how far an archive destination reaches, for a failover that would otherwise lose writes. It never waits long for a silent one. */
import type { ArchivedTimeline } from "../../../core/model/archive.ts";
import type { Lsn } from "../../../core/model/database/lsn.ts";
import { HoldfastError } from "../../../core/model/error-code.ts";
import { describeSpan } from "../../../core/model/primitives/describe.ts";
import { archiveRespondsWithinMs } from "../../../core/model/promotion.ts";
import type { SpanMs, WallMs } from "../../../core/model/time.ts";
import type { Objects } from "../../../ports/objects.ts";
import { type Catalogue, lineageOf, readHistory, readTimelines } from "./catalogue.ts";
import { type Segment, segmentsFrom } from "./segments.ts";

/** For each step after the destination has responded: a listing, or the download of a segment. */
const stepWithinMs: SpanMs = 60_000;

/** Rejects after `withinMs` even if `work` ignores its signal, as a call to a hung network mount does. */
export function bounded<T>(
  work: (signal: AbortSignal) => Promise<T>,
  signal: AbortSignal,
  withinMs = stepWithinMs,
): Promise<T> {
  signal.throwIfAborted();
  const control = new AbortController();
  return new Promise<T>((resolve, reject) => {
    const stop = (reason: unknown) => {
      clearTimeout(timer);
      signal.removeEventListener("abort", onAbort);
      reject(reason);
      control.abort(reason);
    };
    const onAbort = () => stop(signal.reason);
    const timer = setTimeout(
      () => stop(new HoldfastError("HOLDFAST_ARCHIVE_PLACE", `no response within ${describeSpan(withinMs)}`)),
      withinMs,
    );
    signal.addEventListener("abort", onAbort);
    // After `resolve`, `stop` only releases the timer and the listener.
    work(control.signal).then(resolve).then(stop, stop);
  });
}

/** The timelines of a destination, the latest epoch first. */
export async function timelinesByEpoch(place: Objects, signal: AbortSignal): Promise<Catalogue["timelines"]> {
  await bounded((step) => place.list("timelines/", step), signal, archiveRespondsWithinMs);
  const timelines = await bounded((step) => readTimelines(place, step), signal);
  return new Map([...timelines].sort(([, a], [, b]) => b.epoch - a.epoch || b.timeline - a.timeline));
}

/** The WAL that leads to the timeline `id`, from the segment of `from` up to the first gap. */
export async function segmentsTo(
  place: Objects,
  timelines: Catalogue["timelines"],
  id: string,
  from: Lsn,
  signal: AbortSignal,
): Promise<readonly Segment[]> {
  const { segmentBytes } = timelines.get(id) as ArchivedTimeline;
  const lineage = lineageOf({ timelines }, id);
  return (await bounded((step) => segmentsFrom(place, lineage, from, segmentBytes, step), signal)).segments;
}

export interface ArchiveReach {
  readonly end: Lsn;
  readonly epoch: number;
  /** When the last WAL was stored. */
  readonly storedAt: WallMs;
}

/** How far the WAL of the latest branch continues from `from` without a gap. Returns null if there is no WAL at `from`. */
export async function findArchiveReach(
  place: Objects,
  from: Lsn,
  signal: AbortSignal,
): Promise<ArchiveReach | null> {
  const timelines = await timelinesByEpoch(place, signal);
  // Epochs begin again after the loss of every member, so they only decide between rivals (HISTORY-2).
  const { latest, rivals } = await bounded((step) => readHistory(place, step), signal);
  const [id, newest] =
    [...timelines].find(([one]) => [latest, ...rivals].some((branch) => branch?.id === one)) ?? [];
  if (id === undefined || newest === undefined) return null;
  const last = (await segmentsTo(place, timelines, id, from, signal)).at(-1);
  return last ? { end: last.end, epoch: newest.epoch, storedAt: last.storedAt } : null;
}
