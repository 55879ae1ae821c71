/**
 * Compiles the next routing table from the topology and the current facts.
 *
 * - TABLE-1: A changed table gets the next generation, and names the digest of the previous one. Without a change the result is the same
 *   object.
 * - TABLE-5. If all targets of a service are down, the table keeps all of them, so that edges still try.
 * - SAFE-5: The epoch of a data store never goes down. If the facts are older than the previous table, the route stays as it was.
 */

import type { ExternalStore, ExternalWriter } from "../model/database/external.ts";
import { movedState, type StateHold, stateSyncTimeoutMs } from "../model/database/following-state.ts";
import type { Generation, HostName, RegionName, ServiceName, StoreName } from "../model/id.ts";
import {
  intactSinceOf,
  type RegionState,
  type RoutingTable,
  type ServiceMode,
  type ServiceRoute,
  type StoreHistory,
  type StoreRoute,
  type Target,
} from "../model/routing.ts";
import type { WallMs } from "../model/time.ts";
import type { DataStore, Service, Topology } from "../model/topology.ts";
import { callGraphOf, type GraphRoute } from "../model/traffic/call-graph.ts";
import { type CanaryRelease, type Drain, drainName, undrainedShare } from "../model/traffic/drain.ts";
import { isAdaptive, responseTimeoutOf } from "../model/traffic/rules.ts";
import { rulesOf } from "../model/traffic/traffic-failover.ts";
import { type Digest, digestOf } from "./accept.ts";
import { hasReducedTraffic, tryVersions } from "./canary.ts";
import { inCanonicalOrder, isSameJson } from "./canonical.ts";
import { orderedStep, stricter } from "./degrade.ts";
import { localReadsOf, storesWithLocalReads } from "./distance/own-writes.ts";
import { placeService } from "./distance/placement.ts";
import type { RoundTripOf } from "./distance/round-trips.ts";
import { sitesOf } from "./distance/sites.ts";
import { type DrainFacts, drainRegions, drainTargets } from "./drain.ts";
import { targetOf } from "./endpoints/instances.ts";
import { explainChange, type TableContent } from "./explain.ts";
import { besidePrimary, isPrimaryOnly } from "./primary-only.ts";
import { capacityOf, type SharedCapacity, sharedCapacitiesOf } from "./share.ts";
import { isLargeTopology } from "./size.ts";

export interface RoutingFacts {
  readonly stores: Readonly<Record<StoreName, StoreFact>>;
  readonly externalWriters?: Readonly<Record<StoreName, ExternalWriter>> | undefined;
  /** States that differ from the roles in the topology, such as `fenced`. */
  readonly regions: Readonly<Record<RegionName, RegionState>>;
  /** Health of targets; those without an entry are up. */
  readonly health: Readonly<Record<ServiceName, Readonly<Record<RegionName, "up" | "down">>>>;
  /** Modes of services; those without an entry are `rw`. */
  readonly modes: Readonly<Record<ServiceName, ServiceMode>>;
  /** Levels that operators have set; services without an entry are at level 0. */
  readonly levels?: Readonly<Record<ServiceName, number>>;
  /** The drains in force, if any. */
  readonly drains?: readonly Drain[];
  /** Versions of services that get a part of a region's requests. Omitted if there are none. */
  readonly canaries?: readonly CanaryRelease[];
  /** If omitted, all round trips count as 0. */
  readonly roundTripOf?: RoundTripOf;
}

export interface StoreFact {
  /** The epoch of the lease record. */
  readonly epoch: number;
  /** Committed primary, or null. */
  readonly writer: string | null;
  readonly changing: boolean;
  readonly stateHold?: StateHold | undefined;
  readonly holdMs?: number | undefined;
  readonly isStalled?: boolean | undefined;
  readonly history?: StoreHistory | undefined;
}

export interface CompileArguments {
  readonly topology: Topology;
  readonly facts: RoutingFacts;
  /** The last published table, or null. */
  readonly previous: RoutingTable | null;
  /**
   * The newest generation that a data plane uses. It is later than `previous` if the control store was
   * restored from a backup.
   */
  readonly inUse?: Generation;
  readonly issuedAt: WallMs;
  readonly issuedBy: HostName;
  readonly digest: Digest;
}

export function compileTable(request: CompileArguments): RoutingTable {
  const { topology, facts, previous } = request;
  const drainFacts: DrainFacts = {
    drains: facts.drains ?? [],
    regions: regionsOf(topology, facts),
    health: facts.health,
  };
  const placed = topology.services.map((service) => {
    if (!isPrimaryOnly(service)) return service;
    const store = service.dataStores[0] ?? "";
    const primary = latestFact(store, facts, previous).writer ?? undefined;
    return withPrimaryOnlyHolds(
      besidePrimary(topology, service, primary),
      topology,
      facts.stores[store]?.stateHold,
    );
  });
  const regions = drainRegions({ services: placed }, drainFacts);
  const withLocalReads = storesWithLocalReads(topology);
  const stores = Object.fromEntries(
    topology.dataStores.map((store) => {
      const route = storeRoute(store, facts, regions, previous);
      return [
        store.name,
        withLocalReads.has(store.name) ? { ...route, localReads: localReadsOf(store) } : route,
      ];
    }),
  );
  for (const store of topology.externalStores ?? [])
    stores[store.name] = externalRoute(
      store,
      facts.externalWriters?.[store.name],
      previous?.stores[store.name],
    );
  const regionOrder = new Map(topology.regions.map(({ name }, index) => [name, index]));
  const capacities = sharedCapacitiesOf(topology);
  const placementFacts = {
    topology,
    regions,
    stores,
    places: capacities,
    roundTripOf: facts.roundTripOf ?? (() => 0),
  };
  /** Returns the same object if its preference is unchanged. */
  const withPreference = (service: Service, route: ServiceRoute): ServiceRoute => {
    const placement = placeService(service, route.targets, placementFacts);
    if (placement.kind === "follow")
      return isSameJson(route.prefer, placement.prefer) ? route : { ...route, prefer: placement.prefer };
    if (route.prefer === undefined) return route;
    const { prefer: _, ...rest } = route;
    return rest;
  };
  const isLarge = isLargeTopology(topology);
  const hasLongHold = [stores, previous?.stores ?? {}].some((all) =>
    Object.values(all).some(({ holdMs }) => holdMs),
  );
  const canReuseRoutes =
    isLarge &&
    !hasLongHold &&
    previous?.topology === topology.digest &&
    isSameJson(previous.regions, regions);
  const services = Object.fromEntries(
    placed.map((service) => {
      const previousRoute = previous?.services[service.name];
      if (canReuseRoutes && previousRoute && isRouteUnchanged(previousRoute, service, facts, regions))
        return [service.name, withPreference(service, previousRoute)];
      const fullRoute = serviceRoute(
        applyPolicyMode(service, topology),
        callGraphOf(topology).routeOf(service.name),
        facts,
        regions,
        drainFacts,
        regionOrder,
        capacities,
      );
      const route = withPreference(
        service,
        isLarge ? { ...fullRoute, allow: allowedEndpoints(service) } : fullRoute,
      );
      const before = previous?.services[service.name];
      // The same object as in the previous table, so that a comparison of both is fast.
      return [service.name, before && isSameJson(before, route) ? before : route];
    }),
  );
  const activeOrders = [...drainFacts.drains, ...(facts.canaries ?? [])];
  const orders = Object.fromEntries(activeOrders.map((order) => [drainName(order), order.number]));
  const drains = activeOrders.length === 0 ? undefined : orders;
  const { internalNetworks } = topology;
  return issue(request, {
    regions,
    stores,
    services,
    drains,
    sites: sitesOf(topology),
    ...(internalNetworks && { internalNetworks }),
  });
}

/** No other region can cover a restart, and a service that moves with the primary must start there. Gitea takes 5 to 25 s. */
const primaryOnlyHoldMs = 30_000;

/** Lengthens the holds of a `primary-only` service: by default, and again while a planned change moves following state. */
function withPrimaryOnlyHolds(
  service: Service,
  { dataStores }: Topology,
  hold: StateHold | undefined,
): Service {
  const rules = isAdaptive(service.rules, "holdMax")
    ? { ...service.rules, holdMaxMs: primaryOnlyHoldMs }
    : service.rules;
  const store = dataStores.find(({ name }) => name === service.dataStores[0]);
  const pauseMs = hold === undefined || hold === "promotion" ? 0 : stateSyncTimeoutMs(store ?? {});
  return { ...service, rules: withLongerHold(rules, pauseMs) };
}

/** During a planned pause, a request waits at the edge, or in the service for its SQL session. */
function withLongerHold(rules: Service["rules"], holdMs: number): Service["rules"] {
  if (holdMs === 0 || rules.holdMaxMs === 0) return rules;
  return {
    ...rules,
    holdMaxMs: rules.holdMaxMs + holdMs,
    answerTimeoutMs: responseTimeoutOf(rules) + holdMs,
  };
}

/** In mode `observe` edges send no request to another region for a comparison. */
function applyPolicyMode(service: Service, { mode }: Topology): Service {
  if (mode !== "observe") return service;
  const failover = { ...rulesOf(service), enabled: false };
  return { ...service, traffic: { ...service.traffic, failover } };
}

function issue(request: CompileArguments, content: TableContent): RoutingTable {
  const { topology, previous, digest, inUse = 0 } = request;
  const last = Math.max(previous?.generation ?? 0, inUse);
  const isLast = previous?.topology === topology.digest && previous.generation === last;
  if (isLast && sameContent(previous, content)) return previous;
  const epochs = Object.values(content.stores).map((store) => store.epoch);
  const draft: RoutingTable = {
    schema: 1,
    topology: topology.digest,
    epoch: Math.max(0, previous?.epoch ?? 0, ...epochs),
    generation: last + 1,
    digest: "",
    digestBefore: previous?.digest ?? "",
    issuedAt: request.issuedAt,
    issuedBy: request.issuedBy,
    because: explainChange(previous, content),
    ...content,
  };
  // Unchanged parts are already sorted.
  const services = Object.entries(content.services)
    .sort(([a], [b]) => (a < b ? -1 : 1))
    .map(([name, route]) => [name, route === previous?.services[name] ? route : inCanonicalOrder(route)]);
  const table: RoutingTable = {
    ...inCanonicalOrder({ ...draft, services: {} }),
    services: Object.fromEntries(services),
  };
  return { ...table, digest: digestOf(table, digest) };
}

function sameContent(previous: RoutingTable, content: TableContent): boolean {
  const { regions, stores, services, drains, sites, internalNetworks } = previous;
  return isSameJson(
    { regions, stores, services, drains, sites, ...(internalNetworks && { internalNetworks }) },
    content,
  );
}

function regionsOf(topology: Topology, facts: RoutingFacts): Record<RegionName, RegionState> {
  return Object.fromEntries(
    topology.regions
      .filter((region) => region.role !== "witness")
      .map((region) => [
        region.name,
        facts.regions[region.name] ?? (region.role === "active" ? "active" : "standby"),
      ]),
  );
}

function externalRoute(
  { members }: ExternalStore,
  writer: ExternalWriter | undefined,
  before: StoreRoute | undefined,
): StoreRoute {
  const { epoch = 0, region = null, traffic = "open" } = writer ?? {};
  if (before && epoch < before.epoch) return before;
  const member = members.find((one) => one.region === region);
  return {
    epoch,
    writer: member ? { member: member.name, region: member.region, gate: member.address } : null,
    changing: traffic !== "open",
    external: traffic,
  };
}

/** SAFE-5 */
function latestFact(store: StoreName, facts: RoutingFacts, previous: RoutingTable | null): StoreFact {
  const [fact, before] = [facts.stores[store], previous?.stores[store]];
  if (fact && (before?.epoch ?? 0) <= fact.epoch) return fact;
  return {
    epoch: before?.epoch ?? 0,
    writer: before?.writer?.member ?? null,
    changing: before?.changing ?? false,
    stateHold: before?.stateHold,
    history: before?.history,
  };
}

function storeRoute(
  store: DataStore,
  facts: RoutingFacts,
  regions: Readonly<Record<RegionName, RegionState>>,
  previous: RoutingTable | null,
): StoreRoute {
  const before = previous?.stores[store.name];
  const fact = facts.stores[store.name];
  const latest = latestFact(store.name, facts, previous);
  const member = store.members.find((candidate) => candidate.name === latest.writer);
  const state = member && regions[member.region];
  const allowed = member !== undefined && state !== "forbidden" && state !== "fenced";
  const hasContinuity =
    store.replication === "synchronous" && !store.shared && store.sessionContinuity !== false;
  // `history` also turns session continuity on, so other routes state only whether writes were lost.
  const history = hasContinuity ? latest.history : undefined;
  const intactSince = latest.history?.intactSince ?? intactSinceOf(before);
  return {
    epoch: latest.epoch,
    writer: allowed ? { member: member.name, region: member.region, gate: member.gate } : null,
    changing: latest.changing,
    ...(latest.stateHold && { stateHold: latest.stateHold }),
    ...(0 < movedState(store).length && { hasFollowingState: true }),
    ...(fact?.isStalled && { stalled: true }),
    ...(fact?.holdMs && { holdMs: fact.holdMs }),
    ...(history ? { history } : 0 < intactSince && { intactSince }),
    ...(hasContinuity && store.replayAfterLocks && { replayAfterLocks: true }),
  };
}

/**
 * Whether a route of the same topology can be reused: it has all its targets, and all are healthy. This holds
 * for nearly every service, and recompiling thousands of them would delay the change that clients are waiting
 * for.
 */
function isRouteUnchanged(
  route: ServiceRoute,
  { name, levels, endpoints }: Service,
  facts: RoutingFacts,
  regions: Readonly<Record<RegionName, RegionState>>,
): boolean {
  const { drains = [], canaries = [] } = facts;
  const isDrainedInPart =
    route.targets.some(({ keeps, version }) => keeps !== undefined || version !== undefined) ||
    endpoints.some(({ region }) => regions[region] !== "drained" && undrainedShare(drains, name, region) < 1);
  const mayBeDegraded =
    levels !== undefined || facts.levels?.[name] !== undefined || facts.modes[name] !== undefined;
  return (
    !mayBeDegraded &&
    !route.isPrimaryOnly &&
    !isDrainedInPart &&
    !canaries.some((trial) => trial.service === name) &&
    facts.health[name] === undefined &&
    route.mode === "rw" &&
    route.targets.length === endpoints.length
  );
}

/**
 * Restricts `allow` to regions with an endpoint. Full lists for thousands of services would make up most of
 * the table.
 */
function allowedEndpoints({ allow, endpoints }: Service): readonly RegionName[] {
  const endpointRegions = new Set(endpoints.map(({ region }) => region));
  return allow.filter((region) => endpointRegions.has(region));
}

function serviceRoute(
  service: Service,
  graph: GraphRoute | undefined,
  facts: RoutingFacts,
  regions: Readonly<Record<RegionName, RegionState>>,
  drainFacts: DrainFacts,
  regionOrder: ReadonlyMap<RegionName, number>,
  capacities: ReadonlyMap<RegionName, SharedCapacity>,
): ServiceRoute {
  const { level, step } = requestedLevelOf(service, facts);
  const mode = stricter(facts.modes[service.name] ?? "rw", step?.mode ?? "rw");
  const listed: Target[] = service.endpoints
    .filter(({ region }) => service.allow.includes(region) && mayServe(regions[region]))
    .map(targetOf)
    .sort((a, b) => (regionOrder.get(a.region) ?? -1) - (regionOrder.get(b.region) ?? -1));
  const health = facts.health[service.name] ?? {};
  const targets = tryVersions(
    service,
    drainTargets(service, listed, drainFacts, regions),
    facts.canaries ?? [],
    (name) =>
      hasReducedTraffic(regions[name], health[name], undrainedShare(drainFacts.drains, service.name, name)),
  );
  const isReachable = (target: Target) => target.weight > 0 && regions[target.region] !== "drained";
  const relayed = [...service.endpoints, ...(service.versions ?? [])].filter(({ relays }) => relays);
  const versions = service.endpoints.flatMap(({ region, version }) => (version ? [[region, version]] : []));
  const alive = targets.filter((target) => health[target.region] !== "down");
  const used = alive.some(isReachable) ? alive : targets;
  const drained = listed.filter(
    ({ region }) =>
      undrainedShare(drainFacts.drains, service.name, region) === 0 &&
      !used.some((target) => target.region === region),
  );
  const neededStores = [...service.dataStores, ...(graph?.requiredStores ?? [])];
  return {
    // No region may serve it. The table says so explicitly, so that it does not look like a mistake (TABLE-2).
    mode: targets.some(isReachable) ? mode : "off",
    dataStores: service.dataStores,
    targets: used,
    ...(drained.length > 0 && { drained }),
    allow: service.allow,
    rules: withLongerHold(
      service.rules,
      Math.max(0, ...neededStores.map((name) => facts.stores[name]?.holdMs ?? 0)),
    ),
    ...(isPrimaryOnly(service) && { isPrimaryOnly: true }),
    ...(service.traffic && { traffic: service.traffic }),
    ...(service.routes && { routes: service.routes }),
    ...(service.isInternal && { isInternal: true }),
    ...(graph && { graph }),
    ...(service.grpc && { grpc: service.grpc }),
    ...(versions.length > 0 && { versions: Object.fromEntries(versions) }),
    ...(relayed.length > 0 && { relayed: relayed.map(targetOf) }),
    ...degradationOf(capacities, service, level),
  };
}

function requestedLevelOf(service: Service, facts: RoutingFacts) {
  const steps = service.levels?.steps ?? [];
  const level = orderedStep(steps, facts.levels?.[service.name] ?? 0);
  return { level, step: steps[level - 1] };
}

/** Omits undeclared classes and levels, so that such tables are the same as before levels existed. */
function degradationOf(capacities: ReadonlyMap<RegionName, SharedCapacity>, service: Service, level: number) {
  const { classes, levels } = service;
  const capacity = levels && levels.automatic > 0 ? capacityOf(capacities, service) : [];
  return {
    ...(classes === undefined ? {} : { classes }),
    ...(levels === undefined ? {} : { levels, level }),
    ...(capacity.length === 0 ? {} : { capacity }),
  };
}

function mayServe(state: RegionState | undefined): boolean {
  return state !== undefined && state !== "forbidden" && state !== "fenced";
}
