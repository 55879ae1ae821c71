/**
 * Gives a sealed standby the end of the WAL that it lacks, from the copy of the WAL or another sealed standby. PostgreSQL replays what it finds in its folder, also
 * while it runs (documentation, "Standby Server Operation").
 *
 * TAKEWAL-1. Only if one's WAL is the beginning of the other's: the histories and the last bytes that both have are compared.
 * TAKEWAL-2. The member remembers where its own WAL ended. If it was put back, later seals still say so (PROOF-8).
 */

import { type FileHandle, open, readFile, rename } from "node:fs/promises";
import { join } from "node:path";
import { historyFileName, segmentName } from "../../../core/archive/layout.ts";
import { formatLsn, type Lsn, parseLsn } from "../../../core/model/database/lsn.ts";
import type { SpanMs } from "../../../core/model/time.ts";
import type { ReadWalTail, WalPiece } from "../../../ports/wal-tail.ts";
import { DatabaseError } from "../database-error.ts";
import {
  compareHistories,
  cutHistory,
  historyOf,
  parseHistory,
  readEnd,
  readOwnHistory,
} from "../replication/local-timeline.ts";
import { segmentSize } from "../replication/wal-files.ts";
import { endOfRecords } from "../replication/whole-records.ts";
import { lookAtStandby, positionOf } from "../server/checks/standby-status.ts";
import { tellToReload } from "../server/process/postmaster.ts";
import type { Server } from "../server/server.ts";
import { syncFolder, writeDurable } from "../server/storage/durable-file.ts";
import type { MemberFile } from "../server/storage/member-file.ts";
import { until } from "../until.ts";

/** At the end of what both have. Commit records differ by their time in microseconds. */
const comparedBytes = 16 * 1024;
const pieceBytes = 4 * 1024 * 1024;
/** For one call, which the next one continues: meanwhile the member does nothing else. */
const takenMaxBytes = 64 * 1024 * 1024;
const takenForMs: SpanMs = 5000;
/** How long nothing may be replayed: at first, at the end, and before the next piece, which makes a part of a record whole. */
const firstMs: SpanMs = 3000;
const stillMs: SpanMs = 1000;
const partMs: SpanMs = 100;
const wakeEveryMs = 50;

/** Resolves with the end of what is replayed, which may be before `position`. */
export async function takeWal(
  server: Server,
  file: MemberFile,
  request: { readonly basis: number; readonly position: Lsn; readonly read: ReadWalTail },
  signal: AbortSignal,
): Promise<Lsn> {
  const { member } = server.place.conf;
  const refuse = (because: string) =>
    new DatabaseError(
      "HOLDFAST_PG_DIVERGED",
      `${member.name} cannot take over the end of the WAL: ${because}`,
    );
  const row = await lookAtStandby(server, "complete the WAL of");
  const { sealedBasis, ownEnd, sealedPosition } = file.memory;
  if (sealedBasis !== request.basis || row.receiver !== null) throw refuse("it is not sealed");
  const received = positionOf(row);
  const own = endOfRecords(server.dataDir, row);
  const history = readOwnHistory(server.dataDir, own);
  const walDir = join(server.dataDir, "pg_wal");
  const segmentBytes = segmentSize(walDir);

  // TAKEWAL-1
  const both = Math.min(own, request.position);
  const from = Math.max(both - (both % segmentBytes || segmentBytes), both - comparedBytes);
  const first = await request.read(from, pieceBytes, signal);
  if (first.bytes.length < both - from)
    throw refuse(`it ends at ${formatLsn(own)}, and the copy begins at ${formatLsn(first.begins)}`);
  const newest = parseHistory(first.timeline, first.history);
  const { forkedAt } = compareHistories(cutHistory(history, both), cutHistory(newest, both));
  const mine = readEnd(walDir, history, from, both);
  if (forkedAt !== null || !mine.equals(first.bytes.subarray(0, both - from)))
    throw refuse(`its own WAL, up to ${formatLsn(own)}, has what no other copy has`);
  const replay = async (restMs: SpanMs) => {
    const before = parseLsn(row.replayed);
    const end = await replayTo(server, { from: before, to: request.position, restMs }, signal);
    // Repeated for ever, it would keep a person from deciding.
    if (end <= before && end < request.position)
      throw refuse(`PostgreSQL replays nothing beyond ${formatLsn(end)}`);
    return end;
  };
  if (request.position <= own) return replay(stillMs);

  // TAKEWAL-2
  if (!ownEnd) await file.update({ ownEnd: Math.min(received, sealedPosition || received) });
  const files = new SegmentWriter(server, segmentBytes);
  const goal = Math.min(request.position, own + takenMaxBytes);
  const begunAt = performance.now();
  const isOver = () => takenForMs < performance.now() - begunAt;
  const last = history.at(-1)?.timeline ?? first.timeline;
  // PostgreSQL looks for the next number, and from there on for the newest: with the lowest one it finds them all.
  for (let each = first.timeline; last < each; each--)
    await writeDurable(
      join(walDir, historyFileName(each)),
      historyOf(each, first.history),
      server.place.account,
    );
  try {
    for (const { timeline, begin, end } of cutHistory(newest, first.end)) {
      if (end <= own || goal <= begin || isOver()) continue;
      // The first segment of a timeline also has what its parent wrote there.
      let at = timeline === last ? own : begin - (begin % segmentBytes);
      while (at < Math.min(end, goal) && !isOver()) {
        const known = at === own ? first.bytes.subarray(own - from) : Buffer.alloc(0);
        const piece = known.length > 0 ? known : (await request.read(at, pieceBytes, signal)).bytes;
        const bytes = piece.subarray(0, Math.min(end, goal) - at);
        if (bytes.length === 0) throw refuse(`the copy ends at ${formatLsn(at)}`);
        await files.write(timeline, at, bytes);
        at += bytes.length;
      }
    }
  } finally {
    await files.close();
  }
  return replay(goal < request.position || isOver() ? partMs : stillMs);
}

/** The other side of `takeWal`, on a member. Only a sealed standby has WAL that stays as it is. */
export async function readSealed(
  server: Server,
  file: MemberFile,
  from: Lsn,
  length: number,
): Promise<WalPiece> {
  const row = await lookAtStandby(server, "read the WAL of");
  if (file.memory.sealedBasis === 0 || row.receiver !== null)
    throw new DatabaseError("HOLDFAST_PG_DIVERGED", `${file.memory.member} is not sealed`);
  const end = endOfRecords(server.dataDir, row);
  const stretches = readOwnHistory(server.dataDir, end);
  const { timeline = 1, begin = 0 } = stretches.at(-1) ?? {};
  const walDir = join(server.dataDir, "pg_wal");
  const begins = begin - (begin % segmentSize(walDir));
  const to = Math.min(end, from + length);
  const bytes = begins <= from && from < to ? readEnd(walDir, stretches, from, to) : Buffer.alloc(0);
  const history = timeline === 1 ? "" : await readFile(join(walDir, historyFileName(timeline)), "utf8");
  return { history, timeline, begins, end, bytes };
}

/** Until `to`, or until nothing more was replayed for `restMs`. */
async function replayTo(
  server: Server,
  { from, to, restMs }: { readonly from: Lsn; readonly to: Lsn; readonly restMs: SpanMs },
  signal: AbortSignal,
): Promise<Lsn> {
  let [at, since, wokenAt] = [from, performance.now(), 0];
  return until(
    async () => {
      const row = await lookAtStandby(server, "complete the WAL of");
      const replayed = parseLsn(row.replayed);
      const now = performance.now();
      if (at < replayed) [at, since] = [replayed, now];
      if (to <= replayed || since + (at === from ? firstMs : restMs) < now) return replayed;
      // It looks into its folder when it wakes up, and for new timelines in every second round.
      if (wokenAt + wakeEveryMs < now) {
        tellToReload(row.startup);
        wokenAt = now;
      }
      return undefined;
    },
    3,
    signal,
  );
}

/** Writes WAL into segments as PostgreSQL's own receiver does: into those that are there, or into new ones of full size. */
class SegmentWriter {
  readonly #server: Server;
  readonly #segmentBytes: number;
  #open: { readonly name: string; readonly file: FileHandle } | null = null;

  constructor(server: Server, segmentBytes: number) {
    this.#server = server;
    this.#segmentBytes = segmentBytes;
  }

  async write(timeline: number, lsn: Lsn, bytes: Buffer): Promise<void> {
    for (let done = 0; done < bytes.length; ) {
      const offset = (lsn + done) % this.#segmentBytes;
      const part = bytes.subarray(done, done + this.#segmentBytes - offset);
      const file = await this.#fileOf(segmentName(timeline, lsn + done, this.#segmentBytes));
      done += (await file.write(part, 0, part.length, offset)).bytesWritten;
    }
  }

  async #fileOf(name: string): Promise<FileHandle> {
    if (this.#open?.name === name) return this.#open.file;
    await this.close();
    const folder = join(this.#server.dataDir, "pg_wal");
    const path = join(folder, name);
    const found = await open(path, "r+").catch((error: NodeJS.ErrnoException) => {
      if (error.code === "ENOENT") return null;
      throw error;
    });
    const file = found ?? (await this.#make(folder, path));
    this.#open = { name, file };
    return file;
  }

  async #make(folder: string, path: string): Promise<FileHandle> {
    const { switches, uid, gid } = this.#server.place.account;
    // PostgreSQL removes files with this name when it starts.
    const temporary = join(folder, "xlogtemp.holdfast");
    const file = await open(temporary, "w", 0o600);
    await file.truncate(this.#segmentBytes);
    if (switches) await file.chown(uid, gid);
    await rename(temporary, path);
    await syncFolder(folder);
    return file;
  }

  async close(): Promise<void> {
    const opened = this.#open;
    this.#open = null;
    await opened?.file.datasync();
    await opened?.file.close();
  }
}
