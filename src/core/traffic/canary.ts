/**
 * Routes part of a region's requests to a new version of a service, next to the current version.
 *
 * - TRIAL-1. Only requests that enter in the region itself reach the new version, and only while no other
 *   region of the service is lost or drained. Requests that must change region go to the current version.
 * - TRIAL-2. Once it gets all requests, the new version is the current one, and the old one gets none.
 * - TRIAL-3. The new version never gets more than its share. If the region has no proven instance left,
 *   requests go to other regions.
 */

import type { RegionName } from "../model/id.ts";
import type { RegionState, Target } from "../model/routing.ts";
import type { Service } from "../model/topology.ts";
import type { CanaryRelease } from "../model/traffic/drain.ts";
import { targetOf } from "./endpoints/instances.ts";

/**
 * `targets` has one target per region of the service. `isLost` says whether a region serves it less than it
 * should.
 */
export function tryVersions(
  service: Service,
  targets: readonly Target[],
  canaries: readonly CanaryRelease[],
  isLost: (region: RegionName) => boolean,
): readonly Target[] {
  const own = canaries.filter((canary) => canary.service === service.name);
  if (own.length === 0) return targets;
  const isWhole = !service.endpoints.some(({ region, weight }) => weight > 0 && isLost(region));
  return targets.flatMap((target): readonly Target[] => {
    const canary = own.find(({ region }) => region === target.region);
    const tried = service.versions?.find(
      ({ region, version }) => region === target.region && version === canary?.version,
    );
    if (!canary || !tried) return [target];
    const { weight, keeps } = target;
    const next = {
      ...targetOf(tried),
      weight,
      ...(keeps !== undefined && { keeps }),
      version: canary.version,
    };
    // TRIAL-2
    if (canary.percent === 100) return [next];
    if (!isWhole) return [target];
    const share = canary.percent / 100;
    const before = service.endpoints.find(({ region }) => region === target.region)?.version ?? "";
    return [
      { ...target, version: before },
      { ...next, weight: weight * share, isTrial: true },
    ];
  });
}

/** Whether a region serves only part of its traffic, or none. */
export function hasReducedTraffic(
  state: RegionState | undefined,
  health: "up" | "down" | undefined,
  kept: number,
): boolean {
  return health === "down" || kept < 1 || (state !== "active" && state !== "standby");
}

/**
 * TRIAL-3: At a region's own edges, the canary gets its share of the region's weight. Other edges send
 * everything to the current version.
 */
export function shareWithCanaries<T extends { readonly target: Target; readonly isEjected: boolean }>(
  candidates: readonly T[],
): readonly T[] {
  const canaries = candidates.filter(({ target }) => target.isTrial);
  if (canaries.length === 0) return candidates;
  return candidates.flatMap((each): readonly T[] => {
    const isBeside = ({ target }: T) =>
      target.region === each.target.region && target.isTrial !== each.target.isTrial;
    if (each.target.isTrial) return candidates.some((one) => isBeside(one) && !one.isEjected) ? [each] : [];
    const tried = weightOf(canaries.filter(isBeside));
    if (tried === 0) return [each];
    const proven = candidates.filter(({ target }) => target.region === each.target.region && !target.isTrial);
    const weight = each.target.weight - tried * (each.target.weight / weightOf(proven));
    return [{ ...each, target: { ...each.target, weight } }];
  });
}

function weightOf(candidates: readonly { readonly target: Target }[]): number {
  return candidates.reduce((sum, { target }) => sum + target.weight, 0);
}
