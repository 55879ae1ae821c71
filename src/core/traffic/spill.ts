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
  const healthyShares = levels.map(({ total, healthy }) => (total === 0 ? 0 : healthy / total));
  const capacities = levels.map(
    ({ most = 1 }, index) => Math.min(1, (healthyShares[index] as number) * rules.overprovisioning) * most,
  );
  const sum = capacities.reduce((all, capacity) => all + capacity, 0);
  if (1 <= sum) {
    let remaining = 1;
    return capacities.map((capacity) => {
      const load = Math.min(capacity, remaining);
      remaining -= load;
      return { load, isPanic: false };
    });
  }
  // Without any healthy upstream there is a panic at any threshold, since the edge must try something (TABLE-5).
  const panics = healthyShares.map((share) => share < rules.panicBelow || share === 0);
  // In a panic all upstreams count as healthy, so the first level takes all.
  if (panics.every(Boolean)) return panics.map((isPanic, index) => ({ load: index === 0 ? 1 : 0, isPanic }));
  return capacities.map((capacity, index) => ({ load: capacity / sum, isPanic: panics[index] as boolean }));
}
