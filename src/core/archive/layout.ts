/**
 * The names of an archive's objects, under the data store's name. A name is never reused for different
 * content, and listings alone show what the archive contains:
 *
 * - `timelines/ID.json` and `wal/ID/`: the WAL of a timeline. The ID combines the cluster's system
 * identifier, the timeline number and the primary's incarnation, because two independent promotions choose
 * the same number.
 * - A complete WAL segment has its PostgreSQL name. Until it is complete, it is stored in parts, each named
 * after its segment and byte range.
 * - `backups/NAME.json` and `base/NAME/`: a base backup in the format of `pg_basebackup --format=tar`, in
 * chunks. The former is written once the latter is complete.
 * - `monthly/NAME.json`: marks a base backup that is kept beyond the retention period, with only the first
 * WAL after it.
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

export const recordName = (folder: "timelines" | "backups" | "monthly", id: string) => `${folder}/${id}.json`;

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
export function withoutGap(objects: readonly WalObject[], from: Lsn): readonly WalObject[] {
  const found: WalObject[] = [];
  const sorted = objects.toSorted((a, b) => a.from - b.from || b.to - a.to);
  let at = from;
  let index = 0;
  for (;;) {
    let best: WalObject | null = null;
    for (; index < sorted.length && (sorted[index] as WalObject).from <= at; index++) {
      const one = sorted[index] as WalObject;
      if (at < one.to && (best === null || best.to < one.to)) best = one;
    }
    if (best === null) return found;
    found.push(best);
    at = best.to;
  }
}
