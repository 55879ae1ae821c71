/** Plans a restore along one branch: the base backup, the WAL, and where the recovery stops. */
import type { Branch, BranchRange, History } from "../../../core/archive/history.ts";
import { segmentName } from "../../../core/archive/layout.ts";
import type { ArchivedBackup } from "../../../core/model/archive.ts";
import type { Lsn } from "../../../core/model/database/lsn.ts";
import { HoldfastError } from "../../../core/model/error-code.ts";
import type { WallMs } from "../../../core/model/time.ts";
import type { Objects } from "../../../ports/objects.ts";
import { historiesOf } from "./catalogue.ts";
import { findRecoveryStop, type RecoveryStop } from "./find-stop.ts";
import { type Segment, settledSegmentsFrom } from "./segments.ts";

export interface BranchPlan {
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
}

/** A null `to` means the end of the branch. */
export async function planOnBranch(
  place: Objects,
  history: History,
  { lineage, backups: usable, record }: Branch,
  to: WallMs | null,
  signal: AbortSignal,
): Promise<BranchPlan> {
  const [first] = usable;
  const { segmentBytes } = record;
  if (first === undefined)
    throw new HoldfastError(
      "HOLDFAST_RESTORE_IMPOSSIBLE",
      `${place.title} has no base backup yet, and nothing can be restored from it`,
    );
  const early = usable.filter(({ endedAt }) => to === null || endedAt <= to);
  for (const backup of early.toReversed()) {
    const { segments, gap } = await settledSegmentsFrom(place, lineage, backup.begin, segmentBytes, signal);
    const isWhole = backup.end <= (segments.at(-1)?.end ?? 0);
    if (gap && !isWhole) throw gap;
    if (!isWhole) continue;
    const stop = await findRecoveryStop(place, segments, to, backup.end, segmentBytes, signal);
    // What is missing later does not matter.
    if (stop.isIncluded && gap) throw withWayOut(gap, stop);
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
      histories: historiesOf(history, lineage, timeline),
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

const timelineAt = (lineage: readonly BranchRange[], lsn: Lsn) =>
  lineage.findLast(({ begin }) => begin <= lsn)?.timeline;

/** The archive has the segment of a fork from the later timeline, and a recovery that ends before the fork asks for that of its own. */
function askedOn(timeline: number, segment: Segment, segmentBytes: number): Segment {
  const own = segmentName(timeline, segment.begin, segmentBytes);
  return own < segment.name ? { ...segment, name: own } : segment;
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
