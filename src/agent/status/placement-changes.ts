/** How a new topology changes where requests are served, with the primaries and distances of the running system. */
import { hostsOf, regionOfHost } from "../../core/model/hosts.ts";
import type { RegionName } from "../../core/model/id.ts";
import type { StatusView } from "../../core/model/status.ts";
import type { Topology } from "../../core/model/topology.ts";
import { compileTable } from "../../core/traffic/compile.ts";
import { localReasons, placeService } from "../../core/traffic/distance/placement.ts";
import { type RoundTripOf, toleranceMs } from "../../core/traffic/distance/round-trips.ts";
import { sharedCapacitiesOf } from "../../core/traffic/share.ts";

type Running = Pick<StatusView, "links" | "dataStores">;

/** One sentence for each service whose placement changes. */
export function placementChanges(before: Topology, after: Topology, running: Running): readonly string[] {
  const roundTripOf = roundTripsOf(before, running);
  const old = placementsOf(before, running, roundTripOf);
  return [...placementsOf(after, running, roundTripOf)].flatMap(([name, { where, details }]) => {
    const previous = old.get(name)?.where ?? where;
    return previous === where ? [] : `${name}: ${where}${details}. Until now, ${previous}`;
  });
}

function roundTripsOf(topology: Topology, { links = [] }: Running): RoundTripOf {
  // On one machine, round trips measure only its load.
  if (new Set(hostsOf(topology).map(({ agent }) => agent.host)).size < 2) return () => 0;
  const known = new Map<string, number>();
  for (const { from, to, roundTripMs } of links) {
    const [a, b] = [regionOfHost(topology, from), regionOfHost(topology, to)];
    const ms = Math.round(roundTripMs ?? 0);
    if (a !== b && toleranceMs < ms) known.set(`${a} ${b}`, ms).set(`${b} ${a}`, ms);
  }
  return (from, to) => known.get(`${from} ${to}`) ?? 0;
}

function placementsOf(topology: Topology, { dataStores }: Running, roundTripOf: RoundTripOf) {
  const stores = Object.fromEntries(
    dataStores.map(({ name, holder }) => [name, { epoch: 1, writer: holder, changing: false }]),
  );
  const facts = { stores, regions: {}, health: {}, modes: {}, roundTripOf };
  const table = compileTable({
    topology,
    facts,
    previous: null,
    issuedAt: 0,
    issuedBy: "",
    digest: () => "",
  });
  const placementFacts = { ...table, topology, roundTripOf, places: sharedCapacitiesOf(topology) };
  const latency = (unit: string, from: readonly { region: RegionName }[], to: readonly RegionName[]) => {
    const ms = Math.max(0, ...from.flatMap(({ region }) => to.map((other) => roundTripOf(region, other))));
    return ms === 0 ? "" : `, with up to ${ms} ms of latency for each ${unit}`;
  };
  return new Map(
    topology.services.map((service) => {
      const targets = table.services[service.name]?.targets ?? [];
      const placement = placeService(service, targets, placementFacts);
      const primaries = service.dataStores.flatMap((name) => table.stores[name]?.writer?.region ?? []);
      if (placement.kind === "follow") {
        const { regions, writesOnly } = placement.prefer;
        const where = `${writesOnly ? "only writes" : "requests"} follow the primary to ${regions.join(", ")}`;
        const details = writesOnly
          ? latency("write, and each query of a read to the primary", targets, primaries)
          : latency("request", [...targets, ...topology.edges], regions);
        return [service.name, { where, details }];
      }
      const active = targets.filter(({ region, weight }) => 0 < weight && table.regions[region] === "active");
      const names = [...new Set(active.map(({ region }) => region))].sort().join(", ") || "standby regions";
      const how = service.traffic?.balance?.regions === "shared" ? "shared among" : "served locally in";
      const why = placement.kind === "local" ? ` (${localReasons[placement.reason]})` : "";
      const details = why + latency("query", active, primaries);
      return [service.name, { where: `requests are ${how} ${names}`, details }];
    }),
  );
}
