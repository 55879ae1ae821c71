/** Lists in the routing table how edges reach the other regions, and derives which connections may pass through a third one. */
import { hostNamed, hostOf, hostsIn } from "../../model/hosts.ts";
import type { RegionName } from "../../model/id.ts";
import type { RoutingTable, Site, Target } from "../../model/routing.ts";
import type { Address, Edge, Topology } from "../../model/topology.ts";

const loopback = /^(?:localhost|127(?:\.\d+){3}|::1)$/;
const anyAddress = /^(?:0\.0\.0\.0|::)$/;

/** Returns undefined if no network lies between the regions, as in a demo on the loopback interface. */
export function sitesOf(topology: Topology): RoutingTable["sites"] {
  const isRemote = ({ host }: Address) => !loopback.test(host) && !anyAddress.test(host);
  const adminOf = (edge: Edge): Address => {
    const agent = hostNamed(topology, hostOf(edge))?.agent;
    return agent && anyAddress.test(edge.admin.host) ? { ...edge.admin, host: agent.host } : edge.admin;
  };
  const voting = topology.regions.filter(({ agent }) => agent !== undefined && isRemote(agent));
  if (voting.length < 2 || topology.edges.length < 2) return undefined;
  return voting.map(
    ({ name, jurisdiction }): Site => ({
      region: name,
      agents: hostsIn(topology, name).map(({ agent }) => agent),
      edges: topology.edges
        .filter(({ region }) => region === name)
        .map(adminOf)
        .filter(isRemote),
      stores: topology.dataStores
        .filter(({ jurisdictions }) => jurisdictions.length === 0 || jurisdictions.includes(jurisdiction))
        .map((store) => store.name),
    }),
  );
}

export interface Destination {
  readonly region: RegionName;
  /** The regions through which connections to it may pass. */
  readonly via: readonly RegionName[];
}

export function authorityOfAddress({ host, port }: Address): string {
  return host.includes(":") ? `[${host}]:${port}` : `${host}:${port}`;
}

/**
 * The primaries' gates, the instances, and the edges in front of private instances, by `host:port`. Requests share connections, so a third region must satisfy every
 * sovereignty limit under which any request can reach the destination (SAFE-14).
 */
export function destinationsOf(
  { sites = [], stores, services, regions }: RoutingTable,
  authorityOf: (url: string) => string,
  discoveredUrlsOf: (target: Target) => readonly string[] = ({ url }) => [url],
): ReadonlyMap<string, Destination> {
  const usable = sites.filter(
    ({ region }) => regions[region] !== "forbidden" && regions[region] !== "fenced",
  );
  const destinations = new Map<string, Destination>();
  const add = (authority: string, region: RegionName, permits: (site: Site) => boolean) => {
    const known = destinations.get(authority);
    const via = usable
      .filter((site) => site.region !== region && permits(site))
      .map((site) => site.region)
      // An address that two regions use means a different server in each.
      .filter((name) => known === undefined || (known.region === region && known.via.includes(name)));
    destinations.set(authority, { region, via });
  };
  for (const [name, { writer }] of Object.entries(stores))
    if (writer) add(authorityOfAddress(writer.gate), writer.region, (site) => site.stores.includes(name));
  for (const { targets, allow, traffic } of Object.values(services))
    for (const target of targets) {
      const { region, url, instances = [{ url }], relays } = target;
      const limits = (traffic?.sovereignty?.limits ?? []).filter((limit) => limit.regions.includes(region));
      const permits = (site: Site) =>
        allow.includes(site.region) && limits.every((limit) => limit.regions.includes(site.region));
      const urls = isDiscovered(target)
        ? discoveredUrlsOf(target)
        : instances.map((instance) => instance.url);
      for (const each of relays?.map(authorityOfAddress) ?? urls.map(authorityOf)) add(each, region, permits);
    }
  return destinations;
}

/** Whether edges of other regions find the instances in DNS. */
export function isDiscovered({ instances = [], relays }: Target): boolean {
  return relays === undefined && instances.some(({ discover }) => discover !== undefined);
}

/**
 * The destination whose path all instances of a target share, or undefined if each instance is a destination
 * itself.
 */
export function pathUrlOf(target: Target): string | undefined {
  const [relay] = target.relays ?? [];
  if (relay) return `http://${authorityOfAddress(relay)}`;
  return isDiscovered(target) ? target.url : undefined;
}
