/** Reads a member's own timeline history and WAL from its files, and finds where the histories of two members diverge. */
import { existsSync, readdirSync, readFileSync, statSync } from "node:fs";
import { readdir } from "node:fs/promises";
import { join } from "node:path";
import { historyFileName, segmentName } from "../../../core/archive/layout.ts";
import { formatLsn, type Lsn, parseLsn } from "../../../core/model/database/lsn.ts";
import type { TimelineFork } from "../../../core/model/record.ts";
import { textNoFollow } from "../../../host/files/no-follow.ts";
import { type ControlFile, loadControlFile, readControlFile } from "../server/hot-standby-limits.ts";
import { readSegment, segmentSize } from "./wal-files.ts";
import type { WalSource } from "./wal-reader.ts";

/**
 * The history up to the end of the WAL. Like recovery, it uses the newest history file, but only of a timeline that has WAL
 * here: a receiver fetches every history of a primary that it connects to, even if that primary then refuses it.
 */
export function readLocalHistory(dataDir: string, end: Lsn): readonly TimelineRange[] {
  return newestHistoryWithWal(readWalDirectory(dataDir), end);
}

/**
 * History files of timelines that a member knows but has no WAL of; `end`: the end of its WAL. The timeline of its last
 * checkpoint is never among them, because the member needs that file to start.
 */
export function historyFilesWithoutWal(dataDir: string, end: Lsn): readonly string[] {
  const directory = readWalDirectory(dataDir);
  const current = newestHistoryWithWal(directory, end).at(-1)?.timeline ?? 1;
  const newestUsed = Math.max(current, readControlFile(dataDir)?.timeline ?? Number.POSITIVE_INFINITY);
  return directory.histories
    .map(({ timeline }) => timeline)
    .filter((timeline) => newestUsed < timeline)
    .map((timeline) => join(dataDir, "pg_wal", historyFileName(timeline)));
}

interface WalDirectory {
  readonly files: ReadonlySet<string>;
  /** Newest first, as in the history files. The last one is that of the control file's timeline, if it has no file. */
  readonly histories: readonly LazyHistory[];
  readonly segmentBytes: number;
  readonly systemId: string | undefined;
}

/** Every promotion leaves a file with all earlier ones in it, and usually only the newest is needed. */
interface LazyHistory {
  readonly timeline: number;
  read(): readonly TimelineRange[];
}

function lazyHistory(timeline: number, readText: () => string): LazyHistory {
  let ranges: readonly TimelineRange[] | undefined;
  return { timeline, read: () => (ranges ??= parseHistory(timeline, readText())) };
}

function readWalDirectory(dataDir: string): WalDirectory {
  const walDir = join(dataDir, "pg_wal");
  return describeWalDirectory(walDir, readdirSync(walDir), readControlFile(dataDir));
}

function describeWalDirectory(
  walDir: string,
  names: readonly string[],
  control: ControlFile | null,
): WalDirectory {
  const files = new Set(names);
  const fromFiles = names
    .filter((name) => /^[0-9A-F]{8}\.history$/.test(name))
    .map((name) => Number.parseInt(name, 16))
    .toSorted((a, b) => b - a)
    .map((timeline) => lazyHistory(timeline, () => readHistoryFile(walDir, timeline)));
  // Timeline 1 has no file, and a later one may have lost its file.
  const timeline = control?.timeline ?? 1;
  const first = files.has(historyFileName(timeline)) ? [] : [lazyHistory(timeline, () => "")];
  return {
    files,
    histories: [...fromFiles, ...first],
    segmentBytes: segmentSize(walDir, names),
    systemId: control?.systemId,
  };
}

function newestHistoryWithWal(
  { files, histories, segmentBytes }: WalDirectory,
  end: Lsn,
): readonly TimelineRange[] {
  const hasWal = (history: readonly TimelineRange[]) =>
    files.has(segmentName(history.at(-1)?.timeline ?? 1, Math.max(0, end - 1), segmentBytes));
  const newest = histories.find(({ read }) => hasWal(truncateHistory(read(), end))) ?? histories[0];
  return newest ? truncateHistory(newest.read(), end) : [];
}

/**
 * Where `timeline` left its parent, according to its history file, or null if it is the first timeline, or its file is
 * missing.
 */
export function readFork(dataDir: string, timeline: number): TimelineFork | null {
  const text = historyText(join(dataDir, "pg_wal"), timeline);
  const [parent, child] = parseHistory(timeline, text).slice(-2);
  return parent && child ? { timeline, parent: parent.timeline, at: child.begin } : null;
}

/** The content of a history file for the fork's timeline, or null if this member does not know the parent's history. */
export function historyFileForFork(dataDir: string, fork: TimelineFork): string | null {
  return historyWithFork(historyText(join(dataDir, "pg_wal"), fork.parent), fork);
}

/** Like `historyFileForFork`, from the content of the parent's history file. */
export function historyWithFork(before: string, { timeline, parent, at }: TimelineFork): string | null {
  if (before === "" && parent !== 1) return null;
  return `${before}${before === "" || before.endsWith("\n") ? "" : "\n"}${parent}\t${formatLsn(at)}\ttimeline ${timeline}, by the lease\n`;
}

/** Empty if there is no file: the first timeline has none. */
function historyText(walDir: string, timeline: number): string {
  try {
    return readHistoryFile(walDir, timeline);
  } catch (error) {
    if ((error as NodeJS.ErrnoException).code === "ENOENT") return "";
    throw error;
  }
}

function readHistoryFile(walDir: string, timeline: number): string {
  return readFileSync(join(walDir, historyFileName(timeline)), textNoFollow);
}

/**
 * The history of a running member, which is read ten times a second. It lists pg_wal again only after a file was added or removed,
 * and not on the event loop: a listing waits while PostgreSQL renames a segment, which takes seconds on a slow volume.
 */
export class LocalTimeline {
  readonly #dataDir: string;
  #changedAt = -1n;
  #directory: WalDirectory | null = null;

  constructor(dataDir: string) {
    this.#dataDir = dataDir;
  }

  /** `end`: the end of the member's WAL. */
  async at(end: Lsn) {
    const walDir = join(this.#dataDir, "pg_wal");
    // The kernel has this in memory.
    const { mtimeNs } = statSync(walDir, { bigint: true });
    if (this.#directory === null || mtimeNs !== this.#changedAt) {
      const [names, control] = await Promise.all([readdir(walDir), loadControlFile(this.#dataDir)]);
      [this.#directory, this.#changedAt] = [describeWalDirectory(walDir, names, control), mtimeNs];
    }
    const { segmentBytes, systemId } = this.#directory;
    const history = newestHistoryWithWal(this.#directory, end);
    return { timeline: history.at(-1)?.timeline ?? 1, history, segmentBytes, systemId };
  }
}

/** Reads the WAL in `walDir` along `history`, with one segment in memory at a time. */
export function openWalSource(walDir: string, history: readonly TimelineRange[]): WalSource {
  const segmentBytes = segmentSize(walDir);
  let loaded: { readonly timeline: number; readonly begin: Lsn; readonly bytes: Buffer } | null = null;
  const timelineAt = (lsn: Lsn) =>
    history.find((each) => each.begin <= lsn && lsn < each.end)?.timeline ?? history.at(-1)?.timeline ?? 1;
  return {
    segmentBytes,
    read(lsn, length) {
      const begin = lsn - (lsn % segmentBytes);
      const timeline = timelineAt(lsn);
      if (loaded === null || loaded.timeline !== timeline || loaded.begin !== begin) {
        try {
          loaded = {
            timeline,
            begin,
            bytes: readSegment(walDir, timeline, begin, segmentBytes, segmentBytes),
          };
        } catch {
          // The segment is missing, so the WAL ends before it.
          loaded = { timeline, begin, bytes: Buffer.alloc(0) };
        }
      }
      return loaded.bytes.subarray(lsn - begin, lsn - begin + length);
    },
  };
}

/** Whether `pg_wal` has the segment of `position`. */
export function hasWalAt(dataDir: string, history: readonly TimelineRange[], position: Lsn): boolean {
  const walDir = join(dataDir, "pg_wal");
  const { timeline = 1 } = history.findLast(({ begin }) => begin <= position) ?? {};
  return 0 <= position && existsSync(join(walDir, segmentName(timeline, position, segmentSize(walDir))));
}

/**
 * Reads [`from`, `end`) within one segment. It uses the last timeline's file, which also contains its parents' WAL in that
 * segment.
 */
export function readWalRange(walDir: string, history: readonly TimelineRange[], from: Lsn, end: Lsn): Buffer {
  return openWalSource(walDir, truncateHistory(history, end).slice(-1)).read(from, end - from);
}

/** A part of the WAL, from `begin` up to but not including `end`, and the timeline that wrote it. */
export interface TimelineRange {
  readonly timeline: number;
  readonly begin: Lsn;
  readonly end: Lsn;
}

/**
 * `text`: the content of a history file, with a parent timeline, a switch point and a reason on each line; empty for timeline
 * 1. Oldest first.
 */
export function parseHistory(timeline: number, text: string): readonly TimelineRange[] {
  const ranges: TimelineRange[] = [];
  let begin: Lsn = 0;
  for (const line of text.split("\n")) {
    const match = /^\s*(\d+)\s+([0-9A-Fa-f]+\/[0-9A-Fa-f]+)/.exec(line);
    if (!match) continue;
    const end = parseLsn(match[2] as string);
    ranges.push({ timeline: Number(match[1]), begin, end });
    begin = end;
  }
  return [...ranges, { timeline, begin, end: Number.POSITIVE_INFINITY }];
}

/** Derives the history file of `timeline` from `text`, the history file of a later timeline. */
export function historyOf(timeline: number, text: string): string {
  const isLater = (line: string) => timeline <= Number.parseInt(line, 10);
  return text
    .split("\n")
    .filter((line) => !isLater(line))
    .join("\n");
}

/** The history of a member whose WAL ends at `end`, without timelines that it has no WAL of. */
export function truncateHistory(history: readonly TimelineRange[], end: Lsn): readonly TimelineRange[] {
  return history
    .filter((each, index) => index === 0 || each.begin < end)
    .map((each) => ({ ...each, end: Math.min(each.end, end) }));
}

export interface HistoryComparison {
  /** The last timeline that both histories share, or null if they share none. */
  readonly common: TimelineRange | null;
  /** Where the histories diverge, or null if the local history is part of `upstream`'s. */
  readonly forkedAt: Lsn | null;
}

/** Both histories end where the WAL of their member ends. */
export function compareHistories(
  localHistory: readonly TimelineRange[],
  upstream: readonly TimelineRange[],
): HistoryComparison {
  let common: TimelineRange | null = null;
  for (const [index, local] of localHistory.entries()) {
    const remote = upstream[index];
    if (remote === undefined || remote.timeline !== local.timeline || remote.begin !== local.begin)
      return { common, forkedAt: Math.min(local.begin, remote?.begin ?? local.begin) };
    common = { ...local, end: Math.min(local.end, remote.end) };
    if (remote.end < local.end) return { common, forkedAt: remote.end };
    // The member's history switches to another timeline, while the upstream's stays on this one beyond that point.
    if (local.end < remote.end && index + 1 < localHistory.length) return { common, forkedAt: local.end };
  }
  return { common, forkedAt: null };
}
