/**
 * Shows a part of a region's requests a new version of a service, beside the one in use.
 *
 * - TRIAL-1. Only requests that enter in the region itself get there, and only while no other region of the service is lost or drained. Who
 *     has to move is led to the version in use.
 * - TRIAL-2. With all its requests the new version is the one in use: the other gets none.
 * - TRIAL-3. It never gets more than its share: where no proven instance of the region is left, requests go to other regions.
 */

import type { RegionName } from "../model/id.ts";
import type { RegionState, Target } from "../model/routing.ts";
import type { Service } from "../model/topology.ts";
import type { CanaryRelease } from "../model/traffic/drain.ts";
import { targetOf } from "./endpoints/instances.ts";

/** `targets`: of the service, one for each region. `isLost`: whether a region serves it less than it should. */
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

/** Where only a part of it is left, or nothing. */
export function servesLess(
  state: RegionState | undefined,
  health: "up" | "down" | undefined,
  kept: number,
): boolean {
  return health === "down" || kept < 1 || (state !== "active" && state !== "standby");
}

/** TRIAL-3. Of the weight of a region the trial gets its part, for edges of that region. Others send everything to the version in use. */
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
