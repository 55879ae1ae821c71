/**
 * Checks what a restore could need of an archive, and reports what is missing, truncated, swapped or altered.
 * A destination that does not respond is an error and never damage.
 */
import { createHash } from "node:crypto";
import { setTimeout as pause } from "node:timers/promises";
import { baseOf, retainingBranchOf } from "../../../core/archive/history.ts";
import { historyFileName, recordName } from "../../../core/archive/layout.ts";
import { abandonedSince, isExpiredOrphan } from "../../../core/archive/retention.ts";
import type { BackupDamage } from "../../../core/model/database/backup.ts";
import { HoldfastError } from "../../../core/model/error-code.ts";
import type { WallMs } from "../../../core/model/time.ts";
import type { Objects } from "../../../ports/objects.ts";
import { type ArchiveEnd, findLostEnd, type Recorded, readEnd, type Tail } from "./archive-end.ts";
import { findUnrecorded, readHistory, requireNewest } from "./catalogue.ts";
import { listPieces } from "./fetch-base.ts";
import { listMonthly } from "./monthly.ts";
import { readArchived, type Segment, settledSegmentsFrom, settlesWithinMs } from "./segments.ts";

export interface Verified {
  readonly backups: number;
  /** The bytes of base backups that were downloaded and found intact. */
  readonly bytes: number;
  /** Downloaded and found intact. */
  readonly segments: number;
  readonly damages: readonly BackupDamage[];
  /** Objects that no listed key opens. They may be intact. */
  readonly keyless: readonly BackupDamage[];
  /** Null if no WAL can be restored, and for a sample. */
  readonly end: ArchiveEnd | null;
}

/** Limits the downloads. That every object exists is still checked, from listings. */
export interface Sample {
  /** At most this many pieces of base backups, and as many WAL segments. */
  readonly objects: number;
  /** 0 to 1. */
  readonly random: () => number;
}

/** Beside a trial restore: at most 1 GB, whatever the size of the archive. */
export const routineSample: Sample = { objects: 32, random: Math.random };

const atATime = 4;
const takenAgainMs = 900_000;

/**
 * `since`: backups that ended before it, and their WAL, are not read. Without `sample`, everything is
 * downloaded. `served`: see `readHistory`. `recorded` must have been read before this call; without it, the loss of the newest
 * objects goes unnoticed. `keptSince`: where the retention period begins.
 */
export async function verifyArchive(
  place: Objects,
  onProgress: (text: string) => void,
  signal: AbortSignal,
  since: WallMs = 0,
  sample?: Sample,
  served?: string,
  recorded?: Recorded,
  keptSince: WallMs = 0,
): Promise<Verified> {
  const damages: BackupDamage[] = [];
  const keyless: BackupDamage[] = [];
  const check = async (file: string, look: () => Promise<void>) => {
    try {
      await look();
    } catch (error) {
      signal.throwIfAborted();
      const { code, message: because } = error as HoldfastError;
      if (code === "HOLDFAST_ARCHIVE_KEY") keyless.push({ file, because });
      else if (code === "HOLDFAST_ARCHIVE_DAMAGED") damages.push({ file, because });
      else throw error;
    }
  };
  const history = await readHistory(place, signal, served);
  const backups = history.backups.filter(
    (one) => since <= one.endedAt && !isExpiredOrphan(history, one, keptSince),
  );
  const pieces: { readonly name: string; readonly stored: string; readonly sum: string }[] = [];
  const bases = backups.flatMap((backup) => baseOf(history, backup) ?? []);
  for (const backup of new Set([...bases, ...backups])) {
    if (backup.base && !baseOf(history, backup))
      damages.push({
        file: recordName("backups", backup.base.name),
        because: `it is missing, and the incremental backup ${backup.name} depends on it`,
      });
    for (const { name, sum, stored } of await listPieces(place, backup, signal))
      if (stored?.bytes) pieces.push({ name, stored: stored.name, sum });
      else damages.push({ file: name, because: stored ? "it is empty" : "it is missing" });
  }
  let bytes = 0;
  const chosen = choose(pieces, sample);
  await eachOf(
    chosen,
    progress(chosen.length, "pieces of base backups", onProgress),
    ({ name, stored, sum }) =>
      check(name, async () => {
        const piece = await place.get(stored, signal);
        if (piece === null) throw damage("it is missing");
        if (createHash("sha256").update(piece).digest("hex") !== sum) throw damage("its content has changed");
        bytes += piece.length;
      }),
  );
  const { latest } = history;
  await check("timelines", () => requireNewest(place, history, signal));
  if (latest === undefined && backups.length > 0)
    damages.push({ file: "timelines", because: "every record is missing" });
  for (const { id, timeline } of latest?.lineage ?? []) {
    const text = history.branches.get(id)?.record.history;
    const file = text === undefined ? recordName("timelines", id) : `wal/${id}/${historyFileName(timeline)}`;
    await check(file, async () => {
      if (text === undefined) throw damage("it is missing");
      const stored = text === "" ? "" : (await place.get(file, signal))?.toString("utf8");
      if (stored !== text)
        throw damage(stored === undefined ? "it is missing" : "it differs from the record of its timeline");
    });
  }
  for (const { name, isWhole, storedAt } of await findUnrecorded(place, signal)) {
    const file = recordName("backups", name);
    // An agent that was killed just before the record has taken the next one by then.
    const isReplaced = history.backups.some(
      ({ takenAt }) => storedAt < takenAt && takenAt < storedAt + takenAgainMs,
    );
    if (!isWhole || isReplaced || storedAt < since || damages.some((one) => one.file === file)) continue;
    await check(file, async () => {
      await pause(settlesWithinMs, undefined, { signal });
      if ((await place.get(file, signal)) === null) throw damage("it is missing, although its pieces exist");
    });
  }
  const monthly = await listMonthly(place, signal);
  const wal = new Map<string | undefined, Segment & { readonly segmentBytes: number }>();
  const regular = latest?.backups.filter(({ name }) => !monthly.has(name)) ?? [];
  if (regular.length === 0 && latest && backups.length > 0)
    damages.push({
      file: "backups",
      because: `no base backup leads to the latest branch, ${latest.id}: run "holdfast backup now"`,
    });
  const oldest = Math.min(...backups.filter(({ name }) => !monthly.has(name)).map(({ endedAt }) => endedAt));
  const live = [latest, ...abandonedSince(history, Math.max(since, oldest))];
  let tail: Tail | undefined;
  for (const branch of history.branches.values()) {
    const onWay = branch.backups.filter(
      (one) =>
        backups.includes(one) &&
        (monthly.has(one.name) ? retainingBranchOf(history, one) === branch : live.includes(branch)),
    );
    // Behind a gap, the next backup begins again.
    for (let [from] = onWay; from;) {
      const { name, begin, end } = from;
      const list = () =>
        settledSegmentsFrom(place, branch.lineage, begin, branch.record.segmentBytes, signal);
      const seen = await list();
      const lacks = ({ segments, gap }: typeof seen) => {
        const reached = segments.at(-1)?.end ?? 0;
        const isShort = reached < end;
        // An abandoned branch may end before the WAL of its last backup was archived.
        if (!monthly.has(name)) return gap !== null || (branch === latest && isShort);
        // The WAL after a monthly backup ends early on purpose, unless a regular backup needs it.
        return (
          isShort || (gap !== null && onWay.some((one) => !monthly.has(one.name) && one.begin <= reached))
        );
      };
      const found = lacks(seen) ? await pause(settlesWithinMs, undefined, { signal }).then(list) : seen;
      const { segments, gap } = found;
      const because = gap?.message ?? `the WAL that ${name} needs is missing`;
      if (lacks(found) && !damages.some((one) => one.because === because))
        damages.push({ file: "wal", because });
      for (const segment of segments)
        wal.set(segment.objects[0]?.stored, { ...segment, segmentBytes: branch.record.segmentBytes });
      const reached = Math.max(begin, segments.at(-1)?.end ?? 0);
      if (branch === latest) tail = { branch, segments, end: reached, hasGap: gap !== null };
      from = gap ? onWay.find((one) => reached < one.begin) : undefined;
    }
  }
  for (const lost of recorded ? await findLostEnd(place, history, tail, recorded, signal) : [])
    if (lost.file === "wal" || !damages.some(({ file }) => file === lost.file)) damages.push(lost);
  let count = 0;
  const segments = choose([...wal.values()], sample);
  await eachOf(segments, progress(segments.length, "WAL segments", onProgress), (segment) =>
    check(segment.name, async () => {
      await readArchived(place, segment, segment.segmentBytes, signal);
      count += 1;
    }),
  );
  const end = tail && !sample ? await readEnd(place, tail, recorded, signal) : null;
  return { backups: backups.length, bytes, segments: count, damages, keyless, end };
}

const damage = (because: string) => new HoldfastError("HOLDFAST_ARCHIVE_DAMAGED", because);

function choose<T>(all: readonly T[], sample: Sample | undefined): readonly T[] {
  if (sample === undefined || all.length <= sample.objects) return all;
  const ranked = all.map((one) => ({ one, rank: sample.random() })).sort((a, b) => a.rank - b.rank);
  return ranked.slice(0, sample.objects).map(({ one }) => one);
}

function progress(total: number, what: string, onProgress: (text: string) => void) {
  return (done: number) => {
    if (done % 64 === 0 || done === total) onProgress(`${done} of ${total} ${what} read`);
  };
}

/** Stops at the first rejection. */
async function eachOf<T>(
  all: readonly T[],
  onDone: (count: number) => void,
  look: (one: T) => Promise<void>,
): Promise<void> {
  let [next, done] = [0, 0];
  const work = async () => {
    try {
      while (next < all.length) {
        await look(all[next++] as T);
        onDone(++done);
      }
    } finally {
      next = all.length;
    }
  };
  await Promise.all(Array.from({ length: atATime }, work));
}
