/** Percentiles of measured values. */

/**
 * The smallest value that at least `share` (0 to 1) of all values do not exceed (nearest rank), or null if there are no
 * values. `sorted` is in ascending order.
 */
export function percentile(sorted: ArrayLike<number>, share: number): number | null {
  return sorted[Math.max(0, Math.ceil(share * sorted.length) - 1)] ?? null;
}
