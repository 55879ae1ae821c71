/** Tests whether one group of requests fails more often than another by more than chance. Regions and canaries are compared with it. */

export interface Share {
  readonly total: number;
  /** How many of them were bad, by whatever measure is compared. */
  readonly bad: number;
}

/** The share of bad requests, or 0 for an empty group. */
export function shareOf({ total, bad }: Share): number {
  return total === 0 ? 0 : bad / total;
}

export function sumShares(shares: readonly Share[]): Share {
  const sum = { total: 0, bad: 0 };
  for (const { total, bad } of shares) {
    sum.total += total;
    sum.bad += bad;
  }
  return sum;
}

/**
 * The log-likelihood ratio of "the groups differ" to "they are the same" (half the statistic of a G-test); 0 unless `candidate` is worse. Equal
 * groups reach 7 about once in 10,000 tests, and 10 once in 250,000. A small `baseline` proves little, however good it looks.
 */
export function logLikelihoodRatio(candidate: Share, baseline: Share): number {
  if (baseline.total === 0 || shareOf(candidate) <= shareOf(baseline)) return 0;
  const pooled = { total: candidate.total + baseline.total, bad: candidate.bad + baseline.bad };
  return logLikelihood(candidate) + logLikelihood(baseline) - logLikelihood(pooled);
}

function logLikelihood({ total, bad }: Share): number {
  const term = (count: number) => (count <= 0 ? 0 : count * Math.log(count / total));
  return term(bad) + term(total - bad);
}
