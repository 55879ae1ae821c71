/** The marker in a control store whose records are being migrated, or have been. */

import { HoldfastError } from "../../core/model/error-code.ts";
import type { Revision } from "../../core/model/id.ts";
import type { WallMs } from "../../core/model/time.ts";
import { jsonIfAny } from "../../host/files/json.ts";
import type { Store, StoredRecord } from "../../ports/store.ts";

/**
 * - `leaving`: the records are being copied to the other store, and leases are taken out one by one.
 * - `left`: this store has no leases any more, and will get none. They are in `other`.
 * - `arriving`: the records come from `other`, and are still incomplete.
 */
export interface MigrationMarker {
  readonly schema: 1;
  /** The migration's ID, the same in both stores. */
  readonly id: string;
  /**
   * The ID of the last command that wrote the marker. A second command takes over by rewriting it, which
   * makes the first one fail.
   */
  readonly run: string;
  readonly state: "leaving" | "left" | "arriving";
  /** The other store's name, for messages and for resuming: `etcd at http://a:2379`. */
  readonly other: string;
  readonly at: WallMs;
}

/** A transfer copy of a lease, as it was in the source store. Agents ignore its key. */
export interface MigratingLease {
  readonly schema: 1;
  readonly revision: Revision;
  /** The text of the record. */
  readonly value: string;
}

export const markerKey = "migration";
export const migratingLeasePrefix = "migration/lease/";

/** Returns null if the store is not part of a migration. Throws on a marker of an unknown version. */
export function readMigrationMarker(record: StoredRecord | null | undefined): MigrationMarker | null {
  if (!record) return null;
  const marker = jsonIfAny(record.value) as MigrationMarker | null;
  if (marker?.schema === 1 && ["leaving", "left", "arriving"].includes(marker.state)) return marker;
  throw new HoldfastError(
    "HOLDFAST_STORE_MOVED",
    `the control store has a migration marker that this version cannot read (${record.value.slice(0, 80)}): run the version that wrote it`,
  );
}

/** Returns null unless the text is a transfer copy of this version. */
export function readMigratingLease(text: string): MigratingLease | null {
  const leaseCopy = jsonIfAny(text) as MigratingLease | null;
  return leaseCopy?.schema === 1 && typeof leaseCopy.value === "string" ? leaseCopy : null;
}

/**
 * Rejects with HOLDFAST_STORE_MOVED if the store's records have moved away or are incomplete. An agent must not act on such a
 * store.
 */
export async function refuseIfMoved(store: Store, storeName: string, signal: AbortSignal): Promise<void> {
  const marker = readMigrationMarker(await store.get(markerKey, signal));
  if (marker === null) return;
  const markedAt = new Date(marker.at).toISOString();
  const because =
    marker.state === "left"
      ? `its records were moved to ${marker.other} on ${markedAt}: name that store in the topology`
      : marker.state === "leaving"
        ? `a migration of its records to ${marker.other} started at ${markedAt} and is incomplete: rerun "holdfast server store migrate", or roll it back with --undo`
        : `a migration of the records of ${marker.other} to this store started at ${markedAt} and is incomplete: rerun "holdfast server store migrate"`;
  throw new HoldfastError("HOLDFAST_STORE_MOVED", `cannot act on ${storeName}: ${because}`);
}
