/**
 * Chooses what a data store is restored from: the base backup, the timeline, and where its recovery stops.
 *
 * RESTORE-7. A moment is restored from the history that was active at that moment, also if a restore in place
 *     or a major upgrade has left it since.
 */
import { setTimeout as pause } from "node:timers/promises";
import { segmentName } from "../../../core/archive/layout.ts";
import type { ArchivedBackup } from "../../../core/model/archive.ts";
import type { Lsn } from "../../../core/model/database/lsn.ts";
import { HoldfastError } from "../../../core/model/error-code.ts";
import type { WallMs } from "../../../core/model/time.ts";
import type { Objects } from "../../../ports/objects.ts";
import {
  type ArchivedRange,
  abandonedTimelines,
  backupsInLineage,
  type Catalogue,
  historiesOf,
  lineageOf,
  readCatalogue,
  requireNewest,
} from "./catalogue.ts";
import { findRecoveryStop, type RecoveryStop } from "./find-stop.ts";
import { listMonthly, retainedTimelineOf } from "./monthly.ts";
import { type Segment, segmentsFrom, settlesWithinMs } from "./segments.ts";

export interface RestorePlan {
  readonly backup: ArchivedBackup;
  /** What the recovery replays. */
  readonly segments: readonly Segment[];
  readonly segmentBytes: number;
  readonly timeline: number;
  /** Name of each history file -> its content. */
  readonly histories: ReadonlyMap<string, string>;
  readonly stop: RecoveryStop;
  /** The target time, or null for the end of the archive. */
  readonly to: WallMs | null;
  /**
   * Whether the archive extends beyond the target time. If not, nothing was written since, or it is not
   * archived yet.
   */
  readonly isProven: boolean;
  /** The latest time, up to the target, at which this history is known to have been active. */
  readonly lastActiveAt: WallMs;
  /** The history's timeline at `lastActiveAt`. */
  readonly lastActiveTimeline: number;
  /** True if the current data does not descend from this history, and nothing more of it will be archived. */
  readonly isAbandoned: boolean;
  /** The timeline of its next commit, or Infinity if it has none. */
  readonly nextCommitTimeline: number;
  /** The major version at the end of the archive. Defaults to that of `backup`. */
  readonly latestMajor?: number | undefined;
}

/**
 * A null `to` means the end of the archive. Rejects with HOLDFAST_RESTORE_IMPOSSIBLE, which says what can be
 * restored.
 */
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
  const monthly = await listMonthly(place, signal);
  const earlier = catalogue.backups.filter(({ endedAt }) => to !== null && endedAt <= to);
  const nearest = earlier.at(-1);
  const planning = planAcrossHistories(place, catalogue, monthly, to, signal);
  if (!nearest || nearest.endedAt === to || earlier.some(({ name }) => !monthly.has(name))) return planning;
  // Beyond the retention period, the end of the WAL is neither damage nor the end of its timeline.
  const plan = await planning.catch((error: unknown) => {
    if (error instanceof HoldfastError && error.code === "HOLDFAST_ARCHIVE_DAMAGED") return null;
    throw error;
  });
  if (plan?.isProven) return plan;
  throw new HoldfastError(
    "HOLDFAST_RESTORE_IMPOSSIBLE",
    `${place.title} keeps only monthly backups of that time: "--to ${new Date(nearest.endedAt).toISOString()}" restores the last one before it`,
  );
}

/** RESTORE-7 */
async function planAcrossHistories(
  place: Objects,
  catalogue: Catalogue,
  monthly: ReadonlySet<string>,
  to: WallMs | null,
  signal: AbortSignal,
): Promise<RestorePlan> {
  const newest = [...catalogue.timelines.keys()].at(-1) ?? "";
  // A monthly backup is restored to its exact end. Other histories may have no WAL of that time any more.
  const exact = catalogue.backups.find(({ endedAt }) => endedAt === to);
  const hasBackup = (id: string) =>
    exact && monthly.has(exact.name)
      ? id === retainedTimelineOf(catalogue, exact)
      : backupsInLineage(catalogue, id).some((one) => (exact ? one === exact : one.endedAt <= (to ?? 0)));
  const left = to === null ? [] : abandonedTimelines(catalogue, to).filter(hasBackup);
  // No backup of the newest cluster reaches back before a major upgrade.
  const [first = newest, ...others] = hasBackup(newest) ? [newest, ...left] : left;
  let plan = { ...(await planOnWay(place, catalogue, first, to, signal)), isAbandoned: first !== newest };
  for (const id of others) {
    const other = await planOnWay(place, catalogue, id, to, signal);
    if (plan.lastActiveAt < other.lastActiveAt) plan = { ...other, isAbandoned: true };
  }
  if (plan.stop.isIncluded && !plan.isAbandoned) await requireNewest(place, catalogue, signal);
  requireWitnessed(place, catalogue, plan);
  return { ...plan, latestMajor: catalogue.timelines.get(newest)?.major };
}

/**
 * A destination that received nothing for a while may have missed a whole timeline, which has left no trace
 * but its number.
 */
function requireWitnessed({ title }: Objects, { timelines }: Catalogue, plan: RestorePlan): void {
  const { to, backup, lastActiveAt, lastActiveTimeline, nextCommitTimeline } = plan;
  const knownAt = lastActiveAt + 1;
  if (to === null || to <= knownAt) return;
  const all = [...timelines.values()].filter(({ systemId }) => systemId === backup.systemId);
  const after = all.find(
    ({ timeline, startedAt }) =>
      lastActiveTimeline < timeline &&
      timeline <= nextCommitTimeline &&
      to <= startedAt &&
      all.every((one) => one.timeline !== timeline - 1),
  );
  if (after === undefined) return;
  throw new HoldfastError(
    "HOLDFAST_RESTORE_IMPOSSIBLE",
    `${title} has missed timeline ${after.timeline - 1}, which may have been active at ${new Date(to).toISOString()}: use another archive destination, or "--to ${new Date(knownAt).toISOString()}" to restore to a time before that gap`,
  );
}

/** Plans the restore along the history of the timeline `id`. */
async function planOnWay(
  place: Objects,
  catalogue: Catalogue,
  id: string,
  to: WallMs | null,
  signal: AbortSignal,
): Promise<RestorePlan> {
  const lineage = lineageOf(catalogue, id);
  const usable = backupsInLineage(catalogue, id);
  const [first] = usable;
  const { segmentBytes } = catalogue.timelines.get(id) ?? {};
  if (segmentBytes === undefined || first === undefined)
    throw new HoldfastError(
      "HOLDFAST_RESTORE_IMPOSSIBLE",
      `${place.title} has no base backup yet, and nothing can be restored from it`,
    );
  const early = usable.filter(({ endedAt }) => to === null || endedAt <= to);
  for (const backup of early.toReversed()) {
    const { segments, gap } = await segmentsFrom(place, lineage, backup.begin, segmentBytes, signal);
    const isWhole = backup.end <= (segments.at(-1)?.end ?? 0);
    if (gap && !isWhole) throw gap;
    if (!isWhole) continue;
    const stop = await findRecoveryStop(place, segments, to, backup.end, segmentBytes, signal);
    // What is missing later does not matter.
    if (stop.isIncluded && gap) throw withWayOut(gap, stop);
    const next = stop.nextCommit === undefined ? undefined : timelineAt(lineage, stop.nextCommit);
    // Use the timeline on which recovery stops. Otherwise the restored data would descend from a timeline
    // that it never reached.
    const timeline = timelineAt(lineage, stop.lsn) ?? backup.timeline;
    const replayed = segments.slice(0, segments.findIndex(({ end }) => stop.end <= end) + 1);
    return {
      backup,
      segmentBytes,
      timeline,
      stop,
      to,
      isProven: to === null || !stop.isIncluded,
      segments: replayed.map((one) => askedOn(timeline, one, segmentBytes)),
      histories: historiesOf(catalogue, lineage, timeline),
      ...lastLed(backup, stop, lineage, replayed, to),
      isAbandoned: false,
      nextCommitTimeline: next ?? Number.POSITIVE_INFINITY,
    };
  }
  if (early.length > 0)
    throw new HoldfastError(
      "HOLDFAST_RESTORE_IMPOSSIBLE",
      `${place.title} has a base backup, but not yet the WAL that was written while it was taken: try again in a minute`,
    );
  throw new HoldfastError(
    "HOLDFAST_RESTORE_IMPOSSIBLE",
    `${place.title} can restore to ${new Date(first.endedAt).toISOString()} or later, but not to ${new Date(to ?? 0).toISOString()}`,
  );
}

const timelineAt = (lineage: readonly ArchivedRange[], lsn: Lsn) =>
  lineage.findLast(({ begin }) => begin <= lsn)?.timeline;

/** The archive has the segment of a fork from the later timeline, and a recovery that ends before the fork asks for that of its own. */
function askedOn(timeline: number, segment: Segment, segmentBytes: number): Segment {
  const own = segmentName(timeline, segment.begin, segmentBytes);
  return own < segment.name ? { ...segment, name: own } : segment;
}

/**
 * The first commit of a timeline does not count: restored data makes it while the former primary is still
 * active.
 */
function lastLed(
  backup: ArchivedBackup,
  { commits: [last, before] }: RecoveryStop,
  lineage: readonly ArchivedRange[],
  segments: readonly Segment[],
  to: WallMs | null,
): Pick<RestorePlan, "lastActiveAt" | "lastActiveTimeline"> {
  const isFirst = last && before && timelineAt(lineage, before.lsn) !== timelineAt(lineage, last.lsn);
  const stored = segments.findLast(({ storedAt }) => storedAt <= (to ?? 0));
  const { at = 0, lsn = 0 } = (isFirst ? before : last) ?? { at: stored?.storedAt, lsn: stored?.begin };
  return at < backup.endedAt
    ? { lastActiveAt: backup.endedAt, lastActiveTimeline: backup.timeline }
    : { lastActiveAt: at, lastActiveTimeline: timelineAt(lineage, lsn) ?? backup.timeline };
}

/** A moment is known to be whole only if a commit follows it. */
function withWayOut(gap: HoldfastError, { lastCommitAt }: RecoveryStop): HoldfastError {
  if (lastCommitAt === null) return gap;
  const before = new Date(Date.parse(lastCommitAt) - 1).toISOString();
  return new HoldfastError(
    gap.code,
    `${gap.message}; "--to ${before}" restores the data from before that gap`,
  );
}
