/**
 * Gives a sealed standby the archived WAL that continues its own, before a forced failover promotes it.
 *
 * REPLAY-1. Only WAL that continues the member's is replayed (TAKEWAL-1), the latest epoch first. WAL of an epoch before the
 *   member's, or beyond the point where a later timeline left it, was given up before and does not come back.
 * REPLAY-2. The destinations are listed once per seal, so the replay finishes even if a cut-off primary still archives.
 */
import type { ArchivedTimeline } from "../../../core/model/archive.ts";
import { formatLsn, type Lsn } from "../../../core/model/database/lsn.ts";
import { messageOf } from "../../../core/model/error-code.ts";
import type { Objects } from "../../../ports/objects.ts";
import type { ReadWalTail } from "../../../ports/wal-tail.ts";
import { fetchMissingWal } from "../changes/fetch-wal.ts";
import { endOfRecords } from "../replication/complete-records.ts";
import {
  compareHistories,
  parseHistory,
  readLocalHistory,
  truncateHistory,
} from "../replication/local-timeline.ts";
import { requireStandbyStatus } from "../server/checks/standby-status.ts";
import { readControlFile } from "../server/hot-standby-limits.ts";
import type { Server } from "../server/server.ts";
import type { MemberFile } from "../server/storage/member-file.ts";
import { type Catalogue, lineageOf } from "./catalogue.ts";
import { bounded, segmentsTo, timelinesByEpoch } from "./newest-wal.ts";
import { readArchived, type Segment } from "./segments.ts";

interface Source {
  readonly place: Objects;
  readonly epoch: number;
  readonly end: Lsn;
  readonly read: ReadWalTail;
}

interface Replay {
  readonly basis: number;
  /** Those not used up yet, the best first. */
  readonly sources: Source[];
  /** The outcome for each destination. */
  readonly results: Map<Objects, string>;
  position: Lsn;
}

export class ArchiveReplay {
  readonly #server: Server;
  readonly #file: MemberFile;
  readonly #places: readonly Objects[];
  #replay: Replay | null = null;

  constructor(server: Server, file: MemberFile, places: readonly Objects[]) {
    this.#server = server;
    this.#file = file;
    this.#places = places;
  }

  /** Replays for a few seconds. `summary` is null while there is more to replay. */
  async advance(basis: number, signal: AbortSignal): Promise<{ position: Lsn; summary: string | null }> {
    if (this.#replay?.basis !== basis) this.#replay = await this.#plan(basis, signal);
    const replay = this.#replay;
    const { member } = this.#file.state;
    for (let source = replay.sources[0]; source; replay.sources.shift(), source = replay.sources[0]) {
      const { place, end, read } = source;
      if (end <= replay.position) continue;
      try {
        const request = { basis, position: end, read };
        const { position, isComplete } = await fetchMissingWal(this.#server, this.#file, request, signal);
        replay.position = position;
        if (isComplete) replay.sources.shift();
        replay.results.set(
          place,
          `${member} replayed WAL up to ${formatLsn(replay.position)} from ${place.title}`,
        );
        return { position: replay.position, summary: null };
      } catch (error) {
        signal.throwIfAborted();
        const reach = `${place.title} has WAL up to ${formatLsn(end)}, and ${member} only up to ${formatLsn(replay.position)}`;
        replay.results.set(place, `${reach}: ${messageOf(error)}`);
      }
    }
    this.#replay = null;
    return {
      position: replay.position,
      summary: [...replay.results.values()].join("; ") || "there is no archive destination",
    };
  }

  async #plan(basis: number, signal: AbortSignal): Promise<Replay> {
    const row = await requireStandbyStatus(this.#server, "complete the WAL of");
    const position = endOfRecords(this.#server.dataDir, row);
    const results = new Map(this.#places.map((place) => [place, `${place.title} has no newer WAL`]));
    const unreadable = (place: Objects) => (error: unknown) => {
      signal.throwIfAborted();
      results.set(place, `${place.title} was skipped, and may have newer WAL: ${messageOf(error)}`);
      return [];
    };
    const list = async (place: Objects) => [{ place, timelines: await timelinesByEpoch(place, signal) }];
    const listed = (
      await Promise.all(this.#places.map((place) => list(place).catch(unreadable(place))))
    ).flat();
    const { ends, foreign } = this.#usableEnds(
      new Map(listed.flatMap(({ timelines }) => [...timelines])),
      position,
    );
    const open = async ({ place, timelines }: (typeof listed)[number]) => {
      const sources: Source[] = [];
      if (foreign.some((id) => timelines.has(id)))
        results.set(
          place,
          `${place.title} has a later history, which does not continue the data of ${this.#file.state.member}`,
        );
      for (const [id, timeline] of timelines) {
        const limit = ends.get(id) ?? 0;
        if (limit <= position) continue;
        const segments = await segmentsTo(place, timelines, id, position - 1, signal);
        const end = Math.min(limit, segments.at(-1)?.end ?? 0);
        sources.push({ place, epoch: timeline.epoch, end, read: readerOf(place, timeline, segments, end) });
      }
      return sources;
    };
    const found = await Promise.all(listed.map((one) => open(one).catch(unreadable(one.place))));
    const sources = found.flat().sort((a, b) => b.epoch - a.epoch || b.end - a.end);
    return { basis, sources, results, position };
  }

  /** REPLAY-1. `ends`: timeline -> up to where it may be replayed. `foreign`: later timelines that the member's WAL does not lead to. */
  #usableEnds(timelines: Catalogue["timelines"], position: Lsn) {
    const { dataDir } = this.#server;
    const systemId = readControlFile(dataDir)?.systemId;
    const own = readLocalHistory(dataDir, position);
    const { floor } = this.#file.state;
    const recent = [...timelines].filter(([, one]) => one.systemId === systemId && floor <= one.epoch);
    const continues = ({ timeline, history }: ArchivedTimeline) =>
      compareHistories(own, truncateHistory(parseHistory(timeline, history), position)).forkedAt === null;
    const ends = new Map(
      recent.flatMap(([id, one]) => (continues(one) ? [[id, Number.POSITIVE_INFINITY]] : [])),
    );
    for (const id of ends.keys())
      for (const { id: ancestor, end } of lineageOf({ timelines }, id))
        if (end < (ends.get(ancestor) ?? 0)) ends.set(ancestor, end);
    return { ends, foreign: recent.flatMap(([id]) => (ends.has(id) ? [] : id)) };
  }
}

/** Keeps one segment in memory. */
function readerOf(
  place: Objects,
  { timeline, history, segmentBytes }: ArchivedTimeline,
  segments: readonly Segment[],
  end: Lsn,
): ReadWalTail {
  const begins = segments[0]?.begin ?? end;
  let loaded: { readonly segment: Segment; readonly bytes: Buffer } | null = null;
  return async (from, length, signal) => {
    const segment = segments[Math.floor((from - begins) / segmentBytes)];
    if (!segment) return { timeline, history, begins, end, bytes: Buffer.alloc(0) };
    if (loaded?.segment !== segment)
      loaded = {
        segment,
        bytes: await bounded((step) => readArchived(place, segment, segmentBytes, step), signal),
      };
    const bytes = loaded.bytes.subarray(from - segment.begin, Math.min(end, from + length) - segment.begin);
    return { timeline, history, begins, end, bytes };
  };
}
