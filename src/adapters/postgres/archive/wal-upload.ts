/**
 * Stores a range of one timeline's WAL as objects. It never reads, lists or deletes at the destination, so it
 * works alike with write-only credentials and Object Lock.
 *
 * UPLOAD-1. A part repeats enough earlier WAL that a restore reads few parts of a segment (`rangeToStore`).
 * UPLOAD-2. The first part that an agent stores of a segment on each day starts at the segment's beginning. It
 *     replaces any number of parts from an earlier release. And the segment of an idle database, which takes
 *     months to fill, does not lose its beginning to a bucket's expiry rule.
 */
import { rangeToStore, walName } from "../../../core/archive/layout.ts";
import type { ArchivedUpTo, WalShipResult } from "../../../core/model/archive.ts";
import { formatLsn, type Lsn } from "../../../core/model/database/lsn.ts";
import { HoldfastError } from "../../../core/model/error-code.ts";
import type { WallMs } from "../../../core/model/time.ts";
import type { Objects } from "../../../ports/objects.ts";
import type { Server } from "../server/server.ts";
import { concurrentUploads } from "./shipped.ts";
import { readLocalWal, readWal } from "./wal-bytes.ts";

/**
 * For a member that does not respond, and may have WAL that no other has. Meanwhile nothing newer is
 * archived.
 */
const patienceMs = 600_000;
/** Limits each call, so that the position is reported regularly. */
const bytesPerCall = 64 * 2 ** 20;
const dayMs = 24 * 3_600_000;

export class WalUploader {
  readonly #server: Server;
  readonly #wall: () => WallMs;
  /** By destination title, the position at which shipping waits for an unresponsive member. */
  readonly #stuck = new Map<string, { readonly position: Lsn; readonly since: WallMs }>();
  /** By destination title, the day and the segment of the last upload. */
  readonly #current = new Map<string, string>();

  constructor(server: Server, wall: () => WallMs) {
    this.#server = server;
    this.#wall = wall;
  }

  /** Stores the WAL from `upTo` towards `end`. `isLast`: no later timeline follows. */
  async upload(
    place: Objects,
    upTo: ArchivedUpTo,
    end: Lsn,
    { timeline, segmentBytes }: { readonly timeline: number; readonly segmentBytes: number },
    isLast: boolean,
    signal: AbortSignal,
  ): Promise<WalShipResult> {
    const goal = Math.min(end, upTo.position + bytesPerCall);
    const day = Math.floor(this.#wall() / dayMs);
    const segmentKey = (lsn: Lsn) => `${day} ${upTo.timeline} ${Math.floor(lsn / segmentBytes)}`;
    let at = upTo.position;
    while (at < goal) {
      // With parallel uploads, a later segment may arrive first and remain after a gap if the host is lost or
      // the disk is full. Only a backlog justifies that risk.
      const most = bytesPerCall < end - at ? concurrentUploads : 1;
      const pieces: { readonly from: Lsn; readonly to: Lsn }[] = [];
      for (let next = at; next < goal && pieces.length < most; next = pieces.at(-1)?.to as number) {
        const range = rangeToStore(next, end, segmentBytes);
        // UPLOAD-2
        const isKnown = this.#current.get(place.title) === segmentKey(next);
        pieces.push(isKnown ? range : { ...range, from: next - (next % segmentBytes) });
      }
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
          this.#current.set(place.title, segmentKey(from));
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
