/** Tries the listed keys on base backups that are older than the key history, such as those that 0.3.0 has taken. */
import type { ArchiveRecord, BackupSight } from "../../core/model/archive.ts";
import type { HoldfastError } from "../../core/model/error-code.ts";
import type { WallMs } from "../../core/model/time.ts";
import type { Objects } from "../../ports/objects.ts";

/** The value of `KeyHistory.unopenedUntil`. `since`: when the history began. Rejects if the place cannot be read. */
export async function findUnopened(
  place: Objects,
  { first, last }: NonNullable<ArchiveRecord["backups"]>,
  since: WallMs,
  signal: AbortSignal,
): Promise<WallMs | undefined> {
  const isUnopened = async ({ name, takenAt }: BackupSight) => {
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
