/** Plans a restore along one branch: the base backup, the WAL, and where the recovery stops. */
import { describeDamage, type Finding, whySuspect, whyUnreadable } from "../../../core/archive/damage.ts";
import { type Branch, type BranchRange, baseOf, type History } from "../../../core/archive/history.ts";
import { recordName, segmentName } from "../../../core/archive/layout.ts";
import type { ArchivedBackup } from "../../../core/model/archive.ts";
import type { Lsn } from "../../../core/model/database/lsn.ts";
import { HoldfastError } from "../../../core/model/error-code.ts";
import type { WallMs } from "../../../core/model/time.ts";
import type { Objects } from "../../../ports/objects.ts";
import { historiesOf } from "./catalogue.ts";
import { recordDamage } from "./damage-records.ts";
import { checkPieces } from "./fetch-base.ts";
import { findRecoveryStop, type RecoveryStop } from "./find-stop.ts";
import { DamageError, findingsOf } from "./integrity/damage-error.ts";
import { readArchived, type Segment, settledSegmentsFrom } from "./segments.ts";

export interface BranchPlan {
  readonly backup: ArchivedBackup;
  /** The full backup that `backup` depends on. */
  readonly base?: ArchivedBackup | undefined;
  /** Why a newer backup is not used. */
  readonly skipped?: string | undefined;
  /** The flaw of `backup`, which is used because no other reaches the target. */
  readonly flaw?: string | undefined;
  /** The damage that this restore has met so far. */
  readonly found: readonly Finding[];
  /** What the recovery replays. */
  readonly segments: readonly Segment[];
  readonly segmentBytes: number;
  /** Where the archived WAL after the backup ends. */
  readonly walEnd: Lsn;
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

export interface BackupChoice {
  /** DAMAGE-3 */
  readonly acceptsSuspect?: boolean | undefined;
  /** What earlier attempts of this restore have met. The archive may have refused to record it. */
  readonly found?: readonly Finding[] | undefined;
}

export interface Planning<Choice = BackupChoice> {
  readonly place: Objects;
  readonly history: History;
  readonly choice: Choice;
  readonly signal: AbortSignal;
}

/**
 * Starts from the newest backup without a flaw. If none reaches the target, a suspect one needs consent, and the last resort is one that
 * could not be read earlier, because its objects may have been put back. A null `to` means the end of the branch.
 */
export async function planOnBranch(
  planning: Planning,
  branch: Branch,
  to: WallMs | null,
): Promise<BranchPlan> {
  const { place, history, choice, signal } = planning;
  const [first] = branch.backups;
  const early = branch.backups.filter(({ endedAt }) => to === null || endedAt <= to);
  const lost = history.damages.find(({ kind }) => kind === "record");
  // It may be that of the backup which is needed, so the data of another branch is no substitute.
  if (early.length === 0 && lost)
    throw new HoldfastError(
      "HOLDFAST_ARCHIVE_DAMAGED",
      `${describeDamage(lost)} in ${place.title}, and no other backup reaches that time`,
    );
  if (first === undefined)
    throw new HoldfastError(
      "HOLDFAST_RESTORE_IMPOSSIBLE",
      `${place.title} has no base backup yet, and nothing can be restored from it`,
    );
  if (early.length === 0)
    throw new HoldfastError(
      "HOLDFAST_RESTORE_IMPOSSIBLE",
      `${place.title} can restore to ${new Date(first.endedAt).toISOString()} or later, but not to ${new Date(to ?? 0).toISOString()}`,
    );
  const found = [...(choice.found ?? [])];
  const flawOf = (backup: ArchivedBackup) => whySuspect(history, backup) ?? whyUnreadable(history, backup);
  const rankOf = (backup: ArchivedBackup) =>
    (whyUnreadable(history, backup) ? 2 : 0) + (whySuspect(history, backup) ? 1 : 0);
  let failure: HoldfastError | undefined;
  for (const backup of early.toReversed().toSorted((a, b) => rankOf(a) - rankOf(b))) {
    if (whyFailed(found, backup)) continue;
    const flaw = flawOf(backup);
    // An older backup needs the same WAL.
    if (failure && flaw === null) continue;
    let plan: Awaited<ReturnType<typeof planFrom>>;
    try {
      plan = await planFrom(planning, branch, backup, to);
    } catch (error) {
      if (!(error instanceof HoldfastError) || error.code !== "HOLDFAST_ARCHIVE_DAMAGED") throw error;
      await recordDamage(place, findingsOf(error), history.latest?.id, signal);
      if (error instanceof DamageError && error.finding.damage.kind !== "wal") found.push(error.finding);
      else failure ??= error;
      continue;
    }
    if (plan === null) continue;
    if (whySuspect(history, backup) && !choice.acceptsSuspect)
      throw new HoldfastError(
        "HOLDFAST_RESTORE_IMPOSSIBLE",
        `only a suspect backup in ${place.title} reaches that time: ${flaw}${failure ? `. The other backups fail: ${failure.message}` : ""}. To restore from it, add "--accept suspect-backup", and then check the data: docs/guide/backups.md#check-restored-data`,
      );
    const newer = early.slice(early.indexOf(backup) + 1).map((one) => whyFailed(found, one) ?? flawOf(one));
    const skipped = newer.findLast((because) => because !== null);
    return { ...plan, found, ...(skipped && { skipped }), ...(flaw && { flaw }) };
  }
  const because = early.map((one) => whyFailed(found, one)).findLast((one) => one !== null);
  if (because)
    throw new HoldfastError("HOLDFAST_ARCHIVE_DAMAGED", `${because}, and no other backup reaches that time`);
  throw (
    failure ??
    new HoldfastError(
      "HOLDFAST_RESTORE_IMPOSSIBLE",
      `${place.title} has a base backup, but not yet the WAL that was written while it was taken: try again in a minute`,
    )
  );
}

/** Why this restore has already failed to read the backup or its base, or null. */
function whyFailed(found: readonly Finding[], { name, base }: ArchivedBackup): string | null {
  const of = (backup: string) =>
    found.find(({ damage }) => "backup" in damage && damage.backup === backup)?.because;
  const ofBase = base && of(base.name);
  return ofBase
    ? `the incremental backup ${name} needs the full backup ${base.name}, but ${ofBase}`
    : (of(name) ?? null);
}

/** Returns null if the WAL that was written during the backup is not archived. */
async function planFrom(
  { place, history, choice, signal }: Planning,
  { lineage, record: { segmentBytes } }: Branch,
  backup: ArchivedBackup,
  to: WallMs | null,
) {
  if (backup.base) await checkChain(place, history, backup, signal);
  const { segments, gap } = await settledSegmentsFrom(place, lineage, backup.begin, segmentBytes, signal);
  const isWhole = backup.end <= (segments.at(-1)?.end ?? 0);
  if (gap && !isWhole) throw gap;
  if (!isWhole) return null;
  const stop = await findRecoveryStop(place, segments, to, backup.end, segmentBytes, signal);
  // What is missing later does not matter.
  if (stop.isIncluded && gap) throw withWayOut(gap, stop);
  // Use the timeline on which recovery stops. Otherwise the restored data would descend from a timeline
  // that it never reached.
  const timeline = timelineAt(lineage, stop.lsn) ?? backup.timeline;
  const replayed = segments.slice(0, segments.findIndex(({ end }) => stop.end <= end) + 1);
  // Otherwise known damage would stop the restore only after the copy.
  const known = [...history.damages, ...(choice.found ?? []).map(({ damage }) => damage)];
  for (const segment of replayed)
    if (known.some((one) => one.kind === "wal" && one.from === segment.begin))
      await readArchived(place, segment, segmentBytes, signal);
  return {
    backup,
    ...(backup.base && { base: baseOf(history, backup) }),
    segmentBytes,
    walEnd: segments.at(-1)?.end ?? 0,
    timeline,
    stop,
    to,
    isProven: to === null || !stop.isIncluded,
    segments: replayed.map((one) => askedOn(timeline, one, segmentBytes)),
    histories: historiesOf(history, lineage, timeline),
  };
}

/** Finds what keeps an incremental backup from being restored, before hours of copying would. */
async function checkChain(place: Objects, history: History, backup: ArchivedBackup, signal: AbortSignal) {
  const [name = "", base] = [backup.base?.name, baseOf(history, backup)];
  if (base === undefined) {
    const because = `${recordName("backups", name)} in ${place.title} is missing`;
    // A lifecycle rule deletes an expired base before its incremental backups, which is no damage.
    throw new DamageError(
      { kind: "record", backup: name },
      new HoldfastError("HOLDFAST_ARCHIVE_DAMAGED", because),
      false,
    );
  }
  for (const one of [base, backup]) await checkPieces(place, one, signal);
}

const timelineAt = (lineage: readonly BranchRange[], lsn: Lsn) =>
  lineage.findLast(({ begin }) => begin <= lsn)?.timeline;

/** The archive has the segment of a fork from the later timeline, and a recovery that ends before the fork asks for that of its own. */
function askedOn(timeline: number, segment: Segment, segmentBytes: number): Segment {
  const own = segmentName(timeline, segment.begin, segmentBytes);
  return own < segment.name ? { ...segment, name: own } : segment;
}

/** A moment is known to be whole only if a commit follows it. */
function withWayOut(gap: DamageError, { lastCommitAt }: RecoveryStop): HoldfastError {
  if (lastCommitAt === null) return gap;
  const before = new Date(Date.parse(lastCommitAt) - 1).toISOString();
  const message = `${gap.message}; "--to ${before}" restores the data from before that gap`;
  return new DamageError(gap.finding.damage, new HoldfastError(gap.code, message), gap.isCertain);
}
