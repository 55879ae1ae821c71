/** Tells whether an archived branch is the timeline of the same number in a member's history (HISTORY-1). */
import type { BranchStart } from "../../../core/model/archive.ts";
import type { Lsn } from "../../../core/model/database/lsn.ts";
import type { TimelineRange } from "../replication/local-timeline.ts";

const pageBytes = 8192;
/** The offset of `xl_crc` in PostgreSQL's XLogRecord. */
const crcOffset = 20;

/** Reads WAL within one segment from the file of `timeline`. Resolves with null if it is gone. */
export type ReadWal = (timeline: number, lsn: Lsn, length: number) => Promise<Buffer | null>;

/** Two standbys that are promoted at the same position differ in the first record, which has the time of the promotion. */
export async function readBranchStart(
  history: readonly TimelineRange[],
  range: TimelineRange,
  segmentBytes: number,
  read: ReadWal,
): Promise<BranchStart> {
  const { begin } = range;
  if (begin === 0) return { begin };
  const headerAt = (lsn: Lsn) => (lsn % segmentBytes === 0 ? 40 : 24);
  const record = begin % pageBytes === 0 ? begin + headerAt(begin) : begin;
  const nextPage = record - (record % pageBytes) + pageBytes;
  const at = record + crcOffset + (record + crcOffset < nextPage ? 0 : headerAt(nextPage));
  if (range.end < at + 4) return { begin };
  // The last timeline that begins in a segment has its file. The header of the page proves that the file is not a recycled one.
  const owner = history.findLast((one) => one.begin < at - (at % segmentBytes) + segmentBytes) ?? range;
  const bytes = await read(owner.timeline, at - (at % pageBytes), (at % pageBytes) + 4);
  return { begin, firstRecordCrc: bytes?.readUInt32LE(at % pageBytes) || undefined };
}

/** Without both checksums, the position decides. */
export function isSameStart(a: BranchStart, b: BranchStart): boolean {
  const isKnown = a.firstRecordCrc !== undefined && b.firstRecordCrc !== undefined;
  return a.begin === b.begin && (!isKnown || a.firstRecordCrc === b.firstRecordCrc);
}
