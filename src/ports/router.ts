/** Port to a data plane (edge or HAProxy), which applies routing tables, and to the gate in front of a member. */

import type { Epoch, Generation, MemberName, RegionName, StoreName } from "../core/model/id.ts";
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
  /** The table that the data plane uses; null: none yet. */
  current(signal: AbortSignal): Promise<SignedTable | null>;
  /** Asks the data plane which table it uses, and whether its state has drifted from it. Changes nothing. Rejects without an answer. */
  look(signal: AbortSignal): Promise<DataPlaneInspection>;
  /** Absent: it counts nothing that we know of. Rejects without an answer. */
  counts?(signal: AbortSignal): Promise<TrafficCounts>;
  /** What the services did in the last seconds; null, or absent: it does not measure that. Rejects without an answer. */
  traffic?(signal: AbortSignal): Promise<readonly ServiceTraffic[] | null>;
  /** For our own edges: sets the trusted authorities. Resolves with the reason if that failed, else with "". */
  trust?(notice: SignedTrust, signal: AbortSignal): Promise<string>;
  /** For our own edges: sets the fault of a drill. Rejects unless the edge has accepted it. */
  inject?(fault: EdgeFault, signal: AbortSignal): Promise<void>;
  /** Absent: it serves no SQL clients. */
  knowRoles?(store: StoreName, terms: SessionMoveSettings, signal: AbortSignal): Promise<void>;
  close(): Promise<void>;
}

/**
 * Order for the gate in front of a member (LEASE-7). `open` passes traffic; `hold` keeps connections, but passes no answers to
 * clients; `login` is like `hold`, but clients can log in; `closed` ends all connections and accepts none. By its own clock the
 * gate holds after `holdAt` and cuts connections after `cutAt`, even if no further order arrives.
 */
export interface GateOrder {
  readonly member: MemberName;
  readonly epoch: Epoch;
  readonly mode: GateMode;
  readonly holdAt: InstantMs;
  readonly cutAt: InstantMs;
  /** Regions whose agents are silent: the gate ends sessions from there if their edges are silent too. */
  readonly lostRegions?: readonly RegionName[];
}

/** Order for clients that read from a standby. Refused while the member is a primary, or if the gate has seen a higher epoch. */
export interface ReadersOrder {
  readonly member: MemberName;
  readonly epoch: Epoch;
  /** They may read until then, by the gate's own clock. In the past: their sessions end at once, which is never refused. */
  readonly until: InstantMs;
  /** Each session goes elsewhere as soon as it has nothing under way. With `until` in the past, they have a moment for it. */
  readonly leave: boolean;
}

export interface Gate {
  /** Resolves with false if the gate has seen a higher epoch and refuses the order. */
  order(order: GateOrder): Promise<boolean>;
  /** Resolves with true if it was obeyed, or if the gate can have no readers. Rejects if that is not known. Absent: it never has any. */
  orderReaders?(order: ReadersOrder): Promise<boolean>;
  /**
   * Before a planned change: lets the edges of its sessions log in at the next primary, one after another. Resolves when they had the time
   * for that. Absent, or rejected: they log in afterwards.
   */
  prepareMoves?(member: MemberName, next: NextPrimary, signal: AbortSignal): Promise<void>;
  /** Waits until no session has an open transaction or the signal aborts. Resolves with the number of open transactions. */
  drain(member: MemberName, signal: AbortSignal): Promise<number>;
  /** Lists the clients of the member. Rejects if the gate does not answer. */
  sessions(member: MemberName, signal: AbortSignal): Promise<readonly SessionInfo[]>;
  close(): Promise<void>;
}
