/** Reads everything that a restore could need of an archive, and tells what is missing, cut, swapped or altered. */
import { createHash } from "node:crypto";
import { setTimeout as pause } from "node:timers/promises";
import { historyFileName, plainName, recordName } from "../../../core/archive/layout.ts";
import type { Damage } from "../../../core/model/backup.ts";
import type { WallMs } from "../../../core/model/time.ts";
import type { Objects } from "../../../ports/objects.ts";
import {
  backupsOnWay,
  findUnrecorded,
  leftAfter,
  lineageOf,
  readCatalogue,
  requireNewest,
} from "./catalogue.ts";
import { readArchived, segmentsFrom, settlesWithinMs } from "./segments.ts";
import { pieceName } from "./take-base.ts";

export interface Verified {
  readonly backups: number;
  readonly bytes: number;
  readonly segments: number;
  readonly damages: readonly Damage[];
}

const atATime = 4;
const takenAgainMs = 900_000;

/** `since`: backups that ended before it, and their WAL, are not read. */
export async function verifyArchive(
  place: Objects,
  onProgress: (text: string) => void,
  signal: AbortSignal,
  since: WallMs = 0,
): Promise<Verified> {
  const damages: Damage[] = [];
  const check = async (file: string, look: () => Promise<void>) => {
    try {
      await look();
    } catch (error) {
      signal.throwIfAborted();
      damages.push({ file, because: error instanceof Error ? error.message : String(error) });
    }
  };
  const catalogue = await readCatalogue(place, signal);
  let bytes = 0;
  const backups = catalogue.backups.filter(({ endedAt }) => since <= endedAt);
  for (const backup of backups) {
    const listed = await place.list(`base/${backup.name}/`, signal);
    const stored = new Map(listed.map(({ name }) => [plainName(name), name]));
    const pieces = backup.files.flatMap(({ name, sums }) =>
      sums.map((sum, at) => ({ name: pieceName(backup.name, name, at + 1), sum })),
    );
    await eachOf(pieces, ({ name, sum }) =>
      check(name, async () => {
        const piece = await place.get(stored.get(name) ?? name, signal);
        if (piece === null) throw new Error("it is missing");
        if (createHash("sha256").update(piece).digest("hex") !== sum)
          throw new Error("its content has changed");
        bytes += piece.length;
      }),
    );
    onProgress(`${backup.name}: ${pieces.length} pieces read`);
  }
  const [id = "", newest] = [...catalogue.timelines].at(-1) ?? [];
  const lineage = lineageOf(catalogue, id);
  await check("timelines", () => requireNewest(place, catalogue, signal));
  if (newest === undefined && backups.length > 0)
    damages.push({ file: "timelines", because: "every record is missing" });
  for (const { id: one, timeline } of lineage) {
    const history = catalogue.timelines.get(one)?.history;
    const file =
      history === undefined ? recordName("timelines", one) : `wal/${one}/${historyFileName(timeline)}`;
    await check(file, async () => {
      if (history === undefined) throw new Error("it is missing");
      const stored = history === "" ? "" : (await place.get(file, signal))?.toString("utf8");
      if (stored !== history)
        throw new Error(
          stored === undefined ? "it is missing" : "it differs from the record of its timeline",
        );
    });
  }
  for (const { name, isWhole, storedAt } of await findUnrecorded(place, signal)) {
    const file = recordName("backups", name);
    // An agent that was killed just before the record has taken the next one by then.
    const isReplaced = catalogue.backups.some(
      ({ takenAt }) => storedAt < takenAt && takenAt < storedAt + takenAgainMs,
    );
    if (!isWhole || isReplaced || storedAt < since) continue;
    await check(file, async () => {
      await pause(settlesWithinMs, undefined, { signal });
      if ((await place.get(file, signal)) === null)
        throw new Error("it is missing, and its pieces are there");
    });
  }
  let count = 0;
  const read = new Set<string | undefined>();
  // RESTORE-7. What was left may end before the WAL of its last backup had come.
  for (const last of [id, ...leftAfter(catalogue, since)]) {
    const onWay = backupsOnWay(catalogue, last).filter((one) => backups.includes(one));
    const way = lineageOf(catalogue, last);
    // Behind a gap, the next backup begins again.
    for (let [from] = onWay; from && newest; ) {
      const { name, begin, end } = from;
      const list = () => segmentsFrom(place, way, begin, newest.segmentBytes, signal);
      const seen = await list();
      const lacks = ({ segments, gap }: typeof seen) =>
        gap !== null || (last === id && (segments.at(-1)?.end ?? 0) < end);
      const found = lacks(seen) ? await pause(settlesWithinMs, undefined, { signal }).then(list) : seen;
      const { segments, gap } = found;
      const because = gap?.message ?? `the WAL that ${name} needs is missing`;
      if (lacks(found) && !damages.some((one) => one.because === because))
        damages.push({ file: "wal", because });
      const unread = segments.filter(({ objects }) => !read.has(objects[0]?.stored));
      for (const { objects } of unread) read.add(objects[0]?.stored);
      await eachOf(unread, (segment) =>
        check(segment.name, async () => {
          await readArchived(place, segment, newest.segmentBytes, signal);
          count += 1;
        }),
      );
      const reached = Math.max(begin, segments.at(-1)?.end ?? 0);
      from = gap ? onWay.find((one) => reached < one.begin) : undefined;
      onProgress(`${count} segments of WAL read`);
    }
  }
  return { backups: backups.length, bytes, segments: count, damages };
}

async function eachOf<T>(all: readonly T[], look: (one: T) => Promise<void>): Promise<void> {
  let next = 0;
  const work = async () => {
    while (next < all.length) await look(all[next++] as T);
  };
  await Promise.all(Array.from({ length: atATime }, work));
}
