/**
 * Names of the objects in an archive, below the name of the data store. No name is ever used for another content, and listings alone tell
 * what is there:
 *
 * - `timelines/ID.json` and `wal/ID/`: the WAL of a timeline. Its id has the number of the cluster, of the timeline, and the life of the
 *   data folder of the primary that wrote it: two promotions that do not know each other choose the same number.
 * - A whole segment of WAL has the name that PostgreSQL gives it. Until it is whole, its parts are there: each is named after its
 *   segment and the bytes that it has of it.
 * - `backups/NAME.json` and `base/NAME/`: a base backup, as `pg_basebackup` makes it with `--format=tar`, in pieces. The first is written
 *   when everything of the second is there.
 * - `monthly/NAME.json`: marks a base backup that is kept beyond the retention period, with only the first WAL after it.
 */

import type { Lsn } from "../model/database/lsn.ts";
import type { Incarnation } from "../model/id.ts";

const hex = (value: number) => value.toString(16).toUpperCase().padStart(8, "0");

/** Such as `7412…-00000002-1f0c5a7e`. */
export function timelineId(systemId: string, timeline: number, incarnation: Incarnation): string {
  return `${systemId}-${hex(timeline)}-${incarnation.slice(0, 8)}`;
}

/** NaN: it is no id. */
export function timelineOf(id: string): number {
  return Number.parseInt(id.split("-")[1] ?? "", 16);
}

export const recordName = (folder: "timelines" | "backups" | "monthly", id: string) => `${folder}/${id}.json`;

/** A name without the endings that say how an object is packed. */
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

/** null: it is no WAL. `name`: without its folder. */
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
