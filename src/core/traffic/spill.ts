/**
 * Divides the load of a service among its levels if some upstreams are unhealthy (after Envoy's priority levels,
 * arch_overview/upstream/load_balancing/priority and panic_threshold).
 *
 * A level is a group of upstreams that is filled before the next one gets any load. It takes its healthy share times the overprovisioning
 * factor: with 1.4, a level with 71 % healthy upstreams still takes all.
 */

export interface LevelHealth {
  /** Sum of the weights that its upstreams should have. */
  readonly total: number;
  readonly healthy: number;
  /**
   * The largest share of the load that it takes while others can take the rest, 0 to 1. Defaults to the whole
   * load.
   */
  readonly most?: number;
}

export interface SpillRules {
  readonly overprovisioning: number;
  readonly panicBelow: number;
}

export interface LevelLoad {
  /** 0 to 1; the loads of all levels add up to 1. */
  readonly load: number;
  /** Whether all its upstreams count as healthy. If nearly all look unhealthy, the health checks themselves are probably wrong. */
  readonly isPanic: boolean;
}

export function spread(levels: readonly LevelHealth[], rules: SpillRules): readonly LevelLoad[] {
  const shares = levels.map(({ total, healthy }) => (total === 0 ? 0 : healthy / total));
  const able = levels.map(
    ({ most = 1 }, at) => Math.min(1, (shares[at] as number) * rules.overprovisioning) * most,
  );
  const sum = able.reduce((all, each) => all + each, 0);
  if (1 <= sum) {
    let rest = 1;
    return able.map((each) => {
      const load = Math.min(each, rest);
      rest -= load;
      return { load, isPanic: false };
    });
  }
  // Without any healthy upstream there is a panic at any threshold, since the edge must try something (TABLE-5).
  const panics = shares.map((share) => share < rules.panicBelow || share === 0);
  // In a panic all upstreams count as healthy, so the first level takes all.
  if (panics.every(Boolean)) return panics.map((isPanic, at) => ({ load: at === 0 ? 1 : 0, isPanic }));
  return able.map((each, at) => ({ load: each / sum, isPanic: panics[at] as boolean }));
}
