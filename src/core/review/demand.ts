/** Requests that edges have counted: what customers ask for at most, and what each region has carried. */

import type { RegionName, StoreName } from "../model/id.ts";
import { groupBy } from "../model/primitives/group-by.ts";
import { percentile } from "../model/primitives/percentile.ts";
import type { SpanMs, WallMs } from "../model/time.ts";
import type { TrafficCounts } from "../model/traffic/data-plane.ts";
import type { DemandDay, DemandHour, DemandRecord } from "../model/traffic/demand.ts";

const hourMs: SpanMs = 3_600_000;
const dayMs: SpanMs = 24 * hourMs;
/** Four weeks: each hour of the week four times. */
const hoursMax = 672;
/** A service that needs less was not used for a week. */
const weekMs: SpanMs = 7 * dayMs;
/** 13 months. */
const daysMax = 396;
/** Three changes a day, for as long as a proof counts. */
const changesMax = 100;

type Rates = Readonly<Record<string, number>>;

/** Edge -> what it has counted since it started. */
export type EdgeCounts = ReadonlyMap<string, Pick<TrafficCounts, "requests">>;

/** Who fails more often does not carry it. */
const failedShareMax = 0.01;

export function ratesBetween(
  before: EdgeCounts,
  after: EdgeCounts,
  spanMs: SpanMs,
): Pick<DemandHour, "asked" | "carried"> {
  const responses = new Map<RegionName, { answered: number; failed: number }>();
  for (const [edge, { requests }] of after) {
    const earlier = before.get(edge);
    // It did not answer then: what it has counted since it started is not of this span.
    if (earlier === undefined) continue;
    for (const { service, region, answered, failed } of requests) {
      const row = earlier.requests.find((one) => one.service === service && one.region === region);
      // An edge that has started again counts from zero.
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

/** Bytes a second. Who was not there before has written nothing meanwhile. */
export function growthOf(before: Rates, after: Rates, spanMs: SpanMs): Rates {
  const growth = Object.entries(after).map(([name, end]) => {
    const bytes = Math.max(0, end - (before[name] ?? end));
    return [name, Math.round((bytes * 1000) / spanMs)] as const;
  });
  return Object.fromEntries(growth);
}

/** Counts of ten seconds. A burst of held requests, or a short outage elsewhere, raises one of them. */
export const steadyCounts = 3;

/** The median of the last counts; no requests while they are too few, or regions went or came. `last` ends with `newest`. */
export function steady(last: readonly DemandHour[], newest: DemandHour): DemandHour {
  if (last.length < steadyCounts || last.some(({ away }) => away !== newest.away))
    return { ...newest, asked: 0, carried: {} };
  const median = (rateOf: (count: DemandHour) => number) =>
    percentile(
      last.map(rateOf).sort((a, b) => a - b),
      0.5,
    ) ?? 0;
  const carried = Object.keys(newest.carried).map((name) => [name, median((one) => one.carried[name] ?? 0)]);
  return { ...newest, asked: median(({ asked }) => asked), carried: Object.fromEntries(carried) };
}

/** Less than this is not worth a write. */
const significantRatio = 1.05;

/** `known`: of the hour that was written last. */
export function isWorthRecording(
  { at, away, asked, carried, wrote }: DemandHour,
  known: DemandHour,
): boolean {
  const isMore = (now: Rates, before: Rates) =>
    Object.entries(now).some(([name, rate]) => (before[name] ?? 0) * significantRatio < rate);
  return (
    known.at + hourMs <= at ||
    known.away !== away ||
    isMore({ asked, ...carried }, { asked: known.asked, ...known.carried }) ||
    isMore(wrote, known.wrote)
  );
}

/** The record after one more count. `holds`: sizes that were measured now. */
export function recorded(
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

/** The busiest moment of an hour is what is kept of it. */
export function withDemand(
  known: readonly DemandHour[],
  { at, away, asked, carried, wrote }: DemandHour,
): readonly DemandHour[] {
  const begin = Math.floor(at / hourMs) * hourMs;
  const before = known.find((one) => one.at === begin && one.away === away);
  const hour = {
    at: begin,
    ...(away !== undefined && { away }),
    asked: Math.max(before?.asked ?? 0, asked),
    carried: larger(before?.carried, carried),
    wrote: larger(before?.wrote, wrote),
  };
  // The clock may have been set back: hours of the future would stay for ever.
  const kept = known.filter((one) => begin - hoursMax * hourMs < one.at && one.at <= begin && one !== before);
  return [...kept, hour].slice(-2 * hoursMax);
}

function larger(known: Rates = {}, now: Rates): Rates {
  const names = Object.keys({ ...known, ...now });
  return Object.fromEntries(names.map((name) => [name, Math.max(known[name] ?? 0, now[name] ?? 0)]));
}

/** At all edges together, in the busiest hour of the week that ends then. */
export function peakDemand(records: readonly DemandRecord[], end: WallMs): number {
  const recent = records.flatMap(({ hours }) => hours.filter(({ at }) => end - weekMs < at && at <= end));
  return most(recent, ({ asked }) => asked);
}

/** The whole installation on one day. */
export interface Extent {
  readonly at: WallMs;
  /** The sum of each region's busiest moment in the week up to that day, so that a Sunday compares with a Monday. */
  readonly rps: number;
  /** Of all data stores, as each was measured last. */
  readonly bytes: number;
}

/** The oldest first. */
export function extentsOf(records: readonly DemandRecord[]): readonly Extent[] {
  const all: readonly DemandDay[] = records.flatMap(({ days = [] }) => days);
  const byDay = [...groupBy(all, ({ at }) => String(at)).values()]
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

/** What the region has answered well in its busiest hour. */
export function peakServed(records: readonly DemandRecord[], region: RegionName): number {
  return most(
    records.flatMap(({ hours }) => hours),
    ({ carried }) => carried[region] ?? 0,
  );
}

/** Bytes a second that copies of these data stores have to receive at most, and bytes that they have. null: not measured yet. */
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

/** Edges add up within an hour, but only while the same regions are away: clients of those come to other edges, and would count twice. */
function most(hours: readonly DemandHour[], rpsOf: (hour: DemandHour) => number): number {
  const sums = new Map<string, number>();
  for (const hour of hours) {
    const key = `${hour.at} ${hour.away}`;
    sums.set(key, (sums.get(key) ?? 0) + rpsOf(hour));
  }
  return Math.max(0, ...sums.values());
}
