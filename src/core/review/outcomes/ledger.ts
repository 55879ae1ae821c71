/**
 * The history of one service or data store, built from the cumulative counters of all edges. Every agent keeps its own, by its
 * own clock. It catches up after a partition or a restart, because the edges have kept counting.
 */
import type { EdgeName, RegionName } from "../../model/id.ts";
import {
  errorsIn,
  noOutcomes,
  type OutcomeBucket,
  type OutcomeCounts,
  recentMs,
  sumOutcomes,
  totalIn,
} from "../../model/review/outcomes.ts";
import type { SpanMs, WallMs } from "../../model/time.ts";
import { addTo, between, dayMs, hourMs, minuteMs } from "./buckets.ts";

export interface Position {
  readonly boot: string;
  readonly uptimeMs: SpanMs;
  readonly counts: OutcomeCounts;
}

export interface Period {
  readonly from: WallMs;
  readonly to: WallMs;
}

/** The functions below update it in place. It is saved as JSON. */
export interface Ledger {
  readonly schema: 1;
  /** When the first request was counted; null before that. */
  since: WallMs | null;
  /** The last counters of each edge. */
  readonly positions: Record<EdgeName, Position>;
  readonly regions: Record<RegionName, OutcomeBucket[]>;
  minutes: OutcomeBucket[];
  hours: OutcomeBucket[];
  days: OutcomeBucket[];
  /** The latest changes of primary, each for as long as the recovery time objective covers it. */
  failovers: Period[];
  /** The latest periods in which an edge was not read. Their outcomes are all recorded at their start. */
  gaps: Period[];
}

export const regionBucketMs: SpanMs = 10_000;
const minutesKeptMs = 6 * hourMs;
const hoursKeptMs = 3 * dayMs;
const budgetMs = 30 * dayMs;
const periodsMax = 50;
/** After a change of primary, queues drain, and its errors stay in the recent window. */
const settleMs = recentMs + 10_000;

export function emptyLedger(): Ledger {
  return {
    schema: 1,
    since: null,
    positions: {},
    regions: {},
    minutes: [],
    hours: [],
    days: [],
    failovers: [],
    gaps: [],
  };
}

/** Records what an edge has counted since its last position. Returns that if it is recent, and otherwise nothing. */
export function advance(
  ledger: Ledger,
  edge: { readonly name: EdgeName; readonly region: RegionName },
  position: Position,
  now: WallMs,
): OutcomeCounts {
  const known = ledger.positions[edge.name];
  const before = known?.boot === position.boot ? known : { uptimeMs: 0, counts: noOutcomes };
  const elapsedMs = position.uptimeMs - before.uptimeMs;
  if (elapsedMs <= 0) return noOutcomes;
  ledger.positions[edge.name] = position;
  const growth = countsBy((count) => Math.max(0, position.counts[count] - before.counts[count]));
  // The counter of slow responses jumps when the latency objective changes.
  const counts = { ...growth, slow: Math.min(growth.slow, growth.served + growth.failed) };
  if (recentMs < elapsedMs) {
    // The errors of a gap most likely belong to the fault that began it. Spread over the gap, they would look like a lasting burn.
    if (!known || totalIn(counts) === 0) return noOutcomes;
    record(ledger, now - elapsedMs, counts);
    ledger.gaps = [...ledger.gaps, { from: now - elapsedMs, to: now }].slice(-periodsMax);
    return noOutcomes;
  }
  record(ledger, now, counts);
  // Empty buckets tell "no requests" from "not measured".
  if (ledger.since !== null) {
    const buckets = ledger.regions[edge.region] ?? [];
    // A reading that spans two buckets is divided, or a steady request rate would look jagged.
    const share = Math.min(1, (now % regionBucketMs) / elapsedMs);
    const late = countsBy((count) => Math.round(counts[count] * share));
    if (share < 1)
      addTo(
        buckets,
        regionBucketMs,
        now - regionBucketMs,
        countsBy((count) => counts[count] - late[count]),
      );
    addTo(buckets, regionBucketMs, now, late);
    ledger.regions[edge.region] = buckets;
  }
  return counts;
}

function countsBy(of: (count: keyof OutcomeCounts) => number): OutcomeCounts {
  return {
    served: of("served"),
    failed: of("failed"),
    abandoned: of("abandoned"),
    slow: of("slow"),
    sumMs: of("sumMs"),
  };
}

function record(ledger: Ledger, at: WallMs, counts: OutcomeCounts): void {
  if (totalIn(counts) === 0) return;
  ledger.since ??= at;
  addTo(ledger.minutes, minuteMs, at, counts);
  addTo(ledger.hours, hourMs, at, counts);
  addTo(ledger.days, dayMs, at, counts);
}

/** Notes that a change of primary, which began at `from`, is in progress or has just finished. */
export function noteFailover(ledger: Ledger, from: WallMs, rtoMs: SpanMs, now: WallMs): void {
  const known = ledger.failovers.find((one) => one.from === from);
  const to = Math.max(known?.to ?? 0, Math.min(now, from + rtoMs) + settleMs);
  ledger.failovers = [...ledger.failovers.filter((one) => one !== known), { from, to }].slice(-periodsMax);
}

/** Whether the minute overlaps a failover, or the time that its detection may have taken. */
export function isNearFailover({ failovers }: Ledger, { at }: OutcomeBucket): boolean {
  return failovers.some(({ from, to }) => from - settleMs < at + minuteMs && at <= to);
}

/** Keeps the minutes of failovers and gaps for their reviews. Days are limited by number, so that a wrong clock cannot erase them. */
export function prune(ledger: Ledger, now: WallMs): void {
  for (const [region, buckets] of Object.entries(ledger.regions))
    ledger.regions[region] = [...between(buckets, now - hourMs, now)];
  ledger.minutes = ledger.minutes.filter(
    (one) =>
      now - minutesKeptMs < one.at ||
      isNearFailover(ledger, one) ||
      ledger.gaps.some(({ from }) => from - (from % minuteMs) === one.at),
  );
  ledger.hours = ledger.hours.slice(-hoursKeptMs / hourMs);
  ledger.days = ledger.days.slice(-400);
}

export function lastOf(ledger: Ledger, spanMs: SpanMs, now: WallMs): readonly OutcomeBucket[] {
  return between(spanMs <= minutesKeptMs ? ledger.minutes : ledger.hours, now - spanMs, now);
}

/** The outcomes during an incident. A burn is noticed late, so the period extends back over minutes that missed the objective. */
export function during(
  ledger: Ledger,
  { from, to }: Period,
  availability: number,
  now: WallMs,
): OutcomeCounts {
  if (from < now - minutesKeptMs && hourMs < to - from)
    return sumOutcomes(
      from < now - hoursKeptMs
        ? between(ledger.days, from - dayMs, to)
        : between(ledger.hours, from - hourMs, to),
    );
  const gaps = ledger.gaps.filter((gap) => from <= gap.to);
  let start = Math.min(from, ...gaps.map((gap) => gap.from)) - minuteMs;
  for (const minute of between(ledger.minutes, 0, start).toReversed()) {
    const isBad = (1 - availability) * totalIn(minute) < errorsIn(minute);
    if (!isBad || minute.at <= start - minuteMs || isNearFailover(ledger, minute)) break;
    start -= minuteMs;
  }
  return sumOutcomes(between(ledger.minutes, start, to));
}

/**
 * The errors that the objective allows in the 30 days before `now`. A shorter history is extrapolated at its request rate.
 * Null without traffic, or at an objective of 100 %.
 */
export function errorBudget({ days, since }: Ledger, availability: number, now: WallMs): number | null {
  const total = totalIn(sumOutcomes(between(days, now - budgetMs, now)));
  if (since === null || total === 0 || 1 <= availability) return null;
  return (1 - availability) * total * Math.max(1, budgetMs / Math.max(regionBucketMs, now - since));
}

export function budgetLeft(ledger: Ledger, availability: number, now: WallMs): number | null {
  const budget = errorBudget(ledger, availability, now);
  return budget === null
    ? null
    : 1 - errorsIn(sumOutcomes(between(ledger.days, now - budgetMs, now))) / budget;
}
