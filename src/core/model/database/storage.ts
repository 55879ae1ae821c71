/** Storage health of a member: what its agent measures and reports, and the limits at which the primary moves. */
import type { Epoch } from "../id.ts";
import type { SpanMs } from "../time.ts";

/** The state of the storage probe at one inspection. The probe syncs one block a second on the volumes of the WAL, the data and the tablespaces. */
export interface StorageSample {
  /** Duration of the last completed sync on the WAL volume. */
  readonly syncMs: SpanMs;
  /** Duration of a call without I/O just before that sync: the delay that the CPU and the thread pool cause. */
  readonly controlMs: SpanMs;
  /** The age of the sync in progress, or 0 if no sync is in progress. */
  readonly waitingMs: SpanMs;
  /** The sync in progress waits for a data or tablespace volume that is separate from the WAL volume. */
  readonly isDataVolume?: true;
  /** The probe is waiting for a CPU. */
  readonly isStarved?: true;
  /** The volume transfers a lot of data, so load explains its latency. */
  readonly isBusy?: true;
  /** This is set on a primary if the agent has started a test commit, which has not completed. */
  readonly isCommitPending?: true;
}

export interface StorageReport {
  /** `unknown`: a value of a newer version. */
  readonly condition: "ok" | "slow" | "stalled" | "unknown";
  /** Moving average of the sync time. */
  readonly syncMs: SpanMs;
  /** Age of an overdue sync. The field is absent if no sync is overdue. */
  readonly waitingMs?: SpanMs | undefined;
  /** A stall has just ended. */
  readonly isRecovering?: true | undefined;
  /** Only a primary reports this field, and only while its commits do not complete. */
  readonly commitWait?: CommitWait | undefined;
}

export interface CommitWait {
  readonly ms: SpanMs;
  /** `server`: PostgreSQL completes no commit although its storage responds. */
  readonly on: "storage" | "standbys" | "server" | "unknown";
}

/** A change of primary that counts towards the limits of `storageFailover`, as the lease record lists it. */
export interface StorageMove {
  /** The epoch of the primary that was to be replaced. */
  readonly epoch: Epoch;
  readonly cause: "stalled" | "slow" | "unusable" | "unknown";
  /** Each lease holder adds the time that passes on its own monotonic clock. */
  readonly ageMs: SpanMs;
  /** How long the storage had been stalled; 0 for slow storage. */
  readonly stalledMs: SpanMs;
  /** The measurements, for operators. */
  readonly because: string;
}

export interface StoragePolicy {
  /** Whether stalled storage causes a failover, and removes a standby from those that commits wait for. */
  readonly onStall: boolean;
  readonly stalledAfterMs: SpanMs;
  /** The same for slow storage, with a switchover. */
  readonly onSlow: boolean;
  readonly slowAboveMs: SpanMs;
  readonly slowForMs: SpanMs;
  /** The primary moves away from slow storage only to storage that is this many times faster. */
  readonly slowFactor: number;
  /** The minimum time between two moves. */
  readonly holdDownMs: SpanMs;
  readonly perDayMax: number;
}

export const defaultStoragePolicy: StoragePolicy = {
  onStall: true,
  // Longer than a file system is frozen for a snapshot. With the longest fitted lease, writes are back within 15 s.
  stalledAfterMs: 5000,
  onSlow: true,
  slowAboveMs: 250,
  slowForMs: 60_000,
  slowFactor: 10,
  holdDownMs: 600_000,
  perDayMax: 3,
};

export function storagePolicyOf(topology: { readonly storageFailover?: StoragePolicy }): StoragePolicy {
  return topology.storageFailover ?? defaultStoragePolicy;
}

/** A sync is overdue after this time. The agent of a primary then starts a test commit. */
export const syncOverdueMs: SpanMs = 1000;
