/** Decides from the first diverted requests whether more requests of a slow region may try another one (SAMPLE-4). */

import type { RegionName } from "../../model/id.ts";
import type { InstantMs, SpanMs } from "../../model/time.ts";
import type { RequestSample } from "../../model/traffic/traffic-failover.ts";

/** After this time another request may try, because the other region may only have been cold. */
const trialKeptMs: SpanMs = 10_000;
/** A stall that ended this long ago is no reason to divert requests. */
const stallKeptMs: SpanMs = 3000;
/** If both regions hang, the comparison must continue: `backlog.ts` needs its samples. */
const tolerance = 1.25;
/** The mean of a few seconds varies, so a part of the ratio for an evacuation is enough. */
const slowdownShare = 2 / 3;

interface TimedRequest {
  readonly at: InstantMs;
  readonly region: RegionName;
  /** Null while the request is in flight. */
  readonly tookMs: SpanMs | null;
  readonly outcome: RequestSample["outcome"];
}

/**
 * False once the other region is known to be slower than the slowest recent request in `region`, or while it responds and is not
 * clearly faster. Diverted requests would then only delay its own. `slowdown`: the ratio from which a region is worse.
 */
export function mayBeFasterElsewhere(
  requests: readonly TimedRequest[],
  region: RegionName,
  slowdown: number,
  now: InstantMs,
): boolean {
  const here: SpanMs[] = [];
  const elsewhere: SpanMs[] = [];
  let fastestTrialMs: SpanMs | undefined;
  let longestWaitMs = 0;
  for (const { at, tookMs, outcome, region: servedIn } of requests) {
    const sinceEndMs = tookMs === null ? 0 : now - at - tookMs;
    if (servedIn === region) {
      if (sinceEndMs <= stallKeptMs) here.push(tookMs ?? now - at);
    } else if (tookMs === null) longestWaitMs = Math.max(longestWaitMs, now - at);
    else if (sinceEndMs <= trialKeptMs) {
      fastestTrialMs = Math.min(fastestTrialMs ?? tookMs, tookMs);
      if (sinceEndMs <= stallKeptMs && outcome === "ok") elsewhere.push(tookMs);
    }
  }
  if (tolerance * maxOf(here) < (fastestTrialMs ?? longestWaitMs)) return false;
  // A few requests that hang hardly raise the mean.
  return (
    slowdownShare * slowdown * meanOf(elsewhere) <= meanOf(here) || slowdown * maxOf(elsewhere) <= maxOf(here)
  );
}

function maxOf(times: readonly SpanMs[]): SpanMs {
  return Math.max(0, ...times);
}

function meanOf(times: readonly SpanMs[]): SpanMs {
  return times.reduce((sum, ms) => sum + ms, 0) / Math.max(1, times.length);
}
