/** Reads what an archive has: its timelines, how they follow from one another, and its base backups. */
import { historyFileName, recordName, timelineOf } from "../../../core/archive/layout.ts";
import type { ArchivedBackup, ArchivedTimeline } from "../../../core/model/archive.ts";
import { HoldfastError } from "../../../core/model/error-code.ts";
import type { WallMs } from "../../../core/model/time.ts";
import type { Objects } from "../../../ports/objects.ts";
import { manifestFile } from "../replication/base-backup.ts";
import { parseHistory, type TimelineRange } from "../replication/local-timeline.ts";

export interface Catalogue {
  /** Id -> record; the one that was begun last comes last. */
  readonly timelines: ReadonlyMap<string, ArchivedTimeline>;
  /** From oldest to newest. */
  readonly backups: readonly ArchivedBackup[];
}

/** A part of the WAL, and the id of the timeline that has it. */
export interface ArchivedRange extends TimelineRange {
  readonly id: string;
}

export async function readCatalogue(place: Objects, signal: AbortSignal): Promise<Catalogue> {
  const timelines = await readTimelines(place, signal);
  const backups = await readRecords<ArchivedBackup>(place, "backups", signal);
  return { timelines, backups: [...backups.values()].sort((a, b) => a.takenAt - b.takenAt) };
}

/** Leaves out the records of backups, which have 4 MB for each terabyte. */
export async function readTimelines(place: Objects, signal: AbortSignal): Promise<Catalogue["timelines"]> {
  const timelines = await readRecords<ArchivedTimeline>(place, "timelines", signal);
  const parents = new Set([...timelines.values()].map(({ parent }) => parent));
  // Hosts with different clocks have written them: one that another has followed is never the last.
  const isOver = (id: string) => (parents.has(id) ? 0 : 1);
  return new Map([...timelines].sort(([x, a], [y, b]) => isOver(x) - isOver(y) || a.startedAt - b.startedAt));
}

async function readRecords<T extends { readonly schema: 1 }>(
  place: Objects,
  folder: "timelines" | "backups",
  signal: AbortSignal,
): Promise<ReadonlyMap<string, T>> {
  const found = new Map<string, T>();
  for (const { name } of await place.list(`${folder}/`, signal)) {
    const id = name.slice(folder.length + 1, -".json".length);
    if (name !== recordName(folder, id)) continue;
    const record = await readRecord<T>(place, name, signal);
    if (record !== null) found.set(id, record);
  }
  return found;
}

/** Returns null if the record is missing, or has an unknown schema. */
export async function readRecord<T extends { readonly schema: 1 }>(
  place: Objects,
  name: string,
  signal: AbortSignal,
): Promise<T | null> {
  const text = await place.get(name, signal);
  if (text === null) return null;
  try {
    const record = JSON.parse(text.toString("utf8")) as T;
    return record.schema === 1 ? record : null;
  } catch (cause) {
    throw new HoldfastError("HOLDFAST_ARCHIVE_DAMAGED", `${name} in ${place.title} is damaged`, cause);
  }
}

/** The WAL that leads to the timeline `id`, oldest first. Timelines from before the archive are missing. */
export function lineageOf({ timelines }: Pick<Catalogue, "timelines">, id: string): readonly ArchivedRange[] {
  const last = timelines.get(id);
  if (last === undefined) return [];
  const stretches = parseHistory(last.timeline, last.history);
  const found: ArchivedRange[] = [];
  let at: string | null = id;
  for (const stretch of stretches.toReversed()) {
    if (at === null || timelineOf(at) !== stretch.timeline) break;
    found.unshift({ ...stretch, id: at });
    at = timelines.get(at)?.parent ?? null;
  }
  return found;
}

/** The backups that lead to a timeline, else to the newest: none of another cluster, and none of a primary that had no successor. */
export function backupsInLineage(
  catalogue: Catalogue,
  id = [...catalogue.timelines.keys()].at(-1) ?? "",
): readonly ArchivedBackup[] {
  const newest = catalogue.timelines.get(id);
  const lineage = lineageOf(catalogue, id);
  return catalogue.backups.filter(
    ({ systemId, timeline, end }) =>
      systemId === newest?.systemId && lineage.some((one) => one.timeline === timeline && end <= one.end),
  );
}

/**
 * Returns the IDs of the timelines that may have been active at `moment`, and whose end the current data
 * lacks, because a restore went back in time or no timeline followed.
 */
export function abandonedTimelines({ timelines }: Catalogue, moment: WallMs): readonly string[] {
  const all = [...timelines];
  const { systemId, major } = all.at(-1)?.[1] ?? {};
  return all.slice(0, -1).flatMap(([id, one]) => {
    const children = all.filter(([, { parent }]) => parent === id).map(([, child]) => child);
    // PostgreSQL writes the target of a recovery into the last line of the history.
    const isLeft = children.length === 0 || children.some(({ history }) => /LSN \S+\s*$/.test(history));
    const next = all.flatMap(([, { startedAt }]) => (one.startedAt < startedAt ? [startedAt] : []));
    // A major upgrade gives the data store a new system identifier.
    const isOurs = one.systemId === systemId || one.major !== major;
    return isOurs && isLeft && moment <= Math.min(...next) ? [id] : [];
  });
}

/**
 * Name of a history file -> its content: of the timelines of `lineage` up to `last`, and of those with the next numbers. A recovery takes the
 * first number that has no file, which must not be one that members and archive know already.
 */
export function historiesOf(
  { timelines }: Catalogue,
  lineage: readonly ArchivedRange[],
  last: number,
): ReadonlyMap<string, string> {
  const own = lineage.flatMap(({ id }) => timelines.get(id) ?? []);
  const known = [...timelines.values(), ...own].filter(({ systemId }) => systemId === own[0]?.systemId);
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
  { timelines }: Catalogue,
  signal: AbortSignal,
): Promise<void> {
  const [id, newest] = [...timelines].at(-1) ?? [];
  if (newest === undefined) return;
  for (const { name } of await place.list(`wal/${newest.systemId}-`, signal, `wal/${id}/~`)) {
    const [, later = ""] = name.split("/");
    // A history is stored before its record, and WAL after it.
    if (timelines.has(later) || name.endsWith(".history")) continue;
    const record = recordName("timelines", later);
    if ((await place.get(record, signal)) !== null) return;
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
