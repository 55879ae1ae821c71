/** Computes how much of a service the regions can carry, if several services share them. */
import type { RegionName } from "../model/id.ts";
import type { RegionCapacity } from "../model/routing.ts";
import type { Service, Topology } from "../model/topology.ts";

/** The shared capacity of a region. */
export interface SharedCapacity {
  readonly capacityRps: number;
  readonly edges: number;
  /** Services that run there. */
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
  const places = new Map<RegionName, SharedCapacity>(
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
      const place = places.get(region);
      if (place)
        places.set(region, {
          ...place,
          tenants: place.tenants + 1,
          demandRps: place.demandRps + demandRps,
          isKnown: place.isKnown && demandRps > 0,
        });
    }
  return places;
}

/**
 * Services share the capacity of a region in proportion to their demand. The result is empty if a capacity or
 * a demand is not declared. Edges can then detect a shortage only by their own measurements.
 */
export function capacityOf(
  places: ReadonlyMap<RegionName, SharedCapacity>,
  { endpoints, allow, demandRps }: Service,
): readonly RegionCapacity[] {
  const shares = endpoints
    .filter(({ region, weight }) => weight > 0 && allow.includes(region))
    .map(({ region }): RegionCapacity => {
      const place = places.get(region);
      if (!place) return { region, rps: 0, edges: 0 };
      const share = place.tenants === 1 ? 1 : place.isKnown ? demandRps / place.demandRps : 0;
      return { region, rps: Math.round(place.capacityRps * share * 1000) / 1000, edges: place.edges };
    });
  return shares.every(({ rps }) => rps > 0) ? shares : [];
}

/**
 * Requests per second that one edge may send if only the regions `left` serve: their capacity, divided among
 * the remaining edges. Edges of lost regions count as lost. Returns null if the capacity is not declared.
 */
export function capacityShareRps(
  capacity: readonly RegionCapacity[] | undefined,
  left: ReadonlySet<string>,
): number | null {
  if (capacity === undefined || capacity.length === 0) return null;
  const there = capacity.filter(({ region }) => left.has(region));
  const rps = there.reduce((sum, region) => sum + region.rps, 0);
  return (
    rps /
    Math.max(
      1,
      there.reduce((sum, region) => sum + region.edges, 0),
    )
  );
}
