/** Reads what an archive has: its branches, how they follow from one another, and its base backups. */
import { damageId, damagesIn } from "../../../core/archive/damage.ts";
import {
  type BranchFacts,
  type BranchRange,
  buildHistory,
  type Extent,
  firstForksOf,
  type History,
  namesakesOf,
} from "../../../core/archive/history.ts";
import { historyFileName, recordName, segmentName, timelineOf } from "../../../core/archive/layout.ts";
import type { ArchivedBackup, ArchivedTimeline, Damage } from "../../../core/model/archive.ts";
import type { Lsn } from "../../../core/model/database/lsn.ts";
import { HoldfastError } from "../../../core/model/error-code.ts";
import type { WallMs } from "../../../core/model/time.ts";
import type { Objects } from "../../../ports/objects.ts";
import { manifestFile } from "../replication/base-backup.ts";
import { parseHistory } from "../replication/local-timeline.ts";
import { forEachConcurrently } from "./concurrently.ts";
import { decodeRecord } from "./integrity/record-text.ts";
import { listStoredWal } from "./wal-listing.ts";

/** An archive has a record for every promotion, and may be far away. */
const readsAtATime = 16;

type StoredRecord = ArchivedBackup | ArchivedTimeline;

export interface Catalogue {
  /** ID -> record, roughly in the order of their start. Only `readHistory` tells which is the latest. */
  readonly timelines: ReadonlyMap<string, ArchivedTimeline>;
  /** From oldest to newest. */
  readonly backups: readonly ArchivedBackup[];
  /** The records that exist and cannot be read. */
  readonly unreadable: readonly Damage[];
}

/**
 * `served`: the ID of the branch that the deployment serves, if it is known (HISTORY-2). `onlyLatest` saves one listing per
 * promotion, and leaves the branches that have a child out of `abandoned`.
 */
export async function readHistory(
  place: Objects,
  signal: AbortSignal,
  served?: string,
  { onlyLatest = false } = {},
): Promise<History> {
  const catalogue = await readCatalogue(place, signal);
  const lineages = new Map<string, readonly BranchRange[]>();
  const all = [...catalogue.timelines].map(([id, record]) => {
    const lineage = extendLineage(catalogue, id, record, lineages) ?? lineageOf(catalogue, id);
    lineages.set(id, lineage);
    return { id, record, lineage };
  });
  const forks = firstForksOf(all);
  const leaves = all.filter(({ id }) => !forks.has(id));
  const latest = all.find(({ id }) => id === served) ?? (leaves.length === 1 ? leaves[0] : undefined);
  const contested = catalogue.backups
    .map((backup) => (backup.branch === undefined ? namesakesOf(backup, all) : []))
    .flatMap((namesakes) => (namesakes.length > 1 ? namesakes : []));
  const extents = new Map<string, Extent | undefined>();
  // Most WAL leads to the latest branch, and need not be listed.
  await forEachConcurrently(all, readsAtATime, signal, async (one) => {
    const isSkipped = one === latest || (onlyLatest && forks.has(one.id));
    const from = contested.includes(one) ? 0 : isSkipped ? null : (forks.get(one.id) ?? 0);
    if (from !== null) extents.set(one.id, await readExtent(place, one, from, signal));
  });
  const facts = all.map((one) => ({ ...one, extent: extents.get(one.id) }));
  return buildHistory(facts, catalogue.backups, served, await readDamage(place, catalogue, signal));
}

async function readDamage(place: Objects, { timelines, unreadable }: Catalogue, signal: AbortSignal) {
  const all = [...damagesIn(await place.list("damage/", signal)), ...unreadable];
  const damages = [...new Map(all.map((one) => [damageId(one), one])).values()];
  const lostBranches = new Map<string, WallMs>();
  for (const one of damages) {
    if (one.kind !== "branch" || timelines.has(one.branch)) continue;
    const listed = await place.list(`wal/${one.branch}/`, signal);
    lostBranches.set(
      one.branch,
      listed.reduce((at, { storedAt }) => Math.max(at, storedAt), 0),
    );
  }
  return { damages, lostBranches };
}

async function readExtent(
  place: Objects,
  { id, record }: BranchFacts,
  from: Lsn,
  signal: AbortSignal,
): Promise<Extent | undefined> {
  const { timeline, segmentBytes } = record;
  const folder = `wal/${id}/`;
  const listed = await listStoredWal(
    place,
    folder,
    segmentBytes,
    signal,
    folder + segmentName(timeline, from, segmentBytes),
  );
  let [end, storedAt] = [0, 0];
  for (const wal of listed) [end, storedAt] = [Math.max(end, wal.to), Math.max(storedAt, wal.storedAt)];
  return end === 0 ? undefined : { end, storedAt };
}

/** One damaged record does not keep the others from being read. */
export async function readCatalogue(place: Objects, signal: AbortSignal): Promise<Catalogue> {
  const unreadable: Damage[] = [];
  const timelines = await readRecords<ArchivedTimeline>(place, "timelines", signal, {
    onDamage: (branch) => unreadable.push({ kind: "branch", branch }),
  });
  const backups = await readRecords<ArchivedBackup>(place, "backups", signal, {
    onDamage: (backup) => unreadable.push({ kind: "record", backup }),
  });
  return {
    timelines: inOrder(timelines),
    backups: [...backups.values()].sort((a, b) => a.takenAt - b.takenAt),
    unreadable,
  };
}

/** Leaves out the records of backups, which have 4 MB for each terabyte. With `number`, reads only the timelines that have it. */
export async function readTimelines(
  place: Objects,
  signal: AbortSignal,
  number?: number,
): Promise<Catalogue["timelines"]> {
  const isWanted = (id: string) => number === undefined || timelineOf(id) === number;
  return inOrder(await readRecords<ArchivedTimeline>(place, "timelines", signal, { isWanted }));
}

function inOrder(timelines: Catalogue["timelines"]): Catalogue["timelines"] {
  const parents = new Set([...timelines.values()].map(({ parent }) => parent));
  // Hosts with different clocks have written them: one that another has followed is never the last.
  const isOver = (id: string) => (parents.has(id) ? 0 : 1);
  return new Map([...timelines].sort(([x, a], [y, b]) => isOver(x) - isOver(y) || a.startedAt - b.startedAt));
}

async function readRecords<T extends StoredRecord>(
  place: Objects,
  folder: "timelines" | "backups",
  signal: AbortSignal,
  {
    isWanted = () => true,
    onDamage,
  }: { isWanted?: (id: string) => boolean; onDamage?: (id: string) => void },
): Promise<ReadonlyMap<string, T>> {
  const ids = (await place.list(`${folder}/`, signal)).flatMap(({ name }) => {
    const id = name.slice(folder.length + 1, -".json".length);
    return name === recordName(folder, id) && isWanted(id) ? [id] : [];
  });
  const found = new Map<string, T>();
  await forEachConcurrently(ids, readsAtATime, signal, async (id) => {
    const record = await readRecord<T>(place, recordName(folder, id), signal).catch(
      (error: HoldfastError) => {
        if (!onDamage || error.code !== "HOLDFAST_ARCHIVE_DAMAGED") throw error;
        onDamage(id);
        return null;
      },
    );
    if (record !== null) found.set(id, record);
  });
  return new Map(ids.filter((id) => found.has(id)).map((id) => [id, found.get(id) as T]));
}

/** Reads the timeline `id`, and only those of its ancestors that have WAL from the segment of `from` on. */
export async function readTimelinesSince(
  place: Objects,
  id: string,
  from: Lsn,
  signal: AbortSignal,
): Promise<Catalogue["timelines"]> {
  const found = new Map<string, ArchivedTimeline>();
  for (let at: string | null = id; at !== null && !found.has(at);) {
    const record: ArchivedTimeline | null = await readRecord(place, recordName("timelines", at), signal);
    if (record === null) break;
    found.set(at, record);
    const begin: number = parseHistory(record.timeline, record.history).at(-1)?.begin ?? 0;
    at = from - (from % record.segmentBytes) < begin ? record.parent : null;
  }
  return found;
}

/** Returns null if the record is missing, or has an unknown schema. */
export async function readRecord<T extends StoredRecord>(
  place: Objects,
  name: string,
  signal: AbortSignal,
): Promise<T | null> {
  const text = await place.get(name, signal);
  if (text === null) return null;
  const record = decodeRecord(text, `${name} in ${place.title}`) as T;
  return record.schema === 1 || (record.schema === 2 && "base" in record) ? record : null;
}

/** The WAL that leads to the timeline `id`, oldest first. Timelines from before the archive are missing. */
export function lineageOf({ timelines }: Pick<Catalogue, "timelines">, id: string): readonly BranchRange[] {
  const last = timelines.get(id);
  if (last === undefined) return [];
  const stretches = parseHistory(last.timeline, last.history);
  const found: BranchRange[] = [];
  let at: string | null = id;
  for (const stretch of stretches.toReversed()) {
    if (at === null || timelineOf(at) !== stretch.timeline) break;
    found.unshift({ ...stretch, id: at });
    at = timelines.get(at)?.parent ?? null;
  }
  return found;
}

/**
 * `lineageOf` for a timeline whose history file adds one line to that of a `known` parent. Every file repeats all earlier lines, so
 * parsing each in full would take quadratic time.
 */
function extendLineage(
  { timelines }: Pick<Catalogue, "timelines">,
  id: string,
  { parent, timeline, history }: ArchivedTimeline,
  known: ReadonlyMap<string, readonly BranchRange[]>,
): readonly BranchRange[] | undefined {
  const [inherited, earlier = []] = [timelines.get(parent ?? "")?.history, known.get(parent ?? "")];
  if (!inherited?.endsWith("\n") || !history.startsWith(inherited)) return undefined;
  const [added, own, ...more] = parseHistory(timeline, history.slice(inherited.length));
  const last = earlier.at(-1);
  if (!last || !added || !own || more.length > 0 || added.timeline !== last.timeline) return undefined;
  return [...earlier.with(-1, { ...last, end: added.end }), { ...own, id }];
}

/**
 * Name of a history file -> its content: of the timelines of `lineage` up to `last`, and of those with the next numbers. A recovery takes the
 * first number that has no file, which must not be one that members and archive know already.
 */
export function historiesOf(
  { branches }: History,
  lineage: readonly BranchRange[],
  last: number,
): ReadonlyMap<string, string> {
  const own = lineage.flatMap(({ id }) => branches.get(id)?.record ?? []);
  const known = [...[...branches.values()].map(({ record }) => record), ...own].filter(
    ({ systemId }) => systemId === own[0]?.systemId,
  );
  const found = own.filter(({ timeline, history }) => timeline <= last && history !== "");
  for (let number = last + 1; ; number++) {
    const next = known.findLast(({ timeline }) => timeline === number);
    if (next === undefined) return new Map(found.map((one) => [historyFileName(one.timeline), one.history]));
    found.push(next);
  }
}

/** Rejects if a timeline has WAL and no record: a restore would end before it, and look complete. */
export async function requireNewest(
  place: Objects,
  { branches, latest }: History,
  signal: AbortSignal,
): Promise<void> {
  if (latest === undefined) return;
  for (const { name } of await place.list(`wal/${latest.record.systemId}-`, signal, `wal/${latest.id}/~`)) {
    const [, later = ""] = name.split("/");
    // A history is stored before its record, and WAL after it.
    if (branches.has(later) || name.endsWith(".history")) continue;
    const record = recordName("timelines", later);
    if ((await readRecord(place, record, signal)) !== null) return;
    throw new HoldfastError(
      "HOLDFAST_ARCHIVE_DAMAGED",
      `${record} in ${place.title} is missing, although the WAL of that timeline exists`,
    );
  }
}

/** Pieces of a base backup without its record. */
export interface UnrecordedBackup {
  readonly name: string;
  readonly pieces: readonly string[];
  /** Of the newest piece. */
  readonly storedAt: WallMs;
  /** Whether its last file exists. If not, the backup is in progress or was interrupted. */
  readonly isWhole: boolean;
}

export async function findUnrecorded(
  place: Objects,
  signal: AbortSignal,
): Promise<readonly UnrecordedBackup[]> {
  const found = new Map<string, UnrecordedBackup & { readonly pieces: string[] }>();
  for (const piece of await place.list("base/", signal)) {
    const [, name, file = ""] = /^base\/(\d{8}T\d{6}Z)\/([\w.]+)\.\d{6}\./.exec(piece.name) ?? [];
    if (name === undefined) continue;
    const { pieces = [], storedAt = 0, isWhole = false } = found.get(name) ?? {};
    pieces.push(piece.name);
    found.set(name, {
      name,
      pieces,
      storedAt: Math.max(storedAt, piece.storedAt),
      isWhole: isWhole || file === manifestFile,
    });
  }
  const records = new Set((await place.list("backups/", signal)).map(({ name }) => name));
  return [...found.values()].filter(({ name }) => !records.has(recordName("backups", name)));
}
