/** The result of an agent's inspection of its local PostgreSQL member. */

import type { Lsn } from "./database/lsn.ts";
import type { StorageSample } from "./database/storage.ts";
import type { MemberName, Revision } from "./id.ts";
import type { MemberFacts } from "./record.ts";

export interface MemberInspection extends MemberFacts {
  /**
   * On a primary, the end of the last written WAL record, flushed or not. No acknowledged write is beyond it. Other
   * members report 0.
   */
  readonly inserted: Lsn;
  /** The WAL that the member must replay before it can be promoted. A stopped member begins at its last checkpoint. */
  readonly backlog?: WalBacklog | undefined;
  /** BUSY-1. This primary works, but has not responded in time. Its position is an old one, and its standbys are unknown. */
  readonly isBusy?: true;
  /** BUSY-3. With `isBusy`: since the previous inspection, it has responded to a query whose result was too old to report. */
  readonly hasResponded?: true;
  /** This hung member is stopped by a signal or a debugger. */
  readonly isSuspended?: true;
  /** Whether a freeze is in force. */
  readonly frozen: boolean;
  /** The revision that the member is sealed against, which survives restarts; 0 once it follows a primary again. */
  readonly sealedBasis: Revision;
  readonly sealedPosition: Lsn;
  /** The standbys that stream from this member, if it is the primary. Each is listed once. */
  readonly replicas: readonly ReplicaInspection[];
  /** The standbys that commits wait for, if this member is the primary. */
  readonly waitsFor: { readonly acknowledgements: number; readonly standbys: readonly MemberName[] } | null;
  /** Set while a commit would wait for seconds for those standbys. */
  readonly areCommitsStalled?: true;
  /** Identifies the oldest commit that waits for a standby although commits need none. */
  readonly blockedCommit?: string;
  /** Names the SQL sessions of a primary whose work a planned change would break. Absent if there is none. */
  readonly sessionWork?: string;
  /**
   * The disk has no free page: writes that need space fail, although PostgreSQL may keep running. The field is absent if
   * this is unknown.
   */
  readonly full?: boolean;
  /**
   * The usable free disk space in whole percent, rounded down. With several disks, the lowest value counts. The field is
   * absent or null if the value is unknown.
   */
  readonly freePercent?: number | null;
  /** The latest storage measurement. The field is absent if the member is not running, or its storage is not measured. */
  readonly storage?: StorageSample | undefined;
  /** Set if the database's passwords differ from the agent's. Checked periodically. */
  readonly outdated?: true | undefined;
  /** Restored data that is staged beside the member's own, and the request for it. */
  readonly restored?:
    | { readonly request: string; readonly isReady: boolean /** A description. */; readonly what: string }
    | undefined;
  /** The member's problem, for operators, or empty. */
  readonly problem: string;
}

/** Approximate while a server is stopped or starting. Empty if only a part of a record is left, or only a start or a rejoin. */
export interface WalBacklog {
  readonly replayed: Lsn;
  readonly end: Lsn;
}

export interface ReplicaInspection {
  readonly member: MemberName;
  readonly streaming: boolean;
  /** The connection has confirmed no position, so it cannot acknowledge commits. It may be prefetching WAL for a standby. */
  readonly isMute?: true;
  /** End of the last whole record that is flushed there: what the replica still has after a restart. */
  readonly flushed: Lsn;
}

/** The lease revision that the member is sealed against, or 0 if it is not sealed. */
export function sealRevisionOf(inspection: MemberInspection): Revision {
  return inspection.sealedBasis;
}
