/** One backend per service of the routing table, as in HAProxy: the service's upstreams, its rules, and its current load. */

import type { EdgeFault } from "../../core/model/review/fault.ts";
import type { RoutingTable, ServiceRoute, Target } from "../../core/model/routing.ts";
import type { InstantMs, SpanMs } from "../../core/model/time.ts";
import { busyTimeoutMs } from "../../core/model/traffic/health.ts";
import { rulesOf, type ServiceTraffic } from "../../core/model/traffic/traffic-failover.ts";
import { BenefitCheck, type RequestOutcome } from "../../core/traffic/admission/benefit-check.ts";
import { type ConcurrencyRules, concurrencyRules } from "../../core/traffic/admission/concurrency.ts";
import { Overload } from "../../core/traffic/admission/overload.ts";
import { BusyInstances } from "../../core/traffic/busy-instances.ts";
import { OptionalBreaker } from "../../core/traffic/calls/optional-breaker.ts";
import { canonicalJson } from "../../core/traffic/canonical.ts";
import { drainedTargets, mayServe } from "../../core/traffic/choose.ts";
import { Overflow } from "../../core/traffic/distance/overflow.ts";
import type { InstanceTarget } from "../../core/traffic/endpoints/instances.ts";
import { Outliers } from "../../core/traffic/failover/outliers.ts";
import { type SamplingContext, TrafficSampler } from "../../core/traffic/failover/sampler.ts";
import { Release } from "../../core/traffic/hold.ts";
import { RetryCounter } from "../../core/traffic/retry-budget.ts";
import { compileServiceFinder, type ServiceFinder } from "../../core/traffic/service.ts";
import { ServiceBaseline } from "../../core/traffic/service-habits.ts";
import type { AllowedRegions } from "../../core/traffic/sovereignty.ts";
import { mergeRules, type UpstreamRules } from "../../core/traffic/upstream-rules.ts";
import { fullShare, shareOfLimit, type WorkerShare } from "../../core/traffic/worker-share.ts";
import { monotonicNow } from "../../host/monotonic.ts";
import { WriteLimiter } from "../sql/write-limiter.ts";
import type { Metrics } from "../telemetry/metrics.ts";
import { type BackendRules, backendRules } from "./backend-rules.ts";
import type { DownTargets } from "./down-targets.ts";
import { EjectionGauges } from "./ejection-gauges.ts";
import { type InstanceOptions, InstanceRoutes } from "./instance-routes.ts";
import { LostRegions } from "./lost-regions.ts";
import { allTargetsOf, keyOf, type LocalRoute, type PickerContext, TargetPicker } from "./target-picker.ts";
import { Upstream } from "./upstream.ts";

/** The fault of a drill, with its expiry by the host's monotonic clock. */
export type TimedFault = Omit<EdgeFault, "forMs"> & { readonly until: InstantMs };

interface FinishedTry {
  readonly kind: string;
  readonly target: Upstream;
  readonly waitedMs: SpanMs;
  readonly isLongPoll: boolean;
}

export class ServiceBackend {
  readonly name: string;
  /** The route, expanded to one target for each instance. */
  route: LocalRoute;
  /** The route as declared in the routing table. */
  declaredRoute: ServiceRoute;
  rules: BackendRules;
  /** Its own data stores, and those of its required callees. An outage of any of them explains its errors. */
  neededStores: readonly string[];
  /** The target picker for requests without region restrictions. */
  readonly picker: TargetPicker;
  readonly #context: PickerContext;
  /** Target pickers by set of allowed regions; null until needed. The map is weak, so a picker is collected with its set. */
  #restrictedPickers: WeakMap<AllowedRegions, TargetPicker> | null = null;
  /** For the retry budget: requests in flight, including held ones, and retries in flight. */
  active = 0;
  activeRetries = 0;
  /** Tries of unsafe requests that have not finished, which a move of following state waits for. */
  activeWrites = 0;
  /** Totals, for `ServiceCheck`. */
  requests = 0;
  successes = 0;
  readonly retryCounter = new RetryCounter();
  /** BUDGET-5 */
  readonly chainCounter = new RetryCounter();
  readonly optionalBreaker = new OptionalBreaker();
  /** The estimated latency percentile after which a request is hedged; 0 while unknown. */
  hedgeAfterMs = 0;
  readonly writes = new WriteLimiter();
  readonly release = new Release();
  readonly overload = new Overload();
  readonly benefit = new BenefitCheck();
  /** Null until a request has reached no instance. */
  downTargets: DownTargets | null = null;
  /** Address -> version, while a region runs two versions; otherwise null. */
  versions: ReadonlyMap<string, string> | null;
  /** The targets of a canary release. */
  #versionedTargets: readonly Target[];
  /** Whether a region keeps only a part of its requests, as during a gradual return. */
  isPartlyDrained: boolean;
  fault: TimedFault | null = null;
  /** The rules before the hold time was last shortened, and when that was. */
  #extendedRules: { readonly rules: ServiceRoute["rules"]; readonly until: InstantMs } | null = null;
  readonly #sampling: SamplingContext;
  #sampler: TrafficSampler | null = null;
  /** The value is null if the service never had an endpoint with several instances. */
  outliers: Outliers<Upstream> | null = null;
  #upstreams: readonly Upstream[] | null = null;
  /** The value is null if the routing table alone orders the regions. */
  overflow: Overflow | null = null;
  #baseline: ServiceBaseline | null = null;
  #lostRegions: LostRegions | null = null;
  /** Applies a change of `localRoute`. Null once the service has left the table. */
  onRegionsLost: (() => void) | null = null;

  constructor(name: string, route: ServiceRoute, context: PickerContext, sampling: SamplingContext) {
    this.#sampling = sampling;
    this.isPartlyDrained = isPartlyDrained(route);
    this.name = name;
    this.route = route;
    this.neededStores = neededStoresOf(route);
    this.declaredRoute = route;
    this.versions = versionsOf(route);
    this.#versionedTargets = route.targets.filter(({ version }) => version);
    this.rules = backendRules(route.traffic);
    this.#context = context;
    this.picker = new TargetPicker(context, route, this.rules, null);
  }

  /** The version of the service at `upstream`; null if the topology declares none. */
  versionAt({ url, region }: Upstream): string | null {
    for (const target of this.#versionedTargets)
      if (target.url === url && target.region === region) return target.version ?? null;
    return this.route.versions?.[region] ?? null;
  }

  get table(): RoutingTable {
    return this.#context.table;
  }

  /** The declared route, with the regions that this edge has found lost. */
  get localRoute(): LocalRoute {
    const lost = this.#lostRegions?.lost;
    return lost ? { ...this.declaredRoute, lost } : this.declaredRoute;
  }

  /** Checks whether regions are lost, if a drain or a `divert` relies on them (DRAIN-5). */
  suspectRegions(): void {
    if (!this.reliesOnOtherRegions) return;
    this.#lostRegions ??= new LostRegions({
      upstreams: () =>
        this.onRegionsLost && this.reliesOnOtherRegions ? this.#upstreamsOf(allTargetsOf(this.route)) : [],
      isDrained: (region) =>
        drainedTargets(this.table, this.declaredRoute).some((target) => target.region === region),
      onChange: () => this.onRegionsLost?.(),
    });
    this.#lostRegions.suspect();
  }

  get reliesOnOtherRegions(): boolean {
    const route = this.declaredRoute;
    return (
      0 < drainedTargets(this.table, route).length ||
      route.classes?.some(({ divertTo = [] }) => 0 < divertTo.length) === true
    );
  }

  /** The regions in which `picker` has a target that is not lost. */
  liveRegionsOf({ ordered }: TargetPicker): readonly string[] {
    return ordered.flatMap(({ region }) => (this.route.lost?.includes(region) ? [] : region));
  }

  /** Created lazily, because most of thousands of services get no request at a given edge. */
  get sampler(): TrafficSampler {
    this.#sampler ??= new TrafficSampler(rulesOf(this.route), this.#sampling);
    return this.#sampler;
  }

  get habits(): ServiceBaseline {
    this.#baseline ??= new ServiceBaseline();
    return this.#baseline;
  }

  /** Learns from the time of a response that no outage has delayed. */
  recordResponse(
    { kind, target: { region }, waitedMs: tookMs, isLongPoll }: FinishedTry,
    status: number | null,
  ): void {
    const now = monotonicNow();
    this.habits.recordResponse(kind, region, tookMs, now);
    if (this.overflow === null || isLongPoll || (status !== null && 400 <= status)) return;
    // A failover backlog drains fastest in the primary's region, where requests hold their SQL sessions most
    // briefly.
    if (this.hasFailoverBacklog) return;
    // The key includes the status, because a redirect to the login page is faster than the page itself.
    const key = `${kind} ${status}`;
    if (region === this.#context.ownRegion) this.overflow.recordLocal(key, tookMs, now);
    else if (this.route.prefer?.regions.includes(region)) this.overflow.recordForwarded(key, tookMs, now);
  }

  /** Whether the service may still be working off the requests that waited for a new primary. */
  get hasFailoverBacklog(): boolean {
    return this.release.isRunning(monotonicNow());
  }

  /**
   * The fault for one try, or null if the try has none. Only tries to the edge's own region get one, so moving the traffic
   * helps.
   */
  faultAt(region: string, now: InstantMs): TimedFault | null {
    const { fault } = this;
    if (fault === null || fault.until <= now || region !== this.#sampling.ownRegion) return null;
    return this.#sampling.chance() * 100 < fault.percent ? fault : null;
  }

  primaryChanged(now: InstantMs): void {
    this.release.begin("new-primary", now);
    this.writes.primaryChanged();
    if (0 < this.requests) for (const upstream of this.upstreams) upstream.concurrency.primaryChanged();
    this.#sampler?.primaryChanged(now);
  }

  /** The same primary accepts sessions again. */
  primaryRecovered(now: InstantMs): void {
    this.release.begin("recovery", now);
    this.writes.primaryFailed();
  }

  /** The time that responses of this kind usually need, with a margin, or 0 if it is unknown. */
  usualMs(kind: string): SpanMs {
    return 1.2 * Math.max(0, ...this.upstreams.map(({ concurrency }) => concurrency.routes.responseMs(kind)));
  }

  /** False if this service, or one that shares its instances, has turned the overload protection off. */
  get isProtected(): boolean {
    return this.upstreams.some(({ concurrency }) => concurrency.isEnabled);
  }

  /** While the service is overloaded, no instance may get more than its limit. */
  enforceLimitsIfOverloaded(now: InstantMs): void {
    if (!this.overload.isEnforcementDue(now)) return;
    this.outliers?.readmitSlow(({ tracker }) => tracker.respondedAt);
    for (const { concurrency, workload } of this.upstreams)
      concurrency.enforce(workload, now, this.overload.patienceMs);
  }

  /** OVERLOAD-5. Records a request that was at `target` for `tookMs`. */
  checkBenefit(target: Upstream, outcome: RequestOutcome, tookMs: SpanMs, now: InstantMs): void {
    const verdict = this.benefit.record(outcome, tookMs, target.concurrency.meetsTarget, now);
    if (verdict === null) return;
    this.overload.end(now);
    for (const { concurrency } of this.upstreams)
      if (verdict === "resume") concurrency.open();
      else concurrency.pause(verdict.until, verdict.latencyMs);
  }

  /** The regions in which a health check may have waited behind a slow request. */
  busyRegionsAt(now: InstantMs): readonly string[] {
    const busy = this.upstreams.filter(({ lastBusyAt }) => now < lastBusyAt + busyTimeoutMs);
    return [...new Set(busy.map(({ region }) => region))];
  }

  /** Returns null if the service had no recent requests. */
  trafficAt(now: InstantMs): ServiceTraffic | null {
    const traffic = this.#sampler?.report(this.name, now);
    const busy = this.busyRegionsAt(now);
    if (!traffic && busy.length === 0) return null;
    const queues = this.upstreams.filter((one) => one.concurrency.isEnforced(now) && one.isOverloaded);
    const overload = this.overload.report(now);
    return {
      ...(traffic ?? this.sampler.totals(this.name, now)),
      ...(0 < busy.length && { busy }),
      ...(0 < queues.length && { queued: [...new Set(queues.map(({ region }) => region))] }),
      ...(overload && { overload }),
      ...(0 < (this.overflow?.newUserShare(now) ?? 0) && { isFasterLocally: true }),
    };
  }

  /** A request that has waited through a long pause keeps its extended timeouts, because the normal ones would expire at once. */
  rulesSince(beganAt: InstantMs): ServiceRoute["rules"] {
    return this.#extendedRules !== null && beganAt <= this.#extendedRules.until
      ? this.#extendedRules.rules
      : this.route.rules;
  }

  setRoute(route: ServiceRoute): void {
    const { rules } = this.route;
    if (route.rules.holdMaxMs < rules.holdMaxMs) this.#extendedRules = { rules, until: monotonicNow() };
    if (route.prefer?.regions.join() !== this.route.prefer?.regions.join()) {
      this.#sampler?.primaryChanged(monotonicNow());
      this.overflow = null;
    }
    if (this.#sampler) this.#sampler.rules = rulesOf(route);
    this.isPartlyDrained = isPartlyDrained(route);
    this.route = route;
    this.neededStores = neededStoresOf(route);
    this.versions = versionsOf(route);
    this.#versionedTargets = route.targets.filter(({ version }) => version);
    this.rules = backendRules(route.traffic);
    const mayStayLocal = route.prefer?.overflowIn?.includes(this.#context.ownRegion);
    this.overflow = mayStayLocal ? (this.overflow ?? new Overflow()) : null;
    this.picker.setRoute(route, this.rules);
    this.#restrictedPickers = null;
  }

  get upstreams(): readonly Upstream[] {
    this.#upstreams ??= this.#upstreamsOf(this.route.targets);
    return this.#upstreams;
  }

  #upstreamsOf(targets: readonly Target[]): readonly Upstream[] {
    return targets.flatMap((target) => this.#context.upstreams.get(keyOf(target, this.route)) ?? []);
  }

  /** To be called once the upstreams of a new route exist. The setting `outliers` replaces the comparison of instances. */
  refreshUpstreams(): void {
    this.#upstreams = null;
    const instances = this.route.traffic?.outliers
      ? []
      : this.route.targets.filter(({ priority }: InstanceTarget) => priority !== undefined);
    if (instances.length === 0 && this.outliers === null) return;
    this.outliers ??= new Outliers(
      (upstream, isEjected) => {
        upstream.markOutlier(isEjected);
        if (isEjected) this.#sampler?.instanceEjected();
      },
      ({ isEjected }) => isEjected,
    );
    const endpoints = [
      ...Map.groupBy(instances, ({ region, isTrial: isCanary }) => `${region} ${isCanary}`).values(),
    ];
    this.outliers.follow(endpoints.map((targets) => this.#upstreamsOf(targets)));
  }

  /** Called when an upstream was ejected or is back. */
  ejectionChanged(): void {
    if (0 < this.requests) this.suspectRegions();
    this.outliers?.enforceLimit();
    this.picker.invalidate();
    this.#restrictedPickers = null;
  }

  pickerWithin(allowedRegions: AllowedRegions): TargetPicker {
    this.#restrictedPickers ??= new WeakMap();
    const existing = this.#restrictedPickers.get(allowedRegions);
    if (existing) return existing;
    const picker = new TargetPicker(this.#context, this.route, this.rules, allowedRegions);
    this.#restrictedPickers.set(allowedRegions, picker);
    return picker;
  }
}

function neededStoresOf({ dataStores, graph }: ServiceRoute): readonly string[] {
  return graph ? [...new Set([...dataStores, ...graph.requiredStores])] : dataStores;
}

function isPartlyDrained({ targets }: ServiceRoute): boolean {
  return targets.some(({ keeps: retainedShare }) => retainedShare !== undefined);
}

function versionsOf({ targets }: ServiceRoute): ServiceBackend["versions"] {
  if (!targets.some(({ isTrial: isCanary }) => isCanary)) return null;
  return new Map(
    targets.flatMap(({ url, version }) => (version === undefined ? [] : [[url, version] as const])),
  );
}

/** An upstream and the services that use it. */
interface UpstreamEntry {
  readonly upstream: Upstream;
  /** The backends that use the upstream, each with the health path that it declares. */
  readonly backends: Map<ServiceBackend, string>;
  /** The last service that stopped using it. */
  lastDetached?: ServiceBackend;
}

export class ServiceBackends {
  readonly busy = new BusyInstances();
  readonly #gauges: EjectionGauges;
  readonly #upstreams = new Map<string, Upstream>();
  readonly #entries = new Map<string, UpstreamEntry>();
  readonly #backends = new Map<string, ServiceBackend>();
  readonly #ownRegion: string;
  readonly #drainMs: number;
  readonly #limits: ConcurrencyRules;
  readonly #workerShare: WorkerShare;
  readonly #sampling: SamplingContext;
  readonly #instances: InstanceRoutes;
  /** Called when the upstreams have changed without a new table. */
  onInstancesChanged: (() => void) | null = null;
  #context: PickerContext | null = null;
  #onlyBackend: ServiceBackend | null = null;
  /** null until the next request compiles it. */
  #finder: ServiceFinder | null = null;
  /** Upstreams that have left the table with requests in flight. */
  readonly #retired = new Map<string, Upstream>();

  /** `drainMs`: time for requests in flight to finish in a drained region, or at an upstream that has left the table. */
  constructor(
    ownRegion: string,
    metrics: Metrics,
    drainMs: number,
    limits: ConcurrencyRules = concurrencyRules,
    workerShare: WorkerShare = fullShare,
    instances: InstanceOptions = {},
  ) {
    this.#instances = new InstanceRoutes(ownRegion, instances, (names) => this.#refreshInstances(names));
    this.#ownRegion = ownRegion;
    this.#gauges = new EjectionGauges(metrics);
    this.#drainMs = drainMs;
    this.#limits = {
      ...limits,
      least: shareOfLimit(limits.least, workerShare),
      most: shareOfLimit(limits.most, workerShare),
      ...(limits.most === concurrencyRules.most && { mostEnforced: Number.POSITIVE_INFINITY }),
    };
    this.#workerShare = workerShare;
    this.#sampling = { ownRegion, part: workerShare, chance: Math.random, sampling: new Map() };
  }

  get all(): Iterable<ServiceBackend> {
    return this.#backends.values();
  }

  get upstreams(): Iterable<Upstream> {
    return this.#upstreams.values();
  }

  get hasTable(): boolean {
    return this.#context !== null;
  }

  injectFault(fault: TimedFault): void {
    const backend = this.#backends.get(fault.service);
    if (backend) backend.fault = fault;
  }

  named(name: string): ServiceBackend | undefined {
    return this.#backends.get(name);
  }

  /** Returns null if no service has this host and path. */
  find(host: string, path: string): ServiceBackend | null {
    if (this.#onlyBackend) return this.#onlyBackend;
    if (!this.#context) return null;
    this.#finder ??= compileServiceFinder(
      [...this.all].map(({ name, route }) => ({ name, routes: route.routes })),
    );
    const name = this.#finder(host, path);
    return name === null ? null : (this.#backends.get(name) ?? null);
  }

  /**
   * Applies a new table. Backends survive it, so that requests in flight stay counted. A service whose route is the same object as
   * before is skipped, so the cost depends only on what changed.
   */
  applyTable(table: RoutingTable): void {
    const regionsBefore = this.#context?.table.regions;
    this.#context ??= { ownRegion: this.#ownRegion, upstreams: this.#upstreams, table, regionsRevision: 0 };
    this.#context.table = table;
    if (regionsBefore && canonicalJson(regionsBefore) !== canonicalJson(table.regions)) {
      this.#context.regionsRevision++;
      this.#applyRegionStates(regionsBefore, table.regions);
    }
    const changedKeys = new Set<string>();
    for (const [name, route] of Object.entries(table.services)) {
      const backend = this.#backends.get(name);
      if (backend?.declaredRoute === route) continue;
      if (!backend || backend.declaredRoute.routes !== route.routes) this.#finder = null;
      const updated = backend ?? this.#add(name, route, this.#context);
      updated.declaredRoute = route;
      this.#reroute(
        updated,
        backend?.route ?? null,
        this.#instances.expand(name, updated.localRoute),
        changedKeys,
      );
    }
    for (const [name, backend] of this.#backends) {
      if (Object.hasOwn(table.services, name)) continue;
      this.#backends.delete(name);
      this.#finder = null;
      backend.outliers?.follow([]);
      backend.onRegionsLost = null;
      this.#instances.remove(name);
      for (const target of allTargetsOf(backend.route))
        this.#detach(keyOf(target, backend.route), backend, changedKeys);
    }
    const [first] = this.all;
    this.#onlyBackend = this.#backends.size === 1 && first && !first.route.routes ? first : null;
    for (const key of changedKeys) this.#reconcileUpstream(key, table);
    this.#instances.dropUnused();
  }

  #refreshInstances(names: Iterable<string>): void {
    const changedKeys = new Set<string>();
    for (const name of names) {
      const backend = this.#backends.get(name);
      if (backend)
        this.#reroute(backend, backend.route, this.#instances.expand(name, backend.localRoute), changedKeys);
    }
    for (const key of changedKeys) this.#reconcileUpstream(key, (this.#context as PickerContext).table);
    this.onInstancesChanged?.();
  }

  /** Begins a slow start in regions that serve again, and drains those that no longer do. */
  #applyRegionStates(before: RoutingTable["regions"], after: RoutingTable["regions"]): void {
    for (const upstream of this.#upstreams.values()) {
      const [couldServe, canServe] = [mayServe(before[upstream.region]), mayServe(after[upstream.region])];
      if (!couldServe && canServe) upstream.returnToService();
      else if (couldServe && !canServe) upstream.drain(this.#drainMs);
    }
  }

  #add(name: string, route: ServiceRoute, context: PickerContext): ServiceBackend {
    const backend = new ServiceBackend(name, route, context, this.#sampling);
    this.#backends.set(name, backend);
    backend.onRegionsLost = () => this.#refreshInstances([name]);
    return backend;
  }

  #reroute(
    backend: ServiceBackend,
    before: LocalRoute | null,
    route: LocalRoute,
    changedKeys: Set<string>,
  ): void {
    backend.setRoute(route);
    if (!before || allTargetsOf(before) !== allTargetsOf(route) || before.traffic !== route.traffic) {
      if (before)
        for (const target of allTargetsOf(before)) this.#detach(keyOf(target, before), backend, changedKeys);
      for (const target of allTargetsOf(route)) {
        const key = keyOf(target, route);
        const existing = this.#entries.get(key);
        const entry = existing ?? this.#open(key, target);
        if (!existing && before) this.#warmUp(entry.upstream, target, before);
        entry.backends.set(backend, target.healthPath);
        changedKeys.add(key);
      }
    }
    backend.refreshUpstreams();
  }

  /** A new upstream of a running service begins with a slow start and a check, unless it replaces a healthy one at its address. */
  #warmUp(upstream: Upstream, target: Target, before: ServiceRoute): void {
    const endpoint = before.targets.filter(
      ({ region, isTrial: isCanary }) => region === target.region && isCanary === target.isTrial,
    );
    const same = endpoint.find(({ url, version }) => url === target.url && version === target.version);
    if (same && this.#upstreams.get(keyOf(same, before))?.isEjected === false) return;
    upstream.returnToService();
    // No agent has checked a new version.
    if (target.version !== undefined || (upstream.isInstance && 0 < endpoint.length)) upstream.awaitCheck();
  }

  #detach(key: string, backend: ServiceBackend, changedKeys: Set<string>): void {
    const entry = this.#entries.get(key);
    if (entry?.backends.delete(backend)) entry.lastDetached = backend;
    changedKeys.add(key);
  }

  /** Runs once for each upstream, however many services use it. */
  #reconcileUpstream(key: string, table: RoutingTable): void {
    const entry = this.#entries.get(key);
    if (!entry) return;
    if (entry.backends.size > 0) {
      const rules = mergeRules([...entry.backends.keys()].map((each) => each.route.traffic));
      const paths = [...entry.backends.values()];
      if (!paths.includes(entry.upstream.healthPath)) entry.upstream.healthPath = paths[0] as string;
      entry.upstream.setRules(rulesForWorker(rules, this.#workerShare));
      return;
    }
    this.#entries.delete(key);
    this.#upstreams.delete(key);
    const { region, url } = entry.upstream;
    this.#gauges.delete(entry.upstream);
    const state = table.regions[region];
    // In a long pause, a health check that needs the database fails, while requests there still wait for their SQL sessions.
    const pauseMs = Math.max(0, ...Object.values(table.stores).map(({ holdMs = 0 }) => holdMs));
    // Requests in flight there must be aborted now (SAFE-14). Those that are safe to retry go to the current targets.
    if (state === "fenced" || state === "forbidden") entry.upstream.destroy();
    else if (entry.lastDetached && wouldLoseWrites(entry.lastDetached, region, table))
      entry.upstream.destroy();
    else entry.upstream.retire(this.#drainMs + pauseMs);
    for (const [other, { isInUse }] of this.#retired) if (!isInUse) this.#retired.delete(other);
    if (!entry.upstream.isInUse) return;
    // The service may still use the address under another key, as when it grows from one instance to two.
    const successor = entry.lastDetached?.upstreams.find(
      (one) => one !== entry.upstream && one.region === region && one.url === url,
    );
    if (successor && mayServe(state)) successor.takeOverStreams(entry.upstream);
    else this.#retired.set(key, entry.upstream);
  }

  async close(): Promise<void> {
    for (const backend of this.all) backend.onRegionsLost = null;
    for (const upstream of this.#upstreams.values()) upstream.destroy();
    await this.#instances.close();
  }

  #open(key: string, target: Target): UpstreamEntry {
    const backends = new Map<ServiceBackend, string>();
    const upstream = new Upstream(this.#instances.addressOf(target), this.#limits, this.busy, () => {
      for (const backend of backends.keys()) backend.ejectionChanged();
    });
    if (target.region !== this.#ownRegion) upstream.pool.keepWarm();
    upstream.peers = () => backends.keys().next().value?.upstreams ?? [];
    const retired = this.#retired.get(key);
    if (retired && mayServe(this.#context?.table.regions[target.region])) upstream.takeOverStreams(retired);
    this.#retired.delete(key);
    const entry = { upstream, backends };
    this.#upstreams.set(key, upstream);
    this.#entries.set(key, entry);
    this.#gauges.add(upstream);
    return entry;
  }
}

function rulesForWorker(rules: UpstreamRules, workerShare: WorkerShare): UpstreamRules {
  if (workerShare.of === 1) return rules;
  const { connections, pending, requests } = rules.bulkhead;
  const bulkhead = {
    ...rules.bulkhead,
    connections: shareOfLimit(connections, workerShare),
    pending: shareOfLimit(pending, workerShare),
    requests: shareOfLimit(requests, workerShare),
  };
  return { ...rules, bulkhead };
}

/**
 * Whether the primary has left `region` during an unsafe request, which only a failover does. An upload that finished there now would be
 * acknowledged, and then deleted by the next copy from the new primary (STATE-2).
 */
function wouldLoseWrites(
  { route, activeWrites }: ServiceBackend,
  region: string,
  table: RoutingTable,
): boolean {
  return (
    0 < activeWrites &&
    route.isPrimaryOnly === true &&
    table.stores[route.dataStores[0] ?? ""]?.hasFollowingState === true &&
    route.targets.some((target) => target.region !== region)
  );
}
