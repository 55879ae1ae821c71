/** Derives peak demand, and the load that each region has served, from the edges' request counts. */

import type { RegionName, StoreName } from "../model/id.ts";
import { percentile } from "../model/primitives/percentile.ts";
import type { SpanMs, WallMs } from "../model/time.ts";
import type { TrafficCounts } from "../model/traffic/data-plane.ts";
import type { DemandDay, DemandHour, DemandRecord } from "../model/traffic/demand.ts";

const hourMs: SpanMs = 3_600_000;
const dayMs: SpanMs = 24 * hourMs;
/** Four weeks: each hour of the week four times. */
const hoursMax = 672;
/** The window for peak demand, which covers the weekly cycle. */
const weekMs: SpanMs = 7 * dayMs;
/** 13 months. */
const daysMax = 396;
/** Enough for three changes a day while a proof is valid. */
const changesMax = 100;

type Rates = Readonly<Record<string, number>>;

/** Maps each edge to its counters since startup. */
export type EdgeCounts = ReadonlyMap<string, Pick<TrafficCounts, "requests" | "holdCapacity">>;

/** Load served at a higher error rate does not count as proven capacity. */
const failedShareMax = 0.01;

export function ratesBetween(
  before: EdgeCounts,
  after: EdgeCounts,
  spanMs: SpanMs,
): Pick<DemandHour, "asked" | "carried"> {
  const responses = new Map<RegionName, { answered: number; failed: number }>();
  for (const [edge, { requests }] of after) {
    const earlier = before.get(edge);
    // The edge missed the previous poll, so its counters cover more than this interval.
    if (earlier === undefined) continue;
    for (const { service, region, answered, failed } of requests) {
      const row = earlier.requests.find((one) => one.service === service && one.region === region);
      // A restarted edge counts from zero.
      const known = row && row.answered <= answered ? row : { answered: 0, failed: 0 };
      const sum = responses.get(region) ?? { answered: 0, failed: 0 };
      responses.set(region, {
        answered: sum.answered + answered - known.answered,
        failed: sum.failed + failed - known.failed,
      });
    }
  }
  const rate = (count: number) => Math.round((count * 10_000) / spanMs) / 10;
  const good = [...responses].filter(
    ([region, { answered, failed }]) => region !== "none" && failed <= answered * failedShareMax,
  );
  return {
    asked: rate([...responses.values()].reduce((sum, { answered }) => sum + answered, 0)),
    carried: Object.fromEntries(good.map(([region, { answered }]) => [region, rate(answered)])),
  };
}

/** Returns bytes per second. An entry without an earlier sample counts as no growth. */
export function growthOf(before: Rates, after: Rates, spanMs: SpanMs): Rates {
  const growth = Object.entries(after).map(([name, end]) => {
    const bytes = Math.max(0, end - (before[name] ?? end));
    return [name, Math.round((bytes * 1000) / spanMs)] as const;
  });
  return Object.fromEntries(growth);
}

/**
 * The number of ten-second samples in the median. A burst of held requests, or a short outage elsewhere,
 * raises only one.
 */
export const steadyCounts = 3;

/**
 * Returns the median of `last`, which ends with `newest`. It reports no requests if samples are too few, or
 * the available regions changed.
 */
export function sustainedDemand(last: readonly DemandHour[], newest: DemandHour): DemandHour {
  const { overloaded = [], ...rest } = newest;
  if (last.length < steadyCounts || last.some(({ away }) => away !== newest.away))
    return { ...rest, asked: 0, carried: {} };
  // A stall overloads a region for seconds, and says nothing about its capacity.
  const lasting = overloaded.filter((name) => last.every((one) => one.overloaded?.includes(name)));
  const median = (rateOf: (count: DemandHour) => number) =>
    percentile(
      last.map(rateOf).sort((a, b) => a - b),
      0.5,
    ) ?? 0;
  const carried = Object.keys(newest.carried).map((name) => [name, median((one) => one.carried[name] ?? 0)]);
  return {
    ...rest,
    asked: median(({ asked }) => asked),
    carried: Object.fromEntries(carried),
    ...(0 < lasting.length && { overloaded: lasting }),
  };
}

/** A smaller increase is not worth a write. */
const significantRatio = 1.05;

/** `known` is the most recently stored hour. */
export function isWorthRecording(
  { at, away, asked, carried, wrote, overloaded = [] }: DemandHour,
  known: DemandHour,
): boolean {
  const isMore = (now: Rates, before: Rates) =>
    Object.entries(now).some(([name, rate]) => (before[name] ?? 0) * significantRatio < rate);
  return (
    known.at + hourMs <= at ||
    known.away !== away ||
    overloaded.some((name) => !known.overloaded?.includes(name)) ||
    isMore({ asked, ...carried }, { asked: known.asked, ...known.carried }) ||
    isMore(wrote, known.wrote)
  );
}

/** Adds a sample to the record. `holds` has the data sizes that were just measured. */
export function withSample(
  known: DemandRecord | null,
  { version, topology, since }: DemandRecord["runs"],
  hour: DemandHour,
  holds: Rates,
): DemandRecord {
  const { runs, changedAt = [], days = [] } = known ?? {};
  const isSame = runs?.version === version && runs.topology === topology;
  const begin = Math.floor(hour.at / dayMs) * dayMs;
  const today = days.find(({ at }) => at === begin);
  return {
    ...known,
    schema: 1,
    runs: isSame ? runs : { version, topology, since: runs ? since : 0 },
    changedAt: !isSame && runs?.since ? [...changedAt, runs.since].slice(-changesMax) : changedAt,
    holds: { ...known?.holds, ...holds },
    hours: withDemand(known?.hours ?? [], hour),
    days: [
      ...days.filter(({ at }) => begin - daysMax * dayMs < at && at < begin),
      {
        at: begin,
        asked: Math.max(today?.asked ?? 0, hour.away ? 0 : hour.asked),
        holds: { ...today?.holds, ...holds },
      },
    ],
  };
}

/** Keeps the peak of each hour. */
export function withDemand(
  known: readonly DemandHour[],
  { at, away, asked, carried, wrote, overloaded = [] }: DemandHour,
): readonly DemandHour[] {
  const begin = Math.floor(at / hourMs) * hourMs;
  const before = known.find((one) => one.at === begin && one.away === away);
  const allOverloaded = [...new Set([...(before?.overloaded ?? []), ...overloaded])];
  const hour = {
    at: begin,
    ...(away !== undefined && { away }),
    asked: Math.max(before?.asked ?? 0, asked),
    carried: larger(before?.carried, carried),
    wrote: larger(before?.wrote, wrote),
    ...(0 < allOverloaded.length && { overloaded: allOverloaded }),
  };
  // Drop future hours, which would never expire after the clock was set back.
  const kept = known.filter((one) => begin - hoursMax * hourMs < one.at && one.at <= begin && one !== before);
  return [...kept, hour].slice(-2 * hoursMax);
}

function larger(known: Rates = {}, now: Rates): Rates {
  const names = Object.keys({ ...known, ...now });
  return Object.fromEntries(names.map((name) => [name, Math.max(known[name] ?? 0, now[name] ?? 0)]));
}

/** Returns the request rate of all edges in the busiest hour of the week before `end`. */
export function peakDemand(records: readonly DemandRecord[], end: WallMs): number {
  const recent = records.flatMap(({ hours }) => hours.filter(({ at }) => end - weekMs < at && at <= end));
  return most(recent, ({ asked }) => asked);
}

/** The installation's load and data size on one day. */
export interface DailyUsage {
  readonly at: WallMs;
  /** The sum of each region's busiest moment in the week up to that day, so that a Sunday compares with a Monday. */
  readonly rps: number;
  /** The sum of each data store's last measured size. */
  readonly bytes: number;
}

/** Returns one entry per day, oldest first. */
export function dailyUsageOf(records: readonly DemandRecord[]): readonly DailyUsage[] {
  const all: readonly DemandDay[] = records.flatMap(({ days = [] }) => days);
  const byDay = [...Map.groupBy(all, ({ at }) => String(at)).values()]
    .map((days) => ({ at: days[0]?.at ?? 0, asked: sumOf(days.map(({ asked }) => asked)), days }))
    .sort((a, b) => a.at - b.at);
  const sizes: Record<StoreName, number> = {};
  return byDay.map(({ at, days }, index) => {
    Object.assign(sizes, ...days.map(({ holds }) => holds));
    const week = byDay.slice(Math.max(0, index - 6), index + 1).filter((day) => at - weekMs < day.at);
    return { at, rps: Math.max(...week.map(({ asked }) => asked)), bytes: sumOf(Object.values(sizes)) };
  });
}

const sumOf = (values: readonly number[]) => values.reduce((sum, value) => sum + value, 0);

/** Returns the highest request rate that the region has served successfully. */
export function peakServed(records: readonly DemandRecord[], region: RegionName): number {
  return most(
    records.flatMap(({ hours }) => hours),
    ({ carried }) => carried[region] ?? 0,
  );
}

/** Whether the region was overloaded at about the highest rate that it has served, which is therefore its capacity. */
export function isCapacityMeasured(records: readonly DemandRecord[], region: RegionName): boolean {
  const hours = records.flatMap((record) => record.hours);
  const overloadedAt = new Set(
    hours.flatMap(({ at, overloaded }) => (overloaded?.includes(region) ? at : [])),
  );
  const servedThen = most(
    hours.filter(({ at }) => overloadedAt.has(at)),
    ({ carried }) => carried[region] ?? 0,
  );
  return 0 < servedThen && peakServed(records, region) <= 1.2 * servedThen;
}

/**
 * Returns the peak replication rate in bytes per second, and the size of these data stores. Null means not
 * measured yet.
 */
export function replicationLoad(
  records: readonly DemandRecord[],
  dataStores: readonly StoreName[],
): { readonly perSecond: number; readonly bytes: number } | null {
  const sizes = dataStores.map((name) => Math.max(0, ...records.map(({ holds }) => holds[name] ?? 0)));
  const bytes = sizes.reduce((sum, size) => sum + size, 0);
  const hours = records.flatMap((record) => record.hours);
  const perSecond = most(hours, ({ wrote }) => dataStores.reduce((sum, name) => sum + (wrote[name] ?? 0), 0));
  return bytes === 0 ? null : { perSecond, bytes };
}

/**
 * Sums the edges' rates within an hour, but only for the same unavailable regions: their clients move to
 * other edges, and would count twice.
 */
function most(hours: readonly DemandHour[], rpsOf: (hour: DemandHour) => number): number {
  const sums = new Map<string, number>();
  for (const hour of hours) {
    const key = `${hour.at} ${hour.away}`;
    sums.set(key, (sums.get(key) ?? 0) + rpsOf(hour));
  }
  return Math.max(0, ...sums.values());
}
