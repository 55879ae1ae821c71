/**
 * Chooses the degradation level that an edge sets on its own, from the load that it measures.
 *
 * - DEGRADE-1. The level never exceeds what the topology allows, and goes down by at most one step at a time.
 * - It goes up after two measurements in a row that need it. It goes down only after a cooldown in which the level below would have
 *   been enough too.
 * - DEGRADE-3. If a level is needed again soon after the edge left it, the edge stays longer each time. So changes become rare under steady
 *   load, even if the estimates in the topology are wrong.
 */

import type { InstantMs, SpanMs } from "../model/time.ts";
import type { Levels } from "../model/traffic/degradation.ts";

export interface AutomaticRules {
  /** The service counts as overloaded when more than this share of requests is rejected. */
  readonly rejected: number;
  /** A measurement with fewer requests than this proves nothing. */
  readonly requestsAtLeast: number;
  /** Share of the capacity that must be free before the level goes down, 0 to 1. */
  readonly spare: number;
  /** Pause between two raises because of rejections, so that the first one can take effect. */
  readonly raiseEveryMs: SpanMs;
  /** The initial cooldown before the level drops. A shorter one restores features sooner, but flaps more. */
  readonly cooldownMs: SpanMs;
  /** The cooldown doubles with each relapse, up to this limit. */
  readonly cooldownMaxMs: SpanMs;
}

export const automaticRules: AutomaticRules = {
  rejected: 0.1,
  requestsAtLeast: 10,
  spare: 0.1,
  raiseEveryMs: 5000,
  cooldownMs: 30_000,
  cooldownMaxMs: 480_000,
};

export interface AutomaticLevel {
  readonly level: number;
  /** The number of consecutive measurements that needed a higher level. */
  readonly hot: number;
  readonly raisedAt: InstantMs;
  readonly loweredAt: InstantMs;
  /** Since when the level below would be enough, or null if it would not. */
  readonly cooldownSince: InstantMs | null;
  /** The current cooldown duration. */
  readonly requiredCooldownMs: SpanMs;
}

export const initialAutomaticLevel: AutomaticLevel = {
  level: 0,
  hot: 0,
  raisedAt: Number.NEGATIVE_INFINITY,
  loweredAt: Number.NEGATIVE_INFINITY,
  cooldownSince: null,
  requiredCooldownMs: automaticRules.cooldownMs,
};

/** Measurement of the last second. */
export interface LoadSample {
  /** Requests per second, including refused ones. */
  readonly offeredRps: number;
  /** Capacity of the remaining regions for this edge, or null if not declared. */
  readonly capacityShareRps: number | null;
  readonly requests: number;
  /** Requests rejected because no upstream had capacity. */
  readonly rejected: number;
}

export function nextAutomaticLevel(
  state: AutomaticLevel,
  levels: Pick<Levels, "automatic" | "steps"> | undefined,
  sample: LoadSample,
  now: InstantMs,
  rules: AutomaticRules = automaticRules,
): AutomaticLevel {
  const levelMax = levels?.automatic ?? 0;
  if (levels === undefined || levelMax === 0) return initialAutomaticLevel;
  const level = Math.min(state.level, levelMax);
  const isOverloaded =
    rules.requestsAtLeast <= sample.requests && rules.rejected < sample.rejected / sample.requests;
  const needed = Math.max(
    lowestSufficientLevel(levels, sample, 1),
    isOverloaded && state.raisedAt + rules.raiseEveryMs <= now ? Math.min(levelMax, level + 1) : 0,
  );
  if (level < needed) {
    const hot = state.hot + 1;
    if (hot < 2) return { ...state, level, hot, cooldownSince: null };
    return {
      ...state,
      level: needed,
      hot: 0,
      raisedAt: now,
      cooldownSince: null,
      requiredCooldownMs: nextCooldownMs(state, now, rules),
    };
  }
  // A single rejected request keeps the level.
  const hasSpareCapacity =
    sample.rejected === 0 && lowestSufficientLevel(levels, sample, 1 - rules.spare) < level;
  if (level === 0 || !hasSpareCapacity) return { ...state, level, hot: 0, cooldownSince: null };
  const cooldownSince = state.cooldownSince ?? now;
  if (now < cooldownSince + state.requiredCooldownMs) return { ...state, level, hot: 0, cooldownSince };
  return { ...state, level: level - 1, hot: 0, loweredAt: now, cooldownSince: null };
}

/** The lowest level at which the capacity is enough for the load, or the highest allowed one if there is none. */
function lowestSufficientLevel(
  { automatic, steps }: Pick<Levels, "automatic" | "steps">,
  sample: LoadSample,
  usableShare: number,
): number {
  const { offeredRps, capacityShareRps } = sample;
  if (capacityShareRps === null) return 0;
  for (let level = 0; level <= automatic; level++) {
    const loadReduction = steps[level - 1]?.saves ?? 0;
    if (offeredRps * (1 - loadReduction) <= capacityShareRps * usableShare) return level;
  }
  return automatic;
}

/** DEGRADE-3. Only the first raise after a lowering shows that it was too early. */
function nextCooldownMs(
  { raisedAt, loweredAt, requiredCooldownMs }: AutomaticLevel,
  now: InstantMs,
  rules: AutomaticRules,
): SpanMs {
  if (loweredAt <= raisedAt) return requiredCooldownMs;
  const isRelapse = now - loweredAt < 2 * requiredCooldownMs;
  return isRelapse ? Math.min(rules.cooldownMaxMs, 2 * requiredCooldownMs) : rules.cooldownMs;
}
