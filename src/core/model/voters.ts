/**
 * Determines which regions vote, and counts all majorities. Only regions with an agent vote.
 *
 * VOTER-1. A holder without the control store needs promises from a majority, and a successor needs votes from a majority.
 *   Two majorities share a region, which has either promised or voted, never both (PROMISE-2). So only one of the two is
 *   primary.
 * VOTER-2. Both must count the same regions, so the lease record lists its voters, and overrides an agent's topology. If
 *   several of the holder's writes may be in the store, it needs a majority of the voters of each.
 * VOTER-3. A region added to a running system becomes a voter once its agent sends heartbeats, so the required majority does
 *   not grow before its host joins. There are two exceptions, in which all regions of the topology vote immediately: if an
 *   agent runs 0.1.0, which always counts them; and if most former voters were renamed, because the first writer would then
 *   be the only voter.
 * VOTER-4. The lease of an active-active part has a single voter: the region of its synchronous standby, or else the
 *   holder's. So the part keeps running while it is cut off from all other regions, and the standby takes over by its own
 *   vote.
 * VOTER-5. A region counts once, however many hosts it has. It votes when at least half of its hosts do, and promises when
 *   more than half do. So the region that two majorities share (VOTER-1) has a host in both, even if it is partitioned
 *   internally.
 * VOTER-6. A region with `votes: false` is in no majority. Of two regions, one can so fail over among its own hosts (VOTER-5),
 *   and no cut gives the other a lease. A lease lists its hosts only after a recovery or a change of the topology, and then
 *   until the declared voters are back.
 */

import { urlOf } from "./address.ts";
import type { Regions } from "./hosts.ts";
import { hostNamed, hostOf, hostsOf } from "./hosts.ts";
import { type HostName, soleHostOf } from "./id.ts";
import type { LeaseRecord } from "./record.ts";
import type { DataStore, Edge, Host, Region, Topology } from "./topology.ts";

type Voter = Pick<Region, "name" | "agent" | "votes">;

export type VotingRegion<R extends Voter = Region> = R & Required<Pick<Voter, "agent">>;

/** Returns the regions that vote, in the order of the failover plan. */
export function votingRegions<R extends Voter>({
  regions,
}: {
  readonly regions: readonly R[];
}): readonly VotingRegion<R>[] {
  return regions.filter(hasAgent).filter(({ votes }) => votes !== false);
}

export function hasNonVotingRegion({ regions }: Regions): boolean {
  return regions.some(({ votes }) => votes === false);
}

/** VOTER-6. */
export function votingHosts(topology: Regions): readonly Host[] {
  if (!hasNonVotingRegion(topology)) return hostsOf(topology);
  const voting = votingRegions(topology).map(({ name }) => name);
  return hostsOf(topology).filter(({ region }) => voting.includes(region));
}

export function hasAgent<R extends Voter>(region: R): region is VotingRegion<R> {
  return region.agent !== undefined;
}

/** The hosts that have an agent, including those without a vote. Count votes with `isVoteQuorum`. */
export function votersOf(topology: Regions): readonly HostName[] {
  return hostsOf(topology).map(({ name }) => name);
}

/**
 * A voter as the lease record names it: `REGION/HOST`, or `REGION` for the host with the region's name.
 */
type VoterId = string;

function voterIdOf({ name, region }: Host): VoterId {
  return name === soleHostOf(region) ? name : `${region}/${name}`;
}

/** The voters among the survivors of a recovery. If none has a vote, they all get one (VOTER-6). */
export function voterIdsOf(topology: Regions, survivors: readonly HostName[]): readonly VoterId[] {
  const isSurvivor = ({ name }: Host) => survivors.includes(name);
  const voting = votingHosts(topology).filter(isSurvivor);
  return (voting.length > 0 ? voting : hostsOf(topology).filter(isSurvivor)).map(voterIdOf);
}

const hostOfVoter = (voterId: VoterId): HostName => voterId.slice(voterId.indexOf("/") + 1);

/** The voting hosts, grouped by region. */
export type VotersByRegion = readonly (readonly HostName[])[];

function groupVotersByRegion(voterIds: readonly VoterId[]): VotersByRegion {
  return [...Map.groupBy(voterIds, (voterId) => voterId.split("/")[0] ?? voterId).values()].map((group) =>
    group.map(hostOfVoter),
  );
}

export function votersByRegionOf(topology: Regions): VotersByRegion {
  return groupVotersByRegion(votingHosts(topology).map(voterIdOf));
}

/**
 * The groups of hosts that each judge a service's health once. A large region must not outvote the others (VOTER-5), but the
 * only voting region must reach a verdict by itself, so each of its hosts counts.
 */
export function vantageGroupsOf(topology: Regions): VotersByRegion {
  const groups = groupVotersByRegion(hostsOf(topology).map(voterIdOf));
  const [home = [], ...others] = votersByRegionOf(topology);
  if (others.length > 0 || !hasNonVotingRegion(topology)) return groups;
  return groups.flatMap((hosts) => (hosts[0] === home[0] ? hosts.map((host) => [host]) : [hosts]));
}

/** VOTER-2. A lease written by 0.1.0 lists no voters, so all regions of this agent's topology vote. */
export function votersOn({ voters }: Pick<LeaseRecord, "voters">, topology: Regions): VotersByRegion {
  return voters ? groupVotersByRegion(voters) : votersByRegionOf(topology);
}

/** VOTER-5: how many regions vote. */
export function countVotes(voters: VotersByRegion, votes: (host: HostName) => boolean): number {
  return voters.filter((hosts) => hosts.length <= 2 * hosts.filter(votes).length).length;
}

export function isVoteQuorum(voters: VotersByRegion, votes: (host: HostName) => boolean): boolean {
  return majorityOf(voters) <= countVotes(voters, votes);
}

/** Whether a majority of regions promise, each with more than half of its hosts (VOTER-5). */
export function isPromiseQuorum(voters: VotersByRegion, promises: (host: HostName) => boolean): boolean {
  const regions = voters.filter((hosts) => majorityOf(hosts) <= hosts.filter(promises).length);
  return majorityOf(voters) <= regions.length;
}

/** Returns the only voter on the lease (VOTER-4), or null if the regions of the topology vote. */
export function soleVoterOf(
  { shared, members }: Pick<DataStore, "shared" | "members">,
  { holder, durable }: Pick<LeaseRecord, "holder" | "durable">,
): HostName | null {
  if (!shared) return null;
  const isPublishedStandby = (name: string) =>
    name !== holder && durable.standbys.some(({ member }) => member === name);
  const successor = members.find(({ name, promotable }) => promotable && isPublishedStandby(name));
  const voter = successor ?? members.find(({ name }) => name === holder) ?? members[0];
  return voter ? hostOf(voter) : null;
}

/** The voters for the next lease write (VOTER-3). `currentLease` is the lease that it replaces. */
export function votersNext(
  currentLease: Pick<LeaseRecord, "voters"> | undefined,
  topology: Regions,
  isAlive: (host: HostName) => boolean,
): readonly VoterId[] {
  const all = votingHosts(topology).map(voterIdOf);
  const listed = currentLease?.voters;
  if (listed === undefined || listed.join() === all.join()) return all;
  if (!isVoteQuorum(groupVotersByRegion(listed), (host) => hostNamed(topology, host) !== undefined))
    return all;
  const next = all.filter((voterId) => listed.includes(voterId) || isAlive(hostOfVoter(voterId)));
  if (isPromiseQuorum(groupVotersByRegion(all), (host) => next.map(hostOfVoter).includes(host))) return next;
  // VOTER-6
  const declared = hostsOf(topology).map(voterIdOf);
  const kept = listed.filter((voterId) => declared.includes(voterId));
  return kept.every((voterId) => all.includes(voterId)) ? next : kept;
}

/**
 * A region without a vote runs no etcd, but must be able to recover the control store (VOTER-6). Each of its hosts therefore has
 * an endpoint, with the scheme and port of the first one, at which a member runs only after a recovery there. Returning hosts look
 * for the recovery at these endpoints too (RECOVERY-2).
 */
export function spareEndpointsOf(topology: Pick<Topology, "store" | "regions">): readonly string[] {
  const { store } = topology;
  if (store.kind !== "etcd") return [];
  const [, scheme = "http", port = "2379"] = /^(\w+):.*?(?::(\d+))?\/?$/.exec(store.endpoints[0] ?? "") ?? [];
  const voting = votingHosts(topology);
  const spares = hostsOf(topology)
    .filter((host) => !voting.includes(host))
    .map(({ agent }) => urlOf({ host: agent.host, port: Number(port) }).replace(/^http/, scheme));
  return [...new Set(spares)].filter((url) => !store.endpoints.includes(url));
}

/** The edges to which this host's agent sends tables: its own, and those of regions without an agent. */
export function edgesManagedBy({ regions, edges }: Topology, host: HostName): readonly Edge[] {
  const agentless = new Set(regions.filter((one) => !hasAgent(one)).map(({ name }) => name));
  return edges.filter((edge) => hostOf(edge) === host || agentless.has(edge.region));
}

/** More than half. */
export function majorityOf({ length }: { readonly length: number }): number {
  return Math.floor(length / 2) + 1;
}
