/** The services of the current routing table with their upstreams, their rules, and their load. */

import { groupBy } from "../../core/model/primitives/group-by.ts";
import type { EdgeFault } from "../../core/model/review/fault.ts";
import type { RoutingTable, ServiceRoute, Target } from "../../core/model/routing.ts";
import type { InstantMs } from "../../core/model/time.ts";
import { rulesOf, type ServiceTraffic } from "../../core/model/traffic/traffic-failover.ts";
import { canonicalJson } from "../../core/traffic/canonical.ts";
import { mayServe } from "../../core/traffic/choose.ts";
import { type ConcurrencyRules, concurrencyRules } from "../../core/traffic/concurrency.ts";
import type { InstanceTarget } from "../../core/traffic/endpoints/instances.ts";
import { Outliers } from "../../core/traffic/failover/outliers.ts";
import { type SamplingContext, TrafficSampler } from "../../core/traffic/failover/sampler.ts";
import { RetryLedger } from "../../core/traffic/retry-budget.ts";
import { compileServiceFinder, type ServiceFinder } from "../../core/traffic/service.ts";
import type { AllowedRegions } from "../../core/traffic/sovereignty.ts";
import { mergeRules, type UpstreamRules } from "../../core/traffic/upstream-rules.ts";
import { fullShare, shareOfLimit, type WorkerShare } from "../../core/traffic/worker-share.ts";
import { monotonicNow } from "../../host/monotonic.ts";
import { Writes } from "../sql/writes.ts";
import type { Metrics } from "../telemetry/metrics.ts";
import { EjectionGauges } from "./ejection-gauges.ts";
import { Forwarding } from "./forwarding.ts";
import { type InstanceOptions, InstanceRoutes } from "./instance-routes.ts";
import { type PlanRules, planRules } from "./plan-rules.ts";
import { keyOf, type PickerContext, TargetPicker } from "./target-picker.ts";
import { Upstream } from "./upstream.ts";

/** The fault of a drill, with its expiry by the host's monotonic clock. */
export type TimedFault = Omit<EdgeFault, "forMs"> & { readonly until: InstantMs };

export class ServicePlan {
  readonly name: string;
  /** The route, expanded to one target for each instance. */
  route: ServiceRoute;
  /** The route as declared in the routing table. */
  declared: ServiceRoute;
  rules: PlanRules;
  /** The target picker for requests without region restrictions. */
  readonly picker: TargetPicker;
  readonly #context: PickerContext;
  /** Target pickers by set of allowed regions; null until needed. The map is weak, so a picker is collected with its set. */
  #limited: WeakMap<AllowedRegions, TargetPicker> | null = null;
  /** For the retry budget: requests in flight, including held ones, and retries in flight. */
  active = 0;
  retrying = 0;
  /** Totals, for `ServiceCheck`. */
  requests = 0;
  successes = 0;
  readonly ledger = new RetryLedger();
  /** The estimated latency percentile after which a request is hedged; 0 while unknown. */
  hedgeAfterMs = 0;
  readonly writes = new Writes();
  /** Address -> version, while a region runs two versions; otherwise null. */
  versions: ReadonlyMap<string, string> | null;
  /** Whether a region keeps only a part of its requests, as during a gradual return. */
  isDrainedInPart: boolean;
  fault: TimedFault | null = null;
  /** The rules before the hold time was last shortened, and when that was. */
  #extendedRules: { readonly rules: ServiceRoute["rules"]; readonly until: InstantMs } | null = null;
  readonly #sampling: SamplingContext;
  #sampler: TrafficSampler | null = null;
  /** The value is null if the service never had an endpoint with several instances. */
  outliers: Outliers<Upstream> | null = null;
  #upstreams: readonly Upstream[] | null = null;
  /** The value is null if the routing table alone orders the regions. */
  forwarding: Forwarding | null = null;

  constructor(name: string, route: ServiceRoute, context: PickerContext, sampling: SamplingContext) {
    this.#sampling = sampling;
    this.isDrainedInPart = isDrainedInPart(route);
    this.name = name;
    this.route = route;
    this.declared = route;
    this.versions = versionsOf(route);
    this.rules = planRules(route.traffic);
    this.#context = context;
    this.picker = new TargetPicker(context, route, this.rules, null);
  }

  get table(): RoutingTable {
    return this.#context.table;
  }

  /** Created lazily, because most of thousands of services get no request at a given edge. */
  get sampler(): TrafficSampler {
    this.#sampler ??= new TrafficSampler(rulesOf(this.route), this.#sampling);
    return this.#sampler;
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
    this.writes.primaryChanged();
    this.#sampler?.primaryChanged(now);
  }

  /** Returns null if the service had no recent requests. */
  trafficAt(now: InstantMs): ServiceTraffic | null {
    const traffic = this.#sampler?.report(this.name, now) ?? null;
    return traffic && this.forwarding?.isLocal ? { ...traffic, isFasterLocally: true } : traffic;
  }

  /** A request that has waited through a long pause keeps its extended timeouts, because the normal ones would expire at once. */
  rulesSince(beganAt: InstantMs): ServiceRoute["rules"] {
    return this.#extendedRules !== null && beganAt <= this.#extendedRules.until
      ? this.#extendedRules.rules
      : this.route.rules;
  }

  follow(route: ServiceRoute): void {
    const { rules } = this.route;
    if (route.rules.holdMaxMs < rules.holdMaxMs) this.#extendedRules = { rules, until: monotonicNow() };
    if (route.prefer?.regions.join() !== this.route.prefer?.regions.join())
      this.#sampler?.primaryChanged(monotonicNow());
    if (this.#sampler) this.#sampler.rules = rulesOf(route);
    this.isDrainedInPart = isDrainedInPart(route);
    this.route = route;
    this.versions = versionsOf(route);
    this.rules = planRules(route.traffic);
    this.forwarding = Forwarding.for(route, this.#context.ownRegion, this.forwarding, () => {
      this.#sampler?.primaryChanged(monotonicNow());
      this.#updatePickers();
    });
    this.#updatePickers();
  }

  #updatePickers(): void {
    this.picker.follow(this.#pickerRoute, this.rules);
    this.#limited = null;
  }

  get #pickerRoute(): ServiceRoute {
    if (!this.forwarding?.isLocal) return this.route;
    return { ...this.route, prefer: { regions: [this.#context.ownRegion] } };
  }

  get upstreams(): readonly Upstream[] {
    this.#upstreams ??= this.route.targets.flatMap(
      (target) => this.#context.upstreams.get(keyOf(target, this.route)) ?? [],
    );
    return this.#upstreams;
  }

  /** To be called once the upstreams of a new route exist. The setting `outliers` replaces the comparison of instances. */
  followUpstreams(): void {
    this.#upstreams = null;
    const instances = this.route.traffic?.outliers
      ? []
      : this.route.targets.filter(({ priority }: InstanceTarget) => priority !== undefined);
    if (instances.length === 0 && this.outliers === null) return;
    this.outliers ??= new Outliers((upstream, isEjected) => {
      upstream.markOutlier(isEjected);
      if (isEjected) this.#sampler?.instanceEjected();
    });
    const endpoints = [...groupBy(instances, ({ region, isTrial }) => `${region} ${isTrial}`).values()];
    this.outliers.follow(
      endpoints.map((some) =>
        some.flatMap((one) => this.#context.upstreams.get(keyOf(one, this.route)) ?? []),
      ),
    );
  }

  /** Called when an upstream was ejected or is back. */
  rearrange(): void {
    this.picker.rearrange();
    this.#limited = null;
  }

  pickerWithin(limit: AllowedRegions): TargetPicker {
    this.#limited ??= new WeakMap();
    const known = this.#limited.get(limit);
    if (known) return known;
    const picker = new TargetPicker(this.#context, this.#pickerRoute, this.rules, limit);
    this.#limited.set(limit, picker);
    return picker;
  }
}

function isDrainedInPart({ targets }: ServiceRoute): boolean {
  return targets.some(({ keeps }) => keeps !== undefined);
}

function versionsOf({ targets }: ServiceRoute): ServicePlan["versions"] {
  if (!targets.some(({ isTrial }) => isTrial)) return null;
  return new Map(
    targets.flatMap(({ url, version }) => (version === undefined ? [] : [[url, version] as const])),
  );
}

/** An upstream and the services that use it. */
interface UpstreamEntry {
  readonly upstream: Upstream;
  /** The plans that use the upstream, each with the health path that it declares. */
  readonly plans: Map<ServicePlan, string>;
  /** The last service that stopped using it. */
  detached?: ServicePlan;
}

export class ServicePlans {
  readonly #gauges: EjectionGauges;
  readonly #upstreams = new Map<string, Upstream>();
  readonly #entries = new Map<string, UpstreamEntry>();
  readonly #plans = new Map<string, ServicePlan>();
  readonly #ownRegion: string;
  readonly #drainMs: number;
  readonly #limits: ConcurrencyRules;
  readonly #part: WorkerShare;
  readonly #sampling: SamplingContext;
  readonly #instances: InstanceRoutes;
  /** Called when the upstreams have changed without a new table. */
  onInstances: (() => void) | null = null;
  #context: PickerContext | null = null;
  #onlyPlan: ServicePlan | null = null;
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
    part: WorkerShare = fullShare,
    instances: InstanceOptions = {},
  ) {
    this.#instances = new InstanceRoutes(ownRegion, instances, (names) => this.#followInstances(names));
    this.#ownRegion = ownRegion;
    this.#gauges = new EjectionGauges(metrics);
    this.#drainMs = drainMs;
    this.#limits = {
      ...limits,
      least: shareOfLimit(limits.least, part),
      most: shareOfLimit(limits.most, part),
    };
    this.#part = part;
    this.#sampling = { ownRegion, part, chance: Math.random, sampling: new Map() };
  }

  get all(): Iterable<ServicePlan> {
    return this.#plans.values();
  }

  get upstreams(): Iterable<Upstream> {
    return this.#upstreams.values();
  }

  get hasTable(): boolean {
    return this.#context !== null;
  }

  inject(fault: TimedFault): void {
    const plan = this.#plans.get(fault.service);
    if (plan) plan.fault = fault;
  }

  /** Returns null if no service has this host and path. */
  find(host: string, path: string): ServicePlan | null {
    if (this.#onlyPlan) return this.#onlyPlan;
    if (!this.#context) return null;
    this.#finder ??= compileServiceFinder(
      [...this.all].map(({ name, route }) => ({ name, routes: route.routes })),
    );
    const name = this.#finder(host, path);
    return name === null ? null : (this.#plans.get(name) ?? null);
  }

  /**
   * Applies a new table. Plans survive it, so that requests in flight stay counted. A service whose route is the same object as
   * before is skipped, so the cost depends only on what changed.
   */
  follow(table: RoutingTable): void {
    const regionsBefore = this.#context?.table.regions;
    this.#context ??= { ownRegion: this.#ownRegion, upstreams: this.#upstreams, table, regionsRevision: 0 };
    this.#context.table = table;
    if (regionsBefore && canonicalJson(regionsBefore) !== canonicalJson(table.regions)) {
      this.#context.regionsRevision++;
      this.#applyRegionStates(regionsBefore, table.regions);
    }
    const touched = new Set<string>();
    for (const [name, route] of Object.entries(table.services)) {
      const plan = this.#plans.get(name);
      if (plan?.declared === route) continue;
      if (!plan || plan.declared.routes !== route.routes) this.#finder = null;
      const followed = plan ?? this.#add(name, route, this.#context);
      followed.declared = route;
      this.#reroute(followed, plan?.route ?? null, this.#instances.expand(name, route), touched);
    }
    for (const [name, plan] of this.#plans) {
      if (Object.hasOwn(table.services, name)) continue;
      this.#plans.delete(name);
      this.#finder = null;
      plan.outliers?.follow([]);
      this.#instances.forget(name);
      for (const target of plan.route.targets) this.#detach(keyOf(target, plan.route), plan, touched);
    }
    const [first] = this.all;
    this.#onlyPlan = this.#plans.size === 1 && first && !first.route.routes ? first : null;
    for (const key of touched) this.#reconcileUpstream(key, table);
    this.#instances.dropUnused();
  }

  #followInstances(names: Iterable<string>): void {
    const touched = new Set<string>();
    for (const name of names) {
      const plan = this.#plans.get(name);
      if (plan) this.#reroute(plan, plan.route, this.#instances.expand(name, plan.declared), touched);
    }
    for (const key of touched) this.#reconcileUpstream(key, (this.#context as PickerContext).table);
    this.onInstances?.();
  }

  /** Begins a slow start in regions that serve again, and drains those that no longer do. */
  #applyRegionStates(before: RoutingTable["regions"], after: RoutingTable["regions"]): void {
    for (const upstream of this.#upstreams.values()) {
      const [was, is] = [mayServe(before[upstream.region]), mayServe(after[upstream.region])];
      if (!was && is) upstream.returned();
      else if (was && !is) upstream.drain(this.#drainMs);
    }
  }

  #add(name: string, route: ServiceRoute, context: PickerContext): ServicePlan {
    const plan = new ServicePlan(name, route, context, this.#sampling);
    this.#plans.set(name, plan);
    return plan;
  }

  #reroute(plan: ServicePlan, before: ServiceRoute | null, route: ServiceRoute, touched: Set<string>): void {
    plan.follow(route);
    if (before?.targets !== route.targets || before.traffic !== route.traffic) {
      if (before) for (const target of before.targets) this.#detach(keyOf(target, before), plan, touched);
      for (const target of route.targets) {
        const key = keyOf(target, route);
        const known = this.#entries.get(key);
        const entry = known ?? this.#open(key, target);
        if (!known && before) this.#introduce(entry.upstream, target, before);
        entry.plans.set(plan, target.healthPath);
        touched.add(key);
      }
    }
    plan.followUpstreams();
  }

  /** A new upstream of a running service begins with a slow start and a check, unless it replaces a healthy one at its address. */
  #introduce(upstream: Upstream, target: Target, before: ServiceRoute): void {
    const endpoint = before.targets.filter(
      ({ region, isTrial }) => region === target.region && isTrial === target.isTrial,
    );
    const same = endpoint.find(({ url, version }) => url === target.url && version === target.version);
    if (same && this.#upstreams.get(keyOf(same, before))?.isEjected === false) return;
    upstream.returned();
    // No agent has checked a new version.
    if (target.version !== undefined || (upstream.isInstance && 0 < endpoint.length)) upstream.awaitCheck();
  }

  #detach(key: string, plan: ServicePlan, touched: Set<string>): void {
    const entry = this.#entries.get(key);
    if (entry?.plans.delete(plan)) entry.detached = plan;
    touched.add(key);
  }

  /** Runs once for each upstream, however many services use it. */
  #reconcileUpstream(key: string, table: RoutingTable): void {
    const entry = this.#entries.get(key);
    if (!entry) return;
    if (entry.plans.size > 0) {
      const rules = mergeRules([...entry.plans.keys()].map((each) => each.route.traffic));
      const paths = [...entry.plans.values()];
      if (!paths.includes(entry.upstream.healthPath)) entry.upstream.healthPath = paths[0] as string;
      entry.upstream.follow(partOfRules(rules, this.#part));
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
    else entry.upstream.retire(this.#drainMs + pauseMs);
    for (const [other, { isInUse }] of this.#retired) if (!isInUse) this.#retired.delete(other);
    if (!entry.upstream.isInUse) return;
    // The service may still use the address under another key, as when it grows from one instance to two.
    const successor = entry.detached?.upstreams.find(
      (one) => one !== entry.upstream && one.region === region && one.url === url,
    );
    if (successor && mayServe(state)) successor.adopt(entry.upstream);
    else this.#retired.set(key, entry.upstream);
  }

  async close(): Promise<void> {
    for (const upstream of this.#upstreams.values()) upstream.destroy();
    await this.#instances.close();
  }

  #open(key: string, target: Target): UpstreamEntry {
    const plans = new Map<ServicePlan, string>();
    const upstream = new Upstream(this.#instances.addressOf(target), this.#limits, () => {
      for (const plan of plans.keys()) plan.rearrange();
    });
    upstream.peers = () => plans.keys().next().value?.upstreams ?? [];
    const retired = this.#retired.get(key);
    if (retired && mayServe(this.#context?.table.regions[target.region])) upstream.adopt(retired);
    this.#retired.delete(key);
    const entry = { upstream, plans };
    this.#upstreams.set(key, upstream);
    this.#entries.set(key, entry);
    this.#gauges.add(upstream);
    return entry;
  }
}

function partOfRules(rules: UpstreamRules, part: WorkerShare): UpstreamRules {
  if (part.of === 1) return rules;
  const { connections, pending, requests } = rules.bulkhead;
  const bulkhead = {
    ...rules.bulkhead,
    connections: shareOfLimit(connections, part),
    pending: shareOfLimit(pending, part),
    requests: shareOfLimit(requests, part),
  };
  return { ...rules, bulkhead };
}
