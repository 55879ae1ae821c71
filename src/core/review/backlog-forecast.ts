/**
 * Forecasts what a write pause does to a busy site. At a rate r, a pause g leaves r × g requests waiting, and with a capacity c
 * they take g × r / (c − r) to clear. All of them may enter at one edge, so the smallest edge sets the limit.
 */

import type { RegionName, StoreName } from "../model/id.ts";
import { describeSpan } from "../model/primitives/describe.ts";
import { sum } from "../model/primitives/sum.ts";
import type { Backlog } from "../model/review/readiness.ts";
import type { SpanMs, WallMs } from "../model/time.ts";
import type { Service, Topology } from "../model/topology.ts";
import { callGraphOf } from "../model/traffic/call-graph.ts";
import type { DemandRecord } from "../model/traffic/demand.ts";
import { isAdaptive } from "../model/traffic/rules.ts";
import { isCapacityMeasured, peakDemand, peakServed } from "./demand.ts";

interface BacklogFacts {
  readonly topology: Topology;
  readonly demand: readonly DemandRecord[];
  readonly now: WallMs;
}

interface Shortfall {
  readonly text: string;
  readonly advice: string;
}

export interface BacklogForecast {
  readonly backlog: Backlog;
  readonly text: string;
  /** Why some requests would be refused, or null. */
  readonly shortfall: Shortfall | null;
}

/** `stores` pause for `pauseMs` after the loss of `lost`. Returns null if no request would wait, or no edge has reported its capacity. */
export function backlogAfterLoss(
  facts: BacklogFacts,
  lost: readonly RegionName[],
  stores: readonly StoreName[],
  pauseMs: SpanMs,
): BacklogForecast | null {
  const { topology, demand, now } = facts;
  const peakRps = peakDemand(demand, now);
  const shareOf = sharesOf(topology.services, peakRps);
  const waitingOf = (services: readonly Service[]) =>
    Math.round((Math.min(1, sum(services.map(shareOf))) * peakRps * pauseMs) / 1000);
  // HOLD-4. Edges also hold the requests of a service whose required callee has no primary.
  const { storesNeededBy } = callGraphOf(topology);
  const paused = topology.services.filter(
    ({ name, rules }) => 0 < rules.holdMaxMs && storesNeededBy(name).some((store) => stores.includes(store)),
  );
  const requests = waitingOf(paused);
  const capacities = demand.flatMap(({ holdCapacity }) => holdCapacity ?? []);
  if (requests === 0 || capacities.length === 0) return null;
  const shortfall = shortfallOf(paused, stores, waitingOf, Math.min(...capacities), pauseMs);
  const spareRps = capacityWithout(facts, lost, paused) - peakRps;
  const lastsMs = 0 < spareRps ? Math.ceil(requests / spareRps) * 1000 : null;
  const course =
    lastsMs === null ? "no spare capacity is known to clear them" : `cleared in ${describeSpan(lastsMs)}`;
  return {
    backlog: { requests, isHeld: shortfall === null, lastsMs },
    text: `${requests} requests wait at the peak (${shortfall ? "not all" : "all"} held; ${course})`,
    shortfall,
  };
}

function shortfallOf(
  paused: readonly Service[],
  stores: readonly StoreName[],
  waitingOf: (services: readonly Service[]) => number,
  edgeCapacity: number,
  pauseMs: SpanMs,
): Shortfall | null {
  for (const service of paused) {
    const { name, rules, dataStores } = service;
    // A request that waits only for a callee is sent when its hold expires.
    if (rules.holdMaxMs < pauseMs && dataStores.some((store) => stores.includes(store)))
      return {
        text: `writes pause for longer than edges hold a request of ${name} (${describeSpan(rules.holdMaxMs)})`,
        advice: `raise rules.holdMax of ${name} to at least ${Math.ceil(pauseMs / 1000) + 2}s`,
      };
    if (!isAdaptive(rules, "holdMaxCount") && rules.holdMaxCount < waitingOf([service]))
      return {
        text: `${waitingOf([service])} requests of ${name} wait at the peak, and an edge holds ${rules.holdMaxCount}`,
        advice: `raise or remove rules.holdMaxCount of ${name}`,
      };
  }
  const sharing = waitingOf(paused.filter(({ rules }) => isAdaptive(rules, "holdMaxCount")));
  if (sharing <= edgeCapacity) return null;
  return {
    text: `${sharing} requests wait at the peak, and the smallest edge holds ${edgeCapacity}`,
    advice: "give the edges more memory, file descriptors and connections (docs/reference/edge.md#holds)",
  };
}

/**
 * The peak is measured for all services together, and divided by their declared demand. Services without one share the rest. Since
 * a declaration may be generous, each of them counts with at least an equal share.
 */
function sharesOf(services: readonly Service[], peakRps: number): (service: Service) => number {
  const declaredRps = sum(services.map(({ demandRps }) => demandRps));
  const undeclared = services.filter(({ demandRps }) => demandRps === 0).length;
  const totalRps = undeclared === 0 ? declaredRps : Math.max(1, declaredRps, peakRps);
  return ({ demandRps }) =>
    0 < demandRps
      ? demandRps / totalRps
      : Math.max((1 - declaredRps / totalRps) / undeclared, 1 / services.length);
}

/** A region's capacity is what an overload has shown. Without one, it is what the region declares, or the most that it has served. */
function capacityWithout(
  { topology, demand }: BacklogFacts,
  lost: readonly RegionName[],
  services: readonly Service[],
): number {
  const serving = new Set(services.flatMap(({ endpoints }) => endpoints.map(({ region }) => region)));
  const others = topology.regions.filter(({ name }) => serving.has(name) && !lost.includes(name));
  return sum(
    others.map(({ name, capacityRps }) =>
      Math.max(isCapacityMeasured(demand, name) ? 0 : capacityRps, peakServed(demand, name)),
    ),
  );
}
