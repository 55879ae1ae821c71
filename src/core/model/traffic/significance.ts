/** Tests whether one group of requests fails more often than another by more than chance. Regions and canaries are compared with it. */

export interface Share {
  readonly total: number;
  /** How many of them were bad, by whatever measure is compared. */
  readonly bad: number;
}

/** 0 for an empty group. */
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
 * The log-likelihood ratio of "the groups differ" to "they are the same" (half the statistic of a G-test); 0 unless `here` is worse. Equal
 * groups reach 7 about once in 10,000 tests, and 10 once in 250,000. A small `elsewhere` proves little, however good it looks.
 */
export function evidenceOfWorse(here: Share, elsewhere: Share): number {
  if (elsewhere.total === 0 || shareOf(here) <= shareOf(elsewhere)) return 0;
  const pooled = { total: here.total + elsewhere.total, bad: here.bad + elsewhere.bad };
  return logLikelihood(here) + logLikelihood(elsewhere) - logLikelihood(pooled);
}

function logLikelihood({ total, bad }: Share): number {
  const term = (count: number) => (count <= 0 ? 0 : count * Math.log(count / total));
  return term(bad) + term(total - bad);
}
