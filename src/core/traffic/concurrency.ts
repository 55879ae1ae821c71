/**
 * How many requests an upstream can take at once, learnt from how long they take (after Netflix's
 * concurrency-limits, `Gradient2Limit`, with Envoy's idea of measuring again what is usual).
 *
 * If responses become slower than usual, a queue is growing somewhere, and the limit shrinks in proportion.
 * Otherwise it grows a little, to find out whether there is more capacity.
 *
 * - The limit depends on the mean over a window, never on a single response. The responses of a service may
 *   differ a hundredfold without any queue.
 * - LIMIT-2. The usual latency is learnt only far below the limit, where there is no queue. So an overload of
 *   hours does not become usual.
 * - LIMIT-3. After a long time of slow responses, a trial with less than half the limit shows the cause: if
 *   responses get faster, it was a queue, otherwise the service itself is slow.
 * - LIMIT-4. No queue may be longer than clients wait. Tries that time out shrink the limit until it suits a
 *   service with two workers. Otherwise each request would time out just before its turn, be executed all the
 *   same, and be sent again, for ever.
 */

import type { InstantMs, SpanMs } from "../model/time.ts";
import type { Priority } from "../model/traffic/degradation.ts";

export interface ConcurrencyLimit {
  /** The current limit; during a trial, the lower one. */
  readonly limit: number;
  /** Mean latency without a queue; 0: not known yet. */
  readonly usualMs: SpanMs;
  /** When the usual latency was last confirmed. */
  readonly knownAt: InstantMs;
  /**
   * The current window: its start, the number of responses, their total latency, and the peak of in-flight
   * requests.
   */
  readonly since: InstantMs;
  readonly answers: number;
  readonly sumMs: SpanMs;
  readonly longestMs: SpanMs;
  readonly inFlightPeak: number;
  /** Number of windows from which the usual latency was learnt. */
  readonly baselineWindows: number;
  /** During a trial: only requests that began until then count. */
  readonly countsUntil: InstantMs;
  /** During a trial: the limit before it; otherwise 0. */
  readonly before: number;
}

export interface ConcurrencyRules {
  readonly least: number;
  readonly most: number;
  /**
   * Latency up to this multiple of the usual does not indicate a queue. Netflix uses 1.5. A higher value
   * allows more load and slower responses.
   */
  readonly tolerance: number;
  /** Share of the new estimate that is taken at once, 0 to 1. Netflix: 0.2; higher: faster and more restless. */
  readonly smoothing: number;
}

/**
 * `least` is 3, two of them for standard requests. A service with two database sessions and commits of 0.3 s
 * serves 7 requests a second. With 32 concurrent requests from each edge, all of them timed out in the queue.
 * `most` is 512, the maximum number of connections.
 */
export const concurrencyRules: ConcurrencyRules = { least: 3, most: 512, tolerance: 1.5, smoothing: 0.2 };

/**
 * Below this, the limit grows by half in each window without a queue, so that a briefly slow upstream soon
 * gets its load back.
 */
const quicklyUpTo = 32;

export const initialLimit: ConcurrencyLimit = {
  limit: 64,
  usualMs: 0,
  knownAt: 0,
  since: 0,
  answers: 0,
  sumMs: 0,
  longestMs: 0,
  inFlightPeak: 0,
  baselineWindows: 0,
  countsUntil: 0,
  before: 0,
};

/**
 * Shorter: restless; longer: it reacts late. The mean of 16 responses is right to a fourth of their spread.
 */
const windowMs: SpanMs = 20;
const windowAnswers = 16;
/**
 * A window lasts as long as its slowest response, up to this limit. Otherwise windows would alternate between
 * fast and slow responses.
 */
const windowMaxMs: SpanMs = 250;
/** The first responses are always fast ones, since slow ones are still under way. */
const firstWindows = 4;
const firstWindowMs: SpanMs = 200;
/** Delays below this are no reason to refuse requests: what takes 0.3 ms alone takes 2 ms beside 63 others, which is fine for all. */
const unnoticedMs: SpanMs = 5;
/** Netflix learns over 600 responses; these are some 40 windows. */
const learning = 0.025;
/**
 * A shorter interval halves the limit briefly more often. A longer one keeps the limit of a service that
 * became slower low for longer.
 */
const trialEveryMs: SpanMs = 10_000;
/** After a trial that found a queue, there may be more of it below. */
const trialAgainMs: SpanMs = 1000;
const trialMaxMs: SpanMs = 2000;
/**
 * A share of the limit. The limit settles at about twice the usual latency, so finding a queue below it takes
 * less than half.
 */
const trialShare = 0.4;
/** A trial with a lower limit would show little. */
const trialLeast = 8;

export interface ResponseSample {
  readonly now: InstantMs;
  readonly tookMs: SpanMs;
  /** Requests under way when this one began, itself included. */
  readonly inFlight: number;
  /** Whether it timed out, which shows a lack of capacity. */
  readonly dropped: boolean;
}

export function afterResponse(
  before: ConcurrencyLimit,
  answered: ResponseSample,
  rules: ConcurrencyRules,
): ConcurrencyLimit {
  const { now, tookMs, inFlight } = answered;
  if (before.before > 0) return inTrial(before, answered, rules);
  if (answered.dropped) return { ...before, limit: Math.max(rules.least, before.limit * 0.9) };
  const since = before.answers === 0 ? now : before.since;
  const window = {
    ...before,
    since,
    answers: before.answers + 1,
    sumMs: before.sumMs + Math.max(0.01, tookMs),
    longestMs: Math.max(before.longestMs, tookMs),
    inFlightPeak: Math.max(before.inFlightPeak, inFlight),
  };
  const leastMs = before.baselineWindows < firstWindows ? firstWindowMs : windowMs;
  const forMs = Math.max(leastMs, Math.min(windowMaxMs, window.longestMs));
  if (window.answers < windowAnswers || now - since < forMs) return window;
  return { ...afterWindow(window, now, rules), answers: 0, sumMs: 0, longestMs: 0, inFlightPeak: 0 };
}

/** Enough to fill the usual pool of ten SQL sessions. */
const leastAfterFailover = 16;

/** Tries that waited for the lost primary have shrunk the limit, just when a backlog needs it. A light load would never raise it again. */
export function afterFailover(before: ConcurrencyLimit, { most }: ConcurrencyRules): ConcurrencyLimit {
  return { ...before, limit: Math.max(before.limit, Math.min(most, leastAfterFailover)) };
}

function afterWindow(window: ConcurrencyLimit, now: InstantMs, rules: ConcurrencyRules): ConcurrencyLimit {
  const { limit, usualMs } = window;
  const meanMs = window.sumMs / window.answers;
  const isBusy = limit / 2 <= window.inFlightPeak;
  // LIMIT-2. The first windows count in any case, since nothing is known yet.
  const next =
    !isBusy || window.baselineWindows < firstWindows || meanMs < usualMs
      ? { ...window, usualMs: newUsual(window, meanMs), baselineWindows: window.baselineWindows + 1 }
      : window;
  // Few requests say nothing about the limit, and it must not grow untested.
  if (!isBusy) return { ...next, knownAt: now };
  const bearableMs = rules.tolerance * next.usualMs + unnoticedMs;
  const gradient = Math.max(0.5, Math.min(1, bearableMs / meanMs));
  // LIMIT-3.
  if (gradient < 1 && window.knownAt + trialEveryMs <= now) {
    const countsUntil = now + Math.min(trialMaxMs, Math.max(windowMs, 2 * meanMs));
    return {
      ...next,
      since: now,
      countsUntil,
      before: limit,
      limit: Math.min(limit, Math.max(trialLeast, limit * trialShare)),
    };
  }
  // A long window with many responses counts like several short ones, so that the limit grows equally fast.
  const steps = gradient < 1 ? 1 : Math.min(8, window.answers / windowAnswers);
  if (gradient === 1 && limit < quicklyUpTo) return { ...next, limit: Math.min(rules.most, limit * 1.5) };
  const estimate = limit * gradient + Math.sqrt(limit) * steps;
  const smoothed = limit * (1 - rules.smoothing) + estimate * rules.smoothing;
  return { ...next, limit: Math.max(rules.least, Math.min(rules.most, smoothed)) };
}

/**
 * A trial lasts twice as long as requests for it may begin. Otherwise it would see only the fast responses.
 */
function inTrial(
  trial: ConcurrencyLimit,
  answered: ResponseSample,
  rules: ConcurrencyRules,
): ConcurrencyLimit {
  const { now, tookMs, inFlight, dropped } = answered;
  const began = now - tookMs;
  // Requests from before the trial waited behind a longer queue, so they do not count.
  const counts = !dropped && trial.since <= began && began <= trial.countsUntil && inFlight <= trial.limit;
  const answers = trial.answers + (counts ? 1 : 0);
  const sumMs = trial.sumMs + (counts ? tookMs : 0);
  if (now - trial.countsUntil < trial.countsUntil - trial.since) return { ...trial, answers, sumMs };
  const after = {
    ...trial,
    answers: 0,
    sumMs: 0,
    before: 0,
    knownAt: now,
    limit: Math.max(rules.least, trial.before),
  };
  if (answers === 0) return after;
  const usualMs = Math.max(0.01, sumMs / answers);
  // If responses got faster in proportion to the trial, it was a queue, perhaps even at the lower limit.
  // Otherwise there was none.
  const foundQueue = usualMs < 0.75 * trial.usualMs;
  return { ...after, usualMs, knownAt: foundQueue ? now - trialEveryMs + trialAgainMs : now };
}

/**
 * Responses twice as fast as usual count at once: the load has gone, and the latency learnt under load is
 * outdated.
 */
function newUsual({ usualMs, baselineWindows }: ConcurrencyLimit, meanMs: SpanMs): SpanMs {
  const weight = 2 * meanMs < usualMs ? 0.5 : Math.max(learning, 1 / (baselineWindows + 1));
  return usualMs === 0 ? meanMs : usualMs + (meanMs - usualMs) * weight;
}

/**
 * Share of the limit that a class may use. The rest is reserved for higher classes, so critical requests find room unless they alone fill
 * the limit. The order follows the load shedders of AWS and Google; the shares are our own.
 */
const shares: Readonly<Record<Priority, number>> = { critical: 1, standard: 0.9, sheddable: 0.7 };

export function isWithinLimit(limit: number, inFlight: number, priority: Priority): boolean {
  return inFlight < Math.max(1, Math.floor(limit * shares[priority]));
}
