/** One service at one simulated edge: the production balancer, sampler and outlier detection, without sockets. */
import type { Random } from "../../../src/core/model/primitives/random.ts";
import { rulesOf } from "../../../src/core/model/traffic/traffic-failover.ts";
import { Outliers } from "../../../src/core/traffic/failover/outliers.ts";
import { TrafficSampler } from "../../../src/core/traffic/failover/sampler.ts";
import {
  defaultRankingRules,
  pickByWeight,
  rankUpstreams,
  type UpstreamRanking,
} from "../../../src/core/traffic/priority-levels.ts";
import { fullShare } from "../../../src/core/traffic/worker-share.ts";
import { failureAt, type Instance, type SimulatedService, type World } from "./world.ts";

export const regionNames = ["west", "central", "north"];

/** What the edges of a service share. Instances are named by their index. */
export interface Scene {
  readonly world: World;
  readonly service: SimulatedService;
  readonly random: Random;
  /** The percent that is drained from each region. */
  readonly percents: number[];
  /** Requests a second at each instance. */
  readonly loads: Float64Array;
  isFaulty: boolean;
  /** Whether `loads` must be computed again. */
  isRerouted: boolean;
  /** The expected failures that comparisons have added or saved. */
  divertedFailures: number;
}

/** Requests over which the load of comparisons is averaged. */
const smoothing = 50;

export class SimulatedEdge {
  readonly sampler: TrafficSampler;
  readonly region: number;
  readonly rate: number;
  /** For each instance, the share of this edge's requests that the balancer gives it, and that comparisons add or take. */
  readonly shares: Float64Array;
  readonly #scene: Scene;
  readonly #outliers: Outliers<number>;
  readonly #ejected = new Set<number>();
  readonly #chance: () => number;
  #arrangement!: UpstreamRanking<number>;
  #elsewhere!: UpstreamRanking<number>;
  #otherShares: Float64Array = new Float64Array();
  #diverted = 0;

  constructor(scene: Scene, region: number) {
    const { service, random } = scene;
    this.#scene = scene;
    this.region = region;
    this.rate = service.rates[region] ?? 0;
    this.shares = new Float64Array(service.instances.length);
    this.#chance = () => random.fraction();
    const ownRegion = regionNames[region] as string;
    this.sampler = new TrafficSampler(rulesOf({}), {
      ownRegion,
      part: fullShare,
      chance: this.#chance,
      sampling: new Map(),
    });
    this.#outliers = new Outliers((who, isEjected) => {
      if (isEjected) {
        this.#ejected.add(who);
        this.sampler.instanceEjected();
      } else this.#ejected.delete(who);
      this.rearrange();
    });
    this.#outliers.follow(service.rates.map((_, at) => this.#instancesIn(at)));
    this.rearrange();
  }

  rearrange(): void {
    const { service, percents, isFaulty } = this.#scene;
    const regions = (service.orders[this.region] ?? []).filter((at) => percents[at] !== 100);
    const candidatesIn = (at: number) =>
      this.#instancesIn(at).map((who, _, { length }) => {
        const keeps = 1 - (percents[at] ?? 0) / 100;
        const target = {
          region: regionNames[at] as string,
          url: "",
          healthPath: "",
          weight: 1 / length,
          keeps,
        };
        const isEjected = this.#ejected.has(who) || (isFaulty && this.#instance(who).isDead);
        return { upstream: who, target, state: "active" as const, hash: who, isEjected, ramp: 1 };
      });
    this.#arrangement = rankUpstreams(regions.flatMap(candidatesIn), defaultRankingRules);
    this.#elsewhere = rankUpstreams(regions.slice(1).flatMap(candidatesIn), defaultRankingRules);
    this.#scene.isRerouted = true;
    this.shares.set(sharesOf(this.#arrangement, this.shares.length));
    this.#otherShares = sharesOf(this.#elsewhere, this.shares.length);
  }

  /** Requests a second from this edge, with those of comparisons. */
  loadOn(who: number): number {
    return (
      this.rate *
      ((1 - this.#diverted) * (this.shares[who] ?? 0) + this.#diverted * (this.#otherShares[who] ?? 0))
    );
  }

  /** Sends one request, whose response arrives at once. Returns whether it failed. */
  send(now: number): boolean {
    const { service, random, world, isFaulty } = this.#scene;
    const origin = { route: random.below(service.routes), client: random.below(service.clients) };
    const drawn = pickByWeight(this.#arrangement, this.#chance) as number;
    const region = this.#regionOf(drawn);
    const isRandomized = 1 < this.#arrangement.levels.length;
    const isSampled = isRandomized || this.sampler.isSuspicious(now);
    const other = isSampled && !isRandomized ? pickByWeight(this.#elsewhere, this.#chance) : null;
    const alternative = other === null ? null : this.#regionOf(other);
    const sample = isSampled ? this.sampler.place(origin, { region, alternative, isRandomized }, now) : null;
    const who = other !== null && sample?.region === alternative ? other : drawn;
    const before = this.#diverted;
    this.#diverted = isRandomized
      ? 0
      : this.#diverted + (Number(who !== drawn) - this.#diverted) / Math.max(smoothing, this.rate);
    if (this.#diverted < 1e-4) this.#diverted = 0;
    if (before !== this.#diverted) this.#scene.isRerouted = true;
    const chance = this.#failureAt(who, origin.route);
    if (who !== drawn) this.#scene.divertedFailures += chance - this.#failureAt(drawn, origin.route);
    const isFailed = random.chance(chance);
    const instance = this.#instance(who);
    const thereMs = world.positionsMs[instance.region] ?? 0;
    const travelMs = Math.abs(thereMs - (world.positionsMs[this.region] ?? 0)) + service.queries * thereMs;
    const tookMs = (10 + 20 * random.fraction()) * (isFaulty ? instance.slowdown : 1) + travelMs;
    if (sample) {
      sample.tookMs = tookMs;
      sample.outcome = isFailed ? "failed" : "ok";
    }
    this.sampler.tried(this.#regionOf(who), { tookMs, isFailed, wasOverdue: false }, () => origin, now);
    this.sampler.responded(isFailed, tookMs, now);
    this.#outliers.count(who, isFailed, null, now);
    return isFailed;
  }

  #failureAt(who: number, route: number): number {
    const { service, loads, isFaulty } = this.#scene;
    return isFaulty
      ? failureAt(service, this.#instance(who), loads[who] ?? 0, Number(route === 0))
      : service.background;
  }

  #instance(who: number): Instance {
    return this.#scene.service.instances[who] as Instance;
  }

  #regionOf(who: number): string {
    return regionNames[this.#instance(who).region] as string;
  }

  #instancesIn(region: number): number[] {
    return this.#scene.service.instances.flatMap((one, who) => (one.region === region ? [who] : []));
  }
}

function sharesOf({ levels }: UpstreamRanking<number>, length: number): Float64Array {
  const shares = new Float64Array(length);
  for (const [at, { upTo, upstreams }] of levels.entries())
    for (const one of upstreams) shares[one] = (upTo - (levels[at - 1]?.upTo ?? 0)) / upstreams.length;
  return shares;
}
