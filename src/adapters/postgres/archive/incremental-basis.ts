/** Finds the full backup that the next base backup can depend on. */
import { refuseBase } from "../../../core/archive/incremental.ts";
import type { ArchivedBackup } from "../../../core/model/archive.ts";
import { parseLsn } from "../../../core/model/database/lsn.ts";
import type { HoldfastError } from "../../../core/model/error-code.ts";
import type { WallMs } from "../../../core/model/time.ts";
import type { DataStore } from "../../../core/model/topology.ts";
import type { ClockReadings } from "../../../ports/clock.ts";
import type { Objects } from "../../../ports/objects.ts";
import type { Source } from "../backup/source.ts";
import { ReplicationConnection } from "../replication/replication.ts";
import { recordDamage } from "./damage-records.ts";
import { checkPieces, fetchManifest } from "./fetch-base.ts";
import { findingsOf } from "./integrity/damage-error.ts";
import { monthOf } from "./monthly.ts";

/** Without `base`, the backup is full. */
export interface Basis {
  readonly base?: ArchivedBackup;
  readonly manifest?: readonly Buffer[];
  readonly whyFull?: string;
}

interface BasisRequest {
  readonly place: Objects;
  readonly store: DataStore;
  readonly clock: ClockReadings;
  readonly earlier?: readonly ArchivedBackup[] | undefined;
  readonly fullAfter?: WallMs | undefined;
}

export async function findBasis(
  source: Source,
  { place, store, clock, earlier, fullAfter }: BasisRequest,
  signal: AbortSignal,
): Promise<Basis> {
  if (fullAfter === undefined) return {};
  if (earlier === undefined) return { whyFull: "write-only credentials cannot read the last full backup" };
  const base = earlier.findLast((one) => one.base === undefined);
  if (base === undefined || base.takenAt < fullAfter) return {};
  // A monthly backup depends on no other.
  if (store.archive?.keepMonths && monthOf(base.takenAt) < monthOf(clock.wall())) return {};
  const whyFull = refuseBase(base, earlier.at(-1) ?? base, source);
  if (whyFull !== null) return { whyFull };
  try {
    await checkPieces(place, base, signal);
    return { base, manifest: await fetchManifest(place, base, signal) };
  } catch (error) {
    const { code, message } = error as HoldfastError;
    if (code !== "HOLDFAST_ARCHIVE_KEY" && code !== "HOLDFAST_ARCHIVE_DAMAGED") throw error;
    await recordDamage(place, findingsOf(error), undefined, signal);
    return { whyFull: message };
  }
}

/** Whether PostgreSQL has rejected the command, other than for a lost connection (class 08) or a shutdown (class 57). */
export function isRefusal(error: unknown): error is Error {
  return (
    error instanceof Error && "severity" in error && "code" in error && !/^(08|57)/.test(String(error.code))
  );
}

/** A standby's backup begins at its last restart point, which on an idle data store is still that of the base. */
export async function isBehindBase(
  source: Source,
  base: ArchivedBackup,
  signal: AbortSignal,
): Promise<boolean> {
  if (source.role === "primary") return false;
  const connection = await ReplicationConnection.open(source.target, "database", signal);
  try {
    const [row] = await connection.sql("select redo_lsn::text as redo from pg_control_checkpoint()");
    return parseLsn(String(row?.redo)) < base.end;
  } finally {
    connection.close();
  }
}
