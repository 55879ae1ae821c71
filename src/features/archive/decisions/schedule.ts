/** When an archive needs its next base backup, and its next trial restore. */

import { defaultRates, restoreMs } from "../../../core/archive/estimate.ts";
import { bytesToRestore } from "../../../core/archive/incremental.ts";
import type { ArchiveRecord, MarkerTransaction, RestoreRange } from "../../../core/model/archive.ts";
import { isInFuture } from "../../../core/model/primitives/clocks.ts";
import type { SpanMs, WallMs } from "../../../core/model/time.ts";
import type { ArchivePolicy } from "../../../core/model/topology.ts";
import { keylessUntil } from "./keys.ts";

const hourMs = 3_600_000;
/**
 * A share of the time that the restore objective leaves for replay. The rest is for the WAL that is written
 * while the next backup runs.
 */
const replayShareMax = 0.8;
/** A shorter replay does not justify another base backup, however small the data is. */
const shortReplayMs: SpanMs = 600_000;

/** 1970-01-04: weekly backups fall on Sundays. */
const firstSunday: WallMs = 3 * 24 * hourMs;

/** The last scheduled time: `hour` o'clock UTC, plus a multiple of `everyMs`. */
export function lastHour(now: WallMs, hour: number, everyMs: SpanMs = 24 * hourMs): WallMs {
  const origin = firstSunday + hour * hourMs;
  return origin + Math.floor((now - origin) / everyMs) * everyMs;
}

/** A backup from before this time cannot be rolled forward to today: WAL is missing, or no listed key opens it. */
function brokenAt(record: ArchiveRecord | null): WallMs {
  return Math.max(record?.gap?.at ?? 0, keylessUntil(record?.keys));
}

/** Returns the start of the PITR window, or null if nothing can be restored. */
export function restorableFrom(record: ArchiveRecord | null): WallMs | null {
  return oldestUsableBackup(record)?.endedAt ?? null;
}

/** The oldest known base backup that can be rolled forward to today. */
export function oldestUsableBackup(record: ArchiveRecord | null) {
  const { first, afterGap, last } = record?.backups ?? {};
  return [first, afterGap, last].find((one) => one && brokenAt(record) <= one.takenAt);
}

/** Like `restorableFrom`, but allows for a running or failed backup, which has pruned the archive without recording the result. */
export function retainedFrom(record: ArchiveRecord | null, keptSince: WallMs): WallMs | null {
  const from = restorableFrom(record);
  if (from === null || !(record?.backingUp || record?.mayBePruned) || !record.backups) return from;
  return Math.max(from, Math.min(keptSince, record.backups.last.endedAt));
}

/** The ranges from before major upgrades that `restorableFrom` does not cover. `keptSince`: where the retention period begins. */
export function earlierRanges(record: ArchiveRecord, keptSince: WallMs): readonly RestoreRange[] {
  const coveredFrom = restorableFrom(record) ?? Number.POSITIVE_INFINITY;
  // The damage may be in one of them.
  if (record.damage) return [];
  return (record.earlier ?? [])
    .filter(({ from }) => keylessUntil(record.keys) < from && from < coveredFrom)
    .map(({ from, until }) => ({ from: Math.max(from, keptSince), until }))
    .filter(({ from, until }) => from < until);
}

/**
 * Estimates the duration of a full restore, or returns null if nothing can be restored yet. `wal` defaults to
 * the WAL since the last backup.
 */
export function restoreMsOf(record: ArchiveRecord | null, wal?: number): SpanMs | null {
  const last = record?.backups?.last;
  if (!last || !record.upTo) return null;
  const { copyRate: copy, replayRate: replay } = record.proof ?? {
    copyRate: defaultRates.copy,
    replayRate: defaultRates.replay,
  };
  return restoreMs(
    { bytes: bytesToRestore(last), walBytes: wal ?? Math.max(0, record.upTo.position - last.end) },
    { copy, replay },
  );
}

/** The part of that estimate which no new backup shortens. */
function fullCopyMsOf(record: ArchiveRecord | null): SpanMs {
  const last = record?.backups?.last;
  const copy = record?.proof?.copyRate ?? defaultRates.copy;
  return last && record.upTo
    ? restoreMs({ bytes: (last.base ?? last).bytes, walBytes: 0 }, { ...defaultRates, copy })
    : 0;
}

/** A backup must have been taken at or after this instant: the declared hour, a gap in the WAL, damage, a request, or an hour ago if a restore would soon take too long. */
export function backupDueAfter(
  record: ArchiveRecord | null,
  now: WallMs,
  { backupHour, backupEveryMs, isAdaptive, restoreWithinMs = Number.POSITIVE_INFINITY }: ArchivePolicy,
): WallMs {
  // A new backup only reduces the changes to apply: the WAL, and an incremental backup. If restoring a full
  // backup alone takes too long, hourly backups would only fill the destination.
  const copyMs = fullCopyMsOf(record);
  const replayMs = (restoreMsOf(record) ?? 0) - copyMs;
  const isTooLong = copyMs <= restoreWithinMs && replayShareMax * (restoreWithinMs - copyMs) < replayMs;
  // Without an objective that it can meet, an adaptive schedule becomes daily while replay outlasts the copy.
  const hasObjective = Number.isFinite(restoreWithinMs) && copyMs <= restoreWithinMs;
  const isDaily = isAdaptive && !hasObjective && Math.max(copyMs, shortReplayMs) < replayMs;
  // The time of a request comes from another host, whose clock may be ahead.
  const { backupRequestedAt = 0, damage } = record ?? {};
  const damagedAt = damage?.at ?? 0;
  return Math.max(
    lastHour(now, backupHour, isDaily ? 24 * hourMs : backupEveryMs),
    brokenAt(record),
    damagedAt <= now ? damagedAt : 0,
    backupRequestedAt <= now ? backupRequestedAt : 0,
    isTooLong ? now - hourMs : 0,
  );
}

/** The next backup may depend only on a full backup that was taken at or after this instant. Undefined if every backup is full. */
export function fullBackupDueAfter(
  record: ArchiveRecord,
  now: WallMs,
  { backupHour, fullBackupEveryMs, restoreWithinMs = Number.POSITIVE_INFINITY }: ArchivePolicy,
): WallMs | undefined {
  if (fullBackupEveryMs === undefined) return undefined;
  const { keys, proof, damage, fullRequestedAt = 0 } = record;
  // Each incremental backup is larger than the last, and must leave time for replay.
  const copyMs = fullCopyMsOf(record);
  const isTooLarge =
    copyMs <= restoreWithinMs && restoreWithinMs - copyMs < 2 * ((restoreMsOf(record, 0) ?? 0) - copyMs);
  return Math.max(
    isTooLarge ? now : lastHour(now, backupHour, fullBackupEveryMs),
    // The base may be what is missing or damaged.
    brokenAt(record),
    proof?.problem ? proof.at : 0,
    // No backup needs a key that was retired before it was taken.
    ...[
      keys?.since ?? 0,
      ...(keys?.retired ?? []).map(({ until }) => until),
      fullRequestedAt,
      damage?.at ?? 0,
    ].filter((at) => !isInFuture(at, now)),
  );
}

const marksMax = 48;
/** The interval between marks until there are two. */
const markSoonMs: SpanMs = 20_000;

export function withMark(
  marks: readonly MarkerTransaction[] = [],
  next: MarkerTransaction,
): readonly MarkerTransaction[] {
  return [...marks, next].slice(-marksMax);
}

export function isMarkDue(record: ArchiveRecord, now: WallMs): boolean {
  const { marks = [], backups } = record;
  const last = marks.at(-1);
  if (!backups) return false;
  return last === undefined || (marks.length < 2 ? markSoonMs : hourMs) <= now - last.begunAt;
}

const retryMinMs: SpanMs = 600_000;

/** `chance` is from 0 to 1. Returns null if no test is due, or there are no marks yet. */
export function nextRestoreTest(
  record: ArchiveRecord,
  now: WallMs,
  { proveEveryMs }: ArchivePolicy,
  chance: number,
): { readonly to: WallMs; readonly xids: { readonly before: string; readonly after: string } } | null {
  const { marks = [], proof, completeAt } = record;
  const from = restorableFrom(record);
  if (from === null || completeAt === null) return null;
  const pairs = marks.flatMap((before, at) => {
    const after = marks[at + 1];
    return after && from < before.doneAt && after.doneAt < completeAt ? [{ before, after }] : [];
  });
  if (proof && now < proof.at + proveEveryMs) {
    // A failed test is retried with the same target, since another one could miss the damage. The pause doubles with the target's age.
    const { at, to, problem } = proof;
    const same = pairs.find(({ before, after }) => before.doneAt <= to && to <= after.begunAt);
    if (problem === "" || !same || now < at + Math.max(retryMinMs, at - to)) return null;
    return { to, xids: { before: same.before.xid, after: same.after.xid } };
  }
  const pair = pairs[Math.min(pairs.length - 1, Math.floor(chance * pairs.length))];
  if (!pair) return null;
  const { before, after } = pair;
  const to = Math.floor(before.doneAt + ((chance * pairs.length) % 1) * (after.begunAt - before.doneAt));
  return { to, xids: { before: before.xid, after: after.xid } };
}
