/** What agents report about the ports on which clients and standbys reach the members of a data store. */

import type { Epoch, MemberName } from "../id.ts";
import type { LeaseProfile } from "../profile.ts";
import type { SpanMs } from "../time.ts";

/** Clients connect to a member's gate, and standbys to PostgreSQL itself. */
export const memberPorts = ["gate", "replication"] as const;
export type MemberPort = (typeof memberPorts)[number];

/**
 * - `up`: the port has had no recent interruption.
 * - `recovered`: it has responded steadily since one.
 * - `failing`: an interruption has begun, or has only just ended.
 * - `unstable`: it has had repeated interruptions.
 * - `down`: it has been silent for as long as a lease takes to expire.
 */
export const portStates = ["up", "recovered", "failing", "unstable", "down"] as const;
export type PortState = (typeof portStates)[number] | "unknown";

/** One agent's results while `epoch` had the lease. A port is omitted if the agent has no evidence about it. */
export interface ReachabilityReport extends Record<MemberPort, Readonly<Record<MemberName, PortState>>> {
  readonly epoch: Epoch;
}

/** The lease's note that a primary was given up because clients or standbys could not use it (USABLE-5). */
export interface AbandonedPrimary {
  readonly epoch: Epoch;
  /** For about how long that primary had been unusable. */
  readonly unusableMs: SpanMs;
  /** The standbys that do not share its fault. The others rank last. */
  readonly successors: readonly MemberName[];
}

/** `closed`: the gate runs, and admits no writers. `rejected`: the connection was accepted, and closed without a response. */
export type ProbeResult = "open" | "closed" | "rejected" | "silent";

/** An agent sends `request` to a gate, which responds with one of the two bytes. No startup packet begins like the request. */
export const gateProbe = { request: "HOLDFAST-PROBE\n", open: "+", closed: "-" } as const;

/** The key of the diagnostic about an unusable primary that stays. */
export const unusableKey = "unusable";

/** A lost region gets one lease to return. The minimum lets an edge restart without a failover. */
export function unusableAfterMs({ leaseMs }: LeaseProfile): SpanMs {
  return Math.max(5000, leaseMs);
}

/** A move has helped if the new primary is still usable after this time (USABLE-5). */
export const probationMs: SpanMs = 30_000;
