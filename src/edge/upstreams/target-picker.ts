/**
 * Picks the upstream for a request, among all upstreams of a service or those in the allowed regions.
 * The order is computed on first use, so that a table that moves a thousand services takes effect at once.
 */

import type { RegionState, RoutingTable, ServiceRoute, Target } from "../../core/model/routing.ts";
import type { InstantMs } from "../../core/model/time.ts";
import type { Priority } from "../../core/model/traffic/degradation.ts";
import { boundEjections } from "../../core/traffic/breaker.ts";
import { drainedTargets, orderTargets, preferredRegions } from "../../core/traffic/choose.ts";
import { type InstanceTarget, withoutBackups } from "../../core/traffic/endpoints/instances.ts";
import {
  type Candidate,
  pickByHash,
  pickByWeight,
  pickCheaperOfTwo,
  rankUpstreams,
  type UpstreamRanking,
} from "../../core/traffic/priority-levels.ts";
import type { AllowedRegions } from "../../core/traffic/sovereignty.ts";
import { monotonicNow } from "../../host/monotonic.ts";
import type { BackendRules } from "./backend-rules.ts";
import type { Upstream } from "./upstream.ts";

/** The state that all target pickers of an edge share. */
export interface PickerContext {
  readonly ownRegion: string;
  readonly upstreams: ReadonlyMap<string, Upstream>;
  table: RoutingTable;
  /** Incremented when a region's state changes, which invalidates the order of every picker. */
  regionsRevision: number;
}

/** A route with one target per instance. It has `lost`, and upstreams for `drained`, only while a region fails its checks. */
export interface LocalRoute extends ServiceRoute {
  readonly lost?: readonly string[];
}

/** The targets that need an upstream. */
export function allTargetsOf({ targets, drained, lost }: LocalRoute): readonly Target[] {
  return lost && drained ? [...targets, ...drained] : targets;
}

/** During a slow start the share of an upstream grows in steps of this length. */
const rampStepMs = 100;

/** After this many tries in a region, retries prefer another, so that a lost region does not cost a timeout per instance. */
const triesPerRegion = 2;

const random = (): number => Math.random();
const acceptAll = (): boolean => true;

export class TargetPicker {
  readonly #context: PickerContext;
  readonly #allowedRegions: AllowedRegions | null;
  readonly #isForWrites: boolean;
  #forWrites: TargetPicker | null = null;
  #route: LocalRoute;
  #rules: BackendRules;
  /** The revision for which the order was computed, or -1 if it must be computed again. */
  #regionsRevision = -1;
  /** When to compute the order again because of a slow start. */
  #rankingExpiresAt: InstantMs = Number.POSITIVE_INFINITY;
  #ranking: UpstreamRanking<Upstream> = { ordered: [], spill: [], levels: [], keyed: [], sticky: [] };
  /** Healthy instance -> all healthy instances of its endpoint. */
  #siblings: ReadonlyMap<Upstream, readonly Upstream[]> = new Map();
  #candidates: readonly Candidate<Upstream>[] = [];
  /** Region -> the ranking without it, for comparisons. */
  readonly #rankingsWithoutRegion = new Map<string, UpstreamRanking<Upstream>>();
  readonly #costNow = (upstream: Upstream): number => upstream.costAt(monotonicNow());
  /** For tests: how often the order was computed. */
  rankingCount = 0;

  constructor(
    context: PickerContext,
    route: ServiceRoute,
    rules: BackendRules,
    allowedRegions: AllowedRegions | null,
    isForWrites = false,
  ) {
    this.#isForWrites = isForWrites;
    this.#context = context;
    this.#route = route;
    this.#rules = rules;
    this.#allowedRegions = allowedRegions;
  }

  setRoute(route: ServiceRoute, rules: BackendRules): void {
    this.#route = route;
    this.#rules = rules;
    this.invalidate();
  }

  /** Called when an upstream was ejected or is back. */
  invalidate(): void {
    this.#regionsRevision = -1;
    this.#forWrites?.setRoute(this.#route, this.#rules);
  }

  /** The picker for unsafe requests. It is a separate picker if only writes prefer the primary's region. */
  get forWrites(): TargetPicker {
    if (!this.#route.prefer?.writesOnly) return this;
    this.#forWrites ??= new TargetPicker(this.#context, this.#route, this.#rules, this.#allowedRegions, true);
    return this.#forWrites;
  }

  /** The upstreams in the order in which to try them. */
  get ordered(): readonly Upstream[] {
    return this.#currentRanking().ordered;
  }

  /** The healthy targets where a session may stay, each with its upstream. */
  get healthy(): UpstreamRanking<Upstream>["keyed"] {
    return this.#currentRanking().sticky;
  }

  /** Whether requests are spread over several regions, at random or by the hash of an affinity key. */
  spreadsOverRegions(hasAffinity: boolean): boolean {
    const { levels, keyed } = this.#currentRanking();
    const selectable = hasAffinity
      ? keyed.map(({ upstream }) => upstream)
      : levels.flatMap(({ upstreams }) => upstreams);
    return selectable.some(({ region }) => region !== selectable[0]?.region);
  }

  /** Where the balancer would send a request if `region` were drained. Returns null if no other target is available. */
  chooseOutside(region: string): Upstream | null {
    this.#currentRanking();
    const cached = this.#rankingsWithoutRegion.get(region);
    const ranking =
      cached ??
      rankUpstreams(
        this.#candidates.filter(({ target }) => target.region !== region),
        this.#rules.balancing,
      );
    if (!cached) this.#rankingsWithoutRegion.set(region, ranking);
    return this.#pickRandom(ranking);
  }

  #pickRandom(ranking: UpstreamRanking<Upstream>): Upstream | null {
    return this.#rules.byLatency
      ? pickCheaperOfTwo(ranking, random, this.#costNow)
      : pickByWeight(ranking, random);
  }

  /** If `picked` is busy with slow requests, returns the least loaded instance of its endpoint instead. */
  avoidBusy(picked: Upstream, tried: readonly Upstream[]): Upstream {
    const siblings = this.#siblings.get(picked);
    if (siblings === undefined || !picked.isBusy) return picked;
    const loadOf = ({ activeTries, overtakenTries, isBusy }: Upstream) =>
      activeTries + overtakenTries + Number(isBusy);
    const now = monotonicNow();
    return siblings
      .filter((each) => !tried.includes(each) && each.rampAt(now) === 1)
      .reduce((best, each) => (loadOf(each) < loadOf(best) ? each : best), picked);
  }

  /** A healthy upstream with free capacity in `region` that is not in `tried`, or null. */
  chooseIn(region: string, tried: readonly Upstream[], priority: Priority): Upstream | null {
    const isEligible = (each: Upstream) =>
      each.region === region && !tried.includes(each) && !each.isEjected && each.hasCapacity(priority);
    return this.#firstOf(this.#currentRanking().ordered, isEligible);
  }

  /** A healthy upstream of a user's region that is not in `tried`. Returns null if there is none, or the region is being drained. */
  chooseAtHome(region: string, tried: readonly Upstream[], affinityHash: number | null): Upstream | null {
    const { sticky: healthy } = this.#currentRanking();
    if (triesPerRegion <= tried.length) return null;
    const keyed = healthy.filter(
      ({ target, state }) => target.region === region && target.keeps === undefined && state !== "draining",
    );
    return pickByHash(
      { keyed },
      affinityHash ?? Math.floor(random() * 2 ** 32),
      (each) => !tried.includes(each),
    );
  }

  /** The next upstream that is not in `tried`, or null. `affinityHash`: hash of the affinity key. */
  choose(tried: readonly Upstream[], affinityHash: number | null): Upstream | null {
    const ranking = this.#currentRanking();
    const isEligible = tried.length === 0 ? acceptAll : this.#retryFilter(tried);
    if (affinityHash !== null) {
      const owner = pickByHash(ranking, affinityHash, isEligible);
      if (owner !== null) return owner;
    }
    if (tried.length > 0) return this.#firstOf(ranking.ordered, isEligible);
    return this.#pickRandom(ranking);
  }

  /** Like `choose`, but skips upstreams that are at capacity. */
  chooseWithCapacity(
    tried: readonly Upstream[],
    priority: Priority,
    affinityHash: number | null,
  ): Upstream | null {
    const ranking = this.#currentRanking();
    const { ownRegion } = this.#context;
    const isEligible = (upstream: Upstream) =>
      !tried.includes(upstream) &&
      upstream.hasCapacity(priority) &&
      (upstream.region === ownRegion || !upstream.isSaturated(monotonicNow()));
    const owner = affinityHash === null ? null : pickByHash(ranking, affinityHash, isEligible);
    return owner ?? this.#firstOf(ranking.spill, isEligible);
  }

  #retryFilter(tried: readonly Upstream[]): (upstream: Upstream) => boolean {
    const isUntried = (each: Upstream) => !tried.includes(each);
    const isPreferredForRetry = (each: Upstream) =>
      isUntried(each) &&
      !each.isEjected &&
      tried.filter(({ region }) => region === each.region).length < triesPerRegion;
    return this.#siblings.size > 0 && this.#ranking.ordered.some(isPreferredForRetry)
      ? isPreferredForRetry
      : isUntried;
  }

  /** Any instance of the first eligible endpoint, so that retries and overflow do not all go to the same one. */
  #firstOf(upstreams: readonly Upstream[], isEligible: (upstream: Upstream) => boolean): Upstream | null {
    const first = upstreams.find(isEligible) ?? null;
    const siblings = first && this.#siblings.get(first)?.filter(isEligible);
    return siblings?.[Math.floor(random() * siblings.length)] ?? first;
  }

  #currentRanking(): UpstreamRanking<Upstream> {
    if (this.#regionsRevision !== this.#context.regionsRevision) this.#rank();
    else if (this.#rankingExpiresAt < Number.POSITIVE_INFINITY && this.#rankingExpiresAt <= monotonicNow())
      this.#rank();
    return this.#ranking;
  }

  #rank(): void {
    const { table, ownRegion, upstreams, regionsRevision } = this.#context;
    const now = monotonicNow();
    const { targets, allow } = this.#route;
    const preferred = preferredRegions(this.#route, ownRegion, this.#isForWrites);
    const { lost = [], drained = [] } = this.#route;
    const allowedRegions = this.#allowedRegions;
    const isAllowed = ({ region }: Target) => allowedRegions?.has(region) ?? true;
    const isLost = ({ region }: Target) => lost.includes(region);
    const undrained = orderTargets({ table, targets, allow, ownRegion, preferred, isEjected: () => false });
    // DRAIN-5
    const isLastResort = undrained.some(isAllowed) && undrained.filter(isAllowed).every(isLost);
    const isRemote = ({ region }: Target) => Number(region !== ownRegion);
    const usable = isLastResort
      ? [
          ...drainedTargets(table, { targets, drained, allow }).toSorted((a, b) => isRemote(a) - isRemote(b)),
          ...undrained,
        ]
      : undrained;
    // An exchange in flight may still use an older route, some of whose upstreams are gone.
    const candidates = usable.flatMap((target) => {
      const upstream = upstreams.get(keyOf(target, this.#route));
      return upstream ? [{ target, upstream, ramp: upstream.rampAt(now) }] : [];
    });
    const ejected = boundEjections(
      candidates.map(({ upstream }) => upstream.ejectedSince),
      this.#rules.ejectedShareMax,
    );
    const withHealth = candidates.map(({ target, upstream, ramp }, at) => ({
      upstream,
      target,
      ramp,
      state: table.regions[target.region] as RegionState,
      hash: upstream.hash,
      isNewInstance: upstream.isNewInstance,
      isPreferred: preferred.includes(target.region),
      isEjected: (isLastResort && isLost(target)) || upstream.isUnhealthy || (ejected[at] as boolean),
    }));
    const active = withoutBackups(withHealth);
    const instances = active.filter(({ upstream, isEjected }) => upstream.isInstance && !isEjected);
    const endpoints = Map.groupBy(instances, ({ target }) => `${target.region} ${target.isTrial}`);
    this.#siblings = new Map(
      [...endpoints.values()].flatMap((group) => {
        const all = group.map(({ upstream }) => upstream);
        return all.map((upstream) => [upstream, all] as const);
      }),
    );
    this.#candidates = active.filter(({ target }) => isAllowed(target));
    this.#ranking = rankUpstreams(this.#candidates, this.#rules.balancing);
    this.#rankingsWithoutRegion.clear();
    const isRamping = candidates.some(({ ramp }) => ramp < 1);
    this.#rankingExpiresAt = isRamping ? now + rampStepMs : Number.POSITIVE_INFINITY;
    this.#regionsRevision = regionsRevision;
    this.rankingCount++;
  }
}

/**
 * The key of an upstream: region and URL, because one instance may serve two regions, such as a balancer between them. Each has
 * its own breaker. So have services with different `checks.path`, which may be separate programs behind one ingress.
 */
export function keyOf(target: InstanceTarget, { traffic }: ServiceRoute): string {
  const { region, url, priority, healthPath, serverName, protocol, healthService, relays } = target;
  const path = traffic?.checks?.path;
  if (priority === undefined) return path ? `${region} ${url} ${path}` : `${region} ${url}`;
  return JSON.stringify([region, url, path ?? healthPath, serverName, protocol, healthService, relays]);
}
