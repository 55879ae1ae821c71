/**
 * Looks up the hosts of a topology, and the host of each component. A region that lists no hosts has one host and one zone,
 * both with the region's name.
 */

import { type HostName, type MemberName, type RegionName, soleHostOf } from "./id.ts";
import { type DataStore, type Host, type HostLocation, membersAndWalCopy, type Region } from "./topology.ts";

/** The part of a topology that names its hosts. */
export interface Regions {
  readonly regions: readonly Pick<Region, "name" | "agent" | "hosts" | "votes">[];
}

/** The state machine calls `hostsOf` several times per event, and a topology is immutable. */
const cache = new WeakMap<Regions["regions"], readonly Host[]>();

/** All hosts with an agent, in the order of the file. */
export function hostsOf({ regions }: Regions): readonly Host[] {
  const cached = cache.get(regions);
  if (cached) return cached;
  const all = regions.flatMap(({ name: region, agent, hosts }) => {
    if (hosts) return hosts.map((host) => ({ ...host, region }));
    return agent ? [{ name: soleHostOf(region), region, zone: region, agent }] : [];
  });
  cache.set(regions, all);
  return all;
}

export function hostsIn(topology: Regions, region: RegionName): readonly Host[] {
  return hostsOf(topology).filter((host) => host.region === region);
}

export function hostNamed(topology: Regions, name: HostName): Host | undefined {
  return hostsOf(topology).find((host) => host.name === name);
}

export function regionOfHost(topology: Regions, name: HostName): RegionName {
  return hostNamed(topology, name)?.region ?? (name as string);
}

export function listsHosts({ regions }: Regions): boolean {
  return regions.some(({ hosts }) => hosts !== undefined);
}

export function hostOf({ region, hostName }: HostLocation): HostName {
  return hostName ?? soleHostOf(region);
}

/** The host of a member or WAL copy, or undefined if the topology lacks it. */
export function hostOfMember(
  dataStore: Pick<DataStore, "members" | "walCopy">,
  name: MemberName,
): HostName | undefined {
  const member = membersAndWalCopy(dataStore).find((one) => one.name === name);
  return member && hostOf(member);
}

/** The largest failure domain that separates two things on different hosts. */
export function separationOf(
  topology: Regions,
  a: HostLocation,
  b: HostLocation,
): "host" | "zone" | "region" {
  if (a.region !== b.region) return "region";
  return hostNamed(topology, hostOf(a))?.zone === hostNamed(topology, hostOf(b))?.zone ? "host" : "zone";
}

/** Extracts only the location fields. */
export function hostLocationOf({ region, hostName }: HostLocation): HostLocation {
  return hostName === undefined || hostName === soleHostOf(region) ? { region } : { region, hostName };
}

/** The host of `location`, its zone and its region, each with the hosts that fail with it. */
export function failureScopes(topology: Regions, location: HostLocation) {
  const host = hostOf(location);
  const { zone = location.region } = hostNamed(topology, host) ?? {};
  const regionHosts = hostsIn(topology, location.region);
  return [
    { scope: "host", name: host, hosts: [host] },
    {
      scope: "zone",
      name: zone,
      hosts: regionHosts.filter((one) => one.zone === zone).map(({ name }) => name),
    },
    { scope: "region", name: location.region, hosts: regionHosts.map(({ name }) => name) },
  ] as const;
}
