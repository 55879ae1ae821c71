/** The busy setting: its load, and when latency is normal again. Pure. */
import type { RequestRecord } from "../../src/lab/load/record.ts";

/** One request in ten is an order. Each pooled session writes once in `sessionEveryMs`. */
export const busySite = {
  readsPerSecond: 180,
  ordersPerSecond: 20,
  sessions: 300,
  sessionEveryMs: 10_000,
  maxConnections: 500,
} as const;

/** A request is slow if it takes this much longer than twice the 90th percentile of the last seconds before the fault. */
const slackMs = 250;
const baselineMs = 5000;
/** Latency counts as normal only if it stayed so for this many seconds before the fault was removed. */
const calmSeconds = 3;

/**
 * From the fault to the end of the last second in which over a tenth of the reads, or of the writes, were slow or failed. Null:
 * that lasted. Writes are only a tenth of all requests, so one percentile would hide them.
 * Clients at `lostPlaces` do not count: the lab has no DNS failover, so they retry their dead entry point every few seconds.
 */
export function normalAfterMs(
  requests: readonly Pick<RequestRecord, "kind" | "place" | "dueAt" | "doneAt" | "failure">[],
  faultAt: number,
  endedAt: number,
  lostPlaces: readonly string[],
): number | null {
  const percentile90 = (ofWrites: boolean, from: number, until: number) => {
    const times = requests
      .filter(({ kind }) => (kind === "order" || kind === "unsafe-order") === ofWrites)
      .filter(({ place, dueAt }) => from <= dueAt && dueAt < until && !lostPlaces.includes(place))
      .map(({ dueAt, doneAt, failure }) => (failure === "" ? doneAt - dueAt : Number.POSITIVE_INFINITY))
      .sort((a, b) => a - b);
    return times[Math.floor(times.length * 0.9)] ?? 0;
  };
  // Requests of the last second may be caught by the fault.
  const limitMs = (ofWrites: boolean) =>
    2 * percentile90(ofWrites, faultAt - baselineMs, faultAt - 1000) + slackMs;
  // If requests already failed before the fault, there is no normal latency to return to.
  if (![false, true].map(limitMs).every(Number.isFinite)) return null;
  const isBad = (from: number) =>
    [false, true].some((ofWrites) => limitMs(ofWrites) < percentile90(ofWrites, from, from + 1000));
  const seconds = Array.from(
    { length: Math.floor((endedAt - faultAt) / 1000) },
    (_, second) => faultAt + second * 1000,
  );
  const badSeconds = seconds.findLastIndex(isBad) + 1;
  return badSeconds + calmSeconds <= seconds.length ? badSeconds * 1000 : null;
}
