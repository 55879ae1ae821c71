/**
 * Computes until when clients may read from a standby, from positions of the primary and of the standby's
 * replay.
 *
 * - What counts is what the standby has replayed, not what it has received: only that is visible.
 * - COPYLAG-2. A standby is as old as the newest reported position of its primary that it has replayed.
 *   Without news of the primary it ages, however little is written.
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
const heardMax = 256;

/** Appends a position. The list is sorted oldest first. */
export function recordPosition(
  heard: readonly ObservedPosition[],
  next: ObservedPosition,
): readonly ObservedPosition[] {
  if (heard.at(-1)?.[0] === next[0]) return heard;
  return [...heard, next].slice(-heardMax);
}

/**
 * How new the standby's data is: all that was committed before that instant is visible. Returns null if
 * unknown.
 */
export function freshAt(heard: readonly ObservedPosition[], replayed: Lsn): InstantMs | null {
  return heard.findLast(([, position]) => position <= replayed)?.[0] ?? null;
}

export interface ReadTerms {
  /** Clients may read until then. */
  readonly until: InstantMs;
  /** They must go elsewhere while there is time. */
  readonly leave: boolean;
}

/** Returns null if clients may not read there. */
export function readTerms(fresh: InstantMs | null, lagMaxMs: SpanMs, now: InstantMs): ReadTerms | null {
  if (fresh === null || fresh + lagMaxMs <= now) return null;
  const until = fresh + lagMaxMs;
  return { until, leave: until - now < Math.min(2000, lagMaxMs / 4) };
}
