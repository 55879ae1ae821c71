/**
 * Sorts the targets of a service in the order in which an edge tries them.
 *
 * The preferred regions come first, then the edge's own, then the others in the order of the failover plan.
 * Ejected targets come last, so the edge still tries the best one if all are ejected (TABLE-5). The order
 * has no target that is drained, forbidden or fenced, or has weight 0.
 *
 * TABLE-6. An edge ejects and retries only among the listed targets. It never changes the primary, and never
 *     uses a region that is forbidden or fenced. It uses a drained one only if all others are lost (DRAIN-5).
 */
import type { RegionName } from "../model/id.ts";
import type { RegionState, RoutingTable, ServiceRoute, Target } from "../model/routing.ts";

/** Lower ranks are tried first. Null is never tried. */
const ranks: Readonly<Record<RegionState, number | null>> = {
  active: 0,
  // Both may serve, but only if no other region can.
  standby: 1,
  draining: 2,
  drained: null,
  forbidden: null,
  fenced: null,
};

export function mayServe(state: RegionState | undefined): boolean {
  // A region in a state that only a newer version knows does not serve either.
  return state !== undefined && (ranks[state] ?? null) !== null;
}

/** The target's weight, reduced by any partial drain. */
export function weightFor({ weight, keeps = 1 }: Target): number {
  return weight * keeps;
}

export function isUsable(table: RoutingTable, target: Target): boolean {
  return mayServe(table.regions[target.region]) && target.weight > 0;
}

/** The targets that only a drain keeps from serving (DRAIN-5). */
export function drainedTargets(
  { regions }: RoutingTable,
  { targets, drained = [], allow }: Pick<ServiceRoute, "targets" | "drained" | "allow">,
): readonly Target[] {
  return [...targets.filter(({ region }) => regions[region] === "drained"), ...drained].filter(
    ({ region, weight }) =>
      0 < weight && allow.includes(region) && (regions[region] === "drained" || mayServe(regions[region])),
  );
}

export interface ChoiceArguments {
  readonly table: RoutingTable;
  readonly targets: readonly Target[];
  readonly allow: readonly RegionName[];
  readonly ownRegion: RegionName;
  /** See `preferredRegions`. */
  readonly preferred?: readonly RegionName[] | undefined;
  readonly isEjected: (target: Target) => boolean;
}

/** The regions that a data plane in `ownRegion` tries first. */
export function preferredRegions(
  { prefer, targets }: Pick<ServiceRoute, "prefer" | "targets">,
  ownRegion: RegionName,
  isWrite: boolean,
): readonly RegionName[] {
  if (prefer === undefined || (prefer.writesOnly && !isWrite)) return [];
  // TRIAL-1: only this region's edges can send requests to its canary.
  const hasCanary = targets.some(({ region, isTrial }) => isTrial && region === ownRegion);
  return hasCanary && !prefer.regions.includes(ownRegion) ? [] : prefer.regions;
}

/** Sorts the usable targets. Targets of the same rank keep the order of the table. */
export function orderTargets(choice: ChoiceArguments): readonly Target[] {
  const usable = choice.targets.filter(
    (target) =>
      isUsable(choice.table, target) &&
      choice.allow.includes(target.region) &&
      // TRIAL-1
      (!target.isTrial || target.region === choice.ownRegion),
  );
  const rankOf = (target: Target): number => {
    const stateRank = ranks[choice.table.regions[target.region] as RegionState] as number;
    const ejectionPenalty = choice.isEjected(target) ? 100 : 0;
    // A request that failed elsewhere is retried on the stable version, not on the canary.
    const localityPenalty = target.region === choice.ownRegion ? (target.isTrial ? 19 : 0) : 10;
    const { preferred = [] } = choice;
    const position = preferred.indexOf(target.region);
    if (0 <= position) return ejectionPenalty - 20 + localityPenalty + position / preferred.length;
    // A standby in the own region comes after an active target elsewhere.
    return ejectionPenalty + (stateRank === 0 ? localityPenalty : 20 * stateRank + localityPenalty);
  };
  return [...usable].sort((a, b) => rankOf(a) - rankOf(b));
}
