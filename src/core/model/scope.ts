/**
 * A scope is the target of maintenance: a region, or one of its hosts. A host may have its region's name, so its scope is
 * written `REGION:HOST`.
 */
import { hostOf } from "./hosts.ts";
import type { HostName, RegionName } from "./id.ts";
import type { RegionView, StatusView } from "./status.ts";
import type { HostLocation } from "./topology.ts";

/**
 * Drain records and plans store a scope in their field `region`. Routes name only regions, so draining a host's scope moves
 * no requests.
 */
export type Scope = string;

/** A topology or a status. */
interface RegionList {
  readonly regions: readonly {
    readonly name: RegionName;
    readonly hosts?: readonly { readonly name: HostName }[];
  }[];
}

export const isHostScope = (scope: Scope) => scope.includes(":");

export const regionOfScope = (scope: Scope): RegionName => scope.split(":")[0] ?? scope;

export const scopeOf = (location: HostLocation): Scope => `${location.region}:${hostOf(location)}`;

/** Returns the scope of exactly this host, which is the region's name if that region lists no hosts. */
export function hostScope({ regions }: RegionList, hostName: HostName): Scope {
  const region = regions.find(({ hosts }) => hosts?.some(({ name }) => name === hostName));
  return region ? scopeOf({ region: region.name, hostName }) : hostName;
}

export function isInScope(scope: Scope, location: HostLocation): boolean {
  return scope === location.region || scope === scopeOf(location);
}

export function isInAnyScope(scopes: ReadonlySet<Scope>, location: HostLocation): boolean {
  return scopes.size > 0 && (scopes.has(location.region) || scopes.has(scopeOf(location)));
}

/**
 * Every region and every listed host, with its scope as its name, and only the drains that were ordered for that scope. The host
 * of a region that lists none appears during its own maintenance.
 */
export function scopeViews({ regions }: Pick<StatusView, "regions">): readonly RegionView[] {
  return regions.flatMap((region) => {
    const ofRegion = region.drains?.filter(({ isOfHost }) => !isOfHost);
    const hosts = region.hosts ?? (ofRegion?.length === region.drains?.length ? [] : [region]);
    return [
      ofRegion ? { ...region, drains: ofRegion } : region,
      ...hosts.map((host) => ({
        ...host,
        name: scopeOf({ region: region.name, hostName: host.name }),
        drains: (host.drains ?? []).filter(({ isOfHost }) => isOfHost),
      })),
    ];
  });
}

export function scopeView(view: Pick<StatusView, "regions">, scope: Scope): RegionView | undefined {
  return scopeViews(view).find(({ name }) => name === scope);
}
