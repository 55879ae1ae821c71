/**
 * Decides whether a new version or region responds as well as the baseline, from the edges' counts for both
 * over the same period.
 */
import { logLikelihoodRatio } from "../../../core/model/traffic/significance.ts";

export interface ResponseStats {
  readonly answered: number;
  /** The requests that got a status of 500 or more, or no status. */
  readonly failed: number;
  /**
   * The requests that got a 4xx status and, in `redirected`, a 3xx status other than 304. Omitted if zero or
   * not counted.
   */
  readonly rejected?: number;
  readonly redirected?: number;
  /** A cumulative latency histogram in ascending order. Omitted if not measured. */
  readonly within?: readonly (readonly [seconds: number, count: number])[];
}

export type Comparison =
  | { readonly kind: "as-good" }
  /** The difference is statistically significant. */
  | { readonly kind: "worse"; readonly because: string }
  | { readonly kind: "undecided"; readonly because: string };

/**
 * Chance reaches this threshold once in 3,000 checks (e^8). A comparison takes many checks, and 50 healthy
 * versions in a row all pass (`test/features/plans/decisions/compare.test.ts`). A lower value detects a bad
 * version a few failures earlier, but rolls back healthy ones.
 */
const certain = 8;
/** The minimum assumed failure rate, so that a first failure is not significant. */
const leastShare = 0.001;
/**
 * The slowest 5 % of baseline responses define what is slow, and another 5 % of slow responses are tolerated.
 */
const slowShare = 0.05;
/** One user can cause many redirects and statuses 4xx, so this many more of them do not matter. */
const otherStatusShare = 0.05;
/** A version that fails this share of its requests does not pass, even if the old one does the same. */
const unhealthyShare = 0.5;

/**
 * `here` is the candidate, `least` the number of its responses needed to pass, and `worseBy` the tolerated
 * increase in the failure rate.
 */
export function compareResponses(
  here: ResponseStats,
  others: ResponseStats,
  least: number,
  worseBy: number,
): Comparison {
  const failures = `${here.failed} of ${here.answered} requests failed, elsewhere ${others.failed} of ${others.answered}`;
  const judged = [
    judge(here, others, worseBy, failures),
    ...judgeTimes(here, others),
    judgeStatuses(here, others, "rejected", worseBy),
    judgeStatuses(here, others, "redirected", worseBy),
  ];
  const worse = judged.find(({ kind }) => kind === "worse");
  if (worse) return worse;
  if (here.answered < least)
    return { kind: "undecided", because: `${here.answered} of ${least} requests were answered` };
  if (unhealthyShare * here.answered <= here.failed) return { kind: "undecided", because: failures };
  return judged.find(({ kind }) => kind === "undecided") ?? { kind: "as-good" };
}

type Share = Pick<ResponseStats, "answered" | "failed">;

function judge(here: Share, others: Share, worseBy: number, because: string): Comparison {
  const usual = others.answered === 0 ? 0 : others.failed / others.answered;
  // The test by which regions are compared: the share of `others` is an estimate too.
  const shareIn = ({ answered, failed }: Share) => ({ total: answered, bad: failed });
  const differs = others.answered === 0 || certain < logLikelihoodRatio(shareIn(here), shareIn(others));
  if (differs && certain < surpriseOf(here, usual + worseBy)) return { kind: "worse", because };
  const isSeen = here.answered > 0 && usual + worseBy < here.failed / here.answered;
  return isSeen ? { kind: "undecided", because } : { kind: "as-good" };
}

function judgeStatuses(
  here: ResponseStats,
  others: ResponseStats,
  kind: "rejected" | "redirected",
  worseBy: number,
): Comparison {
  const [mine, theirs] = [here[kind] ?? 0, others[kind] ?? 0];
  return judge(
    { answered: here.answered, failed: mine },
    { answered: others.answered, failed: theirs },
    Math.max(worseBy, otherStatusShare),
    `${mine} of ${here.answered} requests got a status ${kind === "rejected" ? "4xx" : "3xx"}, compared with ${theirs} of ${others.answered} elsewhere`,
  );
}

/** Returns no comparison while there is no baseline latency. */
function judgeTimes(here: ResponseStats, others: ResponseStats): readonly Comparison[] {
  const usual = others.within?.find(([, count]) => others.answered * (1 - slowShare) <= count);
  if (usual === undefined || others.answered === 0) return [];
  const [seconds, count] = usual;
  const slow = here.answered - (here.within?.find(([bound]) => bound === seconds)?.[1] ?? here.answered);
  const late = others.answered - count;
  const because = `${slow} of ${here.answered} responses took longer than ${seconds * 1000} ms, compared with ${late} of ${others.answered} elsewhere`;
  const [mine, theirs] = [
    { answered: here.answered, failed: slow },
    { answered: others.answered, failed: late },
  ];
  return [judge(mine, theirs, slowShare, because)];
}

/**
 * How surprising so many failures are if only a share of `known` fails: the probability is at most e to the power of minus this, also for few
 * requests (Chernoff 1952).
 */
function surpriseOf({ answered, failed }: Share, known: number): number {
  const usual = Math.max(leastShare, known);
  const share = answered === 0 ? 0 : failed / answered;
  if (share <= usual || usual >= 1) return 0;
  const passed = share === 1 ? 0 : (1 - share) * Math.log((1 - share) / (1 - usual));
  return answered * (share * Math.log(share / usual) + passed);
}
