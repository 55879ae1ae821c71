/** Corrects the dates that a clock which was ahead has left in the record of a destination (WALL-4). */
import type { ArchiveRecord } from "../../../core/model/archive.ts";
import { isInFuture } from "../../../core/model/primitives/clocks.ts";
import type { WallMs } from "../../../core/model/time.ts";

/** Returns the fields to change, or false. */
export function withoutFutureDates(
  { backups, backingUp, marks, proof, gap, keys, damage }: ArchiveRecord,
  now: WallMs,
  counted: WallMs,
): Partial<ArchiveRecord> | false {
  const isAhead = (date = 0) => isInFuture(date, now);
  // Backups from before these dates are unusable, so clocks that are behind must not move the dates back.
  const latest = Math.max(now, counted);
  const isSurelyAhead = (date = 0) => isInFuture(date, latest);
  const retired = keys?.retired ?? [];
  const change: Partial<ArchiveRecord> = {
    // The next backup task reads them from the archive.
    ...(isAhead(backups?.last.endedAt) && { backups: undefined }),
    ...(backingUp && isAhead(backingUp.since) && { backingUp: { ...backingUp, since: now } }),
    ...(marks?.some(({ doneAt }) => isAhead(doneAt)) && { marks: [] }),
    ...(isAhead(proof?.at) && { proof: undefined }),
    ...(damage && isAhead(damage.at) && { damage: { ...damage, at: now } }),
    ...(gap && isSurelyAhead(gap.at) && { gap: { ...gap, at: latest } }),
    ...(keys &&
      retired.some(({ until }) => isSurelyAhead(until)) && {
        keys: { ...keys, retired: retired.map((one) => ({ ...one, until: Math.min(one.until, latest) })) },
      }),
  };
  return Object.keys(change).length > 0 && change;
}
