/** Long-term retention: the first full backup of each month outlives the retention period, with the WAL that its restore needs. */

import { flawOf } from "../../../core/archive/damage.ts";
import type { History } from "../../../core/archive/history.ts";
import { recordName } from "../../../core/archive/layout.ts";
import type { ArchivedBackup } from "../../../core/model/archive.ts";
import type { Lsn } from "../../../core/model/database/lsn.ts";
import type { SpanMs, WallMs } from "../../../core/model/time.ts";
import type { Objects } from "../../../ports/objects.ts";
import { type Segment, segmentsFrom } from "./segments.ts";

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
  const full = history.backups.filter(({ base }) => base === undefined);
  for (const [month, backups] of Map.groupBy(full, ({ takenAt }) => monthOf(takenAt))) {
    if (month < monthOf(now) - months) continue;
    // RETAIN-4
    const isFlawed = (backup: ArchivedBackup) => Number(flawOf(history, backup) !== null);
    for (const backup of backups.toSorted((a, b) => isFlawed(a) - isFlawed(b))) {
      const wal = await walToKeep(place, history, backup, signal);
      if (wal === null) continue;
      chosen.set(backup.name, wal);
      break;
    }
  }
  return chosen;
}

export function monthOf(at: WallMs): number {
  const date = new Date(at);
  return 12 * date.getUTCFullYear() + date.getUTCMonth();
}

/**
 * The WAL along every branch that the backup leads to: any of them may become the latest again, and the WAL of an abandoned
 * one shows that it was active. Returns null if no branch has the WAL that makes the backup consistent.
 */
async function walToKeep(
  place: Objects,
  history: History,
  backup: ArchivedBackup,
  signal: AbortSignal,
): Promise<readonly string[] | null> {
  const branches = [...history.branches.values()]
    .filter(({ backups }) => backups.includes(backup))
    .sort((a, b) => a.lineage.length - b.lineage.length);
  const names = new Set<string>();
  /** Branch ID -> where the WAL to keep ends. */
  const ends = new Map<string | null, Lsn>();
  for (const { id, record, lineage } of branches) {
    const parentEnd = ends.get(record.parent) ?? Number.POSITIVE_INFINITY;
    // Most branches begin later, and would list the same WAL again.
    if (parentEnd + record.segmentBytes <= (lineage.at(-1)?.begin ?? 0)) {
      ends.set(id, parentEnd);
      continue;
    }
    const { segments } = await segmentsFrom(place, lineage, backup.begin, record.segmentBytes, signal);
    const kept = segmentsToKeep(segments, backup);
    ends.set(id, (kept.at(-1) ?? segments.at(-1))?.end ?? backup.begin);
    for (const { stored } of kept.flatMap(({ objects }) => objects)) names.add(stored);
  }
  return names.size === 0 ? null : [...names];
}

/** Empty if the segments end before the backup does. */
function segmentsToKeep(segments: readonly Segment[], backup: ArchivedBackup): readonly Segment[] {
  const consistent = segments.find(({ end }) => backup.end <= end);
  if (consistent === undefined) return [];
  const until = Math.max(consistent.storedAt, backup.endedAt) + walAfterBackupMs;
  const final = segments.find(({ begin, storedAt }) => consistent.begin < begin && until < storedAt);
  return segments.filter(({ begin }) => final === undefined || begin <= final.begin);
}
