/** Chooses what a data store is restored from: the base backup, the timeline, and where its recovery stops. */
import { setTimeout as pause } from "node:timers/promises";
import type { ArchivedBackup } from "../../../core/model/archive.ts";
import { HoldfastError } from "../../../core/model/error-code.ts";
import type { WallMs } from "../../../core/model/time.ts";
import type { Objects } from "../../../ports/objects.ts";
import { backupsOnWay, historiesOf, lineageOf, readCatalogue, requireNewest } from "./catalogue.ts";
import { findStop, type Stop } from "./find-stop.ts";
import { type Segment, segmentsFrom, settlesWithinMs } from "./segments.ts";

export interface RestorePlan {
  readonly backup: ArchivedBackup;
  /** What the recovery replays. */
  readonly segments: readonly Segment[];
  readonly segmentBytes: number;
  readonly timeline: number;
  /** Name of each history file -> its content. */
  readonly histories: ReadonlyMap<string, string>;
  readonly stop: Stop;
  /** null: the end of the archive. */
  readonly to: WallMs | null;
  /** The archive goes beyond that moment. False: nothing was written since, or it is not archived yet. */
  readonly isProven: boolean;
}

/** `to`: null: the end. Rejects with HOLDFAST_RESTORE_IMPOSSIBLE and what is possible. */
export async function planRestore(
  place: Objects,
  to: WallMs | null,
  signal: AbortSignal,
): Promise<RestorePlan> {
  try {
    return await planOnce(place, to, signal);
  } catch (error) {
    if (!(error instanceof HoldfastError) || error.code !== "HOLDFAST_ARCHIVE_DAMAGED") throw error;
    await pause(settlesWithinMs, undefined, { signal });
    return planOnce(place, to, signal);
  }
}

async function planOnce(place: Objects, to: WallMs | null, signal: AbortSignal): Promise<RestorePlan> {
  const catalogue = await readCatalogue(place, signal);
  const newest = [...catalogue.timelines.values()].at(-1);
  const id = [...catalogue.timelines.keys()].at(-1);
  const lineage = id === undefined ? [] : lineageOf(catalogue, id);
  const usable = backupsOnWay(catalogue);
  const [first] = usable;
  if (newest === undefined || first === undefined)
    throw new HoldfastError(
      "HOLDFAST_RESTORE_IMPOSSIBLE",
      `${place.title} has no base backup yet, and nothing can be restored from it`,
    );
  const early = usable.filter(({ endedAt }) => to === null || endedAt <= to);
  for (const backup of early.toReversed()) {
    const { segmentBytes } = newest;
    const { segments, gap } = await segmentsFrom(place, lineage, backup.begin, segmentBytes, signal);
    const isWhole = backup.end <= (segments.at(-1)?.end ?? 0);
    if (gap && !isWhole) throw gap;
    if (!isWhole) continue;
    const stop = await findStop(place, segments, to, backup.end, segmentBytes, signal);
    // What is missing later does not matter.
    if (stop.isIncluded && gap) throw withWayOut(gap, stop);
    if (stop.isIncluded) await requireNewest(place, catalogue, signal);
    const last = segments.findIndex(({ end }) => stop.end <= end);
    // The one on which it stops: the restored data would else descend from a timeline that it never reached.
    const timeline = Number.parseInt((segments[last]?.name ?? "").slice(0, 8), 16);
    return {
      ...{ backup, segmentBytes, timeline, stop, to, isProven: to === null || !stop.isIncluded },
      segments: segments.slice(0, last + 1),
      histories: historiesOf(catalogue, lineage),
    };
  }
  if (early.length > 0)
    throw new HoldfastError(
      "HOLDFAST_RESTORE_IMPOSSIBLE",
      `${place.title} has a base backup, and not yet the WAL that was written while it was taken: try again in a minute`,
    );
  throw new HoldfastError(
    "HOLDFAST_RESTORE_IMPOSSIBLE",
    `${place.title} can restore from ${new Date(first.endedAt).toISOString()} on, and not to ${new Date(to ?? 0).toISOString()}`,
  );
}

/** A moment is known to be whole only if a commit follows it. */
function withWayOut(gap: HoldfastError, { lastCommitAt }: Stop): HoldfastError {
  if (lastCommitAt === null) return gap;
  const before = new Date(Date.parse(lastCommitAt) - 1).toISOString();
  return new HoldfastError(gap.code, `${gap.message}; "--to ${before}" restores what comes before it`);
}
