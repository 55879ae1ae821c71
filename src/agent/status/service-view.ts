/**
 * A service as `holdfast status` shows it: the regions that get its requests, and those where it does not
 * respond.
 */

import type { AgentState } from "../../core/machine/state.ts";
import {
  type DataStoreView,
  lacksPrimary,
  type RegionView,
  type ServiceView,
  type StatusView,
} from "../../core/model/status.ts";
import { callGraphOf } from "../../core/model/traffic/call-graph.ts";
import { hasPublicPart } from "../../core/model/traffic/routes.ts";
import { majorityOf } from "../../core/model/voters.ts";
import { isPrimaryOnly, isRunAsSingleton } from "../../core/traffic/primary-only.ts";
import { placementViews } from "./placement-view.ts";

const lowestTier = 9;
const dayMs = 86_400_000;

/** `regions`: as in the status, with what each region sees. */
export function viewServices(
  state: AgentState,
  regions: readonly RegionView[],
  stores: readonly DataStoreView[],
): readonly ServiceView[] {
  const { topology, routing, levels } = state;
  const watchers = regions.filter(({ agentAlive }) => agentAlive);
  const withoutPrimary = stores.filter(lacksPrimary);
  const placementOf = placementViews(state);
  return topology.services.map((service) => {
    const placement = placementOf(service);
    const unled = service.dataStores.filter((name) => withoutPrimary.some((store) => store.name === name));
    const route = routing.signed?.table.services[service.name];
    const level = route?.level ?? 0;
    const steps = service.levels?.steps ?? [];
    const order = levels[service.name]?.record.order;
    const serving = service.endpoints.filter(
      ({ region }) => !isPrimaryOnly(service) || route?.targets[0]?.region === region,
    );
    const down = (isRunAsSingleton(topology, service) ? serving : service.endpoints).flatMap(({ region }) => {
      const seenBy = watchers
        .filter(({ sees }) => sees[`${service.name}/${region}`] === "down")
        .map(({ name }) => name);
      // If the service responds to its own region and most others, the minority cannot reach that region
      // (`unreachedOf`).
      const others = watchers.filter(({ name }) => name !== region);
      const isReached = others.length < watchers.length && !seenBy.includes(region);
      return seenBy.length < (isReached ? majorityOf(others) : 1) ? [] : [{ region, seenBy }];
    });
    return {
      name: service.name,
      mode: route?.mode ?? "off",
      level,
      levelName: steps[level - 1]?.name ?? "",
      levels: steps.length,
      order: order?.ended === null ? order : null,
      targets: (route?.targets ?? [])
        .filter(({ isTrial }) => !isTrial)
        .map((target) => target.region)
        .filter((region) => routing.signed?.table.regions[region] !== "drained"),
      isDown:
        serving.length > 0 &&
        serving.every((endpoint) =>
          down.some(({ region, seenBy }) => region === endpoint.region && seenBy.length === watchers.length),
        ),
      down,
      ...(service.tier === lowestTier && dayMs <= service.objectives.rtoMs && { canWait: true }),
      ...(isPrimaryOnly(service) && { isPrimaryOnly: true }),
      ...(unled.length > 0 && { unled }),
      ...(placement && { placement }),
      ...(callGraphOf(topology).has(service.name) && { calls: service.calls ?? [] }),
      dataStores: service.dataStores,
      ...(!hasPublicPart(service) && { isInternal: true }),
    };
  });
}

/** Adds what this agent's own health checks got. `problems`: `service/region` -> reason. */
export function withProblems(view: StatusView, problems: ReadonlyMap<string, string>): StatusView {
  if (problems.size === 0) return view;
  const services = view.services.map((service) => ({
    ...service,
    down: (service.down ?? []).map((place) => {
      const problem = problems.get(`${service.name}/${place.region}`);
      return problem === undefined ? place : { ...place, problem };
    }),
  }));
  return { ...view, services };
}
