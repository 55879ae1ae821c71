/**
 * Routes requests away from regions that operators have drained.
 *
 * - DRAIN-1. A drain never takes the last region from a service: while no other one can serve it, the drained
 *   one does.
 * - DRAIN-2. A region is `drained` when all its services have left it, and `draining` while one cannot.
 */

import type { RegionName } from "../model/id.ts";
import type { RegionState, Target } from "../model/routing.ts";
import type { Service, Topology } from "../model/topology.ts";
import { type Drain, undrainedShare } from "../model/traffic/drain.ts";
import { mayServe } from "./choose.ts";
import { isPrimaryOnly } from "./primary-only.ts";

export interface DrainFacts {
  readonly drains: readonly Drain[];
  /** The state of each region before any drain. */
  readonly regions: Readonly<Record<RegionName, RegionState>>;
  /** Service -> region -> health. Those without an entry are up. */
  readonly health: Readonly<Record<string, Readonly<Record<RegionName, "up" | "down">>>>;
}

/** The states of the regions after all drains. */
export function drainRegions(
  { services }: Pick<Topology, "services">,
  facts: DrainFacts,
): Readonly<Record<RegionName, RegionState>> {
  const fullDrains = facts.drains.filter(
    ({ region, service, percent }) => service === null && percent === 100 && mayServe(facts.regions[region]),
  );
  if (fullDrains.length === 0) return facts.regions;
  const states = fullDrains.map(({ region }) => {
    const isNeeded = services.some((service) => needs(service, region, facts));
    return [region, isNeeded ? "draining" : "drained"] as const;
  });
  return { ...facts.regions, ...Object.fromEntries(states) };
}

/**
 * Removes a service's fully drained targets, and sets `keeps` on partly drained ones. Targets in a region
 * that is drained as a whole stay listed, since its state keeps requests away. `states` comes from
 * `drainRegions`.
 */
export function drainTargets(
  service: Service,
  targets: readonly Target[],
  facts: DrainFacts,
  states: DrainFacts["regions"],
): readonly Target[] {
  if (facts.drains.length === 0) return targets;
  return targets.flatMap((target) => {
    if (states[target.region] === "drained") return [target];
    const keeps = undrainedShare(facts.drains, service.name, target.region);
    if (keeps === 1) return [target];
    if (0 < keeps) return [{ ...target, keeps }];
    return needs(service, target.region, facts) ? [target] : [];
  });
}

/**
 * Whether the service cannot do without the region (DRAIN-1), including for requests that sovereignty
 * restricts. If all regions are down, those that are not drained are tried.
 */
export function needs(service: Service, region: RegionName, facts: DrainFacts): boolean {
  const usable = service.endpoints
    .filter((endpoint) => endpoint.weight > 0 && mayServe(facts.regions[endpoint.region]))
    .map((endpoint) => endpoint.region);
  if (isPrimaryOnly(service)) return usable.includes(region);
  const isUp = (name: RegionName) => facts.health[service.name]?.[name] !== "down";
  const isNeededAmong = (allowed: readonly RegionName[]) => {
    const eligible = usable.filter((name) => service.allow.includes(name) && allowed.includes(name));
    if (!eligible.includes(region)) return false;
    const others = eligible.filter(
      (name) => name !== region && undrainedShare(facts.drains, service.name, name) > 0,
    );
    return others.length === 0 || (isUp(region) && !others.some(isUp));
  };
  const limits = service.traffic?.sovereignty?.limits ?? [];
  return isNeededAmong(service.allow) || limits.some(({ regions }) => isNeededAmong(regions));
}
