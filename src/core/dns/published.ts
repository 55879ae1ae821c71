/** What Holdfast publishes for a service, against which the responses of resolvers are compared. */
import type { RoutingTable } from "../model/routing.ts";
import type { SpanMs } from "../model/time.ts";
import type { DnsZone, Service } from "../model/topology.ts";
import { isSameIp, parseIp } from "../model/traffic/network.ts";
import { orderTargets } from "../traffic/choose.ts";
import { compileSovereignty } from "../traffic/sovereignty.ts";
import { providerApi } from "./provider-records.ts";
import { plainView, regionsFor, type View } from "./service-zone.ts";

/** Returns the service's first name in the zone, or null. All its names have the same records. */
export function nameOfService({ names, domain }: DnsZone, service: string): string | null {
  const labels = Object.keys(names).filter((label) => names[label]?.service === service);
  const label = labels.find((one) => !one.includes("*")) ?? labels[0]?.replace("*", "holdfast-check");
  if (label === undefined) return null;
  return label === "@" ? domain : `${label}.${domain}`;
}

/** Replaces each address that DNS64 (RFC 6147, with a /96 prefix) has derived from one of the zone's IPv4 addresses with that address. */
export function withoutDns64({ regions }: DnsZone, addresses: readonly string[]): readonly string[] {
  const own = Object.values(regions).flat();
  const lastBits = (address: string) => parseIp(address)?.slice(6).join();
  const original = (address: string) =>
    own.find((one) => isSameIp(one, address)) ??
    own.find((one) => !one.includes(":") && lastBits(one) === lastBits(address)) ??
    address;
  return [...new Set(addresses.map(original))];
}

/** The longest TTL that the zone's servers give to the service's records. */
export function publishedTtlMs({ providers = [] }: DnsZone, { rules }: Service): SpanMs {
  const floors = providers.map(({ kind, zoneId }) => providerApi(kind, zoneId).leastTtlSeconds);
  return 1000 * Math.max(Math.ceil(rules.ttlMs / 1000), ...floors);
}

/**
 * The addresses that are not withdrawn: those that some client is given, and those of healthy standby regions,
 * which an edge returns while it cannot reach the active ones.
 */
export function validAddresses(zone: DnsZone, service: Service, table: RoutingTable): readonly string[] {
  const { targets = [], allow = service.allow, traffic } = table.services[service.name] ?? {};
  const rules = traffic?.sovereignty;
  const host = nameOfService(zone, service.name) ?? "";
  const restricted = (rules?.limits ?? []).flatMap(({ when }): readonly View[] => {
    if (!rules || when.kind !== "network") return [];
    const request = { host, path: "/", headers: [], client: when.cidr.split("/")[0] ?? "" };
    return [{ ...plainView, allowed: () => compileSovereignty(rules)(request) }];
  });
  const entry = { service: service.name, allow, runsIn: [] };
  const regions = [
    ...[plainView, ...restricted].flatMap((view) => regionsFor(zone, entry, table, view)),
    ...orderTargets({ table, targets, allow, ownRegion: "", isEjected: () => false }).map(
      (one) => one.region,
    ),
  ];
  return [...new Set(regions.flatMap((region) => zone.regions[region] ?? []))];
}
