/** Types of the WAL archive: its state in the control store, and its stored metadata. A `place` is an archive destination. */

import type { Lsn } from "./database/lsn.ts";
import { hostOf } from "./hosts.ts";
import type { Epoch, HostName, Incarnation, MemberName, StoreName } from "./id.ts";
import type { SpanMs, WallMs } from "./time.ts";
import type { ArchiveDestination } from "./topology.ts";

/** The end of the archived WAL at a destination. */
export interface ArchivedUpTo {
  /** Id of the timeline: see `core/archive/layout.ts`. */
  readonly timeline: string;
  readonly position: Lsn;
  /** This timeline and its latest ancestors, oldest first, for a destination whose metadata cannot be read. */
  readonly lineage?: readonly (BranchStart & { readonly id: string })[] | undefined;
  /** The epoch of the primary that writes this timeline. Absent until the destination has reached it, and before 0.7.0. */
  readonly epoch?: Epoch | undefined;
}

/** Tells apart two timelines with the same number. */
export interface BranchStart {
  readonly begin: Lsn;
  /** See `ArchivedTimeline`. */
  readonly firstRecordCrc?: number | undefined;
}

export interface WalShipResult {
  readonly upTo: ArchivedUpTo;
  /** Whether the destination has all requested WAL. If not, the caller repeats the call. */
  readonly isComplete: boolean;
  /** WAL that is permanently missing from the destination, because no member has it any more. */
  readonly gap: { readonly from: Lsn; readonly to: Lsn } | null;
  /** The position at which archiving started over, or null if it continued. */
  readonly begins: Lsn | null;
  /** Set if `upTo` has moved to another branch: the data store lacks the WAL of the former one from this position on. */
  readonly forkedAt?: Lsn;
}

/**
 * The state of one destination in the control store. The archiving agent rewrites it every few seconds; if it stops, another
 * agent takes over.
 */
export interface ArchiveRecord {
  readonly schema: 1;
  /** The archiving agent. */
  readonly by: HostName;
  /** The directory or bucket that this record describes, since a destination can be reconfigured. Absent from older agents. */
  readonly of?: string | undefined;
  /** Increases with each write. */
  readonly beat: number;
  /** Null until WAL has been archived. */
  readonly upTo: ArchivedUpTo | null;
  /** The position from which the archived WAL has no gap. */
  readonly walFrom?: Lsn | undefined;
  /** When the archive last had all of the data store's WAL, or null if never. */
  readonly completeAt: WallMs | null;
  /** The bytes of WAL that the last upload left waiting. Absent if it caught up. */
  readonly backlogBytes?: number | undefined;
  /** Why archiving is stalled, or empty. */
  readonly problem: string;
  /** Set if the destination causes `problem`, rather than a member or an unknown cause. */
  readonly isPlaceFault?: true | undefined;
  /** Why the last base backup or restore test could not run. */
  readonly undone?: FailedArchiveTask | undefined;
  /** Why the check for missing objects keeps failing. */
  readonly unchecked?: string | undefined;
  /** Set if the destination ignores conditional writes, and overwrites existing objects. */
  readonly replaces?: true | undefined;
  /** WAL that was removed before or after it was archived. Recovery from an earlier backup cannot pass this gap. */
  readonly gap?: { readonly at: WallMs; readonly from: Lsn; readonly to: Lsn } | undefined;
  /** The oldest base backup, the newest, and the first after a gap between them. The field is absent if no backup is known. */
  readonly backups?:
    | {
        readonly first: BackupSummary;
        readonly last: BackupSummary;
        readonly afterGap?: BackupSummary | undefined;
      }
    | undefined;
  /** What could be restored before each of the last changes of the major version, the oldest first. */
  readonly earlier?: readonly RestoreRange[] | undefined;
  /** Marker transactions, oldest first. */
  readonly marks?: readonly MarkerTransaction[] | undefined;
  /** The result of the last restore test. */
  readonly proof?: RestoreTestResult | undefined;
  /**
   * The history of the encryption keys. The field is absent if nothing was encrypted, or if only version 0.3.0 encrypted
   * objects.
   */
  readonly keys?: KeyHistory | undefined;
  /** The data directories in which the last base backup found damaged pages. Their own agents record that. */
  readonly damaged?: readonly Incarnation[] | undefined;
  /** What the destination has recorded of its damage (DAMAGE-1), and when an agent last saw a new record there. */
  readonly damage?:
    | { readonly ids: readonly string[]; readonly text: string; readonly at: WallMs }
    | undefined;
  /** Set from the start of a backup task until its result is recorded: retention may have removed `backups.first`. */
  readonly mayBePruned?: true | undefined;
  /** When an operator or a recovery last requested a base backup. */
  readonly backupRequestedAt?: WallMs | undefined;
  /** When an operator last requested a full one. */
  readonly fullRequestedAt?: WallMs | undefined;
  /** The agent that is taking a base backup. The backup continues if another agent takes over archiving. */
  readonly backingUp?: { readonly by: HostName; readonly since: WallMs } | undefined;
}

export interface RestoreRange {
  readonly from: WallMs;
  readonly until: WallMs;
}

/** The public keys (`age1...`) of a key file, sorted. */
export interface ArchiveKeys {
  /** New objects are encrypted to these. */
  readonly recipients: readonly string[];
  /** All public keys of the file, including those used only for decryption. */
  readonly listed: readonly string[];
  /** Whether the file contains a secret key. */
  readonly canDecrypt: boolean;
}

/** The keys on the host that wrote last, and those used before. See `features/archive/decisions/keys.ts`. */
export interface KeyHistory extends Pick<ArchiveKeys, "recipients" | "listed"> {
  /** The recipients of earlier objects are unknown. */
  readonly since: WallMs;
  /** Each earlier set of recipients, with the end of its last use. */
  readonly retired: readonly { readonly recipients: readonly string[]; readonly until: WallMs }[];
  /**
   * Up to this time there are objects from before `since` that no listed key opened. The field is absent if no such object
   * was found.
   */
  readonly unopenedUntil?: WallMs | undefined;
}

export type BackupSummary = Pick<
  ArchivedBackup,
  "name" | "takenAt" | "endedAt" | "bytes" | "end" | "base" | "whyFull" | "changed"
>;

/** A marker transaction, by which a restore test verifies its recovery point. */
export interface MarkerTransaction {
  readonly xid: string;
  /** Times taken before the transaction began, and after it was acknowledged. */
  readonly begunAt: WallMs;
  readonly doneAt: WallMs;
}

/** The result of a restore test. */
export interface RestoreTestResult {
  readonly at: WallMs;
  /** The recovery target time. */
  readonly to: WallMs;
  /** Why the test failed, or empty. */
  readonly problem: string;
  /** Bytes per second for restoring the base backup, and for replaying WAL. */
  readonly copyRate: number;
  readonly replayRate: number;
  readonly tables: number;
  readonly rows: number;
}

export interface FailedArchiveTask {
  /** `back-up` is a base backup, and `prove` a restore test. */
  readonly kind: "back-up" | "prove";
  readonly text: string;
  /** Set if restore tests keep failing to run, although this host has the necessary keys. */
  readonly isPersistent?: true | undefined;
}

export interface RestoreRates {
  /** Bytes per second for fetching, unpacking and writing the base backup. */
  readonly copy: number;
  /** Bytes of WAL replayed per second. */
  readonly replay: number;
}

/** The metadata of an archived base backup, written after all its files. */
export interface ArchivedBackup {
  /** 2 for an incremental backup, so that releases before 0.9.0 skip it. */
  readonly schema: 1 | 2;
  /** UTC, such as `20261122T023000Z`: names are in the order of time. */
  readonly name: string;
  readonly store: StoreName;
  readonly systemId: string;
  /** The source of the backup. */
  readonly member: MemberName;
  /** The PostgreSQL timeline on which the backup ended. */
  readonly timeline: number;
  /** The ID of that timeline (HISTORY-1). Absent before 0.7.0, and if the source changed its timeline meanwhile. */
  readonly branch?: string | undefined;
  /** The backup needs the WAL from `begin` up to `end`, and can be restored to any moment after that. */
  readonly begin: Lsn;
  readonly end: Lsn;
  readonly takenAt: WallMs;
  readonly endedAt: WallMs;
  readonly bytes: number;
  /** The full backup that this incremental one depends on. */
  readonly base?: { readonly name: string; readonly bytes: number } | undefined;
  /** Why this backup is full, although an incremental one was due. */
  readonly whyFull?: string | undefined;
  /** Of a full backup: how much of it has changed since the backup before, which was taken at `since`. */
  readonly changed?: { readonly since: WallMs; readonly bytes: number } | undefined;
  readonly major: number;
  /** See `SourceFacts`. Absent before 0.9.0. */
  readonly oldestVersion?: string;
  readonly hasChecksums?: boolean;
  /** The Holdfast version that took the backup. */
  readonly by: string;
  readonly pieceBytes: number;
  /** `base.tar`, one file per tablespace, then `backup_manifest`, with the SHA-256 of each piece before compression. */
  readonly files: readonly { readonly name: string; readonly sums: readonly string[] }[];
}

/** The metadata of a branch (HISTORY-1), written before its WAL. */
export interface ArchivedTimeline {
  readonly schema: 1;
  readonly store: StoreName;
  readonly systemId: string;
  readonly timeline: number;
  /** The incarnation of the primary that wrote the timeline. */
  readonly incarnation: Incarnation;
  readonly member: MemberName;
  readonly epoch: Epoch;
  /** The ID of the previous timeline in the archive, or null if the archive starts here. */
  readonly parent: string | null;
  /** The content of the timeline history file; empty for the first timeline. */
  readonly history: string;
  /**
   * The checksum of its first WAL record, which has the time of the promotion. Absent for the first timeline, before 0.7.0,
   * and if no member had that record any more.
   */
  readonly firstRecordCrc?: number | undefined;
  readonly segmentBytes: number;
  readonly major: number;
  readonly startedAt: WallMs;
}

/** What an archive records of its own damage. See `core/archive/damage.ts`. */
export type Damage =
  /** A backup has an unreadable piece, has lost its record, or has failed a trial restore although it could be read. */
  | { readonly kind: "pieces" | "record" | "trial"; readonly backup: string }
  /** Whole segments in the directory of one branch. */
  | { readonly kind: "wal"; readonly branch: string; readonly from: Lsn; readonly to: Lsn }
  /** A branch has lost its record. */
  | { readonly kind: "branch"; readonly branch: string };

/** How far the control store says that a destination was written. */
export interface WrittenEnd {
  /** See `locationOf`. */
  readonly location: string;
  readonly branch: string;
  readonly position: Lsn;
}

/** Identifies the directory or bucket of a destination, which can change under the same name. */
export function locationOf({ to }: ArchiveDestination): string {
  if (to.kind === "folder") return `${hostOf(to)}:${to.path}`;
  return `${to.endpoint}/${to.kind === "s3" ? to.bucket : to.container}/${to.prefix}`;
}

/** An archive destination in the status. */
export interface ArchiveView {
  readonly dataStore: StoreName;
  readonly place: string;
  /** The archiving agent, or empty. */
  readonly by: HostName;
  /** The ID of the branch that the data store serves. Absent while the destination does not follow the current primary. */
  readonly branch?: string;
  /** Absent until WAL has been archived, and from older agents. */
  readonly written?: WrittenEnd;
  /** The earliest recovery point, or null without a base backup. */
  readonly from: WallMs | null;
  /** Earlier recovery ranges, which need the binaries of another major version. */
  readonly earlier?: readonly RestoreRange[];
  /** Agents before 0.9.0 report only its name and times. */
  readonly lastBackup?: Omit<BackupSummary, "end" | "bytes"> & { readonly bytes?: number };
  /** The latest recovery point, or null if nothing is archived. */
  readonly completeAt: WallMs | null;
  /** The age of `completeAt`: the writes that a loss of all members would cost now. */
  readonly behindMs: SpanMs | null;
  /** Why archiving is stalled and what that means, or empty. */
  readonly problem: string;
  /** Set if `problem` describes a backlog of WAL that is still being archived. */
  readonly isBacklog?: true;
  /** See `ArchiveRecord`. */
  readonly isPlaceFault?: true;
  /** Why the last base backup or restore test could not run. */
  readonly undone?: FailedArchiveTask;
  /** Why the check for missing objects keeps failing. */
  readonly unchecked?: string;
  /** Describes the part of the archive that no listed key can decrypt, and the fix. Absent if there is no such part. */
  readonly keyless?: string;
  /** Set while WAL is missing, and no base backup has been taken since. */
  readonly hasGap?: true;
  /** Damage that was found, and whether a new backup has been taken since. `from` allows for it. */
  readonly damage?: { readonly text: string; readonly ageMs: SpanMs; readonly isReplaced: boolean };
  /** A note for operators about the destination itself. */
  readonly note?: string;
  /** The estimated duration of a full restore, or null if none is possible yet. */
  readonly restoreMs: SpanMs | null;
  /** Measured in the last restore test. */
  readonly rates?: RestoreRates;
  /** The restore time objective, or null. */
  readonly restoreWithinMs: SpanMs | null;
  /** The last restore test, or null. */
  readonly proof: Pick<RestoreTestResult, "at" | "problem"> | null;
}

/** The destinations for a base backup on demand. An absent field matches all. */
export interface BackupTargets {
  readonly dataStore?: StoreName | undefined;
  readonly place?: string | undefined;
  /** Even if an incremental backup would do. */
  readonly isFull?: boolean | undefined;
}

export function isBackupTarget({ dataStore, place }: ArchiveView, targets: BackupTargets): boolean {
  return dataStore === (targets.dataStore ?? dataStore) && place === (targets.place ?? place);
}
