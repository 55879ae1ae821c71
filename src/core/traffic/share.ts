/** Computes how much of a service the regions can carry, if several services share them. */
import type { RegionName } from "../model/id.ts";
import type { RegionCapacity } from "../model/routing.ts";
import type { Service, Topology } from "../model/topology.ts";

/** The shared capacity of a region. */
export interface SharedCapacity {
  readonly capacityRps: number;
  readonly edges: number;
  /** The number of services that run in the region. */
  readonly tenants: number;
  readonly demandRps: number;
  /** Whether every service declares its demand. */
  readonly isKnown: boolean;
}

/** Computed once for all services, since each would otherwise have to search all others. */
export function sharedCapacitiesOf({
  regions,
  edges,
  services,
}: Topology): ReadonlyMap<RegionName, SharedCapacity> {
  const capacities = new Map<RegionName, SharedCapacity>(
    regions.map(({ name, capacityRps }) => [
      name,
      {
        capacityRps,
        edges: edges.filter(({ region }) => region === name).length,
        tenants: 0,
        demandRps: 0,
        isKnown: true,
      },
    ]),
  );
  for (const { endpoints, demandRps } of services)
    for (const { region } of endpoints) {
      const capacity = capacities.get(region);
      if (capacity)
        capacities.set(region, {
          ...capacity,
          tenants: capacity.tenants + 1,
          demandRps: capacity.demandRps + demandRps,
          isKnown: capacity.isKnown && demandRps > 0,
        });
    }
  return capacities;
}

/**
 * Services share the capacity of a region in proportion to their demand. The result is empty if a capacity or
 * a demand is not declared. Edges can then detect a shortage only by their own measurements.
 */
export function capacityOf(
  capacities: ReadonlyMap<RegionName, SharedCapacity>,
  { endpoints, allow, demandRps }: Service,
): readonly RegionCapacity[] {
  const shares = endpoints
    .filter(({ region, weight }) => weight > 0 && allow.includes(region))
    .map(({ region }): RegionCapacity => {
      const capacity = capacities.get(region);
      if (!capacity) return { region, rps: 0, edges: 0 };
      const share = capacity.tenants === 1 ? 1 : capacity.isKnown ? demandRps / capacity.demandRps : 0;
      return { region, rps: Math.round(capacity.capacityRps * share * 1000) / 1000, edges: capacity.edges };
    });
  return shares.every(({ rps }) => rps > 0) ? shares : [];
}

/**
 * Requests per second that one edge may send if only `servingRegions` serve: their capacity, divided among
 * the remaining edges. Edges of lost regions count as lost. Returns null if the capacity is not declared.
 */
export function capacityShareRps(
  capacity: readonly RegionCapacity[] | undefined,
  servingRegions: ReadonlySet<string>,
): number | null {
  if (capacity === undefined || capacity.length === 0) return null;
  const remaining = capacity.filter(({ region }) => servingRegions.has(region));
  const rps = remaining.reduce((sum, region) => sum + region.rps, 0);
  return (
    rps /
    Math.max(
      1,
      remaining.reduce((sum, region) => sum + region.edges, 0),
    )
  );
}
