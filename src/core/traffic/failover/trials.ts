/** Decides from the first diverted requests whether more requests of a slow region may try another one (SAMPLE-4). */

import type { RegionName } from "../../model/id.ts";
import type { InstantMs, SpanMs } from "../../model/time.ts";

/** After this time another request may try, because the other region may only have been cold. */
const trialKeptMs: SpanMs = 10_000;
/** A stall that ended this long ago is no reason to divert requests. */
const stallKeptMs: SpanMs = 3000;
/** If both regions hang, the comparison must continue: `backlog.ts` needs its samples. */
const tolerance = 1.25;

interface TimedRequest {
  readonly at: InstantMs;
  readonly region: RegionName;
  /** Null while the request is in flight. */
  readonly tookMs: SpanMs | null;
}

/** False once the other region is known to be slower than the slowest recent request in `region`. */
export function mayBeFasterElsewhere(
  requests: readonly TimedRequest[],
  region: RegionName,
  now: InstantMs,
): boolean {
  let slowestHereMs = 0;
  let fastestTrialMs: SpanMs | undefined;
  let longestWaitMs = 0;
  for (const { at, tookMs, region: servedIn } of requests) {
    const sinceEndMs = tookMs === null ? 0 : now - at - tookMs;
    if (servedIn === region) {
      if (sinceEndMs <= stallKeptMs) slowestHereMs = Math.max(slowestHereMs, tookMs ?? now - at);
    } else if (tookMs === null) longestWaitMs = Math.max(longestWaitMs, now - at);
    else if (sinceEndMs <= trialKeptMs) fastestTrialMs = Math.min(fastestTrialMs ?? tookMs, tookMs);
  }
  return (fastestTrialMs ?? longestWaitMs) <= tolerance * slowestHereMs;
}
