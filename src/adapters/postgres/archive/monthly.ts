/** Long-term retention: the first base backup of each month outlives the retention period, with the WAL that its restore needs. */

import { type History, retainingBranchOf } from "../../../core/archive/history.ts";
import { recordName } from "../../../core/archive/layout.ts";
import type { ArchivedBackup } from "../../../core/model/archive.ts";
import { groupBy } from "../../../core/model/primitives/group-by.ts";
import type { SpanMs, WallMs } from "../../../core/model/time.ts";
import type { Objects } from "../../../ports/objects.ts";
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
  history: History,
  months: number,
  now: WallMs,
  signal: AbortSignal,
): Promise<ReadonlyMap<string, readonly string[]>> {
  const chosen = new Map<string, readonly string[]>();
  for (const [month, backups] of groupBy(history.backups, ({ takenAt }) => monthOf(takenAt))) {
    if (month < monthOf(now) - months) continue;
    for (const backup of backups) {
      const wal = await walToKeep(place, history, backup, signal);
      if (wal === null) continue;
      chosen.set(backup.name, wal);
      break;
    }
  }
  return chosen;
}

function monthOf(at: WallMs): number {
  const date = new Date(at);
  return 12 * date.getUTCFullYear() + date.getUTCMonth();
}

/** Returns null if the backup lacks the WAL that makes it consistent. */
async function walToKeep(
  place: Objects,
  history: History,
  backup: ArchivedBackup,
  signal: AbortSignal,
): Promise<readonly string[] | null> {
  const branch = retainingBranchOf(history, backup);
  if (!branch) return null;
  const { segments } = await segmentsFrom(
    place,
    branch.lineage,
    backup.begin,
    branch.record.segmentBytes,
    signal,
  );
  const consistent = segments.find(({ end }) => backup.end <= end);
  if (consistent === undefined) return null;
  const until = Math.max(consistent.storedAt, backup.endedAt) + walAfterBackupMs;
  const final = segments.find(({ begin, storedAt }) => consistent.begin < begin && until < storedAt);
  const kept = segments.filter(({ begin }) => final === undefined || begin <= final.begin);
  return kept.flatMap(({ objects }) => objects.map(({ stored }) => stored));
}
