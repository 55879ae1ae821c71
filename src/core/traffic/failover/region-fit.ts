/**
 * Which regions suit the services of a data store as the place of its primary.
 *
 * CLAIM-4. Of other regions with every write, those go last that lack the declared capacity for these services, or in which a write would
 *     exceed their shortest latency target. This only orders the candidates: any of them takes over before writes stay down.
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

/** CLAIM-4. `lost`: the region of the last primary. What is not declared or not measured counts as sufficient. */
export function unsuitedRegions(
  { topology, agents }: FitFacts,
  dataStore: DataStore,
  lost: RegionName | undefined,
): ReadonlySet<RegionName> {
  const services = topology.services.filter(({ dataStores }) => dataStores.includes(dataStore.name));
  const demandRps = services.reduce((sum, service) => sum + service.demandRps, 0);
  const unsuited = topology.regions.filter(({ name, capacityRps }) => {
    if (0 < capacityRps && capacityRps < demandRps) return true;
    const measured = hostsIn(topology, name)
      .map((host) => agents[host.name]?.record.roundTripMs)
      .find(Boolean);
    const distancesTo = (places: readonly HostLocation[]) =>
      places
        .filter(({ region }) => region !== lost && region !== name)
        .map(({ region }) => measured?.[region] ?? 0)
        .sort((a, b) => a - b);
    // A write travels from the service to the primary, and from there to the standbys that it waits for.
    const commitMs = dataStore.survive
      ? 0
      : (distancesTo(membersAndWalCopy(dataStore))[dataStore.acknowledgements - 1] ?? 0);
    return services.some(({ endpoints, classes = [] }) =>
      classes.some(
        ({ latencyTargetMs = Number.POSITIVE_INFINITY }) =>
          latencyTargetMs < (distancesTo(endpoints).at(-1) ?? 0) + commitMs,
      ),
    );
  });
  return new Set(unsuited.map(({ name }) => name));
}
