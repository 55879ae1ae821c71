/**
 * Finds a step in the latency of a service: from one moment on, its responses are much slower, and then stay alike.
 *
 * - STEP-1. A queue has to grow first. So behind a queue, the requests that were sent later take longer, or fewer of them are served.
 *   After a step without a queue, neither happens.
 * - STEP-2. Only the responses that clients waited for count. Retries add slow requests, so the share that is served falls without any queue.
 */
import { mean, sum } from "../../model/primitives/sum.ts";
import type { InstantMs, SpanMs } from "../../model/time.ts";

export interface TimelyResponse {
  readonly sentAt: InstantMs;
  readonly tookMs: SpanMs;
  /** The responses that this one stands for. */
  count: number;
}

export interface LatencyStep {
  /** The latency as a multiple of the earlier one. */
  readonly factor: number;
  /** The recorded responses after the step, the time in which their requests were sent, and their median latency. */
  readonly samples: number;
  readonly spanMs: SpanMs;
  readonly medianMs: SpanMs;
  /** The mean and the standard deviation of the logarithms of their latencies. */
  readonly logMean: number;
  readonly logSpread: number;
  /** The rates of timely responses. */
  readonly earlierPerMs: number;
  readonly laterPerMs: number;
  /** STEP-1. The two trends in standard deviations. They are positive for a queue that grows, and negative for a backlog that clears. */
  readonly trends: readonly [number, number];
}

/** The latency of a healthy service varies by less. */
const stepFactorMin = 3;
const earlierSamplesMin = 6;
/** Comparing all pairs costs the square of this. */
const comparedMax = 60;

/** Returns the most likely step, or null. `sentUntil`: no request after this is among the responses. */
export function findLatencyStep(
  responses: readonly TimelyResponse[],
  sentUntil: InstantMs,
  now: InstantMs,
): LatencyStep | null {
  const sorted = responses.toSorted((a, b) => a.sentAt - b.sentAt);
  const logs = sorted.map(logLatency);
  const { at, rise } = largestRise(logs);
  if (at < earlierSamplesMin || rise < Math.log(stepFactorMin)) return null;
  const [earlier, later] = [sorted.slice(0, at), sorted.slice(at)];
  const stepAt = (earlier.at(-1) as TimelyResponse).sentAt;
  // A slow response is still missing if its request was sent too recently.
  const lastSentAt = (tookMs: SpanMs) => Math.min(sentUntil, now - tookMs);
  const medianMs = medianLatency(later);
  const spanMs = Math.max(1, lastSentAt(medianMs) - stepAt);
  return {
    factor: Math.exp(rise),
    samples: later.length,
    spanMs,
    medianMs,
    logMean: mean(logs.slice(at)),
    logSpread: standardDeviation(logs.slice(at)),
    earlierPerMs: countOf(earlier) / (stepAt - (earlier[0] as TimelyResponse).sentAt),
    laterPerMs: countOf(later) / spanMs,
    trends: [latencyTrend(later.slice(0, comparedMax), lastSentAt), lossTrend(later, stepAt, lastSentAt)],
  };
}

/** How much slower than after the step these responses are on average, as the logarithm of a factor. */
export function driftOf(responses: readonly TimelyResponse[], { logMean }: LatencyStep): number {
  return mean(responses.map(logLatency)) - logMean;
}

function logLatency({ tookMs }: TimelyResponse): number {
  return Math.log(Math.max(1, tookMs));
}

function medianLatency(responses: readonly TimelyResponse[]): SpanMs {
  return responses.map(({ tookMs }) => tookMs).sort((a, b) => a - b)[responses.length >> 1] ?? 0;
}

export function countOf(responses: readonly TimelyResponse[]): number {
  return sum(responses.map(({ count }) => count));
}

/** The index at which two means describe the values best, by least squares, and how much higher the second is. */
function largestRise(values: readonly number[]): { readonly at: number; readonly rise: number } {
  const total = sum(values);
  let best = { at: 0, rise: 0, score: 0 };
  let before = 0;
  for (let at = 1; at < values.length; at++) {
    before += values[at - 1] as number;
    const rise = (total - before) / (values.length - at) - before / at;
    const score = rise * Math.sqrt(at * (values.length - at));
    if (best.score < score) best = { at, rise, score };
  }
  return best;
}

/** Kendall's rank correlation of send time and latency, over the pairs in which either latency could have been seen for both. */
function latencyTrend(sorted: readonly TimelyResponse[], lastSentAt: (tookMs: SpanMs) => InstantMs): number {
  let [score, variance] = [0, 0];
  for (const [at, { sentAt, tookMs }] of sorted.entries()) {
    const earlier = sorted.slice(0, at).filter((other) => sentAt <= lastSentAt(other.tookMs));
    score += sum(earlier.map((other) => Math.sign(tookMs - other.tookMs)));
    variance += ((earlier.length + 1) ** 2 - 1) / 3;
  }
  return score / Math.sqrt(variance || 1);
}

/** At a steady rate, the send times spread evenly over the time since the step. */
function lossTrend(
  responses: readonly TimelyResponse[],
  stepAt: InstantMs,
  lastSentAt: (tookMs: SpanMs) => InstantMs,
): number {
  const earliness = responses.map(
    ({ sentAt, tookMs, count }) =>
      count * (0.5 - (sentAt - stepAt) / Math.max(1, lastSentAt(tookMs) - stepAt)),
  );
  return sum(earliness) / Math.sqrt(sum(responses.map(({ count }) => count ** 2)) / 12);
}

function standardDeviation(values: readonly number[]): number {
  const centre = mean(values);
  return Math.sqrt(sum(values.map((value) => (value - centre) ** 2)) / Math.max(1, values.length - 1));
}
