/**
 * Compares the end of an archive with the agents' record of it. Listings alone cannot tell an archive that has lost its newest objects
 * from that of an idle database.
 *
 * The record advances only after an upload, so one that was read before the listings is never ahead of an intact archive.
 */
import { setTimeout as pause } from "node:timers/promises";
import { walDamage } from "../../../core/archive/damage.ts";
import type { Branch, History } from "../../../core/archive/history.ts";
import { recordName } from "../../../core/archive/layout.ts";
import type { ArchiveView, Damage, WrittenEnd } from "../../../core/model/archive.ts";
import type { BackupDamage } from "../../../core/model/database/backup.ts";
import { formatLsn, type Lsn } from "../../../core/model/database/lsn.ts";
import type { WallMs } from "../../../core/model/time.ts";
import type { Objects } from "../../../ports/objects.ts";
import { backupName } from "../backup/backup-directory.ts";
import { findRecoveryStop } from "./find-stop.ts";
import { type Segment, segmentsFrom, settlesWithinMs } from "./segments.ts";

export type Recorded = WrittenEnd & Partial<Pick<ArchiveView, "lastBackup" | "from">>;

/** `damage` is what the archive remembers of it. */
type Loss = BackupDamage & { readonly damage: Damage };

/** The last WAL of the latest branch that can be restored. */
export interface Tail {
  readonly branch: Branch;
  /** From a base backup on, without a gap. */
  readonly segments: readonly Segment[];
  readonly end: Lsn;
  /** Later WAL exists, so the loss is known without the record. */
  readonly hasGap: boolean;
}

export interface ArchiveEnd {
  readonly position: Lsn;
  /** In ISO 8601: the last commit, or if the last segments show none, when they were stored. */
  readonly time: { readonly of: "commit" | "upload"; readonly at: string };
  /** Whether a record of the same branch was compared with it. */
  readonly isChecked: boolean;
}

const fix = 'put the objects back from a copy or from old versions, or run "holdfast backup now"';

/** Returns what was recorded as stored, and is missing. `tail` is undefined if no base backup leads to the latest branch. */
export async function findLostEnd(
  place: Objects,
  history: History,
  tail: Tail | undefined,
  { branch, position, lastBackup, from }: Recorded,
  keptSince: WallMs,
  signal: AbortSignal,
): Promise<readonly Loss[]> {
  const damages: Loss[] = [];
  // Retention removes a backup only after a later one exists.
  if (lastBackup && history.backups.every(({ takenAt }) => takenAt < lastBackup.takenAt))
    damages.push({
      file: recordName("backups", lastBackup.name),
      because: `the newest base backup is missing: ${fix}`,
      damage: { kind: "record", backup: lastBackup.name },
    });
  // Retention keeps one backup from before `keptSince`. The status has only the end of the oldest one, which stands in for its name.
  else if (from && history.backups.every(({ endedAt }) => Math.max(from, keptSince) < endedAt))
    damages.push({
      file: "backups",
      because: `the base backup that ended at ${new Date(from).toISOString()} is missing`,
      damage: { kind: "record", backup: backupName(from) },
    });
  // Retention never removes the record of a branch.
  if (!history.branches.has(branch))
    damages.push({
      file: recordName("timelines", branch),
      because: `it is missing, although that timeline was archived up to ${formatLsn(position)}: put it and wal/${branch}/ back from a copy or from old versions, or rename the archive destination in the topology`,
      damage: { kind: "branch", branch },
    });
  // A record of another branch is outdated, and retention may have removed the WAL that it names.
  if (tail?.branch.id !== branch || tail.hasGap || position <= tail.end) return damages;
  // An agent may have replaced parts while they were listed.
  await pause(settlesWithinMs, undefined, { signal });
  const { lineage, record } = tail.branch;
  const { segments } = await segmentsFrom(place, lineage, tail.end, record.segmentBytes, signal);
  const end = segments.at(-1)?.end ?? tail.end;
  if (end < position)
    damages.push({
      file: "wal",
      because: `the newest WAL, from ${formatLsn(end)} to ${formatLsn(position)} in wal/${branch}/, was archived and is missing: ${fix}`,
      damage: walDamage(branch, end, position, record.segmentBytes),
    });
  return damages;
}

/** Returns null if `tail` has no WAL. */
export async function readEnd(
  place: Objects,
  { branch, segments }: Tail,
  recorded: Recorded | undefined,
  signal: AbortSignal,
): Promise<ArchiveEnd | null> {
  const last = segments.at(-1);
  if (last === undefined) return null;
  // A damaged or undecryptable segment has been reported already.
  const stop = await findRecoveryStop(place, segments, null, 0, branch.record.segmentBytes, signal).catch(
    () => null,
  );
  signal.throwIfAborted();
  return {
    position: last.end,
    time: stop?.lastCommitAt
      ? { of: "commit", at: stop.lastCommitAt }
      : { of: "upload", at: new Date(last.storedAt).toISOString() },
    isChecked: recorded?.branch === branch.id,
  };
}
