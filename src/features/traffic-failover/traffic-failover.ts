/** Traffic failover in an agent: once a second it reads the measurements, applies the rules of the core, and writes drains (ADR 0062). */

import { hostOf, hostsIn, regionOfHost } from "../../core/model/hosts.ts";
import {
  type HostName,
  type RegionName,
  type ServiceName,
  type StoreName,
  soleHostOf,
} from "../../core/model/id.ts";
import { liveRegions } from "../../core/model/liveness.ts";
import type { DependencyView } from "../../core/model/review/checks.ts";
import type { StatusView, SyntheticCheckView } from "../../core/model/status.ts";
import { hostViews } from "../../core/model/status.ts";
import { httpEndpointOf } from "../../core/model/synthetic-check.ts";
import type { Service, Topology } from "../../core/model/topology.ts";
import { callGraphOf } from "../../core/model/traffic/call-graph.ts";
import { drainName, isActiveDrain } from "../../core/model/traffic/drain.ts";
import {
  type BlockedEvacuation,
  rulesOf,
  type TrafficView,
} from "../../core/model/traffic/traffic-failover.ts";
import { orderTargets } from "../../core/traffic/choose.ts";
import {
  conditionIn,
  decideEvacuation,
  type RegionFacts,
  settleMs,
} from "../../core/traffic/failover/evacuation.ts";
import { ServiceShifts, type Shift } from "../../core/traffic/failover/service-shifts.ts";
import type { Runtime } from "../../runtime/runtime.ts";
import { type DrainState, evacuationLimitFactsOf, writeDrain } from "./automatic-drains.ts";
import { CalleeWatch } from "./callees.ts";
import { createDependencyChecks } from "./dependency-checks.ts";
import { Measurements } from "./measurements.ts";
import type { TrafficParts } from "./parts.ts";
import { createTrafficRecords } from "./records.ts";
import { type CheckResult, combineResults, createSyntheticChecks, passing } from "./synthetic-checks.ts";

interface Options {
  readonly topology: Topology;
  readonly region: HostName;
  readonly parts: TrafficParts;
  readonly state: () => DrainState;
  readonly view: () => StatusView;
}

export interface TrafficFailover {
  reconcile(): Promise<void>;
  /** `liveRegions`: the regions whose reports count. */
  view(liveHosts: readonly HostName[]): TrafficView;
  fasterLocally(liveHosts: readonly HostName[]): Measurements["fasterLocally"];
  readonly hasSlowRequest: Measurements["hasSlowRequest"];
}

export const trafficEveryMs = 1000;
/** The maximum number of entries of each kind in a report. */
const reportedMax = 100;
/** Fewer failures in a partly evacuated region raise no alert. */
const strandedMin = 5;

export function createTrafficFailover(runtime: Runtime, options: Options): TrafficFailover {
  const { topology, region: host, parts, state } = options;
  const self = regionOfHost(topology, host);
  const { clock, signal } = runtime;
  const records = createTrafficRecords(host, runtime);
  const measurements = new Measurements(topology, host, parts);
  const checkJourneys = createSyntheticChecks(self, parts);
  const dependencies = createDependencyChecks(self, parts);
  const callees = new CalleeWatch();
  const hasEntrance = httpEndpointOf(topology, host) !== null;
  /** Has an entry for each service whose traffic is shifted. */
  const shifted = new Map<ServiceName, ServiceShifts>();
  const regionsUsing = regionsUsingStores(topology);
  let held: readonly BlockedEvacuation[] = [];

  /** Returns the report of the region's most recently seen host. */
  const reportFrom = (region: RegionName) => {
    const heardAt = (name: HostName) => state().agents[name]?.seenAt ?? 0;
    const hosts = topology.edges
      .filter((edge) => edge.region === region && (edge.http || edge.tls))
      .map(hostOf);
    const [latest = hostsIn(topology, region)[0]?.name] = hosts.sort((a, b) => heardAt(b) - heardAt(a));
    return records.reportOf(latest ?? soleHostOf(region));
  };

  const shiftOf = (service: Service, region: RegionName): Shift | null => {
    const order = state().drains?.[drainName({ region, service: service.name })]?.record.order;
    if (!order?.automatic || !isActiveDrain(order)) return null;
    return { region, number: order.number, percent: order.percent, automatic: order.automatic };
  };

  const brakesOf = (service: Service, region: RegionName) =>
    evacuationLimitFactsOf(
      state(),
      { service, region, holdDownMs: rulesOf(service).holdDownMs },
      records.moves(),
      clock,
    );

  const primaryDistanceMs = (service: Service, region: RegionName) => {
    const dataStores = callGraphOf(topology).storesNeededBy(service.name);
    const primaries = dataStores.map((name) => state().routing.signed?.table.stores[name]?.writer?.region);
    const links = (parts.links?.() ?? []).filter(({ from, to }) => {
      const there = regionOfHost(topology, from);
      return regionOfHost(topology, to) === region && there !== region && primaries.includes(there);
    });
    return Math.max(0, ...links.map(({ roundTripMs }) => roundTripMs ?? 0));
  };

  /** Returns the targets in the order in which this region's edges try them. */
  const targetsOf = ({ name, allow }: Service, among?: Service["endpoints"]) => {
    const table = state().routing.signed?.table;
    const targets = among ?? table?.services[name]?.targets ?? [];
    const preferred = table?.services[name]?.prefer?.regions;
    return table
      ? orderTargets({ table, targets, allow, preferred, ownRegion: self, isEjected: () => false })
      : [];
  };

  const firstRegionOf = (service: Service) => {
    const { balance, affinity } = service.traffic ?? {};
    return affinity || balance?.regions === "shared"
      ? undefined
      : targetsOf(service, service.endpoints)[0]?.region;
  };

  const probe = (service: Service, probed: Probed): CheckResult => {
    const primaries = service.dataStores.flatMap((store) => probed.primaries.get(store) ?? []);
    if (service.journeys.length === 0 && !service.dependencies && primaries.length === 0) return passing;
    if (!service.endpoints.some(({ region }) => region === self)) return passing;
    const others = targetsOf(service).filter(({ region }) => region !== self);
    const journeys = checkJourneys(service, {
      rules: rulesOf(service),
      other: others[0],
      hasFailed: hasEntrance
        ? probed.journeys.some((one) => one.service === service.name && one.failed > 0)
        : null,
      isEvacuated: shiftOf(service, self)?.automatic.owner === host,
      withinMs: measurements.databaseStableMs(service) - settleMs,
    });
    const live = others.filter(({ region }) => probed.liveRegions.includes(region));
    const reports = new Map(live.map(({ region }) => [region, reportFrom(region)]));
    const needed = dependencies.check(service, probed.dependencies, reports);
    // The link to the primary's region may be the only one that this region has left.
    const hasWayOut = live.some(({ region }) => (probed.sees[`${service.name}/${region}`] ?? "up") === "up");
    return combineResults([journeys, needed, ...(hasWayOut ? primaries : [])]);
  };

  /** The data stores whose primary this region does not reach. */
  const checkPrimaries = (liveRegions: readonly RegionName[]): Probed["primaries"] => {
    const { unreached } = measurements;
    const results = [...regionsUsing].map(([store, regions]) => {
      const others = liveRegions.filter((name) => name !== self && regions.has(name));
      const route = state().routing.signed?.table.stores[store];
      const gate = route?.external ? null : (route?.writer?.gate ?? null);
      const reports = new Map(others.map((name) => [name, reportFrom(name)]));
      const result = dependencies.checkPrimary(store, gate, unreached.has(store), reports);
      // The agent's direct check keeps failing while a second path works.
      const isReached = result === passing || (!unreached.has(store) && measurements.isDetoured(store));
      return [store, isReached ? passing : result] as const;
    });
    return new Map(results.filter(([, result]) => result !== passing));
  };

  const considerLeaving = async (
    service: Service,
    facts: RegionFacts,
    { outcomes }: Probed,
  ): Promise<BlockedEvacuation | null> => {
    const { region, traffic } = facts;
    const known = state();
    const decision = decideEvacuation(facts, () => ({
      ...brakesOf(service, region),
      isSurge: measurements.isSurge(service.name),
      callees: callees.factsOf(service, region, outcomes, clock.now()),
    }));
    if (decision.kind === "stay") return null;
    const { cause, evidence } = decision.finding;
    const about = { service: service.name, region };
    if (decision.kind === "hold")
      return { ...about, cause, evidence, brake: decision.brake, because: decision.because };
    // EVACUATE-2: of two agents that decide at once, one adds its move.
    if (!(await records.addMove({ ...about, at: clock.wall() }))) return null;
    const automatic = { owner: host, cause, relapses: decision.relapses, ...conditionIn(traffic, region) };
    await writeDrain(parts, known, { ...about, percent: decision.percent, why: evidence, automatic });
    return null;
  };

  /** Returns a hold if users still fail in the region, because the others cannot take all its traffic. */
  const considerStep = async (
    service: Service,
    facts: RegionFacts,
    doProbesPass: boolean,
  ): Promise<BlockedEvacuation | null> => {
    const { region, rules } = facts;
    const [shift, shifts] = [shiftOf(service, region), shifted.get(service.name)];
    if (shift?.automatic.owner !== host || !shifts) return null;
    const percentMax = () => {
      const { isNeeded, operatorOrder, percentMax: most } = brakesOf(service, region);
      return topology.mode === "auto" && !isNeeded && operatorOrder === "none" ? most : 0;
    };
    const about = { service: service.name, region };
    const step = shifts.decide(shift, { ...facts, doProbesPass, percentMax }, clock.now());
    if (step) await writeDrain(parts, state(), { ...about, ...step });
    const stranded = shift.percent < 100 ? shifts.stranded(region) : null;
    if (!stranded || stranded.bad < Math.max(strandedMin, rules.errorRate * stranded.total)) return null;
    if (shifts.isGrowing(region) && shift.percent < percentMax()) return null;
    const evidence = `${Math.round(stranded.bad)} of ${Math.round(stranded.total)} requests failed there`;
    const because = `the other regions can take only ${shift.percent} % of its traffic`;
    return { ...about, cause: shift.automatic.cause, evidence, brake: "capacity", because };
  };

  const measureShifts = (service: Service, { liveHosts }: Probed) => {
    const shifts = service.endpoints.flatMap(({ region }) => shiftOf(service, region) ?? []);
    if (shifts.length === 0) return void shifted.delete(service.name);
    const known = shifted.get(service.name) ?? new ServiceShifts(service.name);
    shifted.set(service.name, known);
    const traffic = () => measurements.atAllEdges(service.name);
    const others = () =>
      liveHosts.flatMap((name) => (name === host ? [] : (records.reportOf(name).results ?? [])));
    known.measure(
      { shifts, traffic, others, databaseStableMs: measurements.databaseStableMs(service) },
      clock.now(),
    );
  };

  const consider = async (service: Service, probed: Probed): Promise<readonly BlockedEvacuation[]> => {
    const rules = rulesOf(service);
    const checks = rules.enabled && topology.mode !== "observe" ? probe(service, probed) : passing;
    const found: (BlockedEvacuation | null)[] = [];
    measureShifts(service, probed);
    for (const { region } of service.endpoints) {
      const { finding: probes, doPass } = region === self ? checks : passing;
      const traffic = measurements.of(service.name, region);
      const isEvacuated = shiftOf(service, region) !== null;
      if (signal.aborted || (!isEvacuated && probes === null && !traffic?.samples.length)) continue;
      const facts = {
        region,
        firstRegion: firstRegionOf(service),
        rules,
        mode: topology.mode,
        traffic,
        probes,
        databaseStableMs: measurements.databaseStableMs(service),
        primaryDistanceMs: primaryDistanceMs(service, region),
      };
      const isUp = countsAsUp(service, region, probed);
      if (isEvacuated) found.push(await considerStep(service, facts, doPass && isUp));
      // A region that fails its health check loses its traffic by that, and gets it back without a hold-down.
      else if (isUp && targetsOf(service).some((target) => target.region === region))
        found.push(await considerLeaving(service, facts, probed));
    }
    return found.filter((one) => one !== null);
  };

  const reconcile = async () => {
    await measurements.read(signal);
    const view = options.view();
    measurements.noteDataStores(view);
    // Without the control store an agent does not know what the others have decided.
    if (view.isStoreLost || view.storeSeenMsAgo === null) {
      held = [];
      return;
    }
    const { journeys = [], dependencies: last = [], regions } = view;
    const sees = hostViews(view).find(({ name }) => name === host)?.sees ?? {};
    const live = liveRegions(regions);
    const liveHosts = liveRegions(hostViews(view));
    const probed = {
      journeys,
      dependencies: last,
      liveRegions: live,
      liveHosts,
      sees,
      outcomes: view.outcomes,
      primaries: checkPrimaries(live),
    };
    const found: BlockedEvacuation[] = [];
    for (const service of topology.services) found.push(...(await consider(service, probed)));
    held = found.slice(0, reportedMax);
    const failing = measurements.failing.slice(0, reportedMax);
    const results = [...shifted.values()].flatMap((one) => one.results ?? []).slice(0, reportedMax);
    const fasterLocally = measurements.fasterLocally.slice(0, reportedMax);
    const overloaded = measurements.overloaded.slice(0, reportedMax);
    if (!signal.aborted)
      await records.publish({
        schema: 1,
        held: [...held],
        failing,
        dependencies: dependencies.states(),
        ...(0 < results.length && { results }),
        ...(0 < fasterLocally.length && { fasterLocally }),
        ...(0 < overloaded.length && { overloaded }),
      });
  };

  return {
    reconcile,
    hasSlowRequest: (target, isTimeoutDeclared) => measurements.hasSlowRequest(target, isTimeoutDeclared),
    fasterLocally: (liveHosts) => liveHosts.flatMap((name) => records.reportOf(name).fasterLocally ?? []),
    view(liveHosts) {
      const others = liveHosts.filter((name) => name !== host).map(records.reportOf);
      const overloaded = [...measurements.overloaded, ...others.flatMap((report) => report.overloaded ?? [])];
      return {
        clients: measurements.clients,
        succeededMsAgo: measurements.succeededMsAgo,
        failing: [...measurements.failing, ...others.flatMap((report) => report.failing)],
        held: [...held, ...others.flatMap((report) => report.held)],
        ...(0 < overloaded.length && { overloaded }),
      };
    },
  };
}

/** A health check that fails in every region says nothing about any of them, so real responses decide. */
function countsAsUp({ name, endpoints }: Service, region: RegionName, { sees }: Probed): boolean {
  const sightOf = (where: RegionName) => sees[`${name}/${where}`] ?? "up";
  return sightOf(region) === "up" || endpoints.every((endpoint) => sightOf(endpoint.region) === "down");
}

/** Data store -> the regions with an endpoint of a service that uses it. */
function regionsUsingStores({ services }: Topology): ReadonlyMap<StoreName, ReadonlySet<RegionName>> {
  const regions = new Map<StoreName, Set<RegionName>>();
  for (const { dataStores, endpoints } of services)
    for (const store of dataStores)
      regions.set(store, new Set([...(regions.get(store) ?? []), ...endpoints.map(({ region }) => region)]));
  return regions;
}

/** What the regular checks of this agent have shown. */
interface Probed {
  readonly journeys: readonly SyntheticCheckView[];
  readonly dependencies: readonly DependencyView[];
  readonly liveRegions: readonly RegionName[];
  readonly liveHosts: readonly HostName[];
  readonly sees: Readonly<Record<string, string>>;
  readonly outcomes: StatusView["outcomes"];
  readonly primaries: ReadonlyMap<StoreName, CheckResult>;
}
