/**
 * Computes until when clients may read from a standby, from the primary's positions and the standby's replay
 * position.
 *
 * - Only replayed WAL counts, because WAL that was merely received is not visible.
 * - COPYLAG-2. A standby's data is as old as the newest reported primary position that it has replayed.
 *   Without new reports from the primary it ages, even if nothing is written.
 */
import type { Lsn } from "../model/database/lsn.ts";
import type { InstantMs, SpanMs } from "../model/time.ts";

/**
 * The default for data stores. An agent reports its position every 3 s at most, and up to 8 s apart in a
 * planned change.
 */
export const readLagMaxMs: SpanMs = 15_000;

/** When read-only service ends, an open transaction on the standby has this long to finish. */
export const evictWithinMs: SpanMs = 2000;

/** The primary's position, and when its record was seen. */
export type ObservedPosition = readonly [at: InstantMs, position: Lsn];

/** Ample for a minute of records. */
const positionsMax = 256;

/** Appends a position. The list is sorted oldest first. */
export function recordPosition(
  positions: readonly ObservedPosition[],
  next: ObservedPosition,
): readonly ObservedPosition[] {
  if (positions.at(-1)?.[0] === next[0]) return positions;
  return [...positions, next].slice(-positionsMax);
}

/** Returns the time before which all commits are visible on the standby, or null if it is unknown. */
export function freshAt(positions: readonly ObservedPosition[], replayed: Lsn): InstantMs | null {
  return positions.findLast(([, position]) => position <= replayed)?.[0] ?? null;
}

export interface ReadTerms {
  /** Clients may read until then. */
  readonly until: InstantMs;
  /** True shortly before `until`, when clients must move to another member. */
  readonly leave: boolean;
}

/** Returns null if clients may not read there. */
export function readTerms(freshAsOf: InstantMs | null, lagMaxMs: SpanMs, now: InstantMs): ReadTerms | null {
  if (freshAsOf === null || freshAsOf + lagMaxMs <= now) return null;
  const until = freshAsOf + lagMaxMs;
  return { until, leave: until - now < Math.min(2000, lagMaxMs / 4) };
}
