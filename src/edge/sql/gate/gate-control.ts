/** What the main process of an edge does with a gate, whether that runs in this process or in all workers. */
import type { Epoch, RegionName } from "../../../core/model/id.ts";
import type { NextPrimary, SessionSight } from "../../../core/model/session.ts";
import type { InstantMs, SpanMs } from "../../../core/model/time.ts";
import type { Address } from "../../../core/model/topology.ts";
import type { GateCommand, GateState, GateVerdict } from "../../../core/sql/gate.ts";

export interface GateConfig {
  readonly member: string;
  /** The data store that the member belongs to: an epoch of it in a routing table closes what is below (SAFE-5). */
  readonly dataStore: string | null;
  readonly listen: Address;
  readonly target: Address;
}

export interface ReadersOrder {
  /** The highest that the agent knows: an order below the gate's own is too old. */
  readonly epoch: Epoch;
  /** What they read is new enough until then; in the past: they end at once. */
  readonly until: InstantMs;
  /** They go to another copy while there is time, each when it has nothing under way. Those that are to end have a moment for it. */
  readonly leave: boolean;
}

export interface GateCounts {
  readonly sessions: number;
  readonly busy: number;
  readonly readers: number;
}

export interface GateControl {
  readonly config: GateConfig;
  /** null: it does not listen. */
  readonly listensAt: Address | null;
  readonly state: GateState & { readonly verdict: GateVerdict };
  /** Told of the epoch in which clients may log in from now on, and of null when they may no more. */
  onLogin: ((epoch: Epoch | null) => void) | null;
  listen(): Promise<Address>;
  /** Empty when obeyed, else why it was refused. `lostRegions`: as the agents know it. */
  order(command: GateCommand, lostRegions: readonly RegionName[]): Promise<string> | string;
  /** READERS-1. Empty when obeyed, else why it was refused. */
  orderReaders(order: ReadersOrder): Promise<string>;
  /** Applies its data store's entry of a routing table. */
  follow(epoch: Epoch, isChanging: boolean): void;
  /** Resolves with the number of sessions that are still busy after `waitMs`. */
  drain(waitMs: SpanMs): Promise<number>;
  /** EARLY-1. Resolves with the number of sessions that were told. */
  prepareMoves(next: NextPrimary): Promise<number>;
  counts(): Promise<GateCounts> | GateCounts;
  sessions(): Promise<readonly SessionSight[]> | readonly SessionSight[];
  close(): Promise<void>;
}

/** What one process of a gate has learned, and the others need. */
export type GateNews =
  | { readonly kind: "edge-heard"; readonly region: RegionName }
  | { readonly kind: "functions-changed"; readonly database: string };

/** The other processes that run the same gate. */
export interface GateSiblings {
  share(news: GateNews): void;
  /** SHAREDGATE-3. Resolves with the cancel request for PostgreSQL; null: it must not be forwarded. */
  redirect(cancelRequest: Buffer): Promise<Buffer | null>;
}
