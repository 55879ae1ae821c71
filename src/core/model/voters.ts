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
 * VOTER-5. A region counts once, however many hosts it has. It votes when at least half of its hosts do, and promises when more than half
 *     do. So the region that two majorities share (VOTER-1) has a host in both, even if the region is split inside.
 */

import type { Regions } from "./hosts.ts";
import { hostNamed, hostOf, hostsOf } from "./hosts.ts";
import type { HostName } from "./id.ts";
import { groupBy } from "./primitives/group-by.ts";
import type { LeaseRecord } from "./record.ts";
import type { DataStore, Edge, Host, Region, Topology } from "./topology.ts";

/** As much of a region as tells whether it votes. */
type Voter = Pick<Region, "name" | "agent">;

export type VotingRegion<R extends Voter = Region> = R & Required<Pick<Voter, "agent">>;

/** In the order of the failover plan. */
export function votingRegions<R extends Voter>({
  regions,
}: {
  readonly regions: readonly R[];
}): readonly VotingRegion<R>[] {
  return regions.filter(hasAgent);
}

export function hasAgent<R extends Voter>(region: R): region is VotingRegion<R> {
  return region.agent !== undefined;
}

/** The hosts that have an agent. Count them with `isVoteQuorum`, not by their number. */
export function votersOf(topology: Regions): readonly HostName[] {
  return hostsOf(topology).map(({ name }) => name);
}

/**
 * A voter as the lease record names it: `REGION/HOST`, or `REGION` for the host with the region's name. Versions before 0.4.0 take the
 * first form for a region that never votes, so they need more votes and never fewer.
 */
type Seat = string;

function seatOf({ name, region }: Host): Seat {
  return name === region ? name : `${region}/${name}`;
}

const hostAt = (seat: Seat): HostName => seat.slice(seat.indexOf("/") + 1);

/** The voting hosts, grouped by region. */
export type Electorate = readonly (readonly HostName[])[];

function electorateFrom(seats: readonly Seat[]): Electorate {
  return [...groupBy(seats, (seat) => seat.split("/")[0] ?? seat).values()].map((group) => group.map(hostAt));
}

export function electorateOf(topology: Regions): Electorate {
  return electorateFrom(hostsOf(topology).map(seatOf));
}

/** VOTER-2. A record of 0.1.0 names none: in its files every region votes, and this agent's file is taken to be the same. */
export function votersOn({ voters }: Pick<LeaseRecord, "voters">, topology: Regions): Electorate {
  return voters ? electorateFrom(voters) : electorateOf(topology);
}

/** VOTER-5: how many regions vote. */
export function countVotes(voters: Electorate, votes: (host: HostName) => boolean): number {
  return voters.filter((hosts) => hosts.length <= 2 * hosts.filter(votes).length).length;
}

export function isVoteQuorum(voters: Electorate, votes: (host: HostName) => boolean): boolean {
  return majorityOf(voters) <= countVotes(voters, votes);
}

/** VOTER-5. */
export function isPromiseQuorum(voters: Electorate, promises: (host: HostName) => boolean): boolean {
  const regions = voters.filter((hosts) => majorityOf(hosts) <= hosts.filter(promises).length);
  return majorityOf(voters) <= regions.length;
}

/** VOTER-4. null: the regions of the topology vote. */
export function loneVoterOf(
  { shared, members }: Pick<DataStore, "shared" | "members">,
  { holder, durable }: Pick<LeaseRecord, "holder" | "durable">,
): HostName | null {
  if (!shared) return null;
  const isHeir = (name: string) => name !== holder && durable.standbys.some(({ member }) => member === name);
  const heir = members.find(({ name, promotable }) => promotable && isHeir(name));
  const voter = heir ?? members.find(({ name }) => name === holder) ?? members[0];
  return voter ? hostOf(voter) : null;
}

/** VOTER-3. `standing`: the lease that the next write replaces. */
export function votersNext(
  standing: Pick<LeaseRecord, "voters"> | undefined,
  topology: Regions,
  isHeard: (host: HostName) => boolean,
): readonly Seat[] {
  const all = hostsOf(topology).map(seatOf);
  const named = standing?.voters;
  if (named === undefined || named.join() === all.join()) return all;
  if (!isVoteQuorum(electorateFrom(named), (host) => hostNamed(topology, host) !== undefined)) return all;
  return all.filter((seat) => named.includes(seat) || isHeard(hostAt(seat)));
}

/** Edges that the agent of `host` hands tables to: its own, and those where no agent is, which every agent tends. */
export function edgesTendedIn({ regions, edges }: Topology, host: HostName): readonly Edge[] {
  const alone = new Set(regions.filter((one) => !hasAgent(one)).map(({ name }) => name));
  return edges.filter((edge) => hostOf(edge) === host || alone.has(edge.region));
}

/** More than half. */
export function majorityOf({ length }: { readonly length: number }): number {
  return Math.floor(length / 2) + 1;
}
