/**
 * Gives a sealed standby the WAL tail that it lacks, from the WAL copy (a WAL receiver without a database), another sealed
 * standby, or the archive. A running standby replays the files that it finds in pg_wal (PostgreSQL documentation, "Standby Server Operation").
 *
 * TAKEWAL-1. WAL is transferred only if one side's WAL is a prefix of the other's. The timeline histories and the last common bytes are
 *   compared.
 * TAKEWAL-2. The member records where its own WAL ended, so that later seals still reveal that its data was reverted to an older state
 *   (PROOF-8).
 */

import { type FileHandle, open, readFile } from "node:fs/promises";
import { join } from "node:path";
import { historyFileName, segmentName } from "../../../core/archive/layout.ts";
import { formatLsn, type Lsn, parseLsn } from "../../../core/model/database/lsn.ts";
import type { SpanMs } from "../../../core/model/time.ts";
import { move } from "../../../host/files/durable.ts";
import { noFollow, textNoFollow } from "../../../host/files/no-follow.ts";
import { StallDetector } from "../../../host/stall.ts";
import type { ReadWalTail, WalChunk } from "../../../ports/wal-tail.ts";
import { DatabaseError } from "../database-error.ts";
import { endOfRecords, isPartialRecord } from "../replication/complete-records.ts";
import {
  compareHistories,
  historyOf,
  parseHistory,
  readLocalHistory,
  readWalRange,
  truncateHistory,
} from "../replication/local-timeline.ts";
import { terminateReplayBlockers } from "../replication/replay.ts";
import { segmentSize } from "../replication/wal-files.ts";
import { positionOf, requireStandbyStatus } from "../server/checks/standby-status.ts";
import { signalReload } from "../server/process/postmaster.ts";
import type { Server } from "../server/server.ts";
import { writeDurable } from "../server/storage/durable-file.ts";
import type { MemberFile } from "../server/storage/member-file.ts";
import { until } from "../until.ts";

/** How many bytes at the end of the common WAL are compared. Commit records differ by their time in microseconds. */
const comparedBytes = 16 * 1024;
const chunkBytes = 4 * 1024 * 1024;
/** Limits for one call, which blocks the member's other operations. The next call continues the transfer. */
const transferMaxBytes = 64 * 1024 * 1024;
const transferMaxMs: SpanMs = 5000;
const replayStallMs: SpanMs = 3000;
const wakeEveryMs = 50;

/** Resolves with the replayed position, which may be before `position`. See `Database.takeWal`. */
export async function fetchMissingWal(
  server: Server,
  file: MemberFile,
  request: { readonly basis: number; readonly position: Lsn; readonly read: ReadWalTail },
  signal: AbortSignal,
): Promise<{ readonly position: Lsn; readonly isComplete?: true }> {
  const { member } = server.context.conf;
  const refuse = (because: string) =>
    new DatabaseError("HOLDFAST_PG_DIVERGED", `${member.name} cannot fetch the remaining WAL: ${because}`);
  const row = await requireStandbyStatus(server, "complete the WAL of");
  const { sealedBasis, ownEnd: endBeforeFetch, sealedPosition } = file.state;
  if (sealedBasis !== request.basis || row.receiver !== null) throw refuse("it is not sealed");
  const received = positionOf(row);
  const localEnd = endOfRecords(server.dataDir, row);
  const history = readLocalHistory(server.dataDir, localEnd);
  const walDir = join(server.dataDir, "pg_wal");
  const segmentBytes = segmentSize(walDir);

  // TAKEWAL-1
  const commonEnd = Math.min(localEnd, request.position);
  const from = Math.max(commonEnd - (commonEnd % segmentBytes || segmentBytes), commonEnd - comparedBytes);
  const firstChunk = await request.read(from, chunkBytes, signal);
  if (firstChunk.bytes.length < commonEnd - from)
    throw refuse(
      `its WAL ends at ${formatLsn(localEnd)}, but the source begins at ${formatLsn(firstChunk.begins)}`,
    );
  const sourceHistory = parseHistory(firstChunk.timeline, firstChunk.history);
  const { forkedAt } = compareHistories(
    truncateHistory(history, commonEnd),
    truncateHistory(sourceHistory, commonEnd),
  );
  const localBytes = readWalRange(walDir, history, from, commonEnd);
  if (forkedAt !== null || !localBytes.equals(firstChunk.bytes.subarray(0, commonEnd - from)))
    throw refuse(`its own WAL, up to ${formatLsn(localEnd)}, has records that no other member has`);
  const replay = async (to: Lsn) => {
    const before = parseLsn(row.replayed);
    const end = await replayTo(server, to, signal);
    if (to === request.position && end < to && isPartialRecord(server.dataDir, end, to))
      return { position: end, isComplete: true } as const;
    // Fail if there is no progress, because endless retries would prevent an operator from deciding.
    if (end <= before && end < request.position)
      throw refuse(`PostgreSQL replays nothing beyond ${formatLsn(end)}`);
    return { position: end };
  };
  if (request.position <= localEnd) return replay(request.position);

  // TAKEWAL-2
  if (!endBeforeFetch) await file.update({ ownEnd: Math.min(received, sealedPosition || received) });
  const files = new SegmentWriter(server, segmentBytes);
  const transferEnd = Math.min(request.position, localEnd + transferMaxBytes);
  const startedAt = performance.now();
  const isOutOfTime = () => transferMaxMs < performance.now() - startedAt;
  const localTimeline = history.at(-1)?.timeline ?? firstChunk.timeline;
  // Write the newest history file first. PostgreSQL probes timelines upwards, so it finds them all once the lowest exists.
  for (let timeline = firstChunk.timeline; localTimeline < timeline; timeline--)
    await writeDurable(
      join(walDir, historyFileName(timeline)),
      historyOf(timeline, firstChunk.history),
      server.context.account,
    );
  let writtenEnd = localEnd;
  try {
    for (const { timeline, begin, end } of truncateHistory(sourceHistory, firstChunk.end)) {
      if (end <= localEnd || transferEnd <= begin || isOutOfTime()) continue;
      // The first segment of a timeline also has what its parent wrote there.
      let at = timeline === localTimeline ? localEnd : begin - (begin % segmentBytes);
      while (at < Math.min(end, transferEnd) && !isOutOfTime()) {
        const prefetched = at === localEnd ? firstChunk.bytes.subarray(localEnd - from) : Buffer.alloc(0);
        const chunk = prefetched.length > 0 ? prefetched : (await request.read(at, chunkBytes, signal)).bytes;
        const bytes = chunk.subarray(0, Math.min(end, transferEnd) - at);
        if (bytes.length === 0) throw refuse(`the source ends at ${formatLsn(at)}`);
        await files.write(timeline, at, bytes);
        at += bytes.length;
        writtenEnd = Math.max(writtenEnd, at);
        server.progress.report(at);
      }
    }
  } finally {
    await files.close();
  }
  return replay(writtenEnd);
}

/** Serves WAL to another member's `fetchMissingWal`. The standby must be sealed, so that its WAL cannot change. */
export async function readSealedWal(
  server: Server,
  file: MemberFile,
  from: Lsn,
  length: number,
): Promise<WalChunk> {
  const row = await requireStandbyStatus(server, "read the WAL of");
  if (file.state.sealedBasis === 0 || row.receiver !== null)
    throw new DatabaseError("HOLDFAST_PG_DIVERGED", `${file.state.member} is not sealed`);
  // The seal includes a partial last record. The reader needs it too, to see that it lacks no complete one.
  const end = positionOf(row);
  const ranges = readLocalHistory(server.dataDir, end);
  const { timeline = 1, begin = 0 } = ranges.at(-1) ?? {};
  const walDir = join(server.dataDir, "pg_wal");
  const begins = begin - (begin % segmentSize(walDir));
  const to = Math.min(end, from + length);
  const bytes = begins <= from && from < to ? readWalRange(walDir, ranges, from, to) : Buffer.alloc(0);
  const history = timeline === 1 ? "" : await readFile(join(walDir, historyFileName(timeline)), textNoFollow);
  return { history, timeline, begins, end, bytes };
}

/** Waits until the last complete record before `to` is replayed, or the replay has stalled. */
async function replayTo(server: Server, to: Lsn, signal: AbortSignal): Promise<Lsn> {
  const stall = new StallDetector(replayStallMs, server.progress.read);
  let [at, since, wokenAt] = [0, performance.now(), 0];
  return until(
    async () => {
      const row = await requireStandbyStatus(server, "complete the WAL of");
      const replayed = parseLsn(row.replayed);
      const now = performance.now();
      if (at < replayed) [at, since] = [replayed, now];
      if (to <= replayed || stall.isStalled()) return replayed;
      // The startup process rescans pg_wal when it wakes up, and checks for new timelines in every second loop.
      if (wokenAt + wakeEveryMs < now) {
        if (isPartialRecord(server.dataDir, replayed, to)) return replayed;
        // The promotion would terminate them too.
        if (since + wakeEveryMs < now) await terminateReplayBlockers(server);
        signalReload(row.startup);
        wokenAt = now;
      }
      return undefined;
    },
    3,
    signal,
  );
}

/** Writes WAL as PostgreSQL's WAL receiver does: into existing segment files, or into new ones of full size. */
class SegmentWriter {
  readonly #server: Server;
  readonly #segmentBytes: number;
  #open: { readonly name: string; readonly file: FileHandle } | null = null;

  constructor(server: Server, segmentBytes: number) {
    this.#server = server;
    this.#segmentBytes = segmentBytes;
  }

  async write(timeline: number, lsn: Lsn, bytes: Buffer): Promise<void> {
    for (let done = 0; done < bytes.length;) {
      const offset = (lsn + done) % this.#segmentBytes;
      const part = bytes.subarray(done, done + this.#segmentBytes - offset);
      const file = await this.#fileOf(segmentName(timeline, lsn + done, this.#segmentBytes));
      done += (await file.write(part, 0, part.length, offset)).bytesWritten;
    }
  }

  async #fileOf(name: string): Promise<FileHandle> {
    if (this.#open?.name === name) return this.#open.file;
    await this.close();
    const directory = join(this.#server.dataDir, "pg_wal");
    const path = join(directory, name);
    const found = await open(path, noFollow.update).catch((error: NodeJS.ErrnoException) => {
      if (error.code === "ENOENT") return null;
      throw error;
    });
    const file = found ?? (await this.#createSegment(directory, path));
    this.#open = { name, file };
    return file;
  }

  async #createSegment(directory: string, path: string): Promise<FileHandle> {
    const { switches, uid, gid } = this.#server.context.account;
    // PostgreSQL removes files with this name when it starts.
    const temporary = join(directory, "xlogtemp.holdfast");
    const file = await open(temporary, noFollow.create, 0o600);
    await file.truncate(this.#segmentBytes);
    if (switches) await file.chown(uid, gid);
    await move(temporary, path);
    return file;
  }

  async close(): Promise<void> {
    const opened = this.#open;
    this.#open = null;
    await opened?.file.datasync();
    await opened?.file.close();
  }
}
