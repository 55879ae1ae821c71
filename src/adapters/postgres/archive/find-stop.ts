/**
 * Finds the position in the WAL at which a recovery has to stop for a moment in time.
 *
 * PostgreSQL's own target by time fails when nothing was committed after that moment, and a recovery without a target ends wherever a file
 * is missing. A position has neither fault.
 *
 * It is right behind the last transaction that counts, and not just before the first that is too late: DROP DATABASE removes its files
 * before it commits.
 */
import { setImmediate as nextTurn } from "node:timers/promises";
import { clockErrorMs } from "../../../core/archive/history.ts";
import { formatLsn, type Lsn } from "../../../core/model/database/lsn.ts";
import { HoldfastError } from "../../../core/model/error-code.ts";
import { isInFuture } from "../../../core/model/primitives/clocks.ts";
import type { WallMs } from "../../../core/model/time.ts";
import type { Objects } from "../../../ports/objects.ts";
import {
  findFirstRecord,
  isEndOfWal,
  isTwoPhaseRecord,
  readCommit,
  readRecords,
  type WalSource,
} from "../replication/wal-reader.ts";
import { readArchived, type Segment } from "./segments.ts";

export interface RecoveryStop {
  readonly lsn: Lsn;
  /** The end of the record at this position. */
  readonly end: Lsn;
  /** Whether the record there is still replayed. */
  readonly isIncluded: boolean;
  /** The time of the last commit before the stop, in ISO 8601. Null if there is none nearby. */
  readonly lastCommitAt: string | null;
  /** The position of the first commit after the target time, if there is one. */
  readonly nextCommit?: Lsn;
  /** The last two commits that are near, the later one first. */
  readonly commits: readonly { readonly lsn: Lsn; readonly at: WallMs }[];
}

/** A few milliseconds of work. An agent that holds a lease plans a restore when it seeds a member. */
const bytesPerTurn = 2 ** 18;

/** A null `to` means the end of the archive. `atLeast` is where the data becomes consistent. */
export async function findRecoveryStop(
  place: Objects,
  segments: readonly Segment[],
  to: WallMs | null,
  atLeast: Lsn,
  segmentBytes: number,
  signal: AbortSignal,
): Promise<RecoveryStop> {
  const wanted = to ?? Number.POSITIVE_INFINITY;
  const late = segments.findIndex(({ storedAt }) => wanted - clockErrorMs <= storedAt);
  let early = late < 0 ? segments.length : late;
  // Ten minutes of a busy database are gigabytes.
  for (let other = segments.length; early + 2 < other;) {
    const middle = Math.floor((early + other) / 2);
    if (await isBefore(place, segments[middle] as Segment, wanted, segmentBytes, signal)) early = middle;
    else other = middle;
  }
  // A commit is written a moment after its time was read, so two that are near each other may be out of order.
  let first = Math.max(0, early - 1);
  const loaded = new Map<Lsn, Buffer>();
  const source = sourceOf(loaded, segmentBytes);
  // A record may be longer than a segment: one has to begin, and end, in what is read.
  for (; 0 < first; first--) {
    const { begin, end } = segments[first] as Segment;
    const bytes = await readArchived(place, segments[first] as Segment, segmentBytes, signal);
    const alone = sourceOf(new Map([[begin, bytes.subarray(0, end - begin)]]), segmentBytes);
    const record = findFirstRecord(alone, begin);
    if (record !== null && !readRecords(alone, record).next().done) break;
  }
  let at: Lsn | null = null;
  let last: Lsn | null = null;
  let lastCommitAt: string | null = null;
  let commits: RecoveryStop["commits"] = [];
  /** The first record that no transaction needs so far. */
  let spare: Pick<RecoveryStop, "lsn" | "end"> | null = null;
  /** The stop before commits that are dated after their own archiving. It holds unless the primary's clock was set back (WALL-4). */
  let doubtful: { readonly stop: RecoveryStop; readonly date: WallMs } | null = null;
  for (const segment of segments.slice(first)) {
    const storedBy = Math.min(segment.storedAt, segments.at(-1)?.storedAt ?? 0);
    const bytes = await readArchived(place, segment, segmentBytes, signal);
    loaded.set(segment.begin, bytes.subarray(0, segment.end - segment.begin));
    at ??= findFirstRecord(source, segment.begin);
    if (at === null) continue;
    for (const record of readRecords(source, at)) {
      if (endsTurn(record)) await nextTurn();
      const commit = readCommit(record);
      if (atLeast <= record.lsn) spare ??= { lsn: record.lsn, end: record.end };
      const date = Date.parse(commit?.committedAt ?? "");
      if (doubtful && date <= wanted && isInFuture(doubtful.date, date)) doubtful = null;
      if (spare && wanted < date) {
        doubtful ??= {
          stop: { ...spare, isIncluded: false, lastCommitAt, commits, nextCommit: record.lsn },
          date,
        };
        if (!isInFuture(date, storedBy)) return doubtful.stop;
      }
      if (commit) {
        lastCommitAt = commit.committedAt;
        commits = [{ lsn: record.lsn, at: Date.parse(lastCommitAt) }, ...commits.slice(0, 1)];
      }
      if (commit || isTwoPhaseRecord(record)) spare = null;
      at = record.end;
      last = record.lsn;
    }
    for (const begin of loaded.keys()) if (begin + segmentBytes <= (at ?? 0)) loaded.delete(begin);
  }
  if (doubtful) return doubtful.stop;
  const end = segments.at(-1)?.end ?? 0;
  // A restore up to here would look complete, and lack everything after it.
  if (at !== null && !isEndOfWal(source, at, end))
    throw new HoldfastError(
      "HOLDFAST_ARCHIVE_DAMAGED",
      `the WAL in ${place.title} cannot be read from ${formatLsn(at)} on, although it continues up to ${formatLsn(end)}; the last commit before it is from ${lastCommitAt ?? "earlier"}`,
    );
  if (last === null)
    throw new HoldfastError("HOLDFAST_ARCHIVE_DAMAGED", `${place.title} has no WAL that can be read`);
  return { lsn: last, end: at ?? last, isIncluded: true, lastCommitAt, commits };
}

/** Whether the segment has commits, and none after that moment. Damage in it matters only if the recovery comes so far. */
async function isBefore(
  place: Objects,
  segment: Segment,
  moment: WallMs,
  segmentBytes: number,
  signal: AbortSignal,
): Promise<boolean> {
  const bytes = await readArchived(place, segment, segmentBytes, signal).catch((error: unknown) => {
    if (error instanceof HoldfastError && error.code === "HOLDFAST_ARCHIVE_DAMAGED") return Buffer.alloc(0);
    throw error;
  });
  const source = sourceOf(
    new Map([[segment.begin, bytes.subarray(0, segment.end - segment.begin)]]),
    segmentBytes,
  );
  const at = findFirstRecord(source, segment.begin);
  let hasCommit = false;
  for (const record of at === null ? [] : readRecords(source, at)) {
    if (endsTurn(record)) await nextTurn();
    const commit = readCommit(record);
    if (commit && moment < Date.parse(commit.committedAt)) return false;
    hasCommit ||= commit !== null;
  }
  return hasCommit;
}

function endsTurn({ lsn, end }: Pick<RecoveryStop, "lsn" | "end">): boolean {
  return bytesPerTurn <= (lsn % bytesPerTurn) + (end - lsn);
}

/** `loaded` maps the start of each segment to its available bytes. */
function sourceOf(loaded: ReadonlyMap<Lsn, Buffer>, segmentBytes: number): WalSource {
  return {
    segmentBytes,
    read(lsn, length) {
      const begin = lsn - (lsn % segmentBytes);
      return loaded.get(begin)?.subarray(lsn - begin, lsn - begin + length) ?? Buffer.alloc(0);
    },
  };
}
