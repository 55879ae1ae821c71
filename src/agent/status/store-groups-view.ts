/** How far apart the primaries of connected data stores are, and where they could be together. */
import { drainedRegions } from "../../core/machine/drains.ts";
import type { AgentState } from "../../core/machine/state.ts";
import { hostOf } from "../../core/model/hosts.ts";
import type { RegionName } from "../../core/model/id.ts";
import { isInAnyScope } from "../../core/model/scope.ts";
import type { DataStoreView, MemberView, StatusView } from "../../core/model/status.ts";
import { whyNotPermitted } from "../../core/model/topology.ts";
import { callGraphOf } from "../../core/model/traffic/call-graph.ts";
import { roundTripsIn } from "../../core/traffic/distance/round-trips.ts";
import { wasSeenAlive } from "./served-by.ts";

export function viewStoreGroups(
  state: AgentState,
  all: readonly DataStoreView[],
): Pick<StatusView, "storeGroups"> {
  const { topology, agents } = state;
  const groups = callGraphOf(topology).storeGroups;
  if (groups.length === 0) return {};
  const roundTripOf = roundTripsIn(topology, agents);
  const storeGroups = groups.map((dataStores) => {
    const stores = all.filter(({ name }) => dataStores.includes(name));
    const occupied = stores.flatMap(({ primary }) => primary?.region ?? []);
    const primariesIn = (region: RegionName) => occupied.filter((one) => one === region).length;
    const canHost = (region: RegionName) =>
      stores.every((store) =>
        store.members.some((one) => one.region === region && canBePrimary(state, store, one)),
      );
    const distinct = [...new Set(occupied)];
    return {
      dataStores,
      roundTripMs: Math.max(0, ...distinct.flatMap((from) => distinct.map((to) => roundTripOf(from, to)))),
      regions: topology.regions
        .map(({ name }) => name)
        .filter(canHost)
        .sort((a, b) => primariesIn(b) - primariesIn(a)),
    };
  });
  return { storeGroups };
}

function canBePrimary(state: AgentState, { name, primary }: DataStoreView, member: MemberView): boolean {
  if (isInAnyScope(drainedRegions(state), member)) return false;
  if (member.name === primary?.member) return true;
  const managed = state.dataStores[name]?.dataStore;
  if (!managed || !member.streaming) return member.streaming;
  const isAlive = hostOf(member) === state.self || wasSeenAlive(state, hostOf(member));
  return isAlive && whyNotPermitted(managed, state.topology.regions, member.name) === "";
}
