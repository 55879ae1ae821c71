/**
 * Stores a range of one timeline's WAL as objects. It never reads, lists or deletes at the destination, so it
 * works alike with write-only credentials and Object Lock.
 *
 * UPLOAD-1. A part repeats enough earlier WAL that a restore reads few parts of a segment (`rangeToStore`).
 * UPLOAD-2. The first part that an agent stores of a segment on each day starts at the segment's beginning. It
 *     replaces any number of parts from an earlier release. And the segment of an idle database, which takes
 *     months to fill, does not lose its beginning to a bucket's expiry rule.
 * UPLOAD-3. With a backlog, segments are uploaded in parallel, within a window that begins at the oldest one that is not
 *     stored yet. A later segment may then remain after a gap if the host is lost, so without a backlog they go one by one.
 */
import { rangeToStore, walName } from "../../../core/archive/layout.ts";
import type { ArchivedUpTo, WalShipResult } from "../../../core/model/archive.ts";
import { formatLsn, type Lsn } from "../../../core/model/database/lsn.ts";
import { HoldfastError } from "../../../core/model/error-code.ts";
import type { WallMs } from "../../../core/model/time.ts";
import type { Objects } from "../../../ports/objects.ts";
import type { Server } from "../server/server.ts";
import { uploadWindow } from "./segments.ts";
import { readLocalWal, readWal } from "./wal-bytes.ts";

/**
 * For a member that does not respond, and may have WAL that no other has. Meanwhile nothing newer is
 * archived.
 */
const patienceMs = 600_000;
/** A call starts no upload after this time, so that the position is reported regularly. */
const callMs = 10_000;
const backlogBytes = 64 * 2 ** 20;
/** The window grows while uploads are quicker than this. On a slow link, more uploads would only make each of them time out. */
const quickUploadMs = 3000;
const dayMs = 24 * 3_600_000;

export class WalUploader {
  readonly #server: Server;
  readonly #wall: () => WallMs;
  /** By destination title, the position at which shipping waits for an unresponsive member. */
  readonly #stuck = new Map<string, { readonly position: Lsn; readonly since: WallMs }>();
  /** By destination title, the day and the segment of the last upload. */
  readonly #current = new Map<string, string>();
  /** By destination title, the number of parallel uploads that its link has carried. */
  readonly #windows = new Map<string, number>();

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
    const day = Math.floor(this.#wall() / dayMs);
    const segmentKey = (lsn: Lsn) => `${day} ${upTo.timeline} ${Math.floor(lsn / segmentBytes)}`;
    const windowMax = Math.min(place.uploadsMax ?? 2, uploadWindow(segmentBytes));
    const window = () => (backlogBytes < end - upTo.position ? (this.#windows.get(place.title) ?? 2) : 1);
    const store = async (from: Lsn, to: Lsn, bytes: Buffer) => {
      const startedAt = performance.now();
      await this.#put(place, upTo.timeline, { timeline, from, to, segmentBytes }, bytes, signal);
      const step = performance.now() - startedAt < quickUploadMs ? 1 : -1;
      if (1 < window()) this.#windows.set(place.title, Math.max(2, Math.min(windowMax, window() + step)));
    };
    const pending: Promise<void>[] = [];
    const stopAt = performance.now() + callMs;
    let at = upTo.position;
    let isMissing = false;
    try {
      while (at < end && performance.now() < stopAt) {
        const { to, ...range } = rangeToStore(at, end, segmentBytes);
        // UPLOAD-2
        const from =
          this.#current.get(place.title) === segmentKey(at) ? range.from : at - (at % segmentBytes);
        const isWhole = to - from === segmentBytes;
        const bytes = await readWal(this.#server, timeline, from, to - from, segmentBytes, signal).catch(
          (error: unknown) => {
            signal.throwIfAborted();
            if (isWhole && this.#isGivenUp(place, upTo.position)) return null;
            throw error;
          },
        );
        if (bytes === null) {
          // The newest WAL is never removed, but a standby may still be receiving it.
          if (!isWhole) throw new Error(`no member has written its WAL up to ${formatLsn(to)} yet`);
          isMissing = true;
          break;
        }
        const stored = store(from, to, bytes);
        // Its error is thrown when it is the oldest.
        stored.catch(() => undefined);
        pending.push(stored);
        while (window() <= pending.length) await pending.shift();
        at = to;
      }
      await Promise.all(pending);
    } catch (error) {
      await Promise.allSettled(pending);
      this.#windows.delete(place.title);
      throw error;
    }
    if (upTo.position < at) this.#current.set(place.title, segmentKey(at - 1));
    const position = isMissing ? await this.#firstKept(timeline, at, end, segmentBytes) : at;
    return {
      upTo: { ...upTo, position },
      isComplete: isLast && end <= position,
      gap: isMissing ? { from: at, to: position } : null,
      begins: isMissing ? position : null,
    };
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
