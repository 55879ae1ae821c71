/** Finds domains that one region alone serves, or keeps up to date. */
import type { Diagnostic } from "../../model/diagnostic.ts";
import type { RegionName } from "../../model/id.ts";
import type { DnsZone, Topology } from "../../model/topology.ts";
import { finding } from "./finding.ts";

export function dnsFindings({ dnsZones = [], edges }: Topology): readonly Diagnostic[] {
  const regionsOf = (names: readonly string[]) => [
    ...new Set(edges.filter(({ name }) => names.includes(name)).map(({ region }) => region)),
  ];
  return dnsZones.flatMap((zone) => {
    const { servers, secondaries = [], updates = [], providers = [] } = zone;
    const answering = regionsOf(servers.map(({ edge }) => edge));
    const hasCopy = secondaries.some(({ name }) => name !== undefined);
    const writers = [...updates, ...providers].map((each) => regionsOf(each.edges));
    const [writing] = writers.filter(({ length }) => length === 1);
    return [
      ...(answering.length === 1 && !hasCopy ? [unanswered(zone, answering[0] as RegionName)] : []),
      ...(writing ? [unwritten(zone, writing[0] as RegionName)] : []),
    ];
  });
}

function unanswered({ name, domain, servers }: DnsZone, lost: RegionName): Diagnostic {
  return finding(
    "names-one-region",
    `DnsZone/${name}`,
    "warning",
    `without ${lost} no DNS server answers for ${domain}, so clients cannot find the other regions`,
    "add an edge of another region to servers, or a named server to secondaries",
    { servers: servers.length },
  );
}

function unwritten({ name, domain }: DnsZone, lost: RegionName): Diagnostic {
  return finding(
    "names-one-region",
    `DnsZone/${name}`,
    "warning",
    `without ${lost} no edge updates the DNS records of ${domain}, so they keep pointing to the lost region`,
    "list an edge of another region in the field edges",
    { regions: 1 },
  );
}
