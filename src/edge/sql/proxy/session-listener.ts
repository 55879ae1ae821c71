/** The interface between a client's session and the listener that accepted it. */

import type { Epoch, RegionName } from "../../../core/model/id.ts";
import type { TimelineFork } from "../../../core/model/record.ts";
import type { StoreRoute } from "../../../core/model/routing.ts";
import type { SpanMs } from "../../../core/model/time.ts";
import type { Address } from "../../../core/model/topology.ts";
import type { SqlLogins } from "../../telemetry/sql-logins.ts";
import type { CatalogCache } from "../catalog/catalog-cache.ts";
import type { CrashEvidence } from "../continuity/crash-evidence.ts";
import type { DeferredTriggers } from "../continuity/deferred-triggers.ts";
import type { RecoveryOutcome } from "../continuity/recovery.ts";
import type { SequenceUse } from "../continuity/sequence-values.ts";
import type { JournalBudget } from "../continuity/transaction.ts";
import type { GateDialer } from "../gate-dialer.ts";
import type { SqlTls } from "../protocol/sql-tls.ts";
import type { CloseCause } from "./close-reasons.ts";
import type { MoveQueue } from "./move-queue.ts";
import type { Replica, ReplicaRouter } from "./read-routing.ts";
import type { SuccessorLogins } from "./successor-logins.ts";

/** A member that is being promoted, and that no routing table names as primary yet. */
export interface ExpectedPrimary {
  readonly member: string;
  readonly epoch: Epoch;
  readonly gate: Address;
}

/** Where the statement is that a cancel request names. */
export type CancelTarget =
  /** The statement was waiting at the edge, which has cancelled it. */
  | { readonly kind: "waiting" }
  /** The statement was sent to a member. `copy` is the standby that runs it, or null for the primary. */
  | { readonly kind: "sent"; readonly copy: Replica | null };

/** Notifies the session that a cancel request names. Resolves with null if there is no such session. */
export type CancelSession = (request: Buffer) => Promise<CancelTarget | null>;

/** What the sessions of one database share. */
export interface SharedDatabase {
  readonly catalog: CatalogCache;
  readonly deferredTriggers: DeferredTriggers;
}

export interface SessionListener<Session> {
  readonly config: {
    readonly region: RegionName;
    readonly hostName?: string | undefined;
    readonly tls: SqlTls | null;
    readonly gates: GateDialer;
    readonly cancel: CancelSession;
  };
  /** How long a connection waits for a primary, at most. */
  readonly holdMaxMs: number;
  readonly route: StoreRoute | null;
  /** The replicas of a read-only listener, or null if the listener connects to the primary. */
  readonly replicaRouter: ReplicaRouter | null;
  /** The local standby during read-only service, or null. */
  readonly readOnlyStandby: Replica | null;
  /** SESSIONMOVE-2. A failover of this data store loses no acknowledged write. */
  readonly isSynchronous: boolean;
  /** Whether sessions are tracked, so that busy ones continue after a failover (ADR 0055). */
  readonly hasContinuity: boolean;
  readonly journalBudget: JournalBudget;
  readonly crashes: CrashEvidence;
  readonly logins: SqlLogins;
  readonly successorLogins: SuccessorLogins;
  readonly moves: MoveQueue;
  /** Whether the primary's region is silent, or its lease is about to expire. */
  readonly isPrimaryInDoubt: boolean;
  /** Shared by the sessions of a role and database that have logged in. */
  sequenceUseOf(role: string, database: string): SequenceUse;
  databaseOf(name: string): SharedDatabase;
  /** Whether this edge runs the gate of the primary, and no change of primary is announced. */
  readonly isBesidePrimary: boolean;
  /** The promotions after `epoch` up to the route's, in order, or null if not all are known. */
  forksSince(epoch: Epoch): readonly TimelineFork[] | null;
  recordRecovery(outcome: RecoveryOutcome["kind"]): void;
  /** The role's SCRAM StoredKey (RFC 5802), or null if unknown. */
  storedKeyOf(role: string): Buffer | null;
  /** The role's SCRAM ServerKey, or null if unknown. */
  serverKeyOf(role: string): Buffer | null;
  /** Records the outcome and duration of a session's move. */
  recordMove(outcome: "moved" | "failed", tookMs: SpanMs): void;
  readonly expected: ExpectedPrimary | null;
  /** The primary has closed a session unexpectedly. */
  primaryClosedSession(): void;
  /** An attempt to connect to the primary has failed. */
  primaryRefusedSession(): void;
  /** `cause` is null if the client has left. */
  removeSession(session: Session, cause: CloseCause | null): void;
}

export function isPrimaryOf({ member, epoch }: ExpectedPrimary, route: StoreRoute): boolean {
  return route.writer?.member === member && route.epoch === epoch;
}
