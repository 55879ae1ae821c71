/**
 * Detects, from object names alone, that a lifecycle rule or a cleanup job has deleted something that a
 * restore of the newest data needs.
 */
import { setTimeout as pause } from "node:timers/promises";
import { recordName } from "../../../core/archive/layout.ts";
import type { ArchivedBackup, ArchivedUpTo } from "../../../core/model/archive.ts";
import { formatLsn } from "../../../core/model/database/lsn.ts";
import type { Objects } from "../../../ports/objects.ts";
import { lineageOf, readRecord, readTimelines } from "./catalogue.ts";
import { segmentsFrom, settlesWithinMs } from "./segments.ts";
import { unlessWriteOnly } from "./write-only.ts";

/** See `MemberWal.findLoss`. */
export async function findLoss(
  place: Objects,
  name: string,
  upTo: ArchivedUpTo,
  signal: AbortSignal,
): Promise<string> {
  const look = async () => {
    const timelines = await readTimelines(place, signal);
    // Without the record of its timeline nothing more is shipped, and the status says so.
    const { segmentBytes } = timelines.get(upTo.timeline) ?? {};
    if (segmentBytes === undefined) return "";
    const backup = await readRecord<ArchivedBackup>(place, recordName("backups", name), signal);
    if (backup === null) return `${place.title} lacks the base backup ${name}`;
    if ((await place.list(`base/${name}/`, signal)).length < backup.files.flatMap(({ sums }) => sums).length)
      return `${place.title} lacks pieces of the base backup ${name}`;
    const lineage = lineageOf({ timelines }, upTo.timeline);
    const { segments } = await segmentsFrom(place, lineage, backup.begin, segmentBytes, signal);
    const end = segments.at(-1)?.end ?? backup.begin;
    return end < upTo.position ? `${place.title} lacks the WAL from ${formatLsn(end)} on` : "";
  };
  if (!(await unlessWriteOnly(place, look(), signal))) return "";
  // A whole segment may have taken the place of its parts while they were listed.
  await pause(settlesWithinMs, undefined, { signal });
  return look();
}
