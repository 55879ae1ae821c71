/** The round trips that requests and commits would pay after the loss of some regions. */
import { hostsOf, regionOfHost } from "../model/hosts.ts";
import type { RegionName } from "../model/id.ts";
import type { StatusView } from "../model/status.ts";
import { membersAndWalCopy, type Topology } from "../model/topology.ts";

/** The same threshold as for service placement. */
const farFromMs = 8;

/** One phrase for each data store whose services span a distance. */
export function latencyAfterLoss(
  topology: Topology,
  view: StatusView,
  lost: readonly RegionName[],
): readonly string[] {
  // On one machine, round trips measure only its load.
  if (new Set(hostsOf(topology).map(({ agent }) => agent.host)).size < 2) return [];
  const roundTripMs = (a: RegionName, b: RegionName) => {
    const link = view.links?.find(
      ({ from, to }) => regionOfHost(topology, from) === a && regionOfHost(topology, to) === b,
    );
    return Math.round(link?.roundTripMs ?? 0);
  };
  return topology.dataStores.flatMap((store) => {
    const users = topology.services.filter(({ dataStores }) => dataStores.includes(store.name));
    const placements = users.flatMap(
      ({ name }) => view.services.find((one) => one.name === name)?.placement ?? [],
    );
    const { primary, takeover } = view.dataStores.find(({ name }) => name === store.name) ?? {};
    const next = primary && lost.includes(primary.region) ? takeover?.region : primary?.region;
    if (!next || lost.includes(next) || store.shared) return [];
    const distancesOf = (places: readonly { readonly region: RegionName }[]) =>
      places
        .filter(({ region }) => region !== next && !lost.includes(region))
        .map(({ region }) => roundTripMs(region, next))
        .sort((a, b) => a - b);
    const waitsForRegions = store.replication === "synchronous" && !store.survive;
    const commitMs = waitsForRegions
      ? (distancesOf(membersAndWalCopy(store))[store.acknowledgements - 1] ?? 0)
      : 0;
    const farthestMs = users.length === 0 ? 0 : (distancesOf(topology.edges).at(-1) ?? 0);
    const unit = placements.some(({ regions }) => regions.length === 0) ? "query" : "request";
    const costs = [];
    if (farFromMs <= commitMs) costs.push(`${commitMs} ms per commit`);
    if (farFromMs <= farthestMs) costs.push(`up to ${farthestMs} ms per ${unit} from other regions`);
    return costs.length === 0 ? [] : `${store.name} in ${next} adds ${costs.join(" and ")}`;
  });
}
