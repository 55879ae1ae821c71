/** Rules of promotion, and the one ranking of candidates that failovers, switchovers and the status share. */

import { hasUnhealthyCopy } from "./database/following-state.ts";
import type { AbandonedPrimary } from "./database/reachability.ts";
import { delayClass } from "./database/time-to-serve.ts";
import { hostOfMember } from "./hosts.ts";
import type { Epoch, HostName, MemberName, RegionName } from "./id.ts";
import { hasUnresponsiveGate } from "./member-diagnostic.ts";
import type { MemberReport } from "./record.ts";
import { isInAnyScope } from "./scope.ts";
import type { SpanMs } from "./time.ts";
import type { DataStore } from "./topology.ts";
import { regionOf } from "./topology.ts";

/** PROOF-1. Any this many of the published standbys together have every acknowledged write. */
export function sealsNeeded(durable: { acknowledgements: number; standbys: readonly unknown[] }): number {
  return durable.standbys.length - durable.acknowledgements + 1;
}

export interface RankingFacts {
  readonly dataStore: DataStore;
  readonly lease: {
    readonly primary: { readonly member: MemberName; readonly epoch?: Epoch } | null;
    readonly abandoned?: AbandonedPrimary | undefined;
  };
  readonly reports: ReadonlyMap<MemberName, MemberReport>;
  /** Drained regions, zones and hosts. */
  readonly drained: ReadonlySet<RegionName>;
  /** Regions that lack capacity for the services, or are too far from them (CLAIM-4). */
  readonly unsuited: ReadonlySet<RegionName>;
  /** The order of regions that it shares with the data stores that required calls connect it to (GROUP-1). */
  readonly groupRegions?: readonly RegionName[];
  /** Members that most regions cannot reach (USABLE-1). */
  readonly unreachable?: ReadonlySet<MemberName>;
  /** Control store write latency by host, where known. A claim and a commit each wait for one write. */
  readonly storeMs: ReadonlyMap<HostName, SpanMs>;
}

interface Candidate {
  readonly member: MemberName;
  readonly position: number;
}

/**
 * Orders standbys with equal proof: negative if `a` is promoted before `b`. If they may lack acknowledged writes, the WAL
 * position matters more than the time to serve and the host.
 */
export function compareCandidates(
  facts: RankingFacts,
  a: Candidate,
  b: Candidate,
  mayLackWrites: boolean,
): number {
  const { dataStore, reports, storeMs } = facts;
  const by = (key: (member: MemberName) => number) => key(a.member) - key(b.member);
  return (
    (mayLackWrites ? b.position - a.position : 0) ||
    by((member) => delayClass(reports.get(member))) ||
    by((member) => hostRank(facts, member)) ||
    b.position - a.position ||
    by((member) => storeMs.get(hostOfMember(dataStore, member) ?? "") ?? 0) ||
    by((member) => dataStore.members.findIndex(({ name }) => name === member))
  );
}

/** Ranks the successors of a running primary, best first. Their WAL positions still change, so they count as equal. */
export function rankSuccessors<Standby extends { readonly name: MemberName }>(
  facts: RankingFacts,
  standbys: readonly Standby[],
): Standby[] {
  const candidate = ({ name }: Standby) => ({ member: name, position: 0 });
  return standbys.toSorted((a, b) => compareCandidates(facts, candidate(a), candidate(b), false));
}

/** Ranks a member's host by its condition, and then by its location. Lower is better (CLAIM-3, CLAIM-4). */
export function hostRank(facts: RankingFacts, member: MemberName): number {
  return 3 * conditionRank(facts, member) + locationRank(facts, member);
}

/** The rank is 0 for a healthy host, 1 if it is drained, its storage is slow or its following state is unhealthy, and 2 if it could not serve clients. */
function conditionRank(
  { dataStore, drained, reports, unreachable }: RankingFacts,
  member: MemberName,
): 0 | 1 | 2 {
  if (unreachable?.has(member)) return 2;
  const report = reports.get(member);
  if (report?.full || report?.storage?.condition === "stalled" || hasUnresponsiveGate(report)) return 2;
  const isDrained = dataStore.members.some((one) => one.name === member && isInAnyScope(drained, one));
  return isDrained || report?.storage?.condition === "slow" || hasUnhealthyCopy(report) ? 1 : 0;
}

/** The rank is 0 in the region of the last primary, 1 in another region, and 2 in an unsuited region. `groupRegions` adds a fraction. */
function locationRank(
  { dataStore, lease, unsuited, groupRegions = [] }: RankingFacts,
  member: MemberName,
): number {
  const region = regionOf(dataStore, member) ?? "";
  if (region === regionOf(dataStore, lease.primary?.member ?? "")) return 0;
  return (unsuited.has(region) ? 2 : 1) + (groupRegions.indexOf(region) + 1) / (groupRegions.length + 1);
}

/** How long a forced failover waits for the first response of an archive destination: enough for two lost packets (CLAIM-6). */
export const archiveRespondsWithinMs = 5000;
