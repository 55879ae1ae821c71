/**
 * Arranges the upstreams of a service after each change, so that the choice for each request is cheap.
 *
 * - A ranking has only upstreams that may serve (`orderTargets` and the limits of the request decide that before).
 * - A draw returns an ejected upstream only in a panic. Later levels get only what the first one cannot take.
 * - PLACE-4. A target that is drained in part gets the share that it `keeps`, and the next ones the rest. If there are no others, it gets all.
 * - PLACE-3. With a choice by latency, the weights still count: an upstream with share p gets between p^2 and 1 - (1 - p)^2 of its level.
 */

import { sum } from "../model/primitives/sum.ts";
import type { RegionState, Target } from "../model/routing.ts";
import type { BalanceRules } from "../model/traffic/traffic.ts";
import { shareWithCanaries } from "./canary.ts";
import { weightFor } from "./choose.ts";
import { drawOf } from "./rendezvous.ts";
import { type SpillRules, spread } from "./spill.ts";

export interface Candidate<T> {
  readonly upstream: T;
  readonly target: Target;
  readonly state: RegionState;
  /** Hash of `region` and `url`, so that all edges agree. */
  readonly hash: number;
  readonly isEjected: boolean;
  /** Whether it is in a region that the route prefers. */
  readonly isPreferred?: boolean;
  /**
   * Whether the upstream was added and has never left service. While it starts, its region has lost no
   * capacity.
   */
  readonly isNewInstance?: boolean;
  /** 0 to 1, see `rampAt`. */
  readonly ramp: number;
}

interface Level<T> {
  /** Sum of the loads of this level and those before it. */
  readonly upTo: number;
  readonly upstreams: readonly T[];
  /** Running sums of the weights. */
  readonly weightsUpTo: Float64Array;
}

export interface UpstreamRanking<T> {
  /** Order of the tries; ejected upstreams are last. */
  readonly ordered: readonly T[];
  /** Alternatives if the drawn upstream is full. They include ejected ones only if there are no others. */
  readonly spill: readonly T[];
  /** Levels that get a share of the load. */
  readonly levels: readonly Level<T>[];
  /** Upstreams for requests with a key: the healthy ones in the preferred regions, or else in the best state. */
  readonly keyed: readonly Candidate<T>[];
  /** Upstreams where a session may stay: all healthy ones, since a login may have spilled over to a standby region. */
  readonly sticky: readonly Candidate<T>[];
}

export interface RankingRules extends SpillRules {
  readonly regions: BalanceRules["regions"];
}

/** The default: the first region takes all requests while half of its upstreams are healthy, so that restarting one of two moves none. */
export const defaultRankingRules: RankingRules = {
  regions: "local-first",
  overprovisioning: 2,
  panicBelow: 0,
};

/** `all` must be in try order, and every weight must be positive. */
export function rankUpstreams<T>(all: readonly Candidate<T>[], rules: RankingRules): UpstreamRanking<T> {
  const candidates = shareWithCanaries(all);
  const healthy = candidates.filter(({ isEjected }) => !isEjected);
  // During a partial drain, the weights of all regions divide the keys.
  const preferred = healthy.filter(({ isPreferred, target }) => isPreferred && target.keeps === undefined);
  const best = healthy.some(({ state }) => state === "active") ? "active" : healthy[0]?.state;
  const ordered = [...healthy, ...candidates.filter(({ isEjected }) => isEjected)].map(
    ({ upstream }) => upstream,
  );
  return {
    ordered,
    spill: healthy.length > 0 ? ordered.slice(0, healthy.length) : ordered,
    levels: levelsOf(candidates, rules),
    keyed: 0 < preferred.length ? preferred : healthy.filter(({ state }) => state === best),
    sticky: healthy,
  };
}

function levelsOf<T>(candidates: readonly Candidate<T>[], rules: RankingRules): readonly Level<T>[] {
  const byLevel = new Map<string, Candidate<T>[]>();
  for (const candidate of candidates) {
    const key = levelKeyOf(candidate, rules);
    const existing = byLevel.get(key);
    if (existing) existing.push(candidate);
    else byLevel.set(key, [candidate]);
  }
  const groups = [...byLevel.values()];
  const loads = spread(
    groups.map((group) => ({
      total: sum(group.map((each) => (each.isNewInstance ? healthyWeightOf(each) : weightFor(each.target)))),
      healthy: sum(group.map(healthyWeightOf)),
      // PLACE-4. If regions share a level, their weights already reflect the drain.
      most:
        rules.regions === "shared" && !group[0]?.isPreferred
          ? 1
          : Math.max(...group.map(({ target }) => target.keeps ?? 1)),
    })),
    rules,
  );
  let upTo = 0;
  return groups.flatMap((group, index) => {
    const { load, isPanic } = loads[index] as (typeof loads)[number];
    const eligible = group.filter(({ isEjected }) => isPanic || !isEjected);
    if (load <= 0 || eligible.length === 0) return [];
    upTo += load;
    let weight = 0;
    const weightsUpTo = Float64Array.from(eligible, (each) => {
      weight += weightOf(each);
      return weight;
    });
    return [{ upTo, upstreams: eligible.map(({ upstream }) => upstream), weightsUpTo }];
  });
}

function levelKeyOf(
  { state, target, isPreferred = false }: Candidate<unknown>,
  { regions }: RankingRules,
): string {
  return regions === "shared" ? `${state} ${isPreferred}` : `${state} ${target.region}`;
}

function weightOf({ target, ramp }: Candidate<unknown>): number {
  return weightFor(target) * ramp;
}

function healthyWeightOf(candidate: Candidate<unknown>): number {
  return candidate.isEjected ? 0 : weightOf(candidate);
}

/** Random numbers in [0, 1). Called only if there is a choice. */
export type RandomSource = () => number;

/** Returns null if there is no upstream. */
export function pickByWeight<T>({ levels }: UpstreamRanking<T>, random: RandomSource): T | null {
  const level = drawLevel(levels, random);
  return level === null ? null : drawFrom(level, random);
}

/** PLACE-3. Draws two upstreams by weight and takes the cheaper one, so that requests do not all go to the fastest. */
export function pickCheaperOfTwo<T>(
  { levels }: UpstreamRanking<T>,
  random: RandomSource,
  cost: (upstream: T) => number,
): T | null {
  const level = drawLevel(levels, random);
  if (level === null) return null;
  const one = drawFrom(level, random);
  const other = drawFrom(level, random);
  return one !== other && cost(other) < cost(one) ? other : one;
}

function drawLevel<T>(levels: readonly Level<T>[], random: RandomSource): Level<T> | null {
  const { length } = levels;
  if (length <= 1) return levels[0] ?? null;
  const point = random();
  for (let index = 0; index < length - 1; index++) {
    const level = levels[index] as Level<T>;
    if (point < level.upTo) return level;
  }
  return levels[length - 1] as Level<T>;
}

function drawFrom<T>({ upstreams, weightsUpTo }: Level<T>, random: RandomSource): T {
  const last = upstreams.length - 1;
  if (last === 0) return upstreams[0] as T;
  const point = random() * (weightsUpTo[last] as number);
  for (let index = 0; index < last; index++)
    if (point < (weightsUpTo[index] as number)) return upstreams[index] as T;
  return upstreams[last] as T;
}

/** The eligible upstream that a key hashes to, or null if none is eligible. */
export function pickByHash<T>(
  { keyed }: Pick<UpstreamRanking<T>, "keyed">,
  keyHash: number,
  isEligible: (upstream: T) => boolean,
): T | null {
  let owner: T | null = null;
  let best = Number.POSITIVE_INFINITY;
  for (const { upstream, hash, target } of keyed) {
    if (!isEligible(upstream)) continue;
    const score = drawOf(keyHash, hash, weightFor(target));
    if (best <= score) continue;
    best = score;
    owner = upstream;
  }
  return owner;
}
