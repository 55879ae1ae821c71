/** Tries the listed keys on base backups that are older than the key history, such as those that 0.3.0 has taken. */

import type { ArchiveRecord, BackupSummary } from "../../core/model/archive.ts";
import type { HoldfastError } from "../../core/model/error-code.ts";
import type { WallMs } from "../../core/model/time.ts";
import type { Clock } from "../../ports/clock.ts";
import type { Objects } from "../../ports/objects.ts";
import { oldestBackupAt, withKeys } from "./decisions/keys.ts";

/** Returns a function that yields the key history after the WAL that was just shipped. */
export function createKeyCheck(objects: Objects, clock: Clock) {
  /** The listed keys and the oldest backup for which `findUnopened` has run, and its result. */
  let keyCheck: { readonly of: string; readonly until: WallMs | undefined } | null = null;
  return async (record: Partial<ArchiveRecord>, within: AbortSignal) => {
    const { keys: before, backups } = record;
    const own = (await objects.keys?.()) ?? null;
    const keys = withKeys(before, own, clock.wall(), oldestBackupAt(record));
    if (!keys || !backups) return keys;
    if (keys.since <= backups.first.takenAt) return { ...keys, unopenedUntil: undefined };
    const of = `${keys.listed.join()} ${backups.first.name}`;
    if (keyCheck?.of !== of && own?.canDecrypt !== false)
      // A key that may only write cannot check, and any other failure is retried in the next round.
      await findUnopened(objects, backups, keys.since, within).then(
        (until) => {
          keyCheck = { of, until };
        },
        async () => {
          if (await objects.isWriteOnly?.(within)) keyCheck = { of, until: keys.unopenedUntil };
        },
      );
    return keyCheck?.of === of ? { ...keys, unopenedUntil: keyCheck.until } : keys;
  };
}

/**
 * The value of `KeyHistory.unopenedUntil`. `since`: when the history began. Rejects if the destination cannot
 * be read.
 */
async function findUnopened(
  place: Objects,
  { first, last }: NonNullable<ArchiveRecord["backups"]>,
  since: WallMs,
  signal: AbortSignal,
): Promise<WallMs | undefined> {
  const isUnopened = async ({ name, takenAt }: BackupSummary) => {
    if (since <= takenAt) return false;
    const [manifest] = await place.list(`base/${name}/backup_manifest`, signal);
    try {
      if (manifest) await place.get(manifest.name, signal);
      return false;
    } catch (error) {
      if ((error as HoldfastError).code === "HOLDFAST_ARCHIVE_KEY") return true;
      throw error;
    }
  };
  if (await isUnopened(last)) return since;
  return (await isUnopened(first)) ? Math.min(since, last.takenAt) : undefined;
}
