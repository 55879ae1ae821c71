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
import { historyFileName, recordName, timelineId, timelineOf } from "../../../core/archive/layout.ts";
import type { ArchivedTimeline, WalShipResult } from "../../../core/model/archive.ts";
import type { Lsn } from "../../../core/model/database/lsn.ts";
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
import { abandonTimeline, completeSegmentsEnd, findChild, lastIn, lossOf, originOf } from "./shipped.ts";
import { WalUploader } from "./wal-upload.ts";
import { unlessWriteOnly } from "./write-only.ts";

/** Even an idle cluster archives a mark every hour. */
const quietMs = 2 * 3_600_000;
/** Primaries in a row that may turn out to have had no successor. */
const lineageMax = 8;

export class WalShipper {
  readonly #server: Server;
  readonly #wall: () => WallMs;
  readonly #uploader: WalUploader;
  /** The timelines that are known to exist, each with the title of its destination. */
  readonly #begun = new Set<string>();

  constructor(server: Server, wall: () => WallMs) {
    this.#server = server;
    this.#wall = wall;
    this.#uploader = new WalUploader(server, wall);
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
      const shipped = await this.#uploader.upload(place, upTo, end, { timeline, segmentBytes }, true, signal);
      return { ...shipped, begins: shipped.begins ?? upTo.position };
    }
    if (upTo.timeline === newest) {
      await this.#begin(request, last, undefined, segmentBytes, signal);
      return this.#uploader.upload(place, upTo, end, { timeline, segmentBytes }, true, signal);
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
      return this.#uploader.upload(place, from, until, { timeline: number, segmentBytes }, false, signal);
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
    const listed = await place.list(`wal/${id}/`, signal);
    const agoMs = this.#wall() - listed.reduce((at, { storedAt }) => Math.max(at, storedAt), other.startedAt);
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
}
