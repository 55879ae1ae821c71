/**
 * The names of an archive's objects, under the data store's name. A name is never reused for different
 * content, and listings alone show what the archive contains:
 *
 * - `timelines/ID.json` and `wal/ID/`: the WAL of a timeline. The ID combines the cluster's system
 * identifier, the timeline number and the primary's incarnation, because two independent promotions choose
 * the same number. If that ID is taken, the epoch follows.
 * - A complete WAL segment has its PostgreSQL name. Until it is complete, it is stored in parts, each named
 * after its segment and byte range. Parts overlap, and one that lies within another may be removed.
 * - `backups/NAME.json` and `base/NAME/`: a base backup in the format of `pg_basebackup --format=tar`, in
 * chunks. The former is written once the latter is complete. It says whether the backup is incremental.
 * - `monthly/NAME.json`: marks a base backup that is kept beyond the retention period, with only the first
 * WAL after it.
 * - `damage/ID.json`: damage that was found (DAMAGE-1). Releases before 0.10.0 ignore it.
 */

import type { Lsn } from "../model/database/lsn.ts";
import type { Incarnation } from "../model/id.ts";

const hex = (value: number) => value.toString(16).toUpperCase().padStart(8, "0");

/** Such as `7412…-00000002-1f0c5a7e`. */
export function timelineId(systemId: string, timeline: number, incarnation: Incarnation): string {
  return `${systemId}-${hex(timeline)}-${incarnation.slice(0, 8)}`;
}

/** Returns NaN if `id` is not a timeline ID. */
export function timelineOf(id: string): number {
  return Number.parseInt(id.split("-")[1] ?? "", 16);
}

export const recordName = (folder: "timelines" | "backups" | "monthly" | "damage", id: string) =>
  `${folder}/${id}.json`;

/** Removes the suffixes for compression and encryption. */
export function plainName(stored: string): string {
  return stored.replace(/(\.(zst|gz|age))+$/, "");
}

/** Such as `000000020000000000000003` for a position in the third segment of timeline 2. */
export function segmentName(timeline: number, lsn: Lsn, segmentBytes: number): string {
  const number = Math.floor(lsn / segmentBytes);
  const perLog = 2 ** 32 / segmentBytes;
  return hex(timeline) + hex(Math.floor(number / perLog)) + hex(number % perLog);
}

export function historyFileName(timeline: number): string {
  return `${hex(timeline)}.history`;
}

/** WAL from `from` up to `to`, both in one segment: a whole one, or a part. */
export function walName(timeline: number, from: Lsn, to: Lsn, segmentBytes: number): string {
  const begin = from - (from % segmentBytes);
  const name = segmentName(timeline, begin, segmentBytes);
  return to - from === segmentBytes ? name : `${name}.${hex(from - begin)}-${hex(to - begin)}`;
}

/** From large to small. Each is 32 times the next, and the smallest holds at most 32 aligned WAL records. */
const blockSizes = [2 ** 18, 2 ** 13, 2 ** 8];

/**
 * The range of the next object, for an archive that has the WAL up to `at` of a member that has it up to `end`.
 *
 * A segment that is complete is stored whole. A part that completes a block starts at the beginning of that
 * block, and so replaces the block's earlier parts. However many parts were stored, a restore then reads one
 * for each 256 KiB, and at most 95 more. The rule has no state, so agents can take turns.
 */
export function rangeToStore(at: Lsn, end: Lsn, segmentBytes: number): Pick<WalObject, "from" | "to"> {
  const begin = at - (at % segmentBytes);
  if (begin + segmentBytes <= end) return { from: begin, to: begin + segmentBytes };
  const completed = blockSizes.find((size) => at - (at % size) + size <= end);
  return { from: completed === undefined ? at : at - (at % completed), to: end };
}

export interface WalObject {
  readonly name: string;
  readonly timeline: number;
  readonly from: Lsn;
  readonly to: Lsn;
}

const walPattern = /^([0-9A-F]{8})([0-9A-F]{8})([0-9A-F]{8})(?:\.([0-9A-F]{8})-([0-9A-F]{8}))?$/;

/** Returns null if the object is not WAL. `name` excludes the directory. */
export function readWalName(name: string, segmentBytes: number): WalObject | null {
  const match = walPattern.exec(name);
  if (match === null) return null;
  const [timeline, log, segment, from, to] = match.slice(1).map((part) => Number.parseInt(part ?? "", 16));
  const begin = (log as number) * 2 ** 32 + (segment as number) * segmentBytes;
  const isWhole = match[4] === undefined;
  return {
    name,
    timeline: timeline as number,
    from: isWhole ? begin : begin + (from as number),
    to: isWhole ? begin + segmentBytes : begin + (to as number),
  };
}

/**
 * The objects that together have the WAL from `from` on, as far as it goes without a gap: whole segments where they are there, and the
 * longest parts elsewhere.
 */
export function withoutGap<T extends WalObject>(objects: readonly T[], from: Lsn): readonly T[] {
  const found: T[] = [];
  const sorted = objects.toSorted((a, b) => a.from - b.from || b.to - a.to);
  let at = from;
  let index = 0;
  for (;;) {
    let best: T | null = null;
    for (; index < sorted.length && (sorted[index] as T).from <= at; index++) {
      const one = sorted[index] as T;
      if (at < one.to && (best === null || best.to < one.to)) best = one;
    }
    if (best === null) return found;
    found.push(best);
    at = best.to;
  }
}

/** Leaves out the objects that lie within a longer one. `objects` are those of one timeline, in the order of their names. */
export function withoutCovered<T extends WalObject>(objects: readonly T[]): readonly T[] {
  const kept: T[] = [];
  for (const one of objects) {
    while (covers(one, kept.at(-1))) kept.pop();
    if (!covers(kept.at(-1), one)) kept.push(one);
  }
  return kept;
}

function covers(outer: WalObject | undefined, inner: WalObject | undefined): boolean {
  if (outer === undefined || inner === undefined) return false;
  return outer.from <= inner.from && inner.to <= outer.to && inner.to - inner.from < outer.to - outer.from;
}
