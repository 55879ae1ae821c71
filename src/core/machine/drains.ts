/**
 * Lists the active drains, and decides whether another one is safe.
 *
 * DRAIN-3. A drain is refused if the declared capacity of the other regions cannot meet the declared demand. A region that
 *   receives no requests can always be drained.
 * DRAIN-4. A drain is refused if all other regions of a service are drained too: one of them would have to serve again.
 */

import type { RegionName } from "../model/id.ts";
import type { Scope } from "../model/scope.ts";
import type { Service } from "../model/topology.ts";
import { shortage } from "../model/traffic/capacity.ts";
import {
  activeCanary,
  activeDrain,
  type CanaryRelease,
  type Drain,
  undrainedShare,
} from "../model/traffic/drain.ts";
import type { AgentState } from "./state.ts";

type DrainFacts = Pick<AgentState, "topology" | "routing" | "drains">;

export function drainsOf({ drains = {} }: Pick<AgentState, "drains">): readonly Drain[] {
  return Object.values(drains).flatMap(({ record }) => activeDrain(record) ?? []);
}

export function canariesOf({ drains = {} }: Pick<AgentState, "drains">): readonly CanaryRelease[] {
  return Object.values(drains).flatMap(({ record }) => activeCanary(record) ?? []);
}

/** Regions that are drained as a whole, and hosts in maintenance. */
export function drainedRegions(state: Pick<AgentState, "drains">): ReadonlySet<Scope> {
  return new Set(
    drainsOf(state).flatMap(({ region, service, percent }) =>
      service === null && percent === 100 ? [region] : [],
    ),
  );
}

export function regionsInMaintenance({ drains = {} }: Pick<AgentState, "drains">): ReadonlySet<Scope> {
  return new Set(
    Object.values(drains).flatMap(({ record }) =>
      record.order.maintenance && activeDrain(record) ? [record.region] : [],
    ),
  );
}

/** Regions in maintenance whose standbys an operator has excluded from the commit quorum, even if no other standby remains. */
export function regionsExcludedFromQuorum({ drains = {} }: Pick<AgentState, "drains">): ReadonlySet<Scope> {
  return new Set(
    Object.values(drains).flatMap(({ record }) =>
      record.order.maintenance?.alone && activeDrain(record) ? [record.region] : [],
    ),
  );
}

export type DrainDecision =
  | { readonly kind: "drain" }
  /** `percentMax` is the largest drain that the other regions could absorb. */
  | { readonly kind: "refuse"; readonly because: string; readonly percentMax: number };

/** Whether `drain` may be ordered now. */
export function decideDrain(state: DrainFacts, drain: Drain): DrainDecision {
  const others = drainsOf(state).filter(
    ({ region, service }) => region !== drain.region || service !== drain.service,
  );
  const affected = state.topology.services.filter(
    (service) =>
      (drain.service === null || drain.service === service.name) &&
      isServedFrom(state, service, drain.region),
  );
  const stranded = affected.find((service) => leavesNoRegion(service, others, drain));
  if (stranded) {
    const regions = stranded.endpoints
      .map(({ region }) => region)
      .filter((region) => region !== drain.region);
    const names = [...new Set(regions)];
    const because = `${stranded.name} has no other region: ${names.join(" and ")} ${names.length === 1 ? "is" : "are"} drained too`;
    return { kind: "refuse", because, percentMax: 0 };
  }
  if (affected.length === 0) return { kind: "drain" };
  const missing = shortageWith(state, [...others, drain]);
  if (missing === null) return { kind: "drain" };
  let percentMax = 0;
  for (let percent = drain.percent - 5; percent > 0 && percentMax === 0; percent -= 5)
    if (shortageWith(state, [...others, { ...drain, percent }]) === null) percentMax = percent;
  const { regions, demandRps, capacityRps } = missing;
  const because = `${regions.join(" and ")} can serve ${Math.floor(capacityRps)} requests/s, and would have to serve ${Math.ceil(demandRps)}`;
  return { kind: "refuse", because, percentMax };
}

/** Whether the region gets requests of the service now. */
function isServedFrom({ routing }: DrainFacts, { name }: Service, region: RegionName): boolean {
  const { table } = routing.signed ?? {};
  const targets = table?.services[name]?.targets ?? [];
  return table?.regions[region] !== "drained" && targets.some((target) => target.region === region);
}

/** DRAIN-4. A service that runs in only one region stays there (DRAIN-1), and does not block the drain. */
function leavesNoRegion(service: Service, others: readonly Drain[], drain: Drain): boolean {
  if (drain.percent < 100) return false;
  const remaining = service.endpoints.filter(
    ({ region, weight }) => region !== drain.region && weight > 0 && service.allow.includes(region),
  );
  return (
    remaining.length > 0 &&
    remaining.every(({ region }) => undrainedShare(others, service.name, region) === 0)
  );
}

/** DRAIN-3. Demand that is drained from a region must fit into the capacity of the others. */
function shortageWith(state: DrainFacts, drains: readonly Drain[]) {
  const { regions, services } = state.topology;
  const needed = new Map<string, { readonly regions: readonly RegionName[]; rps: number }>();
  for (const service of services) {
    const shares = service.endpoints
      .filter(({ region }) => service.allow.includes(region) && isReachable(state, service, region))
      .map(({ region }) => ({ region, undrained: undrainedShare(drains, service.name, region) }));
    const steps = [...new Set(shares.map((share) => share.undrained))].sort((a, b) => a - b);
    let previousShare = 0;
    for (const [index, retained] of steps.entries()) {
      const serving = shares.filter((share) => retained <= share.undrained).map(({ region }) => region);
      // Services with the same regions count as one, since the search grows with their number.
      const key = serving.join(" ");
      const group = needed.get(key) ?? { regions: serving, rps: 0 };
      // If every region is partly drained, the least drained ones take the remainder.
      group.rps += service.demandRps * ((index === steps.length - 1 ? 1 : retained) - previousShare);
      needed.set(key, group);
      previousShare = retained;
    }
  }
  return shortage(
    [...needed].map(([service, demand]) => ({ service, ...demand })),
    new Map(regions.map(({ name, capacityRps }) => [name, capacityRps])),
  );
}

/** An unhealthy region adds no capacity. A fully drained one is not in the table, but may serve once its drain ends. */
function isReachable(state: DrainFacts, service: Service, region: RegionName): boolean {
  const { table } = state.routing.signed ?? {};
  const isListed = table?.services[service.name]?.targets.some((target) => target.region === region) ?? true;
  return isListed || undrainedShare(drainsOf(state), service.name, region) === 0;
}
