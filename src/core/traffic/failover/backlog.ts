/**
 * Recognizes the time after requests hung in every region, such as during a long lock. Each region then works off a backlog of its own, and
 * the one that finishes last looks worse although it has no fault.
 */
import type { RegionName } from "../../model/id.ts";
import type { SpanMs } from "../../model/time.ts";
import type { RequestSample } from "../../model/traffic/traffic-failover.ts";
import { hangsAfterMs, samplesKeptMs } from "./compare.ts";

const periodMs: SpanMs = 4000;
/** Fewer periods are a short freeze, or the cold start of the other region. */
const periodsMin = 2;
const samplesMin = 3;
/** A lock often stops only the writes. */
const quantile = 0.9;

/** Latencies within a factor of `slowdown` count as equal. */
export function mayHaveBacklog(
  samples: readonly RequestSample[],
  region: RegionName,
  slowdown: number,
): boolean {
  const randomized = samples.filter(({ isRandomized, ageMs }) => isRandomized && ageMs <= samplesKeptMs);
  const periods = [...Map.groupBy(randomized, ({ ageMs }) => Math.floor(ageMs / periodMs))]
    .sort(([a], [b]) => a - b)
    .map(([, periodSamples]) => ({
      hereMs: latencyOf(periodSamples.filter((sample) => sample.region === region)),
      elsewhereMs: latencyOf(periodSamples.filter((sample) => sample.region !== region)),
    }))
    .filter(({ elsewhereMs }) => 0 < elsewhereMs);
  // Requests that are always slow, such as long polls, do not count as hanging.
  const limitMs = Math.max(hangsAfterMs, slowdown * (periods[0]?.elsewhereMs ?? 0));
  const hungEverywhere = periods.filter(
    ({ hereMs, elsewhereMs }) => limitMs < Math.min(hereMs, elsewhereMs) && hereMs < slowdown * elsewhereMs,
  );
  return periodsMin <= hungEverywhere.length;
}

/** Returns 0 if there are too few samples. */
function latencyOf(samples: readonly RequestSample[]): SpanMs {
  const times = samples.map(({ tookMs }) => tookMs).sort((a, b) => a - b);
  return times.length < samplesMin ? 0 : (times[Math.floor(times.length * quantile)] ?? 0);
}
