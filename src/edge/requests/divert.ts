/** Computes the regions for a diverted request: those that its class names and its sovereignty rules allow. */
import type { TrafficClass } from "../../core/model/traffic/degradation.ts";
import type { AllowedRegions } from "../../core/traffic/sovereignty.ts";

/** One set per class, because target pickers are cached by the identity of the set. */
const sets = new WeakMap<TrafficClass, AllowedRegions>();

/** `allowed`: the regions that the sovereignty rules allow; null allows all. */
export function divertedTo(one: TrafficClass, allowed: AllowedRegions | null): AllowedRegions {
  let to = sets.get(one);
  if (to === undefined) {
    to = new Set(one.divertTo);
    sets.set(one, to);
  }
  return allowed === null ? to : new Set([...to].filter((region) => allowed.has(region)));
}
