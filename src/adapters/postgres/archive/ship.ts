/**
 * Ships a data store's WAL to an archive destination, from the member on this host.
 *
 * - `upTo` advances only when all earlier WAL is safely stored. An agent that continues from there leaves no
 *   gap, and two agents that store the same object store the same content.
 * - With a write-only key nothing is read first, so SHIP-2 to SHIP-4 do not hold.
 *
 * SHIP-1. A timeline's record and history are stored before its WAL.
 * SHIP-2. A destination that has lost its contents is an error, and receives nothing: its disk may not be
 *     mounted.
 * SHIP-3. Nothing is written next to the archive of another live cluster: a restore would choose the newer of
 *     the two.
 * SHIP-4. Data that returns to a history that it had left continues from what the destination has of it,
 *     since that WAL may no longer be on any member.
 */

import { readFile } from "node:fs/promises";
import { join } from "node:path";
import {
  historyFileName,
  plainName,
  readWalName,
  recordName,
  segmentName,
  timelineId,
  timelineOf,
  walName,
} from "../../../core/archive/layout.ts";
import type { ArchivedTimeline, ArchivedUpTo, WalShipResult } from "../../../core/model/archive.ts";
import { formatLsn, type Lsn } from "../../../core/model/database/lsn.ts";
import { HoldfastError } from "../../../core/model/error-code.ts";
import { describeSpan } from "../../../core/model/primitives/describe.ts";
import type { WallMs } from "../../../core/model/time.ts";
import { textNoFollow } from "../../../host/files/no-follow.ts";
import type { ShipRequest } from "../../../ports/member-wal.ts";
import type { Objects } from "../../../ports/objects.ts";
import { readLocalHistory, type TimelineRange } from "../replication/local-timeline.ts";
import { segmentSize } from "../replication/wal-files.ts";
import { readControlFile } from "../server/hot-standby-limits.ts";
import type { Server } from "../server/server.ts";
import { readTimelines } from "./catalogue.ts";
import {
  abandonTimeline,
  completeSegmentsEnd,
  concurrentUploads,
  findChild,
  lastIn,
  lossOf,
  originOf,
} from "./shipped.ts";
import { readLocalWal, readWal } from "./wal-bytes.ts";
import { unlessWriteOnly } from "./write-only.ts";

/**
 * For a member that does not respond, and may have WAL that no other has. Meanwhile nothing newer is
 * archived.
 */
const patienceMs = 600_000;
/** Even an idle cluster archives a mark every hour. */
const quietMs = 2 * 3_600_000;
/** Limits each call, so that the position is reported regularly. */
const bytesPerCall = 64 * 2 ** 20;
/** How many parts of a segment are removed at once. One part is stored every five seconds. */
const removedAtATime = 32;
/** Primaries in a row that may turn out to have had no successor. */
const lineageMax = 8;

export class WalShipper {
  readonly #server: Server;
  readonly #wall: () => WallMs;
  /** The timelines that are known to exist, each with the title of its destination. */
  readonly #begun = new Set<string>();
  /** By destination title, the position at which shipping waits for an unresponsive member. */
  readonly #stuck = new Map<string, { readonly position: Lsn; readonly since: WallMs }>();

  constructor(server: Server, wall: () => WallMs) {
    this.#server = server;
    this.#wall = wall;
  }

  async ship(request: ShipRequest, signal: AbortSignal): Promise<WalShipResult> {
    try {
      return await this.#ship(request, signal);
    } catch (error) {
      // Its disk may be another one from now on.
      for (const key of this.#begun) if (key.startsWith(`${request.place.title} `)) this.#begun.delete(key);
      throw error;
    }
  }

  async #ship(request: ShipRequest, signal: AbortSignal): Promise<WalShipResult> {
    const { dataDir } = this.#server;
    const { place, end, timeline, writer } = request;
    const segmentBytes = segmentSize(join(dataDir, "pg_wal"));
    const systemId = readControlFile(dataDir)?.systemId;
    const history = readLocalHistory(dataDir, end);
    const last = history.at(-1);
    if (systemId === undefined || last?.timeline !== timeline)
      throw new Error(`${this.#server.context.conf.member.name} is switching to timeline ${timeline}`);
    const idOf = (stretch: TimelineRange) => timelineId(systemId, stretch.timeline, writer.incarnation);
    const startOf = (lsn: Lsn) => lsn - (lsn % segmentBytes);
    const newest = idOf(last);
    let { upTo } = request;
    // Another cluster has its own directory, and begins anew.
    if (upTo !== null && !upTo.timeline.startsWith(`${systemId}-`)) upTo = null;
    if (upTo === null) {
      const found = await unlessWriteOnly(place, lastIn(place, systemId, segmentBytes, signal), signal);
      if (found !== null) {
        const shipped = await this.#ship({ ...request, upTo: found.upTo }, signal);
        return { ...shipped, begins: shipped.begins ?? found.from };
      }
      if (request.upTo === null) await unlessWriteOnly(place, this.#requireAlone(place, signal), signal);
      upTo = { timeline: newest, position: startOf(end), lineage: [{ id: newest, begin: last.begin }] };
      await this.#begin(request, last, null, segmentBytes, signal);
      const shipped = await this.#copy(request, upTo, end, { timeline, segmentBytes }, true, signal);
      return { ...shipped, begins: shipped.begins ?? upTo.position };
    }
    if (upTo.timeline === newest) {
      await this.#begin(request, last, undefined, segmentBytes, signal);
      return this.#copy(request, upTo, end, { timeline, segmentBytes }, true, signal);
    }
    const number = timelineOf(upTo.timeline);
    const index = history.findIndex((one) => one.timeline === number);
    const [old, next] = [history[index], history[index + 1]];
    const { begin } = await originOf(place, upTo, signal);
    // Two primaries that do not know each other choose the same number.
    if (old === undefined || next === undefined || old.begin !== begin)
      return abandonTimeline(place, upTo, history, segmentBytes, signal);
    // The next timeline has the segment of the fork from its start on.
    const until = startOf(old.end);
    if (upTo.position < until) {
      // SHIP-4
      const had = await unlessWriteOnly(
        place,
        completeSegmentsEnd(place, upTo, segmentBytes, signal),
        signal,
      );
      const from = { ...upTo, position: Math.min(until, Math.max(upTo.position, had ?? 0)) };
      return this.#copy(request, from, until, { timeline: number, segmentBytes }, false, signal);
    }
    const known =
      next === last
        ? null
        : await unlessWriteOnly(place, findChild(place, upTo.timeline, next, signal), signal);
    if (known === null) await this.#begin(request, next, upTo.timeline, segmentBytes, signal);
    const id = known ?? idOf(next);
    return {
      upTo: {
        timeline: id,
        position: startOf(next.begin),
        lineage: [...(upTo.lineage ?? []), { id, begin: next.begin }].slice(-lineageMax),
      },
      isComplete: false,
      gap: null,
      begins: null,
    };
  }

  /** SHIP-3 */
  async #requireAlone(place: Objects, signal: AbortSignal): Promise<void> {
    const timelines = await readTimelines(place, signal);
    const [id, other] = [...timelines].at(-1) ?? [];
    if (id === undefined || other === undefined) return;
    const newest = (await place.list(`wal/${id}/`, signal)).map(({ storedAt }) => storedAt);
    const agoMs = this.#wall() - Math.max(other.startedAt, ...newest);
    if (agoMs < quietMs)
      throw new HoldfastError(
        "HOLDFAST_ARCHIVE_PLACE",
        `${place.title} has the archive of another cluster, which wrote there ${describeSpan(Math.max(0, agoMs))} ago (${other.member} of ${other.store}, system ${other.systemId}): give each installation a directory, a bucket or a prefix of its own. If that cluster no longer exists, empty the archive destination`,
      );
  }

  /** SHIP-1, SHIP-2. `parent`: undefined if the destination should have the timeline already. */
  async #begin(
    { place, writer }: ShipRequest,
    { timeline }: TimelineRange,
    parent: string | null | undefined,
    segmentBytes: number,
    signal: AbortSignal,
  ): Promise<void> {
    const { dataDir, context: own } = this.#server;
    const systemId = readControlFile(dataDir)?.systemId ?? "";
    const id = timelineId(systemId, timeline, writer.incarnation);
    const key = `${place.title} ${id}`;
    if (this.#begun.has(key)) return;
    const name = recordName("timelines", id);
    if (parent === undefined) {
      // Looked for and not written, because some stores overwrite what is there.
      if ((await unlessWriteOnly(place, place.list(name, signal), signal))?.length === 0) throw lossOf(place);
      this.#begun.add(key);
      return;
    }
    const historyFile = historyFileName(timeline);
    const history = await readFile(join(dataDir, "pg_wal", historyFile), textNoFollow).catch(
      (error: NodeJS.ErrnoException) => {
        if (error.code === "ENOENT" && timeline === 1) return "";
        throw error;
      },
    );
    const record: ArchivedTimeline = {
      schema: 1,
      store: own.conf.store.name,
      systemId,
      timeline,
      ...writer,
      parent,
      history,
      segmentBytes,
      major: own.binaries.major,
      startedAt: this.#wall(),
    };
    if (history !== "") await place.put(`wal/${id}/${historyFile}`, Buffer.from(history), signal);
    // `differs`: another agent was first, at another time.
    await place.put(name, Buffer.from(`${JSON.stringify(record, null, 2)}\n`), signal);
    this.#begun.add(key);
  }

  async #copy(
    { place }: ShipRequest,
    upTo: ArchivedUpTo,
    end: Lsn,
    { timeline, segmentBytes }: { readonly timeline: number; readonly segmentBytes: number },
    isLast: boolean,
    signal: AbortSignal,
  ): Promise<WalShipResult> {
    const goal = Math.min(end, upTo.position + bytesPerCall);
    let at = upTo.position;
    while (at < goal) {
      // With parallel uploads, a later segment may arrive first and remain after a gap if the host is lost or
      // the disk is full. Only a backlog justifies that risk.
      const most = bytesPerCall < end - at ? concurrentUploads : 1;
      const pieces: { readonly from: Lsn; readonly to: Lsn }[] = [];
      for (let next = at; next < goal && pieces.length < most; next = pieces.at(-1)?.to as number) {
        const begin = next - (next % segmentBytes);
        // A segment that is complete by now is stored whole, whatever parts of it are there.
        pieces.push(
          begin + segmentBytes <= end ? { from: begin, to: begin + segmentBytes } : { from: next, to: end },
        );
      }
      // What comes before it is there in parts.
      const begun = at;
      const stored = await Promise.all(
        pieces.map(async ({ from, to }) => {
          const read = readWal(this.#server, timeline, from, to - from, segmentBytes, signal);
          const bytes = await read.catch((error: unknown) => {
            signal.throwIfAborted();
            if (to - from === segmentBytes && this.#isGivenUp(place, upTo.position)) return null;
            throw error;
          });
          if (bytes === null) return false;
          await this.#put(place, upTo.timeline, { timeline, from, to, segmentBytes }, bytes, signal);
          const segment = `wal/${upTo.timeline}/${segmentName(timeline, from, segmentBytes)}`;
          // Parts that stay do no harm, and leave with their segment.
          if (from < begun)
            await this.#removeParts(place, segment, segmentBytes, signal).catch(() => undefined);
          return true;
        }),
      );
      const missing = stored.indexOf(false);
      if (missing >= 0) {
        const lacking = pieces[missing] as (typeof pieces)[number];
        // The newest WAL is never removed, but a standby may still be receiving it.
        if (lacking.to - lacking.from < segmentBytes)
          throw new Error(`no member has written its WAL up to ${formatLsn(lacking.to)} yet`);
        const from = Math.max(at, lacking.from);
        const to = await this.#firstKept(timeline, from, end, segmentBytes);
        return {
          upTo: { ...upTo, position: to },
          isComplete: isLast && end <= to,
          gap: { from, to },
          begins: to,
        };
      }
      at = pieces.at(-1)?.to as number;
    }
    return { upTo: { ...upTo, position: at }, isComplete: isLast && end <= at, gap: null, begins: null };
  }

  async #put(
    place: Objects,
    id: string,
    wal: { readonly timeline: number; readonly from: Lsn; readonly to: Lsn; readonly segmentBytes: number },
    bytes: Buffer,
    signal: AbortSignal,
  ): Promise<void> {
    const { timeline, from, to, segmentBytes } = wal;
    const name = `wal/${id}/${walName(timeline, from, to, segmentBytes)}`;
    const outcome = await place.put(name, bytes, signal);
    if (outcome === "differs")
      throw new HoldfastError(
        "HOLDFAST_ARCHIVE_DAMAGED",
        `${name} in ${place.title} differs from the WAL of this data store: another cluster may write there, or the object was altered`,
      );
  }

  /**
   * Removes the parts of a segment that is now complete, whichever agent stored them. If one cannot be
   * removed, neither can the others.
   */
  async #removeParts(
    place: Objects,
    segment: string,
    segmentBytes: number,
    signal: AbortSignal,
  ): Promise<void> {
    const folder = segment.slice(0, segment.lastIndexOf("/") + 1);
    const parts = (await place.list(`${segment}.`, signal)).filter(({ name }) => {
      const wal = readWalName(plainName(name.slice(folder.length)), segmentBytes);
      return wal !== null && wal.to - wal.from < segmentBytes;
    });
    for (let next = 0; next < parts.length; next += removedAtATime) {
      const some = parts.slice(next, next + removedAtATime);
      const removed = await Promise.all(some.map(({ name }) => place.remove(name, signal)));
      if (removed.includes(false)) return;
    }
  }

  /**
   * Whether members that do not respond were waited for long enough: they may be lost, and with them WAL that
   * only they had.
   */
  #isGivenUp({ title }: Objects, position: Lsn): boolean {
    const now = this.#wall();
    const before = this.#stuck.get(title);
    if (before?.position === position) return patienceMs <= now - before.since;
    this.#stuck.set(title, { position, since: now });
    return false;
  }

  /** The start of the first segment after `from` that the member on this host has. */
  async #firstKept(timeline: number, from: Lsn, end: Lsn, segmentBytes: number): Promise<Lsn> {
    const { dataDir } = this.#server;
    for (let at = from - (from % segmentBytes) + segmentBytes; at < end; at += segmentBytes)
      if ((await readLocalWal(dataDir, timeline, at, Math.min(8192, end - at), segmentBytes)) !== null)
        return at;
    return end - (end % segmentBytes);
  }
}
