/** Port to one member of a data store, from the host that it runs on. */

import type { Lsn } from "../core/model/database/lsn.ts";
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
import type { ReadWalTail } from "./wal-tail.ts";

export interface Upstream {
  readonly member: MemberName;
  readonly address: Address;
  readonly epoch: Epoch;
  /** What it has of the settings of which a standby needs as much. Absent: not known. */
  readonly coupled?: Readonly<Record<string, number>>;
}

/** Writes of a returned member that its new primary does not have. */
export interface Divergence {
  /** Position up to which both have the same history. */
  readonly forkedAt: Lsn;
  /** End of the member's own WAL. */
  readonly endedAt: Lsn;
  /** Folder with the saved WAL. */
  readonly keptIn: string;
  readonly transactions: readonly LostTransaction[];
}

export interface LostTransaction {
  readonly xid: number;
  readonly lsn: string;
  /** ISO 8601, as PostgreSQL wrote it into the commit record. */
  readonly committedAt: string;
  /** It is Holdfast's, or of ANALYZE: it has no data of users. */
  readonly isOwn?: true;
}

export interface ScalarQuery {
  /** null: the one that the topology names first. */
  readonly database: string | null;
  readonly query: string;
}

export type Outcome<T> =
  | ({ readonly kind: "succeeded" } & T)
  | {
      readonly kind: "failed";
      readonly because: string;
      /** Only of `follow`: the copy can never follow that upstream as it is. */
      readonly mustRejoin?: true;
    }
  /** The operation may have succeeded: inspect the member before you repeat or undo it. */
  | { readonly kind: "unknown"; readonly because: string };

export interface Database {
  /** Of data that every region writes. Absent: it is none. */
  readonly kept?: LostVersionStore | undefined;
  /** Only of a copy of the WAL. */
  readonly readTail?: ReadWalTail;
  /** The same for a member, within its last timeline. Rejects unless it is a sealed standby. */
  readonly readSealed?: ReadWalTail;
  /** For archives. Absent: it has none to give. */
  readonly wal?: MemberWal;
  /** Absent: it has no database. */
  readonly majorUpgrade?: MajorUpgrade;
  /** What its data needs of a host. Rejects unless the member runs. Absent: it has no database. */
  requirements?(): Promise<ReadRequirements>;
  /** Inspects the member; never rejects. Without an answer in `timeoutMs` its state is `hung` (processes exist) or `stopped`. */
  inspect(timeoutMs: SpanMs): Promise<MemberInspection>;
  /** Calls `tell` when the connection to the member breaks: it may have crashed, so inspect it at once. */
  onLost(tell: () => void): void;
  /**
   * Creates and starts the first primary of an empty data store. Only the agent can connect to it at first. `restores`: begins with the
   * restored data beside that of the member, which is kept.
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
  /** Stops the member, keeps its data, and puts the copy `to` from beside it in its place. Idempotent. */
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
   * Adds the end of the WAL that a sealed member lacks, as `read` gives it. Resolves with the end of what it has replayed by then, which may
   * be before `position`: call again.
   */
  takeWal(
    request: { readonly basis: number; readonly position: Lsn; readonly read: ReadWalTail },
    signal: AbortSignal,
  ): Promise<Outcome<{ readonly position: Lsn }>>;
  /**
   * Makes a running standby receive from `upstream`. Fails with `mustRejoin` if their histories differ, or the upstream has no WAL any more from where this copy ends.
   * `promotedAt`: if not null, the caller knows that this copy is a prefix of the upstream up to that position, so histories are
   * not compared; PostgreSQL itself refuses to stream from a different history. `fork`: describes the upstream's promotion, so
   * that the standby asks for the new timeline at once and not for the old one first.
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
  /** Sets the standbys that commits wait for; 0 and an empty list: none. Resolves when every WAL sender uses the setting. */
  setQuorum(
    request: {
      readonly epoch: Epoch;
      readonly acknowledgements: number;
      readonly standbys: readonly MemberName[];
    },
    signal: AbortSignal,
  ): Promise<Outcome<object>>;
  /** Stops acknowledging commits until `thaw`. Takes milliseconds. Idempotent. */
  freeze(signal: AbortSignal): Promise<Outcome<object>>;
  thaw(signal: AbortSignal): Promise<Outcome<object>>;
  /** Sets the agent's passwords in the database of a primary. */
  renewPasswords(signal: AbortSignal): Promise<Outcome<object>>;
  /** Who logs in, and whether the database has the passwords of the agent. Waits for no operation; rejects where it does not answer. */
  logins(timeoutMs: SpanMs): Promise<Omit<MemberLogins, "member" | "dataStore">>;
  /**
   * What this copy keeps of the passwords of roles that log in and are no administrators: their SCRAM keys (RFC 5802).
   * Rejects when it does not say.
   */
  roleKeys(timeoutMs: SpanMs): Promise<RoleKeys>;
  /** The value that one statement gives, as text; empty: null, or no row. It can change nothing. Rejects when it fails. */
  answer(question: ScalarQuery, timeoutMs: SpanMs): Promise<string>;
  /** Absent: the member has no buffers to write. */
  readonly checkpoints?: Checkpoints;
  /** Runs a checkpoint, so that the following orderly stop is quick. */
  prepareStop(signal: AbortSignal): Promise<Outcome<object>>;
  /**
   * Started again as what it is, with the settings that it has by now. A primary has no client any more, and resolves when its
   * standbys have all that it has; `failed`: it was not stopped, and goes on as before. `atLeast`: the least that a standby starts with
   * of the settings of which it needs as much as its primary has.
   */
  restart(
    request: { readonly as: "standby" | "primary"; readonly atLeast?: Readonly<Record<string, number>> },
    signal: AbortSignal,
  ): Promise<Outcome<object>>;
  /**
   * Stops a primary without clients after all connected standbys have received its WAL, or have had some seconds to. `position` is
   * the end of that WAL. If the signal aborts, kills the member with `end` and resolves with `unknown`.
   */
  stopInOrder(signal: AbortSignal): Promise<Outcome<{ readonly position: Lsn }>>;
  /** Kills the whole process tree (SIGKILL) and resolves when no process is left: this is the fence. Idempotent. */
  end(signal: AbortSignal): Promise<Outcome<object>>;
  close(): Promise<void>;
}

export interface Checkpoints {
  /** Repeats checkpoints in the background until one is short. Resolves within about a second: call it again until `isDone`. */
  flush(): Promise<Outcome<{ readonly isDone: boolean }>>;
  /** A value that changes while a checkpoint makes progress, including the checkpoint of a shutdown. */
  progress(): string;
}
