/** Removes what an archive need not keep any longer. */
import { damageName, describeDamage } from "../../../core/archive/damage.ts";
import { plainName, readWalName, recordName } from "../../../core/archive/layout.ts";
import { retentionOf } from "../../../core/archive/retention.ts";
import type { ArchivedBackup } from "../../../core/model/archive.ts";
import { HoldfastError } from "../../../core/model/error-code.ts";
import type { SpanMs, WallMs } from "../../../core/model/time.ts";
import type { Objects } from "../../../ports/objects.ts";
import { findUnrecorded, readHistory } from "./catalogue.ts";
import { isRetained } from "./damage-records.ts";
import { chooseMonthly, listMonthly, markMonthly } from "./monthly.ts";

/** A base backup that has stored nothing for so long was interrupted. */
const abandonedMs = 3_600_000;

/**
 * Resolves with the backups that are left and lead to the latest branch (RETAIN-1). If the destination refuses a
 * deletion, it is tried again the next time. Object Lock refuses none: it adds a delete marker, and keeps the
 * version.
 *
 * Monthly backups beyond `keepMs` are not in the result, because the WAL after them is removed.
 */
export async function pruneArchive(
  place: Objects,
  keepMs: SpanMs,
  now: WallMs,
  signal: AbortSignal,
  keepMonths?: number,
  served?: string,
  counted: WallMs = now,
): Promise<readonly ArchivedBackup[]> {
  const history = await readHistory(place, signal, served);
  // Another branch would count as the latest, and no new backup could be restored.
  if (served !== undefined && history.lostBranches.has(served))
    throw new HoldfastError(
      "HOLDFAST_ARCHIVE_DAMAGED",
      `${describeDamage({ kind: "branch", branch: served })} in ${place.title}: put it back from a copy or from old versions, or give the archive a new, empty destination`,
    );
  const marked = await listMonthly(place, signal);
  // WALL-2
  const passed = Math.min(now, counted);
  const kept = retentionOf(history, marked, passed - keepMs, now, counted);
  const monthly = keepMonths ? await chooseMonthly(place, history, keepMonths, passed, signal) : null;
  const monthlyWal = new Set([...(monthly?.values() ?? [])].flat());
  const expired = history.backups.filter((one) => !kept.backups.includes(one));
  /** The full backups that a remaining record depends on. */
  const bases = new Set(kept.backups.map(({ base }) => base?.name));
  for (const { name, base } of expired)
    if (base && !(await place.remove(recordName("backups", name), signal))) bases.add(base.name);
  for (const { name } of expired.filter(({ name, base }) => !base && !bases.has(name))) {
    if (monthly?.has(name)) {
      if (!marked.has(name)) await markMonthly(place, name, signal);
      continue;
    }
    // Without its record it is no backup any more.
    const isRemoved = await place.remove(recordName("backups", name), signal);
    if (isRemoved && marked.has(name)) await place.remove(recordName("monthly", name), signal);
  }
  for (const damage of history.damages) {
    const isExpiredRecord = damage.kind === "record" && damage.backup < (kept.expiredBefore ?? "");
    if (isExpiredRecord && !history.backups.some(({ name }) => name === damage.backup))
      await place.remove(recordName("backups", damage.backup), signal);
    // `history` still has the backups that were just removed, so their damage goes with the next call.
    if (isExpiredRecord || !isRetained(history, marked, damage))
      await place.remove(damageName(damage), signal);
  }
  for (const { name, pieces, storedAt, isWhole } of await findUnrecorded(place, signal)) {
    // A whole one that has only lost its record can still be restored by hand.
    const isOver =
      marked.has(name) || name < (kept.expiredBefore ?? "") || (!isWhole && storedAt + abandonedMs < passed);
    if (isOver && !bases.has(name)) for (const piece of pieces) await place.remove(piece, signal);
  }
  if (kept.backups.length === 0) return [];
  // The oldest backup may be one whose record is damaged. It needs its WAL if that record is put back.
  if (!kept.expiredBefore && history.damages.some(({ kind }) => kind === "record")) return kept.reported;
  for (const { id, record } of history.branches.values()) {
    const folder = `wal/${id}/`;
    const { segmentBytes } = record;
    const needed = kept.walFrom.get(id);
    for (const { name } of await place.list(folder, signal)) {
      const wal = readWalName(plainName(name.slice(folder.length)), segmentBytes);
      if (wal === null || monthlyWal.has(name)) continue;
      // Names are in the order of the WAL.
      if (needed !== undefined && needed - (needed % segmentBytes) < wal.to) break;
      // A destination that refuses this deletion would refuse the later ones too.
      if (!(await place.remove(name, signal))) break;
    }
  }
  return kept.reported;
}
