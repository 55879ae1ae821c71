/** Port to what an agent has done in a process of its own, because it takes long and much: nothing of it may disturb a lease. */

import type { ArchiveRecord, RestoreRates, RestoreTestResult } from "../core/model/archive.ts";
import type { Lsn } from "../core/model/database/lsn.ts";
import type { HostCheck } from "../core/model/host-requirements.ts";
import type { Epoch, RegionName } from "../core/model/id.ts";
import type { SpanMs, WallMs } from "../core/model/time.ts";
import type { ArchiveDestination, DataStore } from "../core/model/topology.ts";

interface Order {
  readonly topology: string;
  readonly region: RegionName;
  readonly store: DataStore;
  readonly place: ArchiveDestination;
  readonly keyFile?: string | undefined;
}

/** Sees to it that there is a base backup that was taken after `dueAfter`, and nothing that is older than it needs to be. */
export interface BackUpOrder extends Order {
  readonly kind: "back-up";
  readonly keepMs: SpanMs;
  readonly dueAfter: WallMs;
  /** The archive has no earlier WAL. */
  readonly walFrom: Lsn;
  /** What the record of the place says, for one that cannot be read. */
  readonly before?: ArchiveRecord["backups"];
}

/** Restores the archive on trial. */
export interface RestoreTestOrder extends Order {
  readonly kind: "prove";
  readonly to: WallMs;
  /** Transactions that were committed before that moment, and begun after it. */
  readonly xids: { readonly before: string; readonly after: string };
  /** What ended before it is not read: a gap that is known may follow it. */
  readonly since: WallMs;
  /** Removed afterwards. */
  readonly folder: string;
}

/** Restores data beside that of the member in `region`, which begins with it later. */
export interface RestoreOrder extends Order {
  readonly kind: "restore";
  /** Id of the request of a person. */
  readonly request: string;
  /** null: what the last restore has set aside. */
  readonly to: WallMs | null;
  /** For data of another major version: the consent of the operator, and what the hosts have installed. */
  readonly versionChange: { readonly isAccepted: boolean; readonly hosts: readonly HostCheck[] };
  /** The epoch that began with the last restore. Absent: the lease does not say. */
  readonly restoredAt?: Epoch | undefined;
  /** Of the last trial restore. Absent: none was made. */
  readonly rates?: RestoreRates | undefined;
}

/** Removes such data, because nobody waits for it any more. */
export interface DropOrder extends Order {
  readonly kind: "drop-restored";
}

/** What the record of the place says from then on. */
export interface ArchiveOutcome {
  readonly backups?: ArchiveRecord["backups"];
  readonly proof?: RestoreTestResult;
}

/** Rejects with what went wrong. `say`: gets how far it is, for people. */
export type RunArchiveTask = (
  order: BackUpOrder | RestoreTestOrder | RestoreOrder | DropOrder,
  signal: AbortSignal,
  say?: (text: string) => void,
) => Promise<ArchiveOutcome>;
