/** Removes what an archive need not keep any longer. */
import { plainName, readWalName, recordName } from "../../../core/archive/layout.ts";
import type { ArchivedBackup } from "../../../core/model/archive.ts";
import type { SpanMs, WallMs } from "../../../core/model/time.ts";
import type { Objects } from "../../../ports/objects.ts";
import { backupsInLineage, findUnrecorded, lineageOf, readCatalogue } from "./catalogue.ts";
import { chooseMonthly, listMonthly, markMonthly } from "./monthly.ts";

const dayMs = 24 * 3_600_000;
/** A base backup that has stored nothing for so long was interrupted. */
const abandonedMs = 3_600_000;

/**
 * Resolves with the backups that are left and lead to the newest timeline. If the destination refuses a
 * deletion, it is tried again the next time. Object Lock refuses none: it adds a delete marker, and keeps the
 * version.
 *
 * Monthly backups beyond `keepMs` are not in the result, because the WAL after them is removed.
 *
 * Positions of two clusters, as before and after a data store began again, say nothing about each other.
 */
export async function pruneArchive(
  place: Objects,
  keepMs: SpanMs,
  now: WallMs,
  signal: AbortSignal,
  keepMonths?: number,
): Promise<readonly ArchivedBackup[]> {
  const catalogue = await readCatalogue(place, signal);
  const marked = await listMonthly(place, signal);
  const onWay = backupsInLineage(catalogue).filter(({ name }) => !marked.has(name));
  const first = onWay.findLast(({ endedAt }) => endedAt <= now - keepMs);
  const isNeeded = ({ name, takenAt }: ArchivedBackup) =>
    !marked.has(name) && (first === undefined || first.takenAt <= takenAt);
  const monthly = keepMonths ? await chooseMonthly(place, catalogue, keepMonths, now, signal) : null;
  const monthlyWal = new Set([...(monthly?.values() ?? [])].flat());
  for (const { name } of catalogue.backups.filter((one) => !isNeeded(one))) {
    if (monthly?.has(name)) {
      if (!marked.has(name)) await markMonthly(place, name, signal);
      continue;
    }
    // Without its record it is no backup any more.
    const isRemoved = await place.remove(recordName("backups", name), signal);
    if (isRemoved && marked.has(name)) await place.remove(recordName("monthly", name), signal);
  }
  for (const { name, pieces, storedAt, isWhole } of await findUnrecorded(place, signal)) {
    // A whole one that has only lost its record can still be restored by hand.
    const isOver =
      marked.has(name) || name < (first?.name ?? "") || (!isWhole && storedAt + abandonedMs < now);
    if (isOver) for (const piece of pieces) await place.remove(piece, signal);
  }
  const left = catalogue.backups.filter(isNeeded);
  const [id, newest] = [...catalogue.timelines].at(-1) ?? [];
  if (id === undefined || left[0] === undefined) return [];
  const followed = new Set(lineageOf(catalogue, id).map((one) => one.id));
  const begins = left.filter((one) => one.systemId === newest?.systemId).map(({ begin }) => begin);
  // After a restore in place from a monthly backup, the current WAL has lower positions than every other backup.
  const needed = onWay.length === 0 ? 0 : Math.min(...begins);
  // A backup begins some minutes before it is taken, at the last checkpoint.
  const oldAt = left[0].takenAt - dayMs;
  for (const [timeline, { segmentBytes }] of catalogue.timelines) {
    const folder = `wal/${timeline}/`;
    for (const { name, storedAt } of await place.list(folder, signal)) {
      const wal = readWalName(plainName(name.slice(folder.length)), segmentBytes);
      if (wal === null || monthlyWal.has(name)) continue;
      // Names are in the order of the WAL.
      if (followed.has(timeline) ? needed - (needed % segmentBytes) < wal.to : oldAt <= storedAt) break;
      // A destination that refuses this deletion would refuse the later ones too.
      if (!(await place.remove(name, signal))) break;
    }
  }
  return onWay.filter(isNeeded);
}
