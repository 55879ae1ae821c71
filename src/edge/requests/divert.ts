/** Computes the regions for a diverted request: those that its class names and its sovereignty rules allow. */
import type { TrafficClass } from "../../core/model/traffic/degradation.ts";
import type { AllowedRegions } from "../../core/traffic/sovereignty.ts";

/** One set per class, because target pickers are cached by the identity of the set. */
const allowedRegionsByClass = new WeakMap<TrafficClass, AllowedRegions>();

/** `allowed`: the regions that the sovereignty rules allow; null allows all. */
export function divertRegions(trafficClass: TrafficClass, allowed: AllowedRegions | null): AllowedRegions {
  let regions = allowedRegionsByClass.get(trafficClass);
  if (regions === undefined) {
    regions = new Set(trafficClass.divertTo);
    allowedRegionsByClass.set(trafficClass, regions);
  }
  return allowed === null ? regions : new Set([...regions].filter((region) => allowed.has(region)));
}
