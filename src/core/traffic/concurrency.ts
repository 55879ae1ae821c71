/**
 * Adapts an upstream's concurrency limit to its latency. It follows `Gradient2Limit` of Netflix's
 * concurrency-limits, and remeasures the baseline latency periodically as Envoy does.
 *
 * Latency above the baseline indicates queueing, and the limit shrinks in proportion. Otherwise the limit
 * grows slightly, to probe for more capacity.
 *
 * - The limit depends on the mean latency of a window, never on that of a single response. Latencies may
 *   differ a hundredfold without any queueing.
 * - LIMIT-2. The baseline is learnt only far below the limit, where nothing queues, so that a long overload
 *   does not become the baseline.
 * - LIMIT-3. If latency stays high, a trial briefly lowers the limit to less than half. If latency then
 *   drops, the cause was queueing. Otherwise the service itself is slow.
 * - LIMIT-4. Queueing time must not exceed the clients' timeout. Timeouts shrink the limit until it suits a
 *   service with two workers. Otherwise each request would time out in the queue, be executed anyway, and be
 *   retried indefinitely.
 * - LIMIT-5. While a backlog is released, the limit grows with each response until a short queue stands in the
 *   service, so that no worker is idle. The rest waits at the edge, where a departed client costs nothing.
 */

import type { InstantMs, SpanMs } from "../model/time.ts";
import type { Priority } from "../model/traffic/degradation.ts";

export interface ConcurrencyLimit {
  /** The limit in effect, which is reduced during a trial. */
  readonly limit: number;
  /** The mean latency without queueing, or 0 until it has been measured. */
  readonly baselineMs: SpanMs;
  /** The next trial is due no earlier than `trialEveryMs` after this time. */
  readonly baselineConfirmedAt: InstantMs;
  /** The start of the current window or trial. The next four fields aggregate its samples. */
  readonly windowStartedAt: InstantMs;
  readonly sampleCount: number;
  readonly sumMs: SpanMs;
  readonly longestMs: SpanMs;
  readonly inFlightPeak: number;
  /** The number of windows that have contributed to the baseline. */
  readonly baselineWindows: number;
  /** A trial samples only requests that started by this time. */
  readonly trialSamplingEndsAt: InstantMs;
  /** The limit to restore after the trial, or 0 if no trial is running. */
  readonly limitBeforeTrial: number;
}

export interface ConcurrencyRules {
  /** The minimum limit. `least` and `most` are named after the fields of an edge's `concurrency` setting. */
  readonly least: number;
  /** The maximum limit. */
  readonly most: number;
  /**
   * Latency up to this multiple of the baseline does not indicate queueing. Netflix uses 1.5. A higher value
   * allows more load and slower responses.
   */
  readonly tolerance: number;
  /**
   * The weight of each new estimate, from 0 to 1. Netflix uses 0.2. A higher value adapts faster but
   * oscillates more.
   */
  readonly smoothing: number;
}

/**
 * The minimum of 3 admits two standard requests. It must be this low: a service with two database sessions
 * and commits of 0.3 s serves 7 requests a second, and with 32 concurrent requests from each edge, all of
 * them timed out in the queue. The maximum of 512 is the maximum number of connections.
 */
export const concurrencyRules: ConcurrencyRules = { least: 3, most: 512, tolerance: 1.5, smoothing: 0.2 };

/**
 * Below this, the limit grows by 50 % in each window without queueing, to recover quickly from a brief
 * slowdown.
 */
const fastGrowthThreshold = 32;

export const initialLimit: ConcurrencyLimit = {
  limit: 64,
  baselineMs: 0,
  baselineConfirmedAt: 0,
  windowStartedAt: 0,
  sampleCount: 0,
  sumMs: 0,
  longestMs: 0,
  inFlightPeak: 0,
  baselineWindows: 0,
  trialSamplingEndsAt: 0,
  limitBeforeTrial: 0,
};

/**
 * A shorter window makes the limit noisy, and a longer one makes it react late. With 16 samples, the standard
 * error of the mean is a quarter of the standard deviation.
 */
const windowMinMs: SpanMs = 20;
const windowSamplesMin = 16;
/**
 * A window lasts as long as its slowest response, up to this limit. Otherwise windows would alternate between
 * fast and slow responses.
 */
const windowMaxMs: SpanMs = 250;
/** The first windows are longer, because early samples are biased: slow requests are still in flight. */
const warmUpWindows = 4;
const warmUpWindowMs: SpanMs = 200;
/**
 * Added latency below this never lowers the limit. A request that takes 0.3 ms alone takes 2 ms at a
 * concurrency of 64, which is harmless.
 */
const latencySlackMs: SpanMs = 5;
/** LIMIT-5. A health check that waits in a queue of this length still passes within its second. */
const releaseSlackMs: SpanMs = 200;
/** The weight of one window in the baseline's moving average. Netflix averages 600 responses, about 40 windows. */
const baselineSmoothing = 0.025;
/**
 * A shorter interval reduces throughput for trials more often. A longer one delays the limit's recovery after
 * a service has become permanently slower.
 */
const trialEveryMs: SpanMs = 10_000;
/** A trial that found queueing is repeated this soon, because requests may have queued at the trial's limit too. */
const trialRetryMs: SpanMs = 1000;
const trialMaxMs: SpanMs = 2000;
/**
 * The fraction of the limit that a trial uses. The limit settles at about twice the baseline latency, so
 * draining the queue takes less than half of it.
 */
const trialShare = 0.4;
/** A trial with a lower limit would be inconclusive. */
const trialLimitMin = 8;

export interface ResponseSample {
  readonly now: InstantMs;
  readonly tookMs: SpanMs;
  /** The number of requests in flight when this one started, including itself. */
  readonly inFlight: number;
  /** Whether it timed out, which shows a lack of capacity. */
  readonly dropped: boolean;
  /** LIMIT-5 */
  readonly isInRelease?: boolean;
}

export function afterResponse(
  state: ConcurrencyLimit,
  sample: ResponseSample,
  rules: ConcurrencyRules,
): ConcurrencyLimit {
  const { now, tookMs, inFlight } = sample;
  if (state.limitBeforeTrial > 0) return afterTrialResponse(state, sample, rules);
  if (sample.dropped) return { ...state, limit: Math.max(rules.least, state.limit * 0.9) };
  const windowStartedAt = state.sampleCount === 0 ? now : state.windowStartedAt;
  const window = {
    ...state,
    windowStartedAt,
    sampleCount: state.sampleCount + 1,
    sumMs: state.sumMs + Math.max(0.01, tookMs),
    longestMs: Math.max(state.longestMs, tookMs),
    inFlightPeak: Math.max(state.inFlightPeak, inFlight),
  };
  const durationMinMs = state.baselineWindows < warmUpWindows ? warmUpWindowMs : windowMinMs;
  const durationMs = Math.max(durationMinMs, Math.min(windowMaxMs, window.longestMs));
  if (window.sampleCount < windowSamplesMin || now - windowStartedAt < durationMs) return window;
  return { ...afterWindow(window, sample, rules), sampleCount: 0, sumMs: 0, longestMs: 0, inFlightPeak: 0 };
}

/** Enough to fill a typical pool of ten SQL sessions. */
const limitMinAfterFailover = 16;

/**
 * Raises the limit after a database failover. Tries that waited for the lost primary have shrunk it just when
 * a backlog must be served, and a light load would never raise it again.
 */
export function afterFailover(state: ConcurrencyLimit, { most }: ConcurrencyRules): ConcurrencyLimit {
  return { ...state, limit: Math.max(state.limit, Math.min(most, limitMinAfterFailover)) };
}

function afterWindow(
  window: ConcurrencyLimit,
  { now, isInRelease }: ResponseSample,
  rules: ConcurrencyRules,
): ConcurrencyLimit {
  const { limit, baselineMs } = window;
  const meanMs = window.sumMs / window.sampleCount;
  const isBusy = limit / 2 <= window.inFlightPeak;
  // LIMIT-2. Warm-up windows count at any load, since there is no baseline yet.
  const next =
    !isBusy || window.baselineWindows < warmUpWindows || meanMs < baselineMs
      ? { ...window, baselineMs: nextBaselineMs(window, meanMs), baselineWindows: window.baselineWindows + 1 }
      : window;
  // A light load does not test the limit, so the limit must not grow.
  if (!isBusy) return { ...next, baselineConfirmedAt: now };
  const toleratedMs = rules.tolerance * next.baselineMs + (isInRelease ? releaseSlackMs : latencySlackMs);
  // LIMIT-5
  if (isInRelease && meanMs < next.baselineMs + releaseSlackMs / 4)
    return {
      ...next,
      baselineConfirmedAt: now,
      limit: Math.min(rules.most, limit + Math.min(limit, window.sampleCount) / 2),
    };
  const gradient = Math.max(0.5, Math.min(1, toleratedMs / meanMs));
  // LIMIT-3.
  if (gradient < 1 && window.baselineConfirmedAt + trialEveryMs <= now) {
    const trialSamplingEndsAt = now + Math.min(trialMaxMs, Math.max(windowMinMs, 2 * meanMs));
    return {
      ...next,
      windowStartedAt: now,
      trialSamplingEndsAt,
      limitBeforeTrial: limit,
      limit: Math.min(limit, Math.max(trialLimitMin, limit * trialShare)),
    };
  }
  // A long window with many responses counts like several short ones, so that the limit grows equally fast.
  const steps = gradient < 1 ? 1 : Math.min(8, window.sampleCount / windowSamplesMin);
  if (gradient === 1 && limit < fastGrowthThreshold)
    return { ...next, limit: Math.min(rules.most, limit * 1.5) };
  const estimate = limit * gradient + Math.sqrt(limit) * steps;
  const smoothed = limit * (1 - rules.smoothing) + estimate * rules.smoothing;
  return { ...next, limit: Math.max(rules.least, Math.min(rules.most, smoothed)) };
}

/** A trial lasts twice its sampling period, so that slow requests can finish and be counted too. */
function afterTrialResponse(
  trial: ConcurrencyLimit,
  sample: ResponseSample,
  rules: ConcurrencyRules,
): ConcurrencyLimit {
  const { now, tookMs, inFlight, dropped } = sample;
  const startedAt = now - tookMs;
  // Requests from before the trial waited behind a longer queue, so they do not count.
  const isTrialSample =
    !dropped &&
    trial.windowStartedAt <= startedAt &&
    startedAt <= trial.trialSamplingEndsAt &&
    inFlight <= trial.limit;
  const sampleCount = trial.sampleCount + (isTrialSample ? 1 : 0);
  const sumMs = trial.sumMs + (isTrialSample ? tookMs : 0);
  if (now - trial.trialSamplingEndsAt < trial.trialSamplingEndsAt - trial.windowStartedAt)
    return { ...trial, sampleCount, sumMs };
  const restored = {
    ...trial,
    sampleCount: 0,
    sumMs: 0,
    limitBeforeTrial: 0,
    baselineConfirmedAt: now,
    limit: Math.max(rules.least, trial.limitBeforeTrial),
  };
  if (sampleCount === 0) return restored;
  const baselineMs = Math.max(0.01, sumMs / sampleCount);
  // A clearly lower latency shows that the old baseline included queueing. The new one may still include some.
  const foundQueue = baselineMs < 0.75 * trial.baselineMs;
  return {
    ...restored,
    baselineMs,
    baselineConfirmedAt: foundQueue ? now - trialEveryMs + trialRetryMs : now,
  };
}

/** Adapts quickly if latency falls below half the baseline, because the baseline was then measured under load. */
function nextBaselineMs({ baselineMs, baselineWindows }: ConcurrencyLimit, meanMs: SpanMs): SpanMs {
  const weight = 2 * meanMs < baselineMs ? 0.5 : Math.max(baselineSmoothing, 1 / (baselineWindows + 1));
  return baselineMs === 0 ? meanMs : baselineMs + (meanMs - baselineMs) * weight;
}

/**
 * Share of the limit that a class may use. The rest is reserved for higher classes, so critical requests are admitted unless they alone fill
 * the limit. The order follows the load shedders of AWS and Google; the shares are our own.
 */
const limitShareByPriority: Readonly<Record<Priority, number>> = {
  critical: 1,
  standard: 0.9,
  sheddable: 0.7,
};

export function isWithinLimit(limit: number, inFlight: number, priority: Priority): boolean {
  return inFlight < Math.max(1, Math.floor(limit * limitShareByPriority[priority]));
}
