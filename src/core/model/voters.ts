/**
 * Which regions vote, and how many of them decide: those with an agent. Whatever a majority decides is counted here.
 *
 * VOTER-1. A holder without the control store goes on with the promises of a majority, and a successor needs the votes of a majority. Two
 *     majorities of the same regions share one, which has either promised or voted, never both (PROMISE-2). So only one of the two leads.
 * VOTER-2. So the regions that the lease record names vote on the lease, even if an agent's topology file names others. The holder counts
 *     promises from the same regions, once the record names them. If several of its writes may be in the store, it needs a majority for each.
 * VOTER-3. A region that comes into the topology of a running system gets its vote when its agent is heard: until its host has joined, a
 *     failover needs as many of the other regions as before. Beside an agent of 0.1.0, which counts every region of its file, it has its
 *     vote at once. So have all regions of the file if most of those that voted before are not in it: they were renamed, and the one
 *     that writes first would otherwise decide alone, or nobody after its loss.
 * VOTER-4. On the lease of one region's part of data that every region writes, one region votes alone: that of the standby that commits wait
 *     for, and without one that of the holder. So the part goes on while it is cut off from everybody else, and the standby takes over by its
 *     own vote.
 */
import type { RegionName } from "./id.ts";
import type { LeaseRecord } from "./record.ts";
import type { DataStore, Edge, Region, Topology } from "./topology.ts";

/** As much of a region as tells whether it votes. */
type Voter = Pick<Region, "name" | "agent">;

interface Regions<R extends Voter = Voter> {
  readonly regions: readonly R[];
}

export type VotingRegion<R extends Voter = Region> = R & Required<Pick<Voter, "agent">>;

/** In the order of the failover plan. */
export function votingRegions<R extends Voter>({ regions }: Regions<R>): readonly VotingRegion<R>[] {
  return regions.filter(hasAgent);
}

export function hasAgent<R extends Voter>(region: R): region is VotingRegion<R> {
  return region.agent !== undefined;
}

export function votersOf(topology: Regions): readonly RegionName[] {
  return votingRegions(topology).map(({ name }) => name);
}

/** VOTER-2. A record of 0.1.0 names none: in its files every region votes, and this agent's file is taken to be the same. */
export function votersOn({ voters }: Pick<LeaseRecord, "voters">, topology: Regions): readonly RegionName[] {
  return voters ?? votersOf(topology);
}

/** VOTER-4. null: the regions of the topology vote. */
export function loneVoterOf(
  { shared, members }: Pick<DataStore, "shared" | "members">,
  { holder, durable }: Pick<LeaseRecord, "holder" | "durable">,
): RegionName | null {
  if (!shared) return null;
  const isHeir = (name: string) => name !== holder && durable.standbys.some(({ member }) => member === name);
  const heir = members.find(({ name, promotable }) => promotable && isHeir(name));
  return (heir ?? members.find(({ name }) => name === holder) ?? members[0])?.region ?? null;
}

/** VOTER-3. `standing`: the lease that the next write replaces. */
export function votersNext(
  standing: Pick<LeaseRecord, "voters"> | undefined,
  topology: Regions,
  isHeard: (region: RegionName) => boolean,
): readonly RegionName[] {
  const all = votersOf(topology);
  const named = standing?.voters;
  const left = named?.filter((name) => all.includes(name)) ?? [];
  if (named === undefined || left.length < majorityOf(named)) return all;
  return all.filter((name) => named.includes(name) || isHeard(name));
}

/** Edges that the agent of `region` hands tables to: its own, and those where no agent is, which every agent tends. */
export function edgesTendedIn({ regions, edges }: Topology, region: RegionName): readonly Edge[] {
  const alone = new Set(regions.filter((one) => !hasAgent(one)).map(({ name }) => name));
  return edges.filter((edge) => edge.region === region || alone.has(edge.region));
}

/** More than half. */
export function majorityOf({ length }: { readonly length: number }): number {
  return Math.floor(length / 2) + 1;
}
