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
 * SHIP-5. WAL is added to a branch only if that branch starts as the member's own timeline does (HISTORY-1).
 */

import { quietMs } from "../../../core/archive/history.ts";
import { historyFileName, recordName, timelineId, timelineOf } from "../../../core/archive/layout.ts";
import type {
  ArchivedTimeline,
  ArchivedUpTo,
  BranchStart,
  WalShipResult,
} from "../../../core/model/archive.ts";
import { HoldfastError } from "../../../core/model/error-code.ts";
import { describeSpan } from "../../../core/model/primitives/describe.ts";
import type { WallMs } from "../../../core/model/time.ts";
import type { ShipRequest } from "../../../ports/member-wal.ts";
import type { Objects } from "../../../ports/objects.ts";
import { readOrDeriveHistory } from "../changes/history-files.ts";
import { LocalTimeline, type TimelineRange } from "../replication/local-timeline.ts";
import type { Server } from "../server/server.ts";
import { isSameStart, readBranchStart } from "./branch-start.ts";
import { readRecord, readTimelines } from "./catalogue.ts";
import { encodeRecord } from "./integrity/record-text.ts";
import {
  abandonTimeline,
  completeSegmentsEnd,
  findChild,
  lastIn,
  lossOf,
  originOf,
  startOfBranch,
} from "./shipped.ts";
import { readLocalWal, readWal } from "./wal-bytes.ts";
import { WalUploader } from "./wal-upload.ts";
import { unlessWriteOnly } from "./write-only.ts";

/** Primaries in a row that may turn out to have had no successor. */
const lineageMax = 8;

export class WalShipper {
  readonly #server: Server;
  readonly #wall: () => WallMs;
  readonly #uploader: WalUploader;
  /** The branches that are known to exist and to be the primary's, each after the title of its destination. */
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
    const { place, end, timeline } = request;
    const { segmentBytes, systemId, history } = await new LocalTimeline(this.#server.dataDir).at(end);
    const last = history.at(-1);
    if (systemId === undefined || last?.timeline !== timeline)
      throw new Error(`${this.#server.context.conf.member.name} is switching to timeline ${timeline}`);
    const job = { ...request, systemId, segmentBytes, history, last, signal };
    const { upTo } = request;
    // Another cluster has its own directory, and begins anew.
    if (upTo?.timeline.startsWith(`${systemId}-`)) return this.#continue(job, upTo);
    const found = await unlessWriteOnly(
      place,
      lastIn(place, systemId, idsOf(job, last), segmentBytes, signal),
      signal,
    );
    if (found !== null) {
      const shipped = await this.#continue(job, found.upTo);
      return { ...shipped, begins: shipped.begins ?? found.from };
    }
    if (upTo === null) await unlessWriteOnly(place, this.#requireAlone(place, signal), signal);
    return this.#beginAnew(job);
  }

  async #continue(job: Job, upTo: ArchivedUpTo): Promise<WalShipResult> {
    const { place, end, timeline, history, last, segmentBytes, signal } = job;
    if (await this.#isCurrent(job, upTo))
      return this.#uploader.upload(place, upTo, end, { timeline, segmentBytes }, true, signal);
    const index = history.findIndex((one) => one.timeline === timelineOf(upTo.timeline));
    const [old, next] = [history[index], history[index + 1]];
    const origin = await originOf(place, upTo, signal);
    // SHIP-5. A member keeps all WAL while the destination follows another branch, so its own files suffice.
    if (
      old === undefined ||
      next === undefined ||
      !isSameStart(origin, await this.#startOf(job, old, "local"))
    )
      return (
        (await abandonTimeline(place, upTo, history, segmentBytes, signal)) ?? {
          ...(await this.#beginAnew(job)),
          forkedAt: 0,
        }
      );
    // The next timeline has the segment of the fork from its start on.
    const until = old.end - (old.end % segmentBytes);
    if (upTo.position < until) {
      // SHIP-4
      const had = await unlessWriteOnly(
        place,
        completeSegmentsEnd(place, upTo, segmentBytes, signal),
        signal,
      );
      const from = { ...upTo, position: Math.min(until, Math.max(upTo.position, had ?? 0)) };
      return this.#uploader.upload(
        place,
        from,
        until,
        { timeline: old.timeline, segmentBytes },
        false,
        signal,
      );
    }
    const start = await this.#startOf(job, next, "any");
    const known =
      next === last
        ? null
        : await unlessWriteOnly(place, findChild(place, upTo.timeline, next.timeline, start, signal), signal);
    const id = known ?? (await this.#begin(job, next, start, upTo.timeline));
    const lineage = [...(upTo.lineage ?? []), { id, ...start }].slice(-lineageMax);
    return {
      upTo: { timeline: id, position: until, lineage },
      isComplete: false,
      gap: null,
      begins: null,
      forkedAt: old.end,
    };
  }

  /** Begins a branch without a parent, at the member's last segment. */
  async #beginAnew(job: Job): Promise<WalShipResult> {
    const { place, end, timeline, last, segmentBytes, signal } = job;
    const start = await this.#startOf(job, last, "local");
    const id = await this.#begin(job, last, start, null);
    const upTo = { timeline: id, position: end - (end % segmentBytes), lineage: [{ id, ...start }] };
    const shipped = await this.#uploader.upload(place, upTo, end, { timeline, segmentBytes }, true, signal);
    return { ...shipped, begins: shipped.begins ?? upTo.position };
  }

  /** SHIP-2, SHIP-5. Whether `upTo` is on the primary's own branch. */
  async #isCurrent(job: Job, upTo: ArchivedUpTo): Promise<boolean> {
    const { place, last, signal } = job;
    if (!idsOf(job, last).includes(upTo.timeline)) return false;
    if (this.#begun.has(keyOf(job, upTo.timeline))) return true;
    // Looked for and not written, because some stores overwrite what is there.
    const listed = await unlessWriteOnly(
      place,
      place.list(recordName("timelines", upTo.timeline), signal),
      signal,
    );
    if (listed?.length === 0) throw lossOf(place);
    // A member that has lost its history file does not know where its timeline begins.
    const origin =
      last.begin === 0 ? null : await unlessWriteOnly(place, originOf(place, upTo, signal), signal);
    if (origin !== null && !isSameStart(origin, await this.#startOf(job, last, "local"))) return false;
    this.#begun.add(keyOf(job, upTo.timeline));
    return true;
  }

  /** `where`: whether other members are asked for WAL that this one lacks. */
  #startOf(
    { history, segmentBytes, signal }: Job,
    range: TimelineRange,
    where: "local" | "any",
  ): Promise<BranchStart> {
    return readBranchStart(history, range, segmentBytes, (timeline, lsn, length) =>
      where === "local"
        ? readLocalWal(this.#server.dataDir, timeline, lsn, length, segmentBytes)
        : readWal(this.#server, timeline, lsn, length, segmentBytes, signal).catch(() => null),
    );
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

  /** SHIP-1. Resolves with the ID of the branch. */
  async #begin(job: Job, range: TimelineRange, start: BranchStart, parent: string | null): Promise<string> {
    const { place, writer, systemId, segmentBytes, signal } = job;
    const { timeline } = range;
    const { dataDir, context: own } = this.#server;
    const historyFile = historyFileName(timeline);
    const history = await readOrDeriveHistory(dataDir, timeline, job.timeline);
    const record: ArchivedTimeline = {
      schema: 1,
      store: own.conf.store.name,
      systemId,
      timeline,
      ...writer,
      parent,
      history,
      firstRecordCrc: start.firstRecordCrc,
      segmentBytes,
      major: own.binaries.major,
      startedAt: this.#wall(),
    };
    const store = async (id: string) => {
      if (history !== "") await place.put(`wal/${id}/${historyFile}`, Buffer.from(history), signal);
      return place.put(recordName("timelines", id), encodeRecord(record, 2), signal);
    };
    const [plain, withEpoch] = idsOf(job, range);
    if ((await store(plain)) === "stored") return plain;
    // Either another agent was first, or this data directory has had the same timeline number before.
    const other = await unlessWriteOnly(
      place,
      readRecord<ArchivedTimeline>(place, recordName("timelines", plain), signal),
      signal,
    );
    if (other ? isSameStart(startOfBranch(other), start) : parent === null) return plain;
    await store(withEpoch);
    return withEpoch;
  }
}

/** A request, and what the member's files say. */
interface Job extends ShipRequest {
  readonly systemId: string;
  readonly segmentBytes: number;
  readonly history: readonly TimelineRange[];
  /** The primary's timeline. */
  readonly last: TimelineRange;
  readonly signal: AbortSignal;
}

/** The second is used only if the first is taken. */
function idsOf({ systemId, writer }: Job, { timeline }: TimelineRange): readonly [string, string] {
  const id = timelineId(systemId, timeline, writer.incarnation);
  return [id, `${id}-${writer.epoch}`];
}

const keyOf = ({ place, writer }: Job, id: string) => `${place.title} ${id} ${writer.epoch}`;
