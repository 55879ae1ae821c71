/** The interface through which an edge's main process controls a gate, which runs in that process or in all workers. */
import type { MemberPosition } from "../../../core/model/database/lsn.ts";
import type { Epoch, HostName, RegionName } from "../../../core/model/id.ts";
import type { NextPrimary, SessionInfo } from "../../../core/model/session.ts";
import type { InstantMs, SpanMs } from "../../../core/model/time.ts";
import type { Address } from "../../../core/model/topology.ts";
import type { ForwardingMode, GateCommand, GateState } from "../../../core/sql/gate.ts";
import type { PositionFeed } from "./position-feed.ts";

/** What a gate forwards at an instant. The values appear in the edge's admin API. */
export const forwarding = {
  everything: "pass",
  /** The gate is draining. */
  inProgressOnly: "finish",
  paused: "hold",
  closed: "cut",
} as const satisfies Record<string, ForwardingMode>;

import type { Signal, SignalOutcome } from "./backend-signals.ts";

export interface GateConfig {
  readonly member: string;
  /** The member's data store. A routing table with a higher epoch for it closes the gate (SAFE-5). */
  readonly dataStore: string | null;
  readonly listen: Address;
  readonly target: Address;
}

export interface ReadersCommand {
  /** The highest epoch that the agent knows. The gate refuses an order below its own. */
  readonly epoch: Epoch;
  /** The deadline until which the standby may serve reads. If that is in the past, its sessions are closed at once. */
  readonly until: InstantMs;
  /** Each session moves to another member as soon as it is idle. Sessions that are to be closed get a moment to do so. */
  readonly leave: boolean;
  /** Set during read-only service. The standby has every commit that was acknowledged before `freshAt`. */
  readonly fallback?: { readonly freshAt: InstantMs } | undefined;
}

/** OWNWRITES-4. Set if the data store has `localReads`. */
export interface ReaderPlacement {
  /** The gate's own region. */
  readonly region: RegionName;
  readonly hasPrimary: boolean;
}

export interface GateCounts {
  readonly sessions: number;
  readonly busy: number;
  readonly readers: number;
}

export interface GateControl {
  readonly config: GateConfig;
  /** The gate's listen address, or null while it is not listening. */
  readonly boundAddress: Address | null;
  readonly state: GateState & { readonly verdict: ForwardingMode };
  readonly positions: PositionFeed;
  /** Called with the epoch in which clients may now log in, or with null when they no longer may. */
  onLogin: ((epoch: Epoch | null) => void) | null;
  listen(): Promise<Address>;
  /** Returns why the order was refused, or an empty string. `lostHosts`: those that the agents consider down. */
  order(command: GateCommand, lostHosts: readonly HostName[]): Promise<string> | string;
  /** READERS-1. Returns why the order was refused, or an empty string. */
  orderReaders(order: ReadersCommand): Promise<string>;
  /** Applies its data store's entry of a routing table. */
  follow(epoch: Epoch, isChanging: boolean, readers?: ReaderPlacement): void;
  /** Resolves with the number of sessions that are still busy after `waitMs`. */
  drain(waitMs: SpanMs): Promise<number>;
  /** PRELOGIN-1. Resolves with the number of sessions whose edges were notified. */
  prepareMoves(next: NextPrimary): Promise<number>;
  counts(): Promise<GateCounts> | GateCounts;
  sessions(): Promise<readonly SessionInfo[]> | readonly SessionInfo[];
  close(): Promise<void>;
}

/** An event that one process of a gate broadcasts to the others. `edge-heard` reports a heartbeat from an edge of `region`. */
export type GateUpdate =
  | { readonly kind: "edge-heard"; readonly region: HostName }
  | { readonly kind: "dead-connection"; readonly address: string }
  | { readonly kind: "signal-ended"; readonly sender: number }
  | { readonly kind: "functions-changed"; readonly database: string };

/** The other processes that run the same gate. */
export interface GateSiblings {
  share(update: GateUpdate): void;
  /** Reads from the `PositionFeed` of the main process. */
  readPosition(): Promise<MemberPosition | null>;
  /** SHAREDGATE-3. Resolves with the cancel request for PostgreSQL, or with null if the request must not be forwarded. */
  redirect(cancelRequest: Buffer): Promise<Buffer | null>;
  /** See `SessionOwner.announceSignal`. */
  announceSignal(signal: Signal): Promise<SignalOutcome>;
}
