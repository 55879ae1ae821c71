/**
 * Computes what remains after the loss of a region, or of a whole failure domain: regions, capacity, votes,
 * replicas.
 */

import type { Diagnostic } from "../../model/diagnostic.ts";
import { sharedDomains } from "../../model/failure-domain.ts";
import type { RegionName } from "../../model/id.ts";
import type { DataStore, Service, Topology } from "../../model/topology.ts";
import { type CapacityShortage, shortage } from "../../model/traffic/capacity.ts";
import { majorityOf, votingRegions } from "../../model/voters.ts";
import { finding } from "./finding.ts";

export function lossFindings(topology: Topology): readonly Diagnostic[] {
  const losses = topology.regions.map(({ name }) => name);
  return [
    ...losses.flatMap((lost) => [
      ...topology.services.flatMap((service) => unserved(service, lost)),
      ...topology.services.flatMap((service) => limited(service, lost)),
      ...topology.dataStores.flatMap((store) => unled(store, lost)),
    ]),
    ...capacityFindings(topology),
    ...domains(topology),
  ];
}

/** Only regions with an endpoint count: the permission to run elsewhere does not help after a loss. */
function unserved(service: Service, lost: RegionName): readonly Diagnostic[] {
  const places = service.endpoints.map(({ region }) => region);
  const left = places.filter((region) => region !== lost);
  if (left.length > 0 || places.length === 0) return [];
  const others = service.allow.filter((region) => region !== lost);
  return [
    finding(
      "sovereignty-unreachable",
      `Service/${service.name}`,
      "error",
      `it runs only in ${lost}, so the loss of this region stops it`,
      others.length > 0
        ? `add an endpoint in ${others.join(" or ")}`
        : "its sovereignty rules allow only this region: allow another one, or add a region in the same jurisdiction",
      { endpoints: places.length, allowedElsewhere: others.length },
    ),
  ];
}

/** Finds requests that lose all their allowed regions in one loss, although their service survives it. */
function limited({ name, endpoints, traffic }: Service, lost: RegionName): readonly Diagnostic[] {
  const places = endpoints.map(({ region }) => region);
  if (places.every((region) => region === lost)) return [];
  const stranded = (traffic?.sovereignty?.limits ?? []).filter(({ regions }) => {
    const able = places.filter((region) => regions.includes(region));
    return able.length > 0 && able.every((region) => region === lost);
  });
  if (stranded.length === 0) return [];
  return [
    finding(
      "limit-unreachable",
      `Service/${name}`,
      "warning",
      `without ${lost} no region may serve the requests that match ${stranded.length} of its sovereignty limits`,
      "add an endpoint in another region that these limits allow, or accept that these requests get 503",
      { limits: stranded.length },
    ),
  ];
}

function unled(store: DataStore, lost: RegionName): readonly Diagnostic[] {
  const left = store.members.filter(({ promotable, region }) => promotable && region !== lost);
  // A single member has its own finding.
  if (left.length > 0 || store.members.length === 1) return [];
  const within = store.jurisdictions.length > 0 ? ` in ${store.jurisdictions.join(", ")}` : "";
  return [
    finding(
      "data-unreachable",
      `DataStore/${store.name}`,
      "error",
      `without ${lost} no remaining member may become primary`,
      `add a promotable member in another region${within}`,
      { members: store.members.length },
    ),
  ];
}

function capacityFindings(topology: Topology): readonly Diagnostic[] {
  const declared = topology.services.filter(({ demandRps }) => demandRps > 0);
  const carriers = topology.regions.filter(({ name }) =>
    declared.some(({ endpoints }) => endpoints.some(({ region }) => region === name)),
  );
  const undeclared = carriers.filter(({ capacityRps }) => capacityRps === 0);
  const found: Diagnostic[] = undeclared.map(({ name }) =>
    finding(
      "capacity-undeclared",
      `Region/${name}`,
      "info",
      "services declare demand, but this region declares no capacity, so it counts as sufficient",
      "set capacity.requestsPerSecond from a load test",
      { capacityRps: 0 },
    ),
  );
  const whole = shortfall(topology, null);
  if (whole) return [...found, short(whole, null)];
  return [
    ...found,
    ...carriers.flatMap(({ name }) => {
      const missing = shortfall(topology, name);
      if (!missing) return [];
      return [
        shortfall(topology, name, automaticSaving) ? short(missing, name) : degraded(topology, missing, name),
      ];
    }),
  ];
}

/** Share of the load that edges can save on their own, as estimated in the levels. */
function automaticSaving({ levels }: Service): number {
  return levels?.steps[levels.automatic - 1]?.saves ?? 0;
}

function shortfall(
  topology: Topology,
  lost: RegionName | null,
  savingOf: (service: Service) => number = () => 0,
): CapacityShortage | null {
  const capacity = new Map(
    topology.regions.filter(({ name }) => name !== lost).map(({ name, capacityRps }) => [name, capacityRps]),
  );
  const demands = topology.services
    .map((service) => ({
      service: service.name,
      rps: service.demandRps * (1 - savingOf(service)),
      regions: service.endpoints.map(({ region }) => region).filter((region) => region !== lost),
    }))
    // If no region is left, `sovereignty-unreachable` reports it.
    .filter(({ regions }) => regions.length > 0);
  return shortage(demands, capacity);
}

function short(missing: CapacityShortage, lost: RegionName | null): Diagnostic {
  const { services, regions, demandRps, capacityRps } = missing;
  const when = lost === null ? "with all regions running" : `without ${lost}`;
  const lackRps = demandRps - capacityRps;
  return finding(
    "capacity-short",
    lost === null ? `Service/${services[0]}` : `Region/${lost}`,
    "error",
    `${when}, ${services.join(" and ")} ${services.length === 1 ? "needs" : "need"} ${demandRps} requests/s but ${regions.join(" and ")} can serve only ${capacityRps}: ${lackRps} are missing`,
    `add capacity for ${lackRps} requests/s in those regions, or add a region; otherwise edges reject requests of the lowest tier`,
    { demandRps, capacityRps, lackRps },
  );
}

function degraded({ services }: Topology, missing: CapacityShortage, lost: RegionName): Diagnostic {
  const { demandRps, capacityRps } = missing;
  const levels = services
    .filter((service) => missing.services.includes(service.name) && automaticSaving(service) > 0)
    .map(({ name, levels }) => `${name} at level ${levels?.automatic}`);
  return finding(
    "capacity-degraded",
    `Region/${lost}`,
    "warning",
    `without ${lost}, ${missing.services.join(" and ")} ${missing.services.length === 1 ? "needs" : "need"} ${demandRps} requests/s but ${missing.regions.join(" and ")} can serve only ${capacityRps}: edges would switch to ${levels.join(" and ")}, which fits`,
    "run a drill to prove how much load the levels save",
    { demandRps, capacityRps, lackRps: demandRps - capacityRps },
  );
}

function domains(topology: Topology): readonly Diagnostic[] {
  const voters = votingRegions(topology).map(({ name }) => name);
  const votes = voters.length;
  const quorum = majorityOf(voters);
  return sharedDomains(topology).flatMap(({ kind, name: domain, regions }): readonly Diagnostic[] => {
    const left = voters.filter((region) => !regions.includes(region)).length;
    const subject = `Region/${regions[1]}`;
    const together = `${regions.join(" and ")} share ${kind}: ${domain}`;
    const numbers = { regions: regions.length, votesLeft: left, quorum };
    const advice = `move one of them to another ${kind}`;
    const orphans = topology.dataStores.filter(
      ({ members }) =>
        new Set(members.map(({ region }) => region)).size > 1 &&
        members.every(({ region, promotable }) => !promotable || regions.includes(region)),
    );
    const found: Diagnostic[] = orphans.map(({ name }) =>
      finding(
        "shared-domain-data",
        `DataStore/${name}`,
        "error",
        `${together}, and every member that may become primary is there: one failure stops them all`,
        advice,
        numbers,
      ),
    );
    if (left < quorum) {
      const sentence = `${together}: when it fails, ${left} of ${votes} votes remain, but ${quorum} are needed, so no failover is possible`;
      found.push(finding("shared-domain-majority", subject, "error", sentence, advice, numbers));
    } else if (found.length === 0) {
      const sentence = `${together} and may fail together; a majority and a copy of all data remain`;
      found.push(finding("shared-domain", subject, "warning", sentence, advice, numbers));
    }
    return found;
  });
}
