/** Long-term retention: the first base backup of each month outlives the retention period, with the WAL that its restore needs. */
import { recordName } from "../../../core/archive/layout.ts";
import type { ArchivedBackup } from "../../../core/model/archive.ts";
import { groupBy } from "../../../core/model/primitives/group-by.ts";
import type { SpanMs, WallMs } from "../../../core/model/time.ts";
import type { Objects } from "../../../ports/objects.ts";
import { backupsInLineage, type Catalogue, lineageOf } from "./catalogue.ts";
import { segmentsFrom } from "./segments.ts";

/** A restore needs a commit after its target time, and the agents commit a marker every hour. */
const walAfterBackupMs: SpanMs = 70 * 60_000;

/** The backups after which WAL was removed on purpose. */
export async function listMonthly(place: Objects, signal: AbortSignal): Promise<ReadonlySet<string>> {
  const markers = await place.list("monthly/", signal);
  return new Set(markers.map(({ name }) => name.slice("monthly/".length, -".json".length)));
}

export function markMonthly(place: Objects, name: string, signal: AbortSignal): Promise<unknown> {
  return place.put(recordName("monthly", name), Buffer.from('{"schema":1}\n'), signal);
}

/** For this UTC month and the `months` before it: the name of the first backup whose WAL is complete, and the WAL objects to keep. */
export async function chooseMonthly(
  place: Objects,
  catalogue: Catalogue,
  months: number,
  now: WallMs,
  signal: AbortSignal,
): Promise<ReadonlyMap<string, readonly string[]>> {
  const chosen = new Map<string, readonly string[]>();
  for (const [month, backups] of groupBy(catalogue.backups, ({ takenAt }) => monthOf(takenAt))) {
    if (month < monthOf(now) - months) continue;
    for (const backup of backups) {
      const wal = await walToKeep(place, catalogue, backup, signal);
      if (wal === null) continue;
      chosen.set(backup.name, wal);
      break;
    }
  }
  return chosen;
}

/** The only timeline whose history keeps the WAL of a monthly backup. A major upgrade or a restore in place may have left it. */
export function retainedTimelineOf(catalogue: Catalogue, backup: ArchivedBackup): string {
  return (
    [...catalogue.timelines.keys()].findLast((id) => backupsInLineage(catalogue, id).includes(backup)) ?? ""
  );
}

function monthOf(at: WallMs): number {
  const date = new Date(at);
  return 12 * date.getUTCFullYear() + date.getUTCMonth();
}

/** Returns null if the backup lacks the WAL that makes it consistent. */
async function walToKeep(
  place: Objects,
  catalogue: Catalogue,
  backup: ArchivedBackup,
  signal: AbortSignal,
): Promise<readonly string[] | null> {
  const id = retainedTimelineOf(catalogue, backup);
  const last = catalogue.timelines.get(id);
  if (!last) return null;
  const { segments } = await segmentsFrom(
    place,
    lineageOf(catalogue, id),
    backup.begin,
    last.segmentBytes,
    signal,
  );
  const consistent = segments.find(({ end }) => backup.end <= end);
  if (consistent === undefined) return null;
  const until = Math.max(consistent.storedAt, backup.endedAt) + walAfterBackupMs;
  const final = segments.find(({ begin, storedAt }) => consistent.begin < begin && until < storedAt);
  const kept = segments.filter(({ begin }) => final === undefined || begin <= final.begin);
  return kept.flatMap(({ objects }) => objects.map(({ stored }) => stored));
}
