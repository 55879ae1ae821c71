/** Port to the agents of other regions, for messages that do not go through the control store (LEASE-6). */

import type { Lsn } from "../core/model/database/lsn.ts";
import type { Observation } from "../core/model/database/observation.ts";
import type { Epoch, HostName, MemberName, Revision, StoreName } from "../core/model/id.ts";
import type { DirectHeartbeat, DirectReport } from "../core/model/record.ts";
import type { Address } from "../core/model/topology.ts";
import type { HotFile, WarmingProgress } from "./page-cache.ts";
import type { WalChunk } from "./wal-tail.ts";

/**
 * Sent by a lease holder that cannot reach the control store. It asks a peer that cannot reach the store
 * either to promise that it will allow no claim of `dataStore` for one lease duration.
 */
export interface PeerRequest {
  readonly from: HostName;
  readonly dataStore: StoreName;
  readonly epoch: Epoch;
  /** Revision of the lease that the holder knows. */
  readonly revision: Revision;
}

export type PeerResponse =
  { readonly kind: "promised" } | { readonly kind: "refused"; readonly because: string };

/** Announces that a member is sealed, or has stopped being primary. */
export interface SealNotice extends DirectReport {
  readonly member: MemberName;
}

export interface WalRequest {
  readonly copy: MemberName;
  readonly from: Lsn;
  readonly length: number;
}

export interface Peers {
  sendSeal(host: HostName, notice: SealNotice, signal: AbortSignal): Promise<void>;
  /** Keeps a connection to each agent open, so that a message takes only half a round trip. Never rejects. */
  keepConnectionsWarm(signal: AbortSignal): Promise<void>;
  requestPromise(host: HostName, request: PeerRequest, signal: AbortSignal): Promise<PeerResponse>;
  /** Reads WAL from the copy on the host of `region`. */
  readWal(host: HostName, request: WalRequest, signal: AbortSignal): Promise<WalChunk>;
  /** See `MajorUpgrade.readPiece`. */
  readUpgradePiece(
    agent: string,
    piece: { readonly member: string; readonly index: number },
    signal: AbortSignal,
  ): Promise<Buffer>;
  /** See `PageCache.listHot`. An agent before 0.8 lists nothing. */
  readHotPages(agent: string, member: MemberName, signal: AbortSignal): Promise<readonly HotFile[]>;
  /** Lets the target of a switchover load the primary's hot pages at full speed. Resolves within about a second. */
  topUpCache(
    agent: string,
    target: { readonly member: MemberName; readonly request: string },
    signal: AbortSignal,
  ): Promise<WarmingProgress>;
  /** Lets the target of a switchover update its copy of following state, and returns the copy's status. */
  refreshCopy(
    agent: string,
    copy: { readonly member: MemberName; readonly name: string },
    signal: AbortSignal,
  ): Promise<Observation>;
  close(): Promise<void>;
}

/** Carries the direct heartbeats of lease holders, which may be lost, late or duplicated, and probes a holder that sends none. */
export interface DirectHeartbeats {
  send(hosts: readonly HostName[], heartbeat: DirectHeartbeat): void;
  /** Replaces the receiver. */
  onReceived(receive: (from: HostName, heartbeat: DirectHeartbeat) => void): void;
  /** EARLY-1. Resolves with false after a refusal, or when `signal` aborts. */
  acceptsConnection(address: Address, signal: AbortSignal): Promise<boolean>;
}
