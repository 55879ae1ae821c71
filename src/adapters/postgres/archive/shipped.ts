/** Finds what a destination already has, for a shipper that comes from another history or has no state. */

import {
  recordName,
  segmentName,
  timelineOf,
  withoutCovered,
  withoutGap,
} from "../../../core/archive/layout.ts";
import type {
  ArchivedTimeline,
  ArchivedUpTo,
  BranchStart,
  WalShipResult,
} from "../../../core/model/archive.ts";
import type { Lsn } from "../../../core/model/database/lsn.ts";
import { HoldfastError } from "../../../core/model/error-code.ts";
import type { Objects } from "../../../ports/objects.ts";
import { parseHistory, type TimelineRange } from "../replication/local-timeline.ts";
import { isSameStart } from "./branch-start.ts";
import { readTimelines } from "./catalogue.ts";
import { decodeRecord } from "./integrity/record-text.ts";
import { uploadWindow } from "./segments.ts";
import { listStoredWal } from "./wal-listing.ts";
import { unlessWriteOnly } from "./write-only.ts";

/**
 * Called when the primary that the archive followed had no successor, or after a PITR. Goes back to where the
 * current history diverged from that primary's, across any number of timelines. Returns null if the destination has nothing from before that point.
 */
export async function abandonTimeline(
  place: Objects,
  upTo: ArchivedUpTo,
  history: readonly TimelineRange[],
  segmentBytes: number,
  signal: AbortSignal,
): Promise<WalShipResult | null> {
  for (let at = upTo; ;) {
    const { begin, parent } = await originOf(place, at, signal);
    if (!parent || timelineOf(at.timeline) <= timelineOf(parent)) return null;
    const shared = history.find((one) => one.timeline === timelineOf(parent));
    const forkedAt = Math.min(begin, shared?.end ?? begin);
    const position = Math.min(at.position, forkedAt);
    at = {
      timeline: parent,
      position: position - (position % segmentBytes),
      ...(at.lineage && { lineage: at.lineage.slice(0, -1) }),
    };
    if (shared) return { upTo: at, isComplete: false, gap: null, begins: null, forkedAt };
  }
}

/** Where the timeline of `upTo` begins, and after which one. */
export async function originOf(
  place: Objects,
  { timeline, lineage = [] }: ArchivedUpTo,
  signal: AbortSignal,
): Promise<BranchStart & { readonly parent: string | null }> {
  const read = async () => {
    const name = recordName("timelines", timeline);
    const bytes = await place.get(name, signal);
    if (bytes === null) throw lossOf(place);
    const record: Partial<ArchivedTimeline> = decodeRecord(bytes, `${name} in ${place.title}`);
    const { history = "", parent = null, firstRecordCrc } = record;
    return { ...startOfBranch({ timeline: timelineOf(timeline), history, firstRecordCrc }), parent };
  };
  const last = lineage.at(-1);
  if (last?.id !== timeline) return read();
  return (
    (await unlessWriteOnly(place, read(), signal)) ?? {
      ...last,
      parent: lineage.at(-2)?.id ?? null,
    }
  );
}

export function startOfBranch({
  timeline,
  history,
  firstRecordCrc,
}: Pick<ArchivedTimeline, "timeline" | "history" | "firstRecordCrc">): BranchStart {
  return { begin: parseHistory(timeline, history).at(-1)?.begin ?? 0, firstRecordCrc };
}

/** SHIP-2 */
export function lossOf({ title }: Objects): HoldfastError {
  return new HoldfastError(
    "HOLDFAST_ARCHIVE_PLACE",
    `${title} has lost its archived data: mount its disk again, or, if it was emptied on purpose, rename the archive destination in the topology`,
  );
}

/**
 * Finds where a destination's WAL ends, and from where it has no gap, when no record says so, as after the
 * loss of the control store. Returns null if it has no WAL. `own`: the IDs that the current primary's branch may have.
 */
export async function lastIn(
  place: Objects,
  systemId: string,
  own: readonly string[],
  segmentBytes: number,
  signal: AbortSignal,
): Promise<{ readonly upTo: ArchivedUpTo; readonly from: Lsn } | null> {
  const timelines = await readTimelines(place, signal);
  const timeline =
    own.findLast((id) => timelines.has(id)) ??
    [...timelines.keys()].findLast((id) => id.startsWith(`${systemId}-`));
  if (timeline === undefined) return null;
  const objects = await listWal(place, timeline, 0, segmentBytes, signal);
  const starts = objects.map(({ from }) => from - (from % segmentBytes)).sort((a, b) => b - a);
  // The last segments were uploaded concurrently, and some may not have arrived.
  const from = Math.max(starts.at(-1) ?? 0, (starts[0] ?? 0) - uploadWindow(segmentBytes) * segmentBytes);
  return { upTo: { timeline, position: withoutGap(objects, from).at(-1)?.to ?? from }, from };
}

/** The end of the whole segments that the destination has from `upTo` on, without a gap. */
export async function completeSegmentsEnd(
  place: Objects,
  { timeline, position }: ArchivedUpTo,
  segmentBytes: number,
  signal: AbortSignal,
): Promise<Lsn> {
  const objects = await listWal(place, timeline, position, segmentBytes, signal);
  const end = withoutGap(objects, position).at(-1)?.to ?? position;
  return end - (end % segmentBytes);
}

/**
 * Returns the ID of the destination's timeline that forks from `parent` in exactly this way, or null if there
 * is none.
 */
export async function findChild(
  place: Objects,
  parent: string,
  timeline: number,
  start: BranchStart,
  signal: AbortSignal,
): Promise<string | null> {
  const timelines = await readTimelines(place, signal, timeline);
  const same = [...timelines].filter(
    ([, one]) => one.parent === parent && one.timeline === timeline && isSameStart(startOfBranch(one), start),
  );
  return same.toSorted(([, a], [, b]) => a.startedAt - b.startedAt).at(-1)?.[0] ?? null;
}

async function listWal(place: Objects, id: string, from: Lsn, segmentBytes: number, signal: AbortSignal) {
  const folder = `wal/${id}/`;
  const first = folder + segmentName(timelineOf(id), from, segmentBytes);
  return withoutCovered(await listStoredWal(place, folder, segmentBytes, signal, first));
}
