/**
 * Decides which base backups and which WAL an archive keeps.
 *
 * RETAIN-1. Every time since the oldest reported backup stays restorable, on whichever branch was active then.
 * RETAIN-2. The order of the WAL overrides dates. A backup whose date contradicts it, or lies in the future, replaces no other
 *   backup, and stays until one that follows it in the WAL has expired.
 * RETAIN-3. These rules judge full backups. An incremental backup stays as long as its base (INCREMENTAL-1).
 * RETAIN-4. A backup with a flaw replaces no other (DAMAGE-2), so the last good one stays, however old it is.
 */
import type { ArchivedBackup } from "../model/archive.ts";
import type { Lsn } from "../model/database/lsn.ts";
import { isInFuture } from "../model/primitives/clocks.ts";
import type { WallMs } from "../model/time.ts";
import { flawOf, interrupts } from "./damage.ts";
import { type Branch, baseOf, clearlySucceeds, clockErrorMs, type History, ownPartOf } from "./history.ts";

export interface Retention {
  /** The backups to keep, apart from monthly ones. */
  readonly backups: readonly ArchivedBackup[];
  /** The backups of the latest branch after which every time can be restored. */
  readonly reported: readonly ArchivedBackup[];
  /** The name of the backup with which the retention period begins, if one is that old. */
  readonly expiredBefore?: string | undefined;
  /** Branch ID -> the position from which its WAL is needed. No WAL of another branch is needed. */
  readonly walFrom: ReadonlyMap<string, Lsn>;
}

/** `monthly`: the names of the backups whose later WAL was removed. `keptSince`: where the retention period begins. */
export function retentionOf(
  history: History,
  monthly: ReadonlySet<string>,
  keptSince: WallMs,
  now: WallMs,
  counted: WallMs,
): Retention {
  const regular = (backups: readonly ArchivedBackup[]) =>
    backups.filter(({ name, base }) => !monthly.has(name) && base === undefined);
  const isGood = (backup: ArchivedBackup) => flawOf(history, backup) === null;
  const good = (backups: readonly ArchivedBackup[]) => regular(backups).filter(isGood);
  const { latest } = history;
  if (latest === undefined)
    return {
      backups: history.backups.filter(({ name }) => !monthly.has(name)),
      reported: [],
      walFrom: new Map(),
    };
  /** The backups of the latest branch whose dates are plausible if the time is `at`. */
  const wellDated = (at: WallMs) => {
    const past = good(latest.backups).filter(({ endedAt }) => !isInFuture(endedAt, at));
    return past.filter(
      (one) => !past.some((other) => precedes(other, one) && isInFuture(other.takenAt, one.endedAt)),
    );
  };
  const first = wellDated(Math.max(now, counted)).findLast(({ endedAt }) => endedAt <= keptSince);
  const isRecent = (backup: ArchivedBackup) => {
    if (first === undefined) return true;
    if (!latest.backups.includes(backup)) return first.takenAt <= backup.takenAt;
    return precedes(first, backup) || (first.takenAt <= backup.takenAt && !precedes(backup, first));
  };
  const from = first?.endedAt ?? 0;
  const abandoned = abandonedSince(history, from);
  const bases = abandoned.map((one) =>
    good(one.backups).findLast((backup) => backup.endedAt <= from && backup.end <= reachOf(one)),
  );
  const backups = regular(history.backups).filter((one) => isRecent(one) || bases.includes(one));
  const walFrom = new Map<string, Lsn>();
  // One of `bases` makes earlier times restorable too, and those must not fall to a branch that was not active then.
  const restorableFrom = Math.min(from, ...backups.map(({ endedAt }) => endedAt));
  for (const branch of [latest, ...abandonedSince(history, restorableFrom)]) {
    const begins = branch.backups.filter((one) => backups.includes(one)).map(({ begin }) => begin);
    // A backup may be running, and begin anywhere.
    const needed = begins.length === 0 ? 0 : Math.min(...begins);
    for (const { id } of branch.lineage) walFrom.set(id, Math.min(needed, walFrom.get(id) ?? needed));
  }
  const isFollowedByHole = (backup: ArchivedBackup) =>
    abandoned.some((one) => hasHoleAfter(history, latest, one, good(one.backups), backup));
  const isInterrupted = (backup: ArchivedBackup) =>
    history.damages.some((damage) => interrupts(history, damage, backup));
  const reported = wellDated(now).filter(
    (one) => isRecent(one) && !isFollowedByHole(one) && !isInterrupted(one),
  );
  // The record of its base may be put back, so it shows that damage until it expires.
  const isOrphan = (one: ArchivedBackup) => one.base && !baseOf(history, one) && isRecent(one);
  return {
    backups: history.backups.filter((one) => isIn(backups, one) || isOrphan(one)),
    reported: latest.backups.filter(
      (one) => isIn(reported, one) && isGood(one) && !isInFuture(one.endedAt, now),
    ),
    expiredBefore: first?.name,
    walFrom,
  };
}

/** RETAIN-3. A bucket's lifecycle rule deletes an expired base before the incremental backups that depend on it. */
export function isExpiredOrphan(history: History, backup: ArchivedBackup, keptSince: WallMs): boolean {
  if (backup.base === undefined || baseOf(history, backup)) return false;
  return (history.latest?.backups ?? []).some(
    ({ base, takenAt, endedAt }) => !base && backup.takenAt < takenAt && endedAt <= keptSince,
  );
}

/** RETAIN-3 */
const isIn = (full: readonly ArchivedBackup[], backup: ArchivedBackup) =>
  full.some(({ name }) => name === (backup.base ?? backup).name);

const precedes = (a: ArchivedBackup, b: ArchivedBackup) => a.begin < b.begin && a.end <= b.begin;

/** The abandoned branches that may have been active at `since` or later. */
export function abandonedSince({ abandoned }: History, since: WallMs): readonly Branch[] {
  return abandoned.filter(({ writtenAt }) => since <= writtenAt + clockErrorMs);
}

/** A branch may have been abandoned before the WAL of its last backup was archived. */
const reachOf = ({ extent, lineage }: Branch) => extent?.end ?? lineage.at(-1)?.begin ?? 0;

/** Whether `branch` was active after `backup` of the latest branch, at a time when none of its own `backups` had ended. */
function hasHoleAfter(
  history: History,
  latest: Branch,
  branch: Branch,
  backups: readonly ArchivedBackup[],
  backup: ArchivedBackup,
): boolean {
  const [start] = ownPartOf(history, branch, latest);
  const holeUntil = backups.find(({ end }) => end <= reachOf(branch))?.endedAt ?? branch.writtenAt;
  if (
    start?.record.systemId !== backup.systemId ||
    holeUntil <= Math.max(start.record.startedAt, backup.endedAt)
  )
    return false;
  const then = latest.lineage
    .flatMap(({ id }) => history.branches.get(id) ?? [])
    .findLast(({ record }) => record.startedAt <= start.record.startedAt);
  return then === undefined || !clearlySucceeds(then, start);
}
