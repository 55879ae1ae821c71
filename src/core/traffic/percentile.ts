/**
 * Estimates a percentile with a single stored number (Frugal-1U with a proportional step; Ma, Muthukrishnan, Sandler 2013).
 *
 * The estimate goes up by `share` of a step after a higher value, and down by the rest of the step after a lower one. So it settles where
 * `share` of the values are below it.
 */

/** The step as a share of the estimate. A larger step follows changes sooner, but is noisier. */
const step = 0.05;

/** An `estimate` of 0 means that there is no sample yet. */
export function updatePercentile(estimate: number, value: number, share: number): number {
  if (estimate === 0) return value;
  return value > estimate ? estimate * (1 + step * share) : estimate * (1 - step * (1 - share));
}
