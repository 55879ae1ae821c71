/**
 * Port to long, resource-intensive archive tasks. They run in a separate process, so that they cannot delay a
 * lease renewal.
 */

import type { ArchivedUpTo, ArchiveRecord, RestoreRates, RestoreTestResult } from "../core/model/archive.ts";
import type { Lsn } from "../core/model/database/lsn.ts";
import type { HostCheck } from "../core/model/host-requirements.ts";
import type { Epoch, HostName } from "../core/model/id.ts";
import type { InstantMs, SpanMs, WallMs } from "../core/model/time.ts";
import type { ArchiveDestination, DataStore } from "../core/model/topology.ts";

interface Order {
  readonly topology: string;
  readonly region: HostName;
  readonly store: DataStore;
  readonly place: ArchiveDestination;
  readonly keyFile?: string | undefined;
}

/** Ensures that a base backup newer than `dueAfter` exists, and deletes what retention no longer requires. */
export interface BackUpOrder extends Order {
  readonly kind: "back-up";
  /** The ID of the branch that the data store serves, and the epoch of its primary. */
  readonly branch: string;
  readonly epoch: Epoch;
  readonly keepMs: SpanMs;
  readonly dueAfter: WallMs;
  /** The backup may be incremental if a full one was taken since. If this field is absent, it is full. */
  readonly fullAfter?: WallMs;
  /** The agreed and the counted time at one instant. The task does not read the wall clock of its host (WALL-1, WALL-2). */
  readonly time: { readonly at: InstantMs; readonly agreed: WallMs; readonly counted: WallMs };
  /** The archive has no earlier WAL. */
  readonly walFrom: Lsn;
  /** The backups in the destination's record. Used when the destination is write-only. */
  readonly before?: ArchiveRecord["backups"];
}

/** Checks that a base backup and the WAL after it exist, and removes the parts of segments that were replaced. */
export interface CheckOrder extends Order {
  readonly kind: "find-loss";
  readonly backup: string;
  readonly upTo: ArchivedUpTo;
}

/** Runs a restore test of the archive. */
export interface RestoreTestOrder extends Order {
  readonly kind: "prove";
  /** The ID of the branch that the data store serves. */
  readonly branch: string;
  readonly to: WallMs;
  /** IDs of one transaction that committed before `to`, and of one that began after it. */
  readonly xids: { readonly before: string; readonly after: string };
  /** The test ignores anything that finished before this time, because a known WAL gap may follow it. */
  readonly since: WallMs;
  /** A scratch directory, which the task removes afterwards. */
  readonly folder: string;
}

/** Restores data beside the data directory of the member in `region`. The member switches to it later. */
export interface RestoreOrder extends Order {
  readonly kind: "restore";
  /** The ID of the operator's restore request. */
  readonly request: string;
  /** The recovery target, or null to return to the data that the last restore replaced. */
  readonly to: WallMs | null;
  /** The branch that the data store serves, if it is known, and the one that the operator has chosen. */
  readonly served?: string | undefined;
  readonly branch?: string | undefined;
  /** DAMAGE-3 */
  readonly acceptsSuspect?: boolean | undefined;
  /** For data of another major version: the consent of the operator, and what the hosts have installed. */
  readonly versionChange: { readonly isAccepted: boolean; readonly hosts: readonly HostCheck[] };
  /** The epoch that began with the last restore, if the lease records it. */
  readonly restoredAt?: Epoch | undefined;
  /** The rates that the last restore test measured, if one has run. */
  readonly rates?: RestoreRates | undefined;
}

/** Removes restored data that no request needs any more. */
export interface DropOrder extends Order {
  readonly kind: "drop-restored";
}

/** The fields to update in the destination's record. */
export interface ArchiveOutcome {
  readonly backups?: ArchiveRecord["backups"];
  /** The members that could not be backed up, because pages failed their checksum. */
  readonly damaged?: readonly string[];
  readonly proof?: RestoreTestResult;
  /** What a check found missing, or empty. */
  readonly loss?: string;
}

/** Runs one task, and rejects if it fails. `onProgress` receives progress messages for the operator. */
export type RunArchiveTask = (
  order: BackUpOrder | CheckOrder | RestoreTestOrder | RestoreOrder | DropOrder,
  signal: AbortSignal,
  onProgress?: (text: string) => void,
) => Promise<ArchiveOutcome>;
