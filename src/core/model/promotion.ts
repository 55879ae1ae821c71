/** Rules of promotion that both the failover decision and its prediction in status use. */

import type { MemberName, RegionName } from "./id.ts";
import { type MemberReport, replayLeftMaxBytes } from "./record.ts";
import { isInAnyScope } from "./scope.ts";
import type { SpanMs } from "./time.ts";
import type { DataStore } from "./topology.ts";
import { regionOf } from "./topology.ts";

/** PROOF-1. Any this many of the published standbys together have every acknowledged write. */
export function sealsNeeded(durable: { acknowledgements: number; standbys: readonly unknown[] }): number {
  return durable.standbys.length - durable.acknowledgements + 1;
}

/** CLAIM-2. Whether a standby must replay WAL before it can be promoted in time. */
export function hasLargeReplayBacklog(behindBytes = 0): boolean {
  return replayLeftMaxBytes < behindBytes;
}

export interface Candidate {
  readonly isAvoided: boolean;
  readonly replayBytes: number | undefined;
  /** See `locationRank`. */
  readonly locationRank: number;
  /** Whether the standby may lack acknowledged writes. Its WAL position then matters more than its region. */
  readonly mayLackWrites: boolean;
  readonly position: number;
  /** How long a write to the control store takes from its region. A claim and a commit each wait for one. */
  readonly storeMs: SpanMs;
}

/** Orders standbys with equal proof: negative if `a` is promoted before `b`. The order of the topology breaks a tie. */
export function compareCandidates(a: Candidate, b: Candidate): number {
  return (
    Number(a.isAvoided) - Number(b.isAvoided) ||
    Number(hasLargeReplayBacklog(a.replayBytes)) - Number(hasLargeReplayBacklog(b.replayBytes)) ||
    (a.mayLackWrites ? b.position - a.position : 0) ||
    a.locationRank - b.locationRank ||
    b.position - a.position ||
    a.storeMs - b.storeMs
  );
}

/**
 * Whether other standbys are promoted before this one, because its region is drained or its storage is slow. Among asynchronous standbys
 * the furthest comes first regardless, since each byte is a write.
 */
export function isAvoided(
  { dataStore, drained }: { readonly dataStore: DataStore; readonly drained: ReadonlySet<RegionName> },
  member: MemberName,
  report: MemberReport | undefined,
): boolean {
  const isDrained = dataStore.members.some((one) => one.name === member && isInAnyScope(drained, one));
  const isUnfit = isDrained || report?.storage?.condition === "slow";
  return isUnfit && dataStore.replication === "synchronous";
}

/**
 * Ranks a member's location (CLAIM-3, CLAIM-4). The rank is 0 in the region of the last primary, 1 in another region, and
 * 2 in a region that lacks capacity or is too far away.
 */
export function locationRank(
  dataStore: DataStore,
  { primary }: { readonly primary: { readonly member: MemberName } | null },
  unsuited: ReadonlySet<RegionName>,
  member: MemberName,
): number {
  const region = regionOf(dataStore, member) ?? "";
  if (region === regionOf(dataStore, primary?.member ?? "")) return 0;
  return unsuited.has(region) ? 2 : 1;
}
