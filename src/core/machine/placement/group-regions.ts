/**
 * Orders the successor regions of data stores that required calls connect, so that their primaries stay together.
 *
 * GROUP-1. The order depends only on shared records, and is the same for all data stores that lose the same region. So they agree
 *   without waiting for each other. Once one has claimed a region, the others follow it.
 * GROUP-2. The order only ranks candidates that have the same writes and are equally ready, and no candidate waits for it longer than
 *   for any preferred location (CLAIM-3).
 */
import { isDelayed } from "../../model/database/time-to-serve.ts";
import { hostOf } from "../../model/hosts.ts";
import type { RegionName, StoreName } from "../../model/id.ts";
import { hasUnresponsiveGate } from "../../model/member-diagnostic.ts";
import { standbysAndFollowers } from "../../model/survival.ts";
import { type Member, regionOf, whyNotPermitted } from "../../model/topology.ts";
import { callGraphOf } from "../../model/traffic/call-graph.ts";
import { roundTripsIn } from "../../traffic/distance/round-trips.ts";
import { unsuitedRegions } from "../../traffic/failover/region-fit.ts";
import type { AgentState, DataStoreState } from "../state.ts";

/** The best region first, for a primary that leaves `from`. Empty if no required call connects the data store to another. */
export function groupRegionsOf(
  state: AgentState,
  store: StoreName,
  from: RegionName | undefined,
): readonly RegionName[] {
  const { topology, agents } = state;
  const group = callGraphOf(topology).storeGroups.find((names) => names.includes(store));
  if (group === undefined) return [];
  const occupied = group.flatMap((name) => (name === store ? [] : (primaryRegionOf(state, name) ?? [])));
  const ready = group.flatMap((name) => [...new Set(readyRegionsOf(state, name, from))]);
  const roundTripOf = roundTripsIn(topology, agents);
  const regions = topology.regions.map(({ name }) => ({
    name,
    primaries: occupied.filter((region) => region === name).length,
    standbys: ready.filter((region) => region === name).length,
    // The nearest standbys usually have the newest WAL, and so need to fetch none.
    distanceMs: roundTripOf(name, from ?? ""),
  }));
  return regions
    .sort((a, b) => b.primaries - a.primaries || b.standbys - a.standbys || a.distanceMs - b.distanceMs)
    .map(({ name }) => name);
}

/** Where the data store's primary is, or is about to be. */
function primaryRegionOf(
  { dataStores, externalWriters }: AgentState,
  name: StoreName,
): RegionName | undefined {
  const managed = dataStores[name];
  if (managed === undefined) return externalWriters?.[name]?.region ?? undefined;
  const { phase, holder, handover } = managed.lease?.record ?? {};
  return regionOf(managed.dataStore, (phase === "vacant" ? handover?.to : holder) ?? "");
}

function readyRegionsOf(
  state: AgentState,
  name: StoreName,
  from: RegionName | undefined,
): readonly RegionName[] {
  const managed = state.dataStores[name];
  if (managed === undefined)
    return (
      state.topology.externalStores?.find((one) => one.name === name)?.members.map(({ region }) => region) ??
      []
    );
  const unsuited = unsuitedRegions(state, managed.dataStore, from);
  return readyMembersOf(state, managed).flatMap(({ region }) => (unsuited.has(region) ? [] : region));
}

function readyMembersOf(
  { topology, agents }: AgentState,
  { dataStore, lease }: DataStoreState,
): readonly Member[] {
  if (!lease) return [];
  const published = [
    lease.record.holder,
    ...standbysAndFollowers(lease.record.durable).map(({ member }) => member),
  ];
  return dataStore.members.filter((member) => {
    const report = agents[hostOf(member)]?.record.members[member.name];
    if (report?.state !== "standby" && report?.state !== "primary") return false;
    if (report.full || report.damaged || isDelayed(report) || hasUnresponsiveGate(report)) return false;
    return (
      published.includes(member.name) && whyNotPermitted(dataStore, topology.regions, member.name) === ""
    );
  });
}
