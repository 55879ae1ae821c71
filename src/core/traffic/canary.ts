/**
 * Routes part of a region's requests to a new version of a service, next to the current version.
 *
 * - TRIAL-1. Only requests that enter in the region itself reach the new version, and only while no other
 *   region of the service is lost or drained. Requests that must change region go to the current version.
 * - TRIAL-2. Once it gets all requests, the new version is the current one, and the old one gets none.
 * - TRIAL-3. The new version never gets more than its share. If the region has no stable instance left,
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
  const serviceCanaries = canaries.filter((canary) => canary.service === service.name);
  if (serviceCanaries.length === 0) return targets;
  const areAllRegionsServing = !service.endpoints.some(({ region, weight }) => weight > 0 && isLost(region));
  return targets.flatMap((target): readonly Target[] => {
    const canary = serviceCanaries.find(({ region }) => region === target.region);
    const canaryEndpoint = service.versions?.find(
      ({ region, version }) => region === target.region && version === canary?.version,
    );
    if (!canary || !canaryEndpoint) return [target];
    const { weight, keeps } = target;
    const canaryTarget = {
      ...targetOf(canaryEndpoint),
      weight,
      ...(keeps !== undefined && { keeps }),
      version: canary.version,
    };
    // TRIAL-2
    if (canary.percent === 100) return [canaryTarget];
    if (!areAllRegionsServing) return [target];
    const share = canary.percent / 100;
    const stableVersion = service.endpoints.find(({ region }) => region === target.region)?.version ?? "";
    return [
      { ...target, version: stableVersion },
      { ...canaryTarget, weight: weight * share, isTrial: true },
    ];
  });
}

/** Whether a region serves only part of its traffic, or none. */
export function hasReducedTraffic(
  state: RegionState | undefined,
  health: "up" | "down" | undefined,
  retainedShare: number,
): boolean {
  return health === "down" || retainedShare < 1 || (state !== "active" && state !== "standby");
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
  return candidates.flatMap((candidate): readonly T[] => {
    const isOtherVersionInRegion = ({ target }: T) =>
      target.region === candidate.target.region && target.isTrial !== candidate.target.isTrial;
    if (candidate.target.isTrial)
      return candidates.some((one) => isOtherVersionInRegion(one) && !one.isEjected) ? [candidate] : [];
    const canaryWeight = weightOf(canaries.filter(isOtherVersionInRegion));
    if (canaryWeight === 0) return [candidate];
    const stable = candidates.filter(
      ({ target }) => target.region === candidate.target.region && !target.isTrial,
    );
    const weight = candidate.target.weight - canaryWeight * (candidate.target.weight / weightOf(stable));
    return [{ ...candidate, target: { ...candidate.target, weight } }];
  });
}

function weightOf(candidates: readonly { readonly target: Target }[]): number {
  return candidates.reduce((sum, { target }) => sum + target.weight, 0);
}
