/**
 * Seeds a new standby from the archive's last base backup and all later WAL. The standby replays that, and
 * streams the rest from its primary.
 */

import { join } from "node:path";
import { bytesToRestore } from "../../../core/archive/incremental.ts";
import type { ArchivedBackup } from "../../../core/model/archive.ts";
import { hostOf } from "../../../core/model/hosts.ts";
import type { Epoch } from "../../../core/model/id.ts";
import type { ArchiveDestination } from "../../../core/model/topology.ts";
import type { Objects } from "../../../ports/objects.ts";
import type { ArchivedBaseBackup, BaseBackupTarget } from "../changes/seed.ts";
import { DatabaseError } from "../database-error.ts";
import { type BackupSize, DirectorySink } from "../replication/base-backup.ts";
import { writeUnsynced } from "../server/storage/durable-file.ts";
import { readTimelines } from "./catalogue.ts";
import { ConfinedWal } from "./confined-wal.ts";
import { recordDamage } from "./damage-records.ts";
import { fetchBase } from "./fetch-base.ts";
import { findingsOf } from "./integrity/damage-error.ts";
import { planRestore, type RestorePlan } from "./plan-restore.ts";

/** A destination that this host reaches. */
export interface ReachableDestination {
  readonly objects: Objects;
  /** Whether the destination is on this host's disk, so that the copy uses no link between regions. */
  readonly isHere: boolean;
}

export function reachableDestinations(
  places: readonly ArchiveDestination[],
  region: string,
  open: (place: ArchiveDestination) => Objects,
): readonly ReachableDestination[] {
  return places
    .filter(({ to }) => to.kind !== "folder" || hostOf(to) === region)
    .map((place) => ({ objects: open(place), isHere: place.to.kind === "folder" }));
}

/**
 * Finds an archived backup that is preferable to cloning the primary: one on this host, unless its replay
 * would take longer than another copy, or any if the primary could not be cloned (`isOnly`). Returns null if
 * there is none.
 */
export async function findArchivedCopy(
  places: readonly ReachableDestination[],
  {
    systemId,
    timeline,
    epoch,
  }: { readonly systemId: string; readonly timeline: number; readonly epoch: Epoch },
  isOnly: boolean,
  signal: AbortSignal,
): Promise<ArchivedBaseBackup | null> {
  for (const { objects: place, isHere } of places) {
    if (!isHere && !isOnly) continue;
    // Another branch may have the same number, and after two recoveries even the same epoch (HISTORY-1).
    const timelines = await readTimelines(place, signal, timeline).catch(() => []);
    const [served, ...others] = [...timelines].flatMap(([id, one]) =>
      one.systemId === systemId && one.timeline === timeline && one.epoch === epoch ? [id] : [],
    );
    const plan =
      served === undefined || others.length > 0
        ? null
        : await planRestore(place, null, signal, { served }).catch(() => null);
    signal.throwIfAborted();
    if (plan?.timeline !== timeline || plan.flaw) continue;
    const walBytes = plan.segments.length * plan.segmentBytes;
    if (isOnly || walBytes <= Math.max(bytesToRestore(plan.backup), smallBytes))
      return {
        title: place.title,
        size: sizeOf(plan.base ?? plan.backup),
        copy: (target, within) => copyArchived(place, plan, target, within),
      };
  }
  return null;
}

/** The last piece of a file may be almost empty. */
function sizeOf({ bytes, files, pieceBytes }: ArchivedBackup): BackupSize {
  const pieces = files.find(({ name }) => name === "base.tar")?.sums.length ?? 1;
  return { totalBytes: bytes, dataDirBytes: (pieces - 1) * pieceBytes };
}

/** Replayed within seconds. */
const smallBytes = 2 ** 30;

async function copyArchived(
  place: Objects,
  plan: RestorePlan,
  { folder, tablespaces, account, onProgress }: BaseBackupTarget,
  signal: AbortSignal,
): Promise<void> {
  const { backup, segments, segmentBytes, histories } = plan;
  const sink = new DirectorySink(folder, tablespaces, account, false);
  try {
    await sink.begin();
    const onPiece = async (doneBytes: number) => onProgress(doneBytes, bytesToRestore(backup));
    const done = { file: 0, bytes: 0 };
    await fetchBase({ place, backup, base: plan.base, sink, done, withManifest: false, onPiece }, signal);
    // A standby would follow a later number.
    const own = [...histories].filter(([name]) => Number.parseInt(name, 16) <= plan.timeline);
    for (const [name, text] of own) await writeUnsynced(join(folder, "pg_wal", name), text, account);
    const wal = new ConfinedWal(place, segments, segmentBytes);
    for (const [index, segment] of segments.entries()) {
      const bytes = await wal.read(index, signal);
      // The standby would replay it into the primary's path, where this host may keep former data. The next attempt copies the primary.
      if (wal.edits.length > 0) throw new Error("a tablespace was created after its last base backup");
      await writeUnsynced(join(folder, "pg_wal", segment.name), bytes, account);
    }
    await sink.finish(signal);
  } catch (error) {
    await sink.abandon();
    signal.throwIfAborted();
    await recordDamage(place, findingsOf(error), plan.branch, signal);
    const because = error instanceof Error ? error.message : String(error);
    throw new DatabaseError("HOLDFAST_PG_SEED", `the restore from ${place.title} failed: ${because}`, {
      retryable: true,
      cause: error,
    });
  }
}
