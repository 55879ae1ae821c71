/** Explains where the requests of a service are served, relative to its primary. */
import type { AgentState } from "../../core/machine/state.ts";
import type { PlacementView, ServiceView } from "../../core/model/status.ts";
import type { Service } from "../../core/model/topology.ts";
import { localReasons, placeService } from "../../core/traffic/distance/placement.ts";
import { roundTripsIn } from "../../core/traffic/distance/round-trips.ts";
import { sharedCapacitiesOf } from "../../core/traffic/share.ts";

/** The returned function gives undefined where distance does not matter. */
export function placementViews(state: AgentState): (service: Service) => PlacementView | undefined {
  const { topology, routing, agents } = state;
  if (!routing.signed) return () => undefined;
  const { regions, stores, services } = routing.signed.table;
  const roundTripOf = roundTripsIn(topology, agents);
  const facts = { topology, regions, stores, roundTripOf, places: sharedCapacitiesOf(topology) };
  return (service) => {
    const route = services[service.name];
    const placement = route && placeService(service, route.targets, facts);
    if (!placement || placement.kind === "anywhere") return undefined;
    const { primary, reason } = placement;
    const distances = route.targets.flatMap(({ region }) => {
      const ms = roundTripOf(region, primary);
      return ms === 0 ? [] : `${ms} ms from ${region}`;
    });
    const cost = [...new Set(distances)].join(", ");
    if (placement.kind === "local") {
      const text = `not served beside the primary in ${primary} (${localReasons[placement.reason]})`;
      return { regions: [], reason, text: cost ? `${text}: each query takes ${cost}` : text };
    }
    // The table may not reflect the placement yet.
    if (!route.prefer) return undefined;
    const subject = route.prefer.writesOnly ? "writes" : "requests";
    const where = route.prefer.regions.includes(primary) ? "beside" : "nearest to";
    const why = reason === "faster" ? `each query would take ${cost}` : localReasons.configured;
    const text = `${subject} go ${route.isPrimaryOnly ? "only " : ""}to ${route.prefer.regions.join(", ")}, ${where} the primary (${why})`;
    return { regions: route.prefer.regions, reason, text };
  };
}

/** Adds the regions whose edges serve users locally because of a queue. */
export function withLocalRegions(
  services: readonly ServiceView[],
  fasterLocally: readonly { readonly service: string; readonly region: string }[],
): readonly ServiceView[] {
  return services.map((view) => {
    const regions = fasterLocally.flatMap(({ service, region }) => (service === view.name ? region : []));
    if (!view.placement?.regions.length || regions.length === 0) return view;
    const text = `${view.placement.text}, but some stay in ${[...new Set(regions)].join(", ")}, where they avoid a queue`;
    return { ...view, placement: { ...view.placement, text } };
  });
}
