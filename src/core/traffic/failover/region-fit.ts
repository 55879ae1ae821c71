/**
 * Finds the regions that are poorly suited to host a data store's primary, given the needs of its services.
 *
 * CLAIM-4. Among the other regions that have every write, a region ranks last if it lacks the declared
 *     capacity for these services, or if a write there would exceed their shortest latency target. This only
 *     orders the candidates: an unsuited region still takes over if no other can.
 */

import { hostsIn } from "../../model/hosts.ts";
import type { HostName, RegionName } from "../../model/id.ts";
import type { AgentRecord } from "../../model/record.ts";
import type { DataStore, HostLocation, Topology } from "../../model/topology.ts";
import { membersAndWalCopy } from "../../model/topology.ts";

export interface FitFacts {
  readonly topology: Topology;
  readonly agents: Readonly<Record<HostName, { readonly record: Pick<AgentRecord, "roundTripMs"> }>>;
}

/**
 * For CLAIM-4, `lostRegion` had the last primary. An undeclared capacity or unmeasured latency counts as
 * sufficient.
 */
export function unsuitedRegions(
  { topology, agents }: FitFacts,
  dataStore: DataStore,
  lostRegion: RegionName | undefined,
): ReadonlySet<RegionName> {
  const services = topology.services.filter(({ dataStores }) => dataStores.includes(dataStore.name));
  const demandRps = services.reduce((sum, service) => sum + service.demandRps, 0);
  const unsuited = topology.regions.filter(({ name, capacityRps }) => {
    if (0 < capacityRps && capacityRps < demandRps) return true;
    const measured = hostsIn(topology, name)
      .map((host) => agents[host.name]?.record.roundTripMs)
      .find(Boolean);
    const roundTripsTo = (locations: readonly HostLocation[]) =>
      locations
        .filter(({ region }) => region !== lostRegion && region !== name)
        .map(({ region }) => measured?.[region] ?? 0)
        .sort((a, b) => a - b);
    // A write travels from the service to the primary, and from there to the standbys that it waits for.
    const commitMs = dataStore.survive
      ? 0
      : (roundTripsTo(membersAndWalCopy(dataStore))[dataStore.acknowledgements - 1] ?? 0);
    return services.some(({ endpoints, classes = [] }) =>
      classes.some(
        ({ latencyTargetMs = Number.POSITIVE_INFINITY }) =>
          latencyTargetMs < (roundTripsTo(endpoints).at(-1) ?? 0) + commitMs,
      ),
    );
  });
  return new Set(unsuited.map(({ name }) => name));
}
