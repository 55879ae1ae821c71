/** Computes the regions for a diverted request: those that its class names and its sovereignty rules allow. */
import type { TrafficClass } from "../../core/model/traffic/degradation.ts";
import type { AllowedRegions } from "../../core/traffic/sovereignty.ts";
import type { ServiceBackend } from "../upstreams/service-backend.ts";
import type { TargetPicker } from "../upstreams/target-picker.ts";

/** One set per class, because target pickers are cached by the identity of the set. */
const allowedRegionsByClass = new WeakMap<TrafficClass, AllowedRegions>();

/** Returns null if those regions are all gone, so that the request is served as usual (DRAIN-5). */
export function divertedPicker(
  backend: ServiceBackend,
  trafficClass: TrafficClass,
  allowed: AllowedRegions | null,
): TargetPicker | null {
  const regions = divertRegions(trafficClass, allowed);
  const picker = backend.pickerWithin(regions);
  return 0 < regions.size && backend.liveRegionsOf(picker).length === 0 ? null : picker;
}

/** `allowed`: the regions that the sovereignty rules allow; null allows all. */
function divertRegions(trafficClass: TrafficClass, allowed: AllowedRegions | null): AllowedRegions {
  let regions = allowedRegionsByClass.get(trafficClass);
  if (regions === undefined) {
    regions = new Set(trafficClass.divertTo);
    allowedRegionsByClass.set(trafficClass, regions);
  }
  return allowed === null ? regions : new Set([...regions].filter((region) => allowed.has(region)));
}
