/** The WAL that leads to a timeline, segment after segment, as PostgreSQL's recovery asks for it. */
import { plainName, readWalName, segmentName, withoutGap } from "../../../core/archive/layout.ts";
import { formatLsn, type Lsn } from "../../../core/model/database/lsn.ts";
import { HoldfastError } from "../../../core/model/error-code.ts";
import type { WallMs } from "../../../core/model/time.ts";
import type { Objects } from "../../../ports/objects.ts";
import type { ArchivedRange } from "./catalogue.ts";
import { isWalOf } from "./wal-bytes.ts";

export interface Segment {
  /** PostgreSQL's name for it. */
  readonly name: string;
  readonly begin: Lsn;
  /** The position up to which the segment is archived. */
  readonly end: Lsn;
  readonly objects: readonly { readonly stored: string; readonly from: Lsn; readonly to: Lsn }[];
  /** When the last of it was stored: not before its last commit. */
  readonly storedAt: WallMs;
}

interface Segments {
  /** Without a gap. */
  readonly segments: readonly Segment[];
  /**
   * Describes WAL that is missing after these segments although later WAL exists. Null if there is no gap.
   */
  readonly gap: HoldfastError | null;
}

/** Agents store some segments at a time, and a later one may be there first. */
export const settlesWithinMs = 2000;

/** The segments from that of `from` on. */
export async function segmentsFrom(
  place: Objects,
  lineage: readonly ArchivedRange[],
  from: Lsn,
  segmentBytes: number,
  signal: AbortSignal,
): Promise<Segments> {
  const startOf = (lsn: Lsn) => lsn - (lsn % segmentBytes);
  const found: Segment[] = [];
  let at = startOf(from);
  for (const [index, { id, timeline }] of lineage.entries()) {
    // Each timeline has the segment that it begins in.
    const next = lineage[index + 1];
    const until = next ? startOf(next.begin) : Number.POSITIVE_INFINITY;
    if (until <= at) continue;
    const folder = `wal/${id}/`;
    const listed = await place.list(folder, signal, folder + segmentName(timeline, at, segmentBytes));
    const parts = new Map<
      Lsn,
      { stored: string; from: Lsn; to: Lsn; storedAt: WallMs; name: string; timeline: number }[]
    >();
    for (const { name, storedAt } of listed) {
      const wal = readWalName(plainName(name.slice(folder.length)), segmentBytes);
      if (wal === null) continue;
      const begin = startOf(wal.from);
      parts.set(begin, [...(parts.get(begin) ?? []), { ...wal, stored: name, storedAt }]);
    }
    for (; at < until; at += segmentBytes) {
      const all = parts.get(at) ?? [];
      const used = withoutGap(all, at) as typeof all;
      const end = used.at(-1)?.to ?? at;
      if (at < end)
        found.push({
          name: segmentName(timeline, at, segmentBytes),
          begin: at,
          end,
          objects: used,
          storedAt: Math.max(...used.map(({ storedAt }) => storedAt)),
        });
      if (end < at + segmentBytes) {
        const isLast = next === undefined && ![...parts.keys()].some((begin) => at < begin);
        const what = `${place.title} lacks the WAL from ${formatLsn(end)} on in ${folder}, but has later WAL`;
        return { segments: found, gap: isLast ? null : new HoldfastError("HOLDFAST_ARCHIVE_DAMAGED", what) };
      }
    }
  }
  return { segments: found, gap: null };
}

/** The whole file, with zeros where nothing is there yet. */
export async function readArchived(
  place: Objects,
  segment: Segment,
  segmentBytes: number,
  signal: AbortSignal,
): Promise<Buffer> {
  const { name, begin, end, objects } = segment;
  const contents = await Promise.all(objects.map(({ stored }) => place.get(stored, signal)));
  const newer = contents.includes(null) ? await lookAgain(place, segment, segmentBytes, signal) : null;
  if (newer) return readArchived(place, newer, segmentBytes, signal);
  const whole = contents.find((content) => content?.length === segmentBytes);
  const bytes = whole ?? Buffer.alloc(segmentBytes);
  for (const [index, { stored, from, to }] of objects.entries()) {
    const content = contents[index];
    if (content?.length !== to - from)
      throw new HoldfastError(
        "HOLDFAST_ARCHIVE_DAMAGED",
        `${stored} in ${place.title} is ${content ? `${content.length} bytes long instead of ${to - from}` : "missing"}`,
      );
    if (content !== whole) content.copy(bytes, from - begin);
  }
  if (!isWalOf(bytes.subarray(0, end - begin), begin))
    throw new HoldfastError(
      "HOLDFAST_ARCHIVE_DAMAGED",
      `${name} in ${place.title} has the content of another WAL segment`,
    );
  return bytes;
}

/**
 * Since a restore was planned, the whole segment may have taken the place of its parts. Returns null if there
 * are no other objects.
 */
async function lookAgain(
  place: Objects,
  segment: Segment,
  segmentBytes: number,
  signal: AbortSignal,
): Promise<Segment | null> {
  const known = segment.objects.map(({ stored }) => stored);
  const folder = (known[0] ?? "").replace(/[^/]*$/, "");
  // It may be stored under the name of a later timeline.
  const all = (
    await place.list((known[0] ?? "").slice(0, folder.length + segment.name.length), signal)
  ).flatMap(({ name: stored }) => {
    const wal = readWalName(plainName(stored.slice(folder.length)), segmentBytes);
    return wal ? [{ ...wal, stored }] : [];
  });
  const objects = withoutGap(all, segment.begin) as typeof all;
  const isOther = objects.some(({ stored }) => !known.includes(stored));
  return isOther && segment.end <= (objects.at(-1)?.to ?? 0) ? { ...segment, objects } : null;
}
