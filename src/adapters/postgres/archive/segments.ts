/** The WAL that leads to a timeline, segment after segment, as PostgreSQL's recovery asks for it. */
import { setTimeout as pause } from "node:timers/promises";
import { walDamage } from "../../../core/archive/damage.ts";
import type { BranchRange } from "../../../core/archive/history.ts";
import { segmentName, withoutCovered, withoutGap } from "../../../core/archive/layout.ts";
import { formatLsn, type Lsn } from "../../../core/model/database/lsn.ts";
import { HoldfastError } from "../../../core/model/error-code.ts";
import type { WallMs } from "../../../core/model/time.ts";
import type { Objects } from "../../../ports/objects.ts";
import { forEachConcurrently } from "./concurrently.ts";
import { blame, DamageError } from "./integrity/damage-error.ts";
import { isWalOf } from "./wal-bytes.ts";
import { listStoredWal, type StoredWal } from "./wal-listing.ts";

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
  readonly gap: DamageError | null;
  /** For each timeline that was listed, all of its objects, including those that the segments do not need. */
  readonly listings: readonly (readonly StoredWal[])[];
}

/** Agents store some segments at a time, and a later one may be there first. */
export const settlesWithinMs = 2000;

/** UPLOAD-3. How many segments can be on their way at a time. */
export const uploadWindow = (segmentBytes: number): number => Math.max(2, (64 * 2 ** 20) / segmentBytes);

const partsAtATime = 16;
/** Only earlier releases have left more parts than this in a segment. */
const manyParts = 256;
/** A restore reads its last segment twice: to find where to stop, and to replay it. Many parts take minutes each time. */
const assembled = new WeakMap<Segment["objects"], Buffer>();

/** The segments from that of `from` on. */
export async function segmentsFrom(
  place: Objects,
  lineage: readonly BranchRange[],
  from: Lsn,
  segmentBytes: number,
  signal: AbortSignal,
): Promise<Segments> {
  const startOf = (lsn: Lsn) => lsn - (lsn % segmentBytes);
  const found: Segment[] = [];
  const listings: (readonly StoredWal[])[] = [];
  let at = startOf(from);
  for (const [index, { id, timeline }] of lineage.entries()) {
    // Each timeline has the segment that it begins in.
    const next = lineage[index + 1];
    const until = next ? startOf(next.begin) : Number.POSITIVE_INFINITY;
    if (until <= at) continue;
    const folder = `wal/${id}/`;
    const first = folder + segmentName(timeline, at, segmentBytes);
    const listed = await listStoredWal(place, folder, segmentBytes, signal, first);
    listings.push(listed);
    const longest = withoutCovered(listed);
    const parts = Map.groupBy(longest, (one) => startOf(one.from));
    for (; at < until; at += segmentBytes) {
      const segment =
        segmentOf(parts.get(at) ?? [], at, segmentBytes) ??
        (await readBeforeFork(place, lineage.slice(0, index), at, segmentBytes, signal));
      const end = segment?.end ?? at;
      if (segment) found.push(segment);
      if (end < at + segmentBytes) {
        const isLast = next === undefined && longest.every(({ to }) => to <= end);
        const what = `${place.title} lacks the WAL from ${formatLsn(end)} on in ${folder}, but has later WAL`;
        // UPLOAD-3
        const mayClose = (longest.at(-1)?.to ?? 0) <= end + uploadWindow(segmentBytes) * segmentBytes;
        const damage = walDamage(id, end, end + 1, segmentBytes);
        const error = new HoldfastError("HOLDFAST_ARCHIVE_DAMAGED", what);
        const gap = isLast ? null : new DamageError(damage, error, next !== undefined || !mayClose);
        return { segments: found, gap, listings };
      }
    }
  }
  return { segments: found, gap: null, listings };
}

/**
 * Like `segmentsFrom`, but waits for uploads in progress. The archive of a busy database nearly always lacks one of its newest segments
 * (UPLOAD-3), so a gap counts only if it is among the WAL that was listed first, and does not close.
 */
export const settledSegmentsFrom: typeof segmentsFrom = async (
  place,
  lineage,
  from,
  segmentBytes,
  signal,
) => {
  const endOf = ({ segments }: Segments) => segments.at(-1)?.end ?? from;
  let found = await segmentsFrom(place, lineage, from, segmentBytes, signal);
  const newest = found.listings.at(-1)?.reduce((end, { to }) => Math.max(end, to), 0) ?? 0;
  while (
    found.gap &&
    endOf(found) < newest &&
    newest <= endOf(found) + uploadWindow(segmentBytes) * segmentBytes
  ) {
    const end = endOf(found);
    await pause(settlesWithinMs, undefined, { signal });
    const rest = await segmentsFrom(place, lineage, end, segmentBytes, signal);
    if (endOf(rest) <= end) break;
    const segments = [...found.segments.filter(({ begin }) => begin + segmentBytes <= end), ...rest.segments];
    found = {
      ...found,
      segments,
      gap: newest <= endOf(rest) && (lineage.at(-1)?.begin ?? 0) <= endOf(rest) ? null : rest.gap,
    };
  }
  return found;
};

/** Returns null if `parts` lack the start of the segment. */
function segmentOf(parts: readonly StoredWal[], begin: Lsn, segmentBytes: number): Segment | null {
  const objects = withoutGap(parts, begin);
  const last = objects.at(-1);
  if (last === undefined) return null;
  const storedAt = objects.reduce((latest, one) => Math.max(latest, one.storedAt), 0);
  return { name: segmentName(last.timeline, begin, segmentBytes), begin, end: last.to, objects, storedAt };
}

/** A branch's record is stored before its first segment. Until then, only its `ancestors` have the WAL before the fork. */
async function readBeforeFork(
  place: Objects,
  ancestors: readonly BranchRange[],
  begin: Lsn,
  segmentBytes: number,
  signal: AbortSignal,
): Promise<Segment | null> {
  for (const { id, timeline, end } of ancestors.filter((one) => begin < one.end).toReversed()) {
    const prefix = `wal/${id}/${segmentName(timeline, begin, segmentBytes)}`;
    const listed = await listStoredWal(place, prefix, segmentBytes, signal);
    const parts = withoutCovered(listed).filter(({ from }) => from < end);
    const segment = segmentOf(parts, begin, segmentBytes);
    if (segment) return { ...segment, end: Math.min(segment.end, end) };
  }
  return null;
}

/** The whole file, with zeros where nothing is there yet. */
export async function readArchived(
  place: Objects,
  segment: Segment,
  segmentBytes: number,
  signal: AbortSignal,
): Promise<Buffer> {
  const { name, begin, end, objects } = segment;
  const known = assembled.get(objects);
  // Callers change the bytes.
  if (known) return Buffer.from(known);
  const fail = blame(walDamage(objects[0]?.stored.split("/")[1] ?? "", begin, end, segmentBytes));
  const bytes = await assemble(place, segment, segmentBytes, signal).catch(fail);
  if (!isWalOf(bytes.subarray(0, end - begin), begin))
    fail(
      new HoldfastError(
        "HOLDFAST_ARCHIVE_DAMAGED",
        `${name} in ${place.title} has the content of another WAL segment`,
      ),
    );
  if (manyParts < objects.length) assembled.set(objects, Buffer.from(bytes));
  return bytes;
}

class MissingObject extends HoldfastError {}

async function assemble(
  place: Objects,
  segment: Segment,
  segmentBytes: number,
  signal: AbortSignal,
): Promise<Buffer> {
  let bytes: Buffer | undefined;
  try {
    await forEachConcurrently(segment.objects, partsAtATime, signal, async ({ stored, from, to }) => {
      const content = await place.get(stored, signal);
      const what = `${stored} in ${place.title} is`;
      if (content === null) throw new MissingObject("HOLDFAST_ARCHIVE_DAMAGED", `${what} missing`);
      if (content.length !== to - from)
        throw new HoldfastError(
          "HOLDFAST_ARCHIVE_DAMAGED",
          `${what} ${content.length} bytes long instead of ${to - from}`,
        );
      bytes ??= content.length === segmentBytes ? content : Buffer.alloc(segmentBytes);
      if (content !== bytes) content.copy(bytes, from - segment.begin);
    });
  } catch (error) {
    const newer = error instanceof MissingObject && (await lookAgain(place, segment, segmentBytes, signal));
    if (!newer) throw error;
    return assemble(place, newer, segmentBytes, signal);
  }
  return bytes ?? Buffer.alloc(segmentBytes);
}

/**
 * Since a restore was planned, a longer part or the whole segment may have replaced its parts. Returns null if
 * there are no other objects.
 */
async function lookAgain(
  place: Objects,
  segment: Segment,
  segmentBytes: number,
  signal: AbortSignal,
): Promise<Segment | null> {
  const first = segment.objects[0]?.stored ?? "";
  // It may be stored under the name of a later timeline.
  const prefix = first.slice(0, first.lastIndexOf("/") + 1 + segment.name.length);
  const listed = await listStoredWal(place, prefix, segmentBytes, signal);
  const objects = withoutGap(withoutCovered(listed), segment.begin);
  const isOther = objects.some(({ stored }, index) => stored !== segment.objects[index]?.stored);
  return isOther && segment.end <= (objects.at(-1)?.to ?? 0) ? { ...segment, objects } : null;
}
