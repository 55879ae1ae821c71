/** What regions share of an archive, and what is written down in it. */

import type { Lsn } from "./database/lsn.ts";
import type { Epoch, Incarnation, MemberName, RegionName, StoreName } from "./id.ts";
import type { SpanMs, WallMs } from "./time.ts";

/** Up to where a place has the WAL of a data store. */
export interface ArchivedUpTo {
  /** Id of the timeline: see `core/archive/layout.ts`. */
  readonly timeline: string;
  readonly position: Lsn;
  /** This timeline and the last ones before it, the oldest first, for a place whose records cannot be read. Absent: none is known. */
  readonly lineage?: readonly { readonly id: string; readonly begin: Lsn }[] | undefined;
}

export interface Shipped {
  readonly upTo: ArchivedUpTo;
  /** Whether the place has everything up to `end`. False: call again. */
  readonly isComplete: boolean;
  /** WAL that no member has any more, and that the place lacks for good. */
  readonly gap: { readonly from: Lsn; readonly to: Lsn } | null;
  /** Where the place begins anew; null: it went on. */
  readonly begins: Lsn | null;
}

/**
 * How one place of an archive stands, in the control store. The agent that writes there rewrites it every few seconds: a record that
 * stands still is an agent that is silent, and another one goes on.
 */
export interface ArchiveRecord {
  readonly schema: 1;
  /** Whose agent writes there. */
  readonly by: RegionName;
  /** Address of the folder or bucket that all this is true of: a place may get another one. Absent: an older version wrote this. */
  readonly of?: string | undefined;
  /** Rises with each writing. */
  readonly beat: number;
  /** null: nothing is there yet. */
  readonly upTo: ArchivedUpTo | null;
  /** Since which position there is no gap. Absent: nothing is there yet. */
  readonly walFrom?: Lsn | undefined;
  /** When the WAL of the data store ended there; null: never yet. */
  readonly completeAt: WallMs | null;
  /** Why nothing more arrives; empty: it does. */
  readonly problem: string;
  /** The folder or bucket is the cause of `problem`. Absent: a member is, as during a failover, or it is not known. */
  readonly isPlaceFault?: true | undefined;
  /** Why the last base backup or trial restore could not be made. Absent: it could. */
  readonly undone?: Undone | undefined;
  /** The place replaces what is there, although it is told not to. Absent: it does not, or nobody has looked. */
  readonly replaces?: true | undefined;
  /** WAL that was removed before it was archived, or from the place: nothing before `completeAt` of that time can be restored beyond it. */
  readonly gap?: { readonly at: WallMs; readonly from: Lsn; readonly to: Lsn } | undefined;
  /** The oldest base backup and the newest. Absent: none is known. */
  readonly backups?: { readonly first: BackupSight; readonly last: BackupSight } | undefined;
  /** What could be restored before each of the last changes of the major version, the oldest first. */
  readonly earlier?: readonly RestoreRange[] | undefined;
  /** The oldest first. Absent: none was made. */
  readonly marks?: readonly ArchiveMark[] | undefined;
  /** Absent: it was never tried. */
  readonly proof?: ArchiveProof | undefined;
  /** Absent: nothing was encrypted, or only by 0.3.0. */
  readonly keys?: KeyHistory | undefined;
  /** The agent that is taking a base backup, which goes on when another agent takes the turn. Absent: none is known to. */
  readonly backingUp?: { readonly by: RegionName; readonly since: WallMs } | undefined;
}

export interface RestoreRange {
  readonly from: WallMs;
  readonly until: WallMs;
}

/** The public keys (`age1...`) of a key file, sorted. */
export interface ArchiveKeys {
  /** New objects are encrypted to these. */
  readonly recipients: readonly string[];
  /** Of all its keys, including those that only decrypt. */
  readonly listed: readonly string[];
  /** Whether it has a secret key. */
  readonly canDecrypt: boolean;
}

/** The keys on the host that wrote last, and those used before. See `features/archive/decisions/keys.ts`. */
export interface KeyHistory extends Pick<ArchiveKeys, "recipients" | "listed"> {
  /** The recipients of earlier objects are unknown. */
  readonly since: WallMs;
  /** Each earlier set of recipients, with the end of its last use. */
  readonly retired: readonly { readonly recipients: readonly string[]; readonly until: WallMs }[];
  /** Up to this time there are objects from before `since` that no listed key opened. Absent: none was found. */
  readonly unopenedUntil?: WallMs | undefined;
}

export type BackupSight = Pick<ArchivedBackup, "name" | "takenAt" | "endedAt" | "bytes" | "end">;

/** A transaction by which a trial restore is judged. */
export interface ArchiveMark {
  readonly xid: string;
  /** Before it was begun, and after it was acknowledged. */
  readonly begunAt: WallMs;
  readonly doneAt: WallMs;
}

/** What came of the last trial restore. */
export interface ArchiveProof {
  readonly at: WallMs;
  /** The moment that was restored. */
  readonly to: WallMs;
  /** What was wrong; empty: nothing. */
  readonly problem: string;
  /** Bytes of the base backup, and of WAL, in a second. */
  readonly copyRate: number;
  readonly replayRate: number;
  readonly tables: number;
  readonly rows: number;
}

export interface Undone {
  readonly kind: "back-up" | "prove";
  readonly text: string;
}

export interface RestoreRates {
  /** Of the base backup, in bytes a second: fetched, unpacked, written. */
  readonly copy: number;
  /** Of WAL. */
  readonly replay: number;
}

/** A base backup in an archive, written down when all of it is there. */
export interface ArchivedBackup {
  readonly schema: 1;
  /** UTC, such as `20261122T023000Z`: names are in the order of time. */
  readonly name: string;
  readonly store: StoreName;
  readonly systemId: string;
  /** Whom it was copied from. */
  readonly member: MemberName;
  /** Number of the timeline in which it began. */
  readonly timeline: number;
  /** It needs the WAL from `begin` up to `end`, and can be restored to any moment after that. */
  readonly begin: Lsn;
  readonly end: Lsn;
  readonly takenAt: WallMs;
  readonly endedAt: WallMs;
  readonly bytes: number;
  readonly major: number;
  /** Version of Holdfast that took it. */
  readonly by: string;
  readonly pieceBytes: number;
  /** `base.tar`, then a tablespace each, then `backup_manifest`; with the SHA-256 of each piece before it was packed. */
  readonly files: readonly { readonly name: string; readonly sums: readonly string[] }[];
}

/** What is kept of the WAL of a timeline, written down before it. */
export interface ArchivedTimeline {
  readonly schema: 1;
  readonly store: StoreName;
  readonly systemId: string;
  readonly timeline: number;
  /** Of the primary that wrote it. */
  readonly incarnation: Incarnation;
  readonly member: MemberName;
  readonly epoch: Epoch;
  /** Id of the timeline from which the archive went on to this one; null: it begins here. */
  readonly parent: string | null;
  /** As PostgreSQL's own file has it; empty: the first timeline has none. */
  readonly history: string;
  readonly segmentBytes: number;
  readonly major: number;
  readonly startedAt: WallMs;
}

/** One place of an archive, as an agent shows it. */
export interface ArchiveView {
  readonly dataStore: StoreName;
  readonly place: string;
  /** Whose agent writes there; empty: none does. */
  readonly by: RegionName;
  /** Since when it can be restored; null: there is no base backup yet. */
  readonly from: WallMs | null;
  /** What can also be restored, with the programs of another major version. Absent: nothing. */
  readonly earlier?: readonly RestoreRange[];
  /** Up to when everything is there; null: nothing is yet. */
  readonly completeAt: WallMs | null;
  /** Since `completeAt`: what a loss of all members would lose now; null: nothing is there yet. */
  readonly behindMs: SpanMs | null;
  /** Why it stands still, and what follows; empty: it does not. */
  readonly problem: string;
  /** See `ArchiveRecord`. */
  readonly isPlaceFault?: true;
  /** Why the last base backup or trial restore could not be made. Absent: it was. */
  readonly undone?: Undone;
  /** Which part of the archive no listed key opens, and the fix. Absent: none. */
  readonly keyless?: string;
  /** What people should know of the place itself. Absent: nothing. */
  readonly note?: string;
  /** What a restore of everything would take now; null: nothing can be restored yet. */
  readonly restoreMs: SpanMs | null;
  /** Of the last trial restore. Absent: none was made. */
  readonly rates?: RestoreRates;
  /** What it may take; null: any time. */
  readonly restoreWithinMs: SpanMs | null;
  /** The last trial restore; null: none was made. */
  readonly proof: Pick<ArchiveProof, "at" | "problem"> | null;
}
