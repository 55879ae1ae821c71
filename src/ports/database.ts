/** Port to one member of a data store, from the host that it runs on. */

import type { Lsn, MemberPosition } from "../core/model/database/lsn.ts";
import type { ReadRequirements } from "../core/model/host-requirements.ts";
import type { Epoch, Incarnation, MemberName } from "../core/model/id.ts";
import type { MemberInspection } from "../core/model/inspection.ts";
import type { TimelineFork } from "../core/model/record.ts";
import type { MemberLogins } from "../core/model/secrets.ts";
import type { RoleKeys } from "../core/model/session.ts";
import type { SpanMs } from "../core/model/time.ts";
import type { Address } from "../core/model/topology.ts";
import type { LostVersionStore } from "./lost-versions.ts";
import type { MajorUpgrade } from "./major-upgrade.ts";
import type { MemberWal } from "./member-wal.ts";
import type { PageCache } from "./page-cache.ts";
import type { ReadWalTail } from "./wal-tail.ts";

export interface Upstream {
  readonly member: MemberName;
  readonly address: Address;
  readonly epoch: Epoch;
  /** The upstream's values, if known, of settings that must be at least as high on a standby. */
  readonly coupled?: Readonly<Record<string, number>>;
  /** The last epoch whose failover may have lost acknowledged writes, if any. */
  readonly lossAt?: Epoch;
}

/** Writes of a former primary that the new primary does not have. */
export interface Divergence {
  /** Position up to which both have the same history. */
  readonly forkedAt: Lsn;
  /** End of the member's own WAL. */
  readonly endedAt: Lsn;
  /** The directory that holds the saved WAL. */
  readonly keptIn: string;
  readonly transactions: readonly LostTransaction[];
}

export interface LostTransaction {
  readonly xid: number;
  readonly lsn: string;
  /** ISO 8601, as PostgreSQL wrote it into the commit record. */
  readonly committedAt: string;
  /** Set for transactions of Holdfast or ANALYZE, which contain no user data. */
  readonly isOwn?: true;
}

export interface ScalarQuery {
  /** Null selects the first database in the topology. */
  readonly database: string | null;
  readonly query: string;
}

export type Outcome<T> =
  | ({ readonly kind: "succeeded" } & T)
  | {
      readonly kind: "failed";
      readonly because: string;
      /** Set by `follow` when the standby cannot follow this upstream without a rewind or reseed. */
      readonly mustRejoin?: true;
    }
  /** The operation may have succeeded: inspect the member before you retry or undo it. */
  | { readonly kind: "unknown"; readonly because: string };

export interface Database {
  /** Set only for active-active data stores. */
  readonly lostVersions?: LostVersionStore | undefined;
  /** Reads recent WAL. Set only for a WAL copy. */
  readonly readTail?: ReadWalTail;
  /** Reads recent WAL from a member's last timeline. Rejects unless the member is a sealed standby. */
  readonly readSealed?: ReadWalTail;
  /** Set if the member can supply WAL for archiving. */
  readonly wal?: MemberWal;
  /** Not set for a WAL copy, which has no database. */
  readonly majorUpgrade?: MajorUpgrade;
  /** Not set for a WAL copy. */
  readonly pageCache?: PageCache;
  /** On a primary: slowly analyzes the tables that were not analyzed since its promotion, so that autovacuum knows their dead rows. */
  countDeadRows?(signal: AbortSignal): Promise<{ readonly analyzed: number; readonly skipped: number }>;
  /** Reads what the data requires of a host. Rejects unless the member is running. Not set for a WAL copy. */
  requirements?(): Promise<ReadRequirements>;
  /**
   * Inspects the member; never rejects. Without a response in `timeoutMs` its state is `hung` (processes
   * exist) or `stopped`.
   */
  inspect(timeoutMs: SpanMs): Promise<MemberInspection>;
  /**
   * Calls `listener` when the connection to the member breaks: it may have crashed, so inspect it at once.
   */
  onLost(listener: () => void): void;
  /**
   * Creates and starts the first primary of an empty data store. Only the agent can connect to it at first.
   * With `restores`, the member switches to the restored data directory and keeps its previous one.
   */
  initialize(
    request: { readonly epoch: Epoch; readonly restores?: true },
    signal: AbortSignal,
  ): Promise<Outcome<{ readonly incarnation: Incarnation }>>;
  /**
   * Makes this member a standby of `upstream`, whatever its state is: stops it if necessary, copies the upstream if the member
   * is empty, and rewinds it or copies again if its history has diverged (after saving the diverged WAL). Resolves when it
   * streams. `replace`: replaces the copy of a standby that already streams, once the new copy is complete.
   */
  rejoin(
    request: {
      readonly upstream: Upstream;
      /** A nearer standby of the upstream. A new copy is taken from the upstream only if this one fails. */
      readonly neighbour?: Upstream | undefined;
      readonly replace?: boolean;
      readonly onProgress: (text: string) => void;
    },
    signal: AbortSignal,
  ): Promise<
    Outcome<{
      readonly how: "followed" | "started" | "rewound" | "seeded";
      readonly divergence: Divergence | null;
    }>
  >;
  /** Stops the member and switches to the data directory `to`. Keeps the previous one. Idempotent. */
  switchData(request: { readonly to: Incarnation }, signal: AbortSignal): Promise<Outcome<object>>;
  /** Starts existing data as a standby without an upstream. */
  startSealed(
    request: { readonly basis: number },
    signal: AbortSignal,
  ): Promise<Outcome<{ readonly position: Lsn }>>;
  /** Stops receiving WAL and resolves with the final position. Idempotent. */
  seal(
    request: { readonly basis: number },
    signal: AbortSignal,
  ): Promise<Outcome<{ readonly position: Lsn }>>;
  /**
   * Fetches the WAL that a sealed member lacks through `read`. Resolves with the replay position. Call it
   * again if that is still before `position`, unless `isComplete` says that the rest is only a part of a record.
   */
  takeWal(
    request: { readonly basis: number; readonly position: Lsn; readonly read: ReadWalTail },
    signal: AbortSignal,
  ): Promise<Outcome<{ readonly position: Lsn; readonly isComplete?: true }>>;
  /**
   * Replays the archived WAL that continues a sealed member's. Call it again while `summary` is null. It then says what each
   * destination has contributed, or why not.
   */
  replayArchive?(
    request: { readonly basis: number },
    signal: AbortSignal,
  ): Promise<Outcome<{ readonly position: Lsn; readonly summary: string | null }>>;
  /**
   * Makes a running standby stream from `upstream`. Fails with `mustRejoin` if their histories differ, or if
   * the upstream has removed WAL that the standby needs.
   *
   * Pass `promotedAt` if the standby is known to be a prefix of the upstream up to that position. Histories
   * are then not compared; PostgreSQL itself refuses to stream from a different history. `fork` describes the
   * upstream's promotion, so that the standby requests the new timeline without trying the old one first.
   */
  follow(
    request: { readonly upstream: Upstream; readonly promotedAt: Lsn | null; readonly fork?: TimelineFork },
    signal: AbortSignal,
  ): Promise<Outcome<object>>;
  /**
   * Announces that `upstream` may soon become the primary, so that the member can prepare connections. Only a hint: without a
   * later `follow` the preparations are dropped.
   */
  expect(upstream: Upstream): void;
  /** Writes the number of a publication to the member's disk (fsync) if its floor is `epoch`. The number never decreases. Rejects if the disk fails. */
  remember(seen: { readonly epoch: Epoch; readonly publication: number }): Promise<void>;
  /**
   * Promotes the member: writes the epoch to its disk (fsync), sets the standbys that commits wait for, promotes PostgreSQL, and
   * commits the canary row with the epoch, which waits for no standby. If the member is already primary of this epoch, it only
   * sets the standbys and ends a freeze.
   */
  promote(
    request: {
      readonly epoch: Epoch;
      readonly acknowledgements: number;
      readonly standbys: readonly MemberName[];
    },
    signal: AbortSignal,
  ): Promise<
    Outcome<{
      readonly timeline: number;
      readonly position: Lsn;
      readonly incarnation: Incarnation;
      readonly fork?: TimelineFork;
    }>
  >;
  /**
   * Sets the standbys that commits wait for (0 and an empty list for none). Resolves when every WAL sender
   * uses the setting.
   */
  setQuorum(
    request: {
      readonly epoch: Epoch;
      readonly acknowledgements: number;
      readonly standbys: readonly MemberName[];
    },
    signal: AbortSignal,
  ): Promise<Outcome<object>>;
  /**
   * Stops acknowledging commits until `thaw`. Takes milliseconds. Idempotent.
   * Running statements continue, so a commit that was just completing may still be acknowledged.
   */
  freeze(signal: AbortSignal): Promise<Outcome<object>>;
  thaw(signal: AbortSignal): Promise<Outcome<object>>;
  /** Sets the agent's passwords in the database of a primary. */
  renewPasswords(signal: AbortSignal): Promise<Outcome<object>>;
  /**
   * Reports which roles are logged in, and whether the database has the agent's passwords. Does not wait for
   * other operations. Rejects if the member does not respond.
   */
  logins(timeoutMs: SpanMs): Promise<Omit<MemberLogins, "member" | "dataStore">>;
  /**
   * Reads the SCRAM keys (RFC 5802) of login roles other than administrators. Rejects if the member does not
   * respond.
   */
  roleKeys(timeoutMs: SpanMs): Promise<RoleKeys>;
  /** Reads how far the member has written or replayed. Rejects if it does not respond. Not set if it serves no clients. */
  position?(timeoutMs: SpanMs): Promise<MemberPosition>;
  /**
   * Runs one read-only statement and returns its value as text, or "" for NULL or no row. Rejects on failure.
   */
  queryScalar(query: ScalarQuery, timeoutMs: SpanMs): Promise<string>;
  /** Returns a value that changes while the member starts, replays or receives WAL for an operation, or writes a checkpoint. */
  readonly progress?: () => string;
  /** Not set if the member has no buffers to write. */
  readonly checkpoints?: Checkpoints;
  /** Runs a checkpoint, so that the following orderly stop is quick. */
  prepareStop(signal: AbortSignal, skipsCheckpoint?: boolean): Promise<Outcome<object>>;
  /** Writes a WAL record on a primary, and waits until the standby has flushed it. Fails if that flushes nothing for `stallMs`. */
  confirmFlush?(standby: MemberName, stallMs: SpanMs, signal: AbortSignal): Promise<Outcome<object>>;
  /**
   * Restarts the member in its current role, with its current settings. A primary must have no clients left,
   * and the call resolves when its standbys have all of its WAL. After `failed`, the member was not stopped
   * and keeps running. `atLeast` gives minimum values for settings that must be at least as high on a standby
   * as on its primary.
   */
  restart(
    request: { readonly as: "standby" | "primary"; readonly atLeast?: Readonly<Record<string, number>> },
    signal: AbortSignal,
  ): Promise<Outcome<object>>;
  /**
   * Stops a primary without clients after all connected standbys have received its WAL, or have had some seconds to. `position` is
   * the end of that WAL. If the signal aborts, kills the member with `end` and resolves with `unknown`.
   */
  stopGracefully(signal: AbortSignal): Promise<Outcome<{ readonly position: Lsn }>>;
  /** Kills the whole process tree (SIGKILL) and resolves when no process is left: this is the fence. Idempotent. */
  end(signal: AbortSignal): Promise<Outcome<object>>;
  close(): Promise<void>;
}

export interface Checkpoints {
  /** Repeats checkpoints in the background until one is short. Resolves within about a second: call it again until `isDone`. */
  flush(): Promise<Outcome<{ readonly isDone: boolean }>>;
}
