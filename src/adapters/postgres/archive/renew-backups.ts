/** Takes a base backup if one is due, and removes those that have expired. */
import { intactWalFrom } from "../../../core/archive/damage.ts";
import type { ArchivedBackup, ArchiveRecord, BackupSummary } from "../../../core/model/archive.ts";
import type { Lsn } from "../../../core/model/database/lsn.ts";
import type { WallMs } from "../../../core/model/time.ts";
import type { BackUpOrder } from "../../../ports/archive-tasks.ts";
import type { Clock } from "../../../ports/clock.ts";
import type { Objects } from "../../../ports/objects.ts";
import { readHistory } from "./catalogue.ts";
import { pruneArchive } from "./prune.ts";

export async function renewBackups(
  place: Objects,
  { time, keepMs, dueAfter, before, store, branch, walFrom }: BackUpOrder,
  clock: Pick<Clock, "now">,
  take: (wall: () => WallMs, walFrom: Lsn, earlier?: readonly ArchivedBackup[]) => Promise<ArchivedBackup>,
  signal: AbortSignal,
): Promise<NonNullable<ArchiveRecord["backups"]>> {
  const advanced = (from: WallMs) => Math.ceil(from + clock.now() - time.at);
  const wall = () => advanced(time.agreed);
  if (await place.isWriteOnly?.(signal)) {
    const last = summaryOf(await take(wall, walFrom));
    // The bucket's own lifecycle rule deletes old backups.
    const first = [before?.first, before?.last].find((one) => one && last.takenAt - keepMs < one.takenAt);
    return { first: first ?? last, last };
  }
  const prune = () =>
    pruneArchive(place, keepMs, wall(), signal, store.archive?.keepMonths, branch, advanced(time.counted));
  // Prune before the backup too: with a full disk, the later pruning would never be reached.
  const earlier = await prune();
  if (!earlier.some(({ takenAt }) => dueAfter <= takenAt)) {
    const history = await readHistory(place, signal, branch, { onlyLatest: true });
    await take(wall, Math.max(walFrom, intactWalFrom(history)), earlier);
  }
  const left = await prune();
  const [first, last] = [left[0], left.at(-1)];
  if (first === undefined || last === undefined) throw new Error("the new backup is missing");
  return { first: summaryOf(first), last: summaryOf(last) };
}

function summaryOf({
  name,
  takenAt,
  endedAt,
  bytes,
  end,
  base,
  whyFull,
  changed,
}: ArchivedBackup): BackupSummary {
  return {
    name,
    takenAt,
    endedAt,
    bytes,
    end,
    ...(base && { base }),
    ...(whyFull && { whyFull }),
    ...(changed && { changed }),
  };
}
