/**
 * Detects, from object names alone, that a lifecycle rule or a cleanup job has deleted something that a
 * restore of the newest data needs. With the same listing, it removes the parts that longer ones have replaced.
 */
import { setTimeout as pause } from "node:timers/promises";
import { recordName, withoutCovered } from "../../../core/archive/layout.ts";
import type { ArchivedBackup, ArchivedUpTo } from "../../../core/model/archive.ts";
import { formatLsn } from "../../../core/model/database/lsn.ts";
import type { HoldfastError } from "../../../core/model/error-code.ts";
import type { SpanMs, WallMs } from "../../../core/model/time.ts";
import type { Objects } from "../../../ports/objects.ts";
import { lineageOf, readRecord, readTimelinesSince } from "./catalogue.ts";
import { forEachConcurrently } from "./concurrently.ts";
import { segmentsFrom, settlesWithinMs } from "./segments.ts";
import type { StoredWal } from "./wal-listing.ts";
import { unlessWriteOnly } from "./write-only.ts";

/**
 * A part stays for this long after its replacement was stored. Otherwise a listing of several pages could miss
 * both, which looks like a gap in the archive.
 */
const replacedForMs: SpanMs = 120_000;
/** The next check continues. */
const removeWithinMs: SpanMs = 30_000;
const removalsAtATime = 16;

/**
 * Describes what is missing from base backup `name`, from its base, or from the WAL between it and `upTo`. Returns "" if
 * nothing is missing or the credentials are write-only.
 */
export async function checkArchive(
  place: Objects,
  name: string,
  upTo: ArchivedUpTo,
  now: WallMs,
  signal: AbortSignal,
): Promise<string> {
  const readBackup = (backup: string) =>
    readRecord<ArchivedBackup>(place, recordName("backups", backup), signal).catch((error: HoldfastError) =>
      error.code === "HOLDFAST_ARCHIVE_DAMAGED" ? null : Promise.reject(error),
    );
  const look = async () => {
    const backup = await readBackup(name);
    const timelines = await readTimelinesSince(place, upTo.timeline, backup?.begin ?? upTo.position, signal);
    // Without the record of its timeline nothing more is shipped, and the status says so.
    const { segmentBytes } = timelines.get(upTo.timeline) ?? {};
    if (segmentBytes === undefined) return "";
    if (backup === null) return `${place.title} lacks the base backup ${name}`;
    const base = backup.base && (await readBackup(backup.base.name));
    if (base === null) return `${place.title} lacks the base backup ${backup.base?.name}`;
    for (const { name, files } of base ? [base, backup] : [backup])
      if ((await place.list(`base/${name}/`, signal)).length < files.flatMap(({ sums }) => sums).length)
        return `${place.title} lacks pieces of the base backup ${name}`;
    const lineage = lineageOf({ timelines }, upTo.timeline);
    const { segments, listings } = await segmentsFrom(place, lineage, backup.begin, segmentBytes, signal);
    const end = segments.at(-1)?.end ?? backup.begin;
    if (end < upTo.position) return `${place.title} lacks the WAL from ${formatLsn(end)} on`;
    await removeReplaced(place, listings, now, signal);
    return "";
  };
  if (!(await unlessWriteOnly(place, look(), signal))) return "";
  // Another agent may have removed parts while they were listed.
  await pause(settlesWithinMs, undefined, { signal });
  return look();
}

/** Stops at the first refusal or failure: parts that stay do no harm, and expire with their segment. */
async function removeReplaced(
  place: Objects,
  listings: readonly (readonly StoredWal[])[],
  now: WallMs,
  signal: AbortSignal,
): Promise<void> {
  const replaced = listings.flatMap((listed) => {
    const settled = listed.filter(({ storedAt }) => storedAt + replacedForMs <= now);
    const needed = new Set(withoutCovered(settled));
    return settled.filter((one) => !needed.has(one));
  });
  const within = AbortSignal.any([signal, AbortSignal.timeout(removeWithinMs)]);
  await forEachConcurrently(replaced, removalsAtATime, within, async ({ stored }) => {
    if (!(await place.remove(stored, within))) throw new Error(`${place.title} does not remove ${stored}`);
  }).catch(() => signal.throwIfAborted());
}
