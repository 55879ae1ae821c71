/**
 * Decides whether a service is served beside its primary, so that a request crosses the distance once instead of once per query.
 *
 * A preference only orders the targets that the routing table lists anyway. Sovereignty, drains, health and concurrency limits
 * therefore apply as they do without it.
 */

import type { RegionName } from "../../model/id.ts";
import type { Preference, RoutingTable, Target } from "../../model/routing.ts";
import type { Service, Topology } from "../../model/topology.ts";
import { isPrimaryOnly } from "../primary-only.ts";
import type { SharedCapacity } from "../share.ts";
import type { RoundTripOf } from "./round-trips.ts";

export interface PlacementFacts extends Pick<RoutingTable, "regions" | "stores"> {
  readonly topology: Topology;
  readonly places: ReadonlyMap<RegionName, SharedCapacity>;
  readonly roundTripOf: RoundTripOf;
}

/** Why requests are served far from their primary. */
export type LocalReason = "configured" | "observe" | "capacity" | "no-target";

export const localReasons: Readonly<Record<LocalReason, string>> = {
  configured: "set by balance.regions",
  observe: "the mode is observe",
  capacity: "that region's declared capacity is below the demand",
  "no-target": "the service has no usable endpoint there",
};

export type Placement =
  /** The service has no single primary, or all its regions are near it. */
  | { readonly kind: "anywhere" }
  | { readonly kind: "local"; readonly primary: RegionName; readonly reason: LocalReason }
  | {
      readonly kind: "follow";
      readonly primary: RegionName;
      readonly reason: "configured" | "faster";
      readonly prefer: Preference;
    };

export function placeService(service: Service, targets: readonly Target[], facts: PlacementFacts): Placement {
  // The table lists no other targets, so this preference only tells edges when a try was left behind.
  const only = isPrimaryOnly(service) ? targets[0]?.region : undefined;
  if (only) return { kind: "follow", primary: only, reason: "configured", prefer: { regions: [only] } };
  const primary = primaryRegionOf(service, facts);
  if (primary === null) return { kind: "anywhere" };
  const local = (reason: LocalReason): Placement => ({ kind: "local", primary, reason });
  const serving = targets
    .filter(({ region, weight }) => 0 < weight && ["active", "standby"].includes(facts.regions[region] ?? ""))
    .map(({ region }) => region);
  const active = serving.filter((region) => facts.regions[region] === "active");
  const withOverflow = (regions: readonly RegionName[]): Preference => ({
    regions,
    overflowIn: [...new Set(active.filter((region) => !regions.includes(region)))],
  });

  const setting = service.traffic?.balance?.regions;
  if (setting === "follow-primary" || setting === "writes-follow-primary") {
    if (!serving.includes(primary)) return local("no-target");
    const regions = [primary];
    if (setting === "writes-follow-primary")
      return { kind: "follow", primary, reason: "configured", prefer: { regions, writesOnly: true } };
    if (!hasCapacity(regions, facts)) return local("capacity");
    return { kind: "follow", primary, reason: "configured", prefer: withOverflow(regions) };
  }

  const isNear = (region: RegionName) => facts.roundTripOf(region, primary) === 0;
  if ((active.length > 0 ? active : serving).every(isNear)) return { kind: "anywhere" };
  const reason = reasonToStayLocal(service, facts.topology);
  if (reason !== null) return local(reason);
  const colocated = active.some(isNear)
    ? active.filter(isNear)
    : serving.filter((region) => region === primary);
  const near = colocated.length > 0 ? colocated : nearestRegions(active, primary, facts);
  if (near.length === 0) return local("no-target");
  const regions = [...new Set(near.includes(primary) ? [primary, ...near] : near)];
  if (!hasCapacity(regions, facts)) return local("capacity");
  return { kind: "follow", primary, reason: "faster", prefer: withOverflow(regions) };
}

/**
 * Returns the regions that are less than twice as far from the primary as the nearest, or none if all of them
 * are.
 */
function nearestRegions(
  regions: readonly RegionName[],
  primary: RegionName,
  { roundTripOf }: PlacementFacts,
): readonly RegionName[] {
  const shortestMs = Math.min(...regions.map((region) => roundTripOf(region, primary)));
  const near = regions.filter((region) => roundTripOf(region, primary) < 2 * shortestMs);
  return near.length < regions.length ? near : [];
}

/** Returns null if the service has no data store, an active-active one, or primaries in several regions. */
function primaryRegionOf({ dataStores }: Service, { topology, stores }: PlacementFacts): RegionName | null {
  if (topology.dataStores.some(({ name, shared }) => shared && dataStores.includes(name))) return null;
  const [first, ...others] = dataStores.map((name) => stores[name]?.writer?.region);
  return first !== undefined && others.every((region) => region === first) ? first : null;
}

function reasonToStayLocal({ traffic }: Service, { mode }: Topology): LocalReason | null {
  const balance = traffic?.balance;
  const wantsFastest = balance === undefined || (balance.regions === "shared" && balance.pick === "latency");
  if (!wantsFastest) return "configured";
  return mode === "observe" ? "observe" : null;
}

/** Whether the regions can carry the whole demand of all services that run there. An undeclared capacity counts as sufficient. */
function hasCapacity(regions: readonly RegionName[], { places }: PlacementFacts): boolean {
  const declared = regions.flatMap((region) => places.get(region) ?? []);
  if (declared.some(({ capacityRps }) => capacityRps === 0)) return true;
  const capacityRps = declared.reduce((sum, capacity) => sum + capacity.capacityRps, 0);
  return declared.every(({ demandRps }) => demandRps <= capacityRps);
}
