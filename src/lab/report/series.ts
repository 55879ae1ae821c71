/** A run over time in equal buckets: the requests that ended in each, and their latency. */

import { percentile } from "../../core/model/primitives/percentile.ts";
import type { InstantMs, SpanMs } from "../../core/model/time.ts";
import type { LoadHistory, RequestRecord } from "../load/record.ts";

/** Stored by column. Bucket `i` begins at `fromMs + i * bucketMs`, counted from the fault. */
export interface Series {
  readonly fromMs: number;
  readonly bucketMs: SpanMs;
  /** Requests that ended in the bucket. */
  readonly ok: readonly number[];
  readonly failed: readonly number[];
  /** Orders acknowledged in the bucket. */
  readonly acknowledged: readonly number[];
  /** Latency of the successful requests, from when they were due, or null if none succeeded. */
  readonly p50Ms: readonly (number | null)[];
  readonly p99Ms: readonly (number | null)[];
  readonly maxMs: readonly (number | null)[];
}

/** About the number of pixels on a screen. Longer runs get wider buckets. */
const bucketsMax = 1_200;
const bucketMinMs = 100;

export function seriesOf(history: LoadHistory, faultAt: InstantMs): Series {
  const { startedAt, stoppedAt, endedAt, requests } = history;
  const until = Math.max(stoppedAt, startedAt + 1, Math.min(endedAt, lastEnd(requests)));
  const bucketMs = bucketMinMs * Math.ceil((until - startedAt) / bucketMinMs / bucketsMax);
  const count = Math.floor((until - startedAt) / bucketMs) + 1;
  const buckets = Array.from({ length: count }, () => ({
    failed: 0,
    acknowledged: 0,
    waits: [] as number[],
  }));
  for (const { doneAt, dueAt, failure, receipt } of requests) {
    const bucket = buckets[Math.floor((doneAt - startedAt) / bucketMs)];
    if (bucket === undefined) continue;
    if (failure === "") bucket.waits.push(doneAt - dueAt);
    else bucket.failed += 1;
    if (receipt !== null) bucket.acknowledged += 1;
  }
  for (const { waits } of buckets) waits.sort((a, b) => a - b);
  const waitAt = (share: number) =>
    buckets.map(({ waits }) => (waits.length === 0 ? null : round(percentile(waits, share) ?? 0)));
  return {
    fromMs: round(startedAt - faultAt),
    bucketMs,
    ok: buckets.map(({ waits }) => waits.length),
    failed: buckets.map(({ failed }) => failed),
    acknowledged: buckets.map(({ acknowledged }) => acknowledged),
    p50Ms: waitAt(0.5),
    p99Ms: waitAt(0.99),
    maxMs: waitAt(1),
  };
}

function lastEnd(requests: readonly RequestRecord[]): InstantMs {
  return requests.reduce((last, { doneAt }) => Math.max(last, doneAt), 0);
}

function round(ms: number): number {
  return Math.round(ms * 10) / 10;
}
