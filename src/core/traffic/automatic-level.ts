/**
 * Chooses the degradation level that an edge sets on its own, from the load that it measures.
 *
 * - DEGRADE-1. The level never exceeds what the topology allows, and goes down by at most one step at a time.
 * - It goes up after two measurements in a row that need it. It goes down only after a calm in which the level below would have
 *   been enough too.
 * - DEGRADE-3. If a level is needed again soon after the edge left it, the edge stays longer each time. So changes become rare under steady
 *   load, even if the estimates in the topology are wrong.
 */

import type { InstantMs, SpanMs } from "../model/time.ts";
import type { Levels } from "../model/traffic/degradation.ts";

export interface AutomaticRules {
  /** Capacity counts as short when more than this share of requests were rejected. */
  readonly rejected: number;
  /** A measurement with fewer requests than this proves nothing. */
  readonly requestsAtLeast: number;
  /** Share of the capacity that must be free before the level goes down, 0 to 1. */
  readonly spare: number;
  /** Pause between two raises because of rejections, so that the first one can take effect. */
  readonly raiseEveryMs: SpanMs;
  /** Calm before the level first goes down. Shorter: features return sooner, but are switched off again more often. */
  readonly cooldownMs: SpanMs;
  /** The longest calm, after relapses. */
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
  /** Measurements in a row that needed a higher level. */
  readonly hot: number;
  readonly raisedAt: InstantMs;
  readonly loweredAt: InstantMs;
  /** Since when the level below would be enough, or null if it would not. */
  readonly cooldownSince: InstantMs | null;
  /** Length of the calm that is needed now. */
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
  before: AutomaticLevel,
  levels: Pick<Levels, "automatic" | "steps"> | undefined,
  sample: LoadSample,
  now: InstantMs,
  rules: AutomaticRules = automaticRules,
): AutomaticLevel {
  const most = levels?.automatic ?? 0;
  if (levels === undefined || most === 0) return initialAutomaticLevel;
  const level = Math.min(before.level, most);
  const isCrowded =
    rules.requestsAtLeast <= sample.requests && rules.rejected < sample.rejected / sample.requests;
  const needed = Math.max(
    fitting(levels, sample, 1),
    isCrowded && before.raisedAt + rules.raiseEveryMs <= now ? Math.min(most, level + 1) : 0,
  );
  if (level < needed) {
    const hot = before.hot + 1;
    if (hot < 2) return { ...before, level, hot, cooldownSince: null };
    return {
      ...before,
      level: needed,
      hot: 0,
      raisedAt: now,
      cooldownSince: null,
      requiredCooldownMs: patience(before, now, rules),
    };
  }
  // A single rejected request keeps the level.
  const isCalm = sample.rejected === 0 && fitting(levels, sample, 1 - rules.spare) < level;
  if (level === 0 || !isCalm) return { ...before, level, hot: 0, cooldownSince: null };
  const cooldownSince = before.cooldownSince ?? now;
  if (now < cooldownSince + before.requiredCooldownMs) return { ...before, level, hot: 0, cooldownSince };
  return { ...before, level: level - 1, hot: 0, loweredAt: now, cooldownSince: null };
}

/** The lowest level at which the capacity is enough for the load, or the highest allowed one if there is none. */
function fitting(
  { automatic, steps }: Pick<Levels, "automatic" | "steps">,
  sample: LoadSample,
  share: number,
): number {
  const { offeredRps, capacityShareRps } = sample;
  if (capacityShareRps === null) return 0;
  for (let level = 0; level <= automatic; level++) {
    const saves = steps[level - 1]?.saves ?? 0;
    if (offeredRps * (1 - saves) <= capacityShareRps * share) return level;
  }
  return automatic;
}

/** DEGRADE-3. Only the first raise after a lowering shows that it was too early. */
function patience(
  { raisedAt, loweredAt, requiredCooldownMs }: AutomaticLevel,
  now: InstantMs,
  rules: AutomaticRules,
): SpanMs {
  if (loweredAt <= raisedAt) return requiredCooldownMs;
  const isRelapse = now - loweredAt < 2 * requiredCooldownMs;
  return isRelapse ? Math.min(rules.cooldownMaxMs, 2 * requiredCooldownMs) : rules.cooldownMs;
}
