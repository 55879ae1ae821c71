/** Port to a data plane (edge or HAProxy), which applies routing tables, and to the gate in front of a member. */

import type { MemberPosition } from "../core/model/database/lsn.ts";
import type { Epoch, Generation, HostName, MemberName, StoreName } from "../core/model/id.ts";
import type { EdgeFault } from "../core/model/review/fault.ts";
import type { SignedTable } from "../core/model/routing.ts";
import type { SignedTrust } from "../core/model/secrets.ts";
import type { NextPrimary, SessionInfo, SessionMoveSettings } from "../core/model/session.ts";
import type { InstantMs } from "../core/model/time.ts";
import type {
  Capabilities,
  DataPlaneInspection,
  GateMode,
  TrafficCounts,
} from "../core/model/traffic/data-plane.ts";
import type { ServiceTraffic } from "../core/model/traffic/traffic-failover.ts";

export type ApplyOutcome =
  | { readonly kind: "applied"; readonly generation: Generation }
  /** The data plane already has a table with this digest. */
  | { readonly kind: "unchanged"; readonly generation: Generation }
  /** The table is older, unsigned, empty or breaks a rule (TABLE-1, TABLE-2); the data plane keeps its own. */
  | { readonly kind: "refused"; readonly because: string; readonly generation: Generation }
  | { readonly kind: "unknown"; readonly because: string };

export interface Router {
  /** Features of a routing table that the data plane supports. */
  readonly abilities: Capabilities;
  apply(table: SignedTable, signal: AbortSignal): Promise<ApplyOutcome>;
  /** Returns the table in use, or null if the data plane has none yet. */
  current(signal: AbortSignal): Promise<SignedTable | null>;
  /**
   * Asks the data plane which table it uses, and whether its state has drifted from it. Changes nothing.
   * Rejects if there is no response.
   */
  inspect(signal: AbortSignal): Promise<DataPlaneInspection>;
  /** Reads the traffic counters, if the data plane has any. Rejects if there is no response. */
  counts?(signal: AbortSignal): Promise<TrafficCounts>;
  /**
   * Reads each service's traffic of the last few seconds. Null or not set if the data plane does not measure
   * it. Rejects if there is no response.
   */
  traffic?(signal: AbortSignal): Promise<readonly ServiceTraffic[] | null>;
  /** Sets the CAs that a Holdfast edge trusts. Resolves with an error message, or "" on success. */
  trust?(notice: SignedTrust, signal: AbortSignal): Promise<string>;
  /** Injects a drill's fault into a Holdfast edge. Rejects unless the edge has accepted it. */
  inject?(fault: EdgeFault, signal: AbortSignal): Promise<void>;
  /** Drops a Holdfast edge's cached responses of one service, or of all. Rejects unless the edge has confirmed it. */
  purgeCache?(service: string | null, signal: AbortSignal): Promise<void>;
  /** Sends the keys and settings for moving SQL sessions. Set only if the data plane serves SQL clients. */
  setRoleKeys?(store: StoreName, settings: SessionMoveSettings, signal: AbortSignal): Promise<void>;
  close(): Promise<void>;
}

/**
 * Order for the gate in front of a member (LEASE-7). `open` passes traffic; `hold` keeps connections, but
 * passes no responses to clients; `login` is like `hold`, but clients can log in; `closed` closes all
 * connections and accepts none. By its own clock the gate holds after `holdAt` and cuts connections after
 * `cutAt`, even if no further order arrives.
 */
export interface GateOrder {
  readonly member: MemberName;
  readonly epoch: Epoch;
  readonly mode: GateMode;
  readonly holdAt: InstantMs;
  readonly cutAt: InstantMs;
  /** GATE-6. Logins and reads pass from `holdAt` until then. */
  readonly readsUntil?: InstantMs;
  /** GATE-6. Since when PostgreSQL is frozen. */
  readonly frozenAt?: InstantMs;
  /** GATE-7. TCP routes stop when the gate holds everything. */
  readonly fencesAtHold?: true;
  readonly keepsLocks?: true;
  /** GATE-8. Requests that may take a lock wait until then. */
  readonly locksAfter?: InstantMs;
  /** Hosts with unresponsive agents. The gate closes their sessions if their edges are unresponsive too. */
  readonly lostRegions?: readonly HostName[];
}

/** Order for clients that read from a standby. Refused while the member is a primary, or if the gate has seen a higher epoch. */
export interface ReadersOrder {
  readonly member: MemberName;
  readonly epoch: Epoch;
  /**
   * Clients may read until this instant on the gate's clock. An instant in the past closes their sessions
   * immediately, and such an order is never refused.
   */
  readonly until: InstantMs;
  /**
   * Moves each session to another member once it is idle. If `until` has passed, sessions get a short grace
   * period to move.
   */
  readonly leave: boolean;
  /** Set during read-only service. The standby has every commit that was acknowledged before `freshAt`. */
  readonly fallback?: { readonly freshAt: InstantMs };
}

/** The result of the query with which a gate's request `id` was served. `position` is null if the query failed. */
export interface PositionReading {
  readonly id: number;
  readonly position: MemberPosition | null;
}

export interface Gate {
  /** Resolves with false if the gate has seen a higher epoch and refuses the order. */
  order(order: GateOrder): Promise<boolean>;
  /**
   * Resolves with true if the gate applied the order or cannot have readers. Rejects if the outcome is
   * unknown. Not set for a gate that never serves readers.
   */
  orderReaders?(order: ReadersOrder): Promise<boolean>;
  /**
   * Before a switchover, lets edges log their sessions in to the next primary, one at a time. Resolves when
   * they have had time to do so. If this is not set or rejects, they log in after the switchover.
   */
  prepareMoves?(member: MemberName, next: NextPrimary, signal: AbortSignal): Promise<void>;
  /**
   * Delivers the last reading, and waits until the gate needs the member's position again. Resolves with the id of that request, or with
   * null after some seconds without one. Rejects if the gate does not respond.
   */
  nextPositionRequest?(
    member: MemberName,
    last: PositionReading | null,
    signal: AbortSignal,
  ): Promise<number | null>;
  /**
   * Waits until no session has an open transaction or the signal aborts, and up to `drainExtensionMaxMs` longer. Resolves with the number of
   * open transactions. With `isUrgent`, it rejects as soon as the gate is slow to respond.
   */
  drain(member: MemberName, signal: AbortSignal, isUrgent?: boolean): Promise<number>;
  /** Lists the clients of the member. Rejects if the gate does not respond. */
  sessions(member: MemberName, signal: AbortSignal): Promise<readonly SessionInfo[]>;
  close(): Promise<void>;
}
