/**
 * Receives and acknowledges WAL like a standby. Commits that wait for this copy return once their WAL is on
 * its disk.
 *
 * - WALCOPY-1. Nothing is acknowledged before it is on disk, or after `stop` has resolved.
 * - WALCOPY-3. While its disk hangs it sends no status updates, like a standby. Otherwise commits would wait
 *   for it indefinitely.
 * - WALCOPY-5. Without a comparison of histories, the stream begins before the copy's end. Nothing is written or
 *   acknowledged until those bytes have matched.
 */
import type { Lsn } from "../../../core/model/database/lsn.ts";
import type { SpanMs } from "../../../core/model/time.ts";
import type { TimelineRange } from "../replication/local-timeline.ts";
import type { ReplicationConnection } from "../replication/replication.ts";
import { standbyStatus } from "../replication/wal-messages.ts";
import type { WalDirectory } from "./wal-directory.ts";

/** The keepalive interval, and the timeout for both the primary and the disk. */
const keepaliveEveryMs: SpanMs = 1000;
const silentMs: SpanMs = 5000;
/** Limits the WAL that is buffered for the disk. */
const bufferMaxBytes = 8 * 1024 * 1024;

/** One page fits into TCP's first round trip, and has commit records that differ by their microsecond timestamps. */
const overlapBytes = 8192;

export class WalReceiver {
  readonly #connection: ReplicationConnection;
  readonly #directory: WalDirectory;
  #buffered: Buffer[] = [];
  #received: Lsn;
  #writing: Promise<void> | null = null;
  #isStopped = false;
  #receivedAt = performance.now();
  hasHeard = false;
  /** The start of the pending disk write, or null if there is none. */
  #writingSince: number | null = null;
  /** Null once the overlap has matched, or if there is none. */
  #onMatch: (() => Promise<void>) | null;

  /** With `onMatch`, the stream overlaps the copy (WALCOPY-5), and continues when that has resolved. */
  constructor(connection: ReplicationConnection, directory: WalDirectory, onMatch?: () => Promise<void>) {
    const { begins, end, segmentBytes } = directory;
    this.#connection = connection;
    this.#directory = directory;
    this.#onMatch = onMatch ?? null;
    this.#received = onMatch
      ? Math.max(begins, end - (end % segmentBytes || segmentBytes), end - overlapBytes)
      : end;
  }

  /** Receives along `history`, whose last timeline is that of the primary. Rejects when the connection ends. */
  async run(history: readonly TimelineRange[]): Promise<never> {
    const keepalive = setInterval(() => {
      const now = performance.now();
      if (silentMs < now - Math.min(this.#receivedAt, this.#writingSince ?? now)) {
        this.#isStopped = true;
        this.#connection.close();
      } else this.#sendStatus(true);
    }, keepaliveEveryMs);
    try {
      const { segmentBytes } = this.#directory;
      // The next timeline has the segment of a fork from its start on, and the primary may have removed that of this one.
      for (const { timeline, end } of history)
        if (Math.floor(this.#received / segmentBytes) < Math.floor(end / segmentBytes)) {
          await this.#connection.stream(timeline, this.#received, (message) => this.#onMessage(message));
          await this.#writing;
        }
      throw new Error("the primary has ended the stream");
    } finally {
      clearInterval(keepalive);
    }
  }

  async #onMessage(message: Buffer): Promise<void> {
    this.#receivedAt = performance.now();
    this.hasHeard = true;
    if (this.#isStopped) return;
    // XLogData: 'w', start, end, time (8 bytes each), then WAL. A keepalive: 'k', end, time, and whether it wants an answer.
    if (message[0] === 0x6b && message[17] === 1) this.#sendStatus();
    if (message[0] !== 0x77) return;
    if (Number(message.readBigUInt64BE(1)) !== this.#received)
      throw new Error("WAL is missing in the stream");
    const wal = this.#onMatch
      ? await this.#afterOverlap(message.subarray(25), this.#onMatch)
      : message.subarray(25);
    if (wal.length === 0 || this.#isStopped) return;
    this.#received += wal.length;
    this.#buffered.push(wal);
    this.#writing ??= this.#write();
    if (bufferMaxBytes < this.#received - this.#directory.end) await this.#writing;
    else this.#writing.catch(() => this.#connection.close());
  }

  /** WALCOPY-5. Compares the part of `wal` that the copy has, and returns the rest. */
  async #afterOverlap(wal: Buffer, onMatch: () => Promise<void>): Promise<Buffer> {
    const known = this.#directory.read(this.#received, wal.length);
    if (!known.equals(wal.subarray(0, known.length)))
      throw new Error("the primary has other WAL than the copy");
    this.#received += known.length;
    if (this.#received === this.#directory.end) {
      await onMatch();
      this.#onMatch = null;
    }
    return wal.subarray(known.length);
  }

  /** Writes everything that arrived during the last sync with a single sync. */
  async #write(): Promise<void> {
    try {
      while (this.#buffered.length > 0) {
        this.#writingSince = performance.now();
        await this.#directory.append(Buffer.concat(this.#buffered.splice(0)));
        this.#writingSince = null;
        this.#sendStatus();
      }
    } finally {
      // Cleared synchronously after the buffer was found empty, so that the next message starts a new write.
      this.#writing = null;
    }
  }

  #sendStatus(requestsReply = false): void {
    if (this.#isStopped || this.#onMatch) return;
    this.#connection.send(standbyStatus(this.#directory.end, requestsReply));
  }

  /** Whether it receives and confirms. */
  get isLive(): boolean {
    return !this.#isStopped && this.hasMatched;
  }

  /** WALCOPY-5 */
  get hasMatched(): boolean {
    return this.#onMatch === null;
  }

  /** WALCOPY-1 */
  async stop(): Promise<void> {
    this.#isStopped = true;
    this.#connection.close();
    this.#buffered = [];
    await this.#writing?.catch(() => undefined);
  }
}
