/** Finds the WAL that a member has left to replay, for the estimate of its time to serve. No proof depends on it (SERVE-1). */
import { readdirSync } from "node:fs";
import { join } from "node:path";
import type { Lsn } from "../../../core/model/database/lsn.ts";
import type { WalBacklog } from "../../../core/model/inspection.ts";
import type { Server } from "../server/server.ts";
import { isPartialRecord } from "./complete-records.ts";
import { readSegment, segmentSize } from "./wal-files.ts";

export class BacklogWatch {
  readonly #server: Server;
  #previous: { readonly replayed: Lsn; isPartial?: boolean; readonly end: Lsn } | null = null;
  /** Read once for each start. */
  #files: WalFiles | null = null;

  constructor(server: Server) {
    this.#server = server;
  }

  /** Call this when the member's WAL may have changed. */
  reset(): void {
    this.#files = null;
  }

  /** `end` is null after a start, until PostgreSQL has found the end of its WAL. */
  ofStandby(replayed: Lsn, end: Lsn | null): WalBacklog | undefined {
    if (end === null) return { replayed, end: Math.max(replayed, this.#readFiles(0).end) };
    this.reset();
    if (end <= replayed) return undefined;
    if (this.#previous?.replayed === replayed && this.#previous.end === end)
      this.#previous.isPartial ??= isPartialRecord(this.#server.dataDir, replayed, end);
    else this.#previous = { replayed, end };
    return { replayed, end: this.#previous.isPartial ? replayed : end };
  }

  /** For a server that accepts no query. `lastPosition` is the last known end of its WAL, or 0. */
  ofStopped(redo: Lsn, lastPosition: Lsn, isStarting: boolean): WalBacklog {
    const { end, segmentBytes } = this.#readFiles(lastPosition);
    const segment = isStarting ? this.#server.progress.replayedSegment() : "";
    const replayed = Math.max(redo, segment === "" ? 0 : startOf(segment, segmentBytes));
    return { replayed, end: Math.max(replayed, end) };
  }

  #readFiles(lastPosition: Lsn): WalFiles {
    this.#files ??= readWalFiles(join(this.#server.dataDir, "pg_wal"), lastPosition);
    return this.#files;
  }
}

interface WalFiles {
  readonly segmentBytes: number;
  /** The last known end of the WAL, or else the start of its last segment. */
  readonly end: Lsn;
}

/** Bisects the segments of the newest timeline. Recycled ones follow the end, and still have their old address in their header. */
function readWalFiles(walDir: string, lastPosition: Lsn): WalFiles {
  try {
    const segmentBytes = segmentSize(walDir);
    // After a crash the files may be on a disk that hangs, and reading them would block the agent.
    if (lastPosition !== 0) return { segmentBytes, end: lastPosition };
    const names = readdirSync(walDir)
      .filter((name) => /^[0-9A-F]{24}$/.test(name))
      .sort();
    const timeline = names.at(-1)?.slice(0, 8) ?? "";
    const starts = names
      .filter((name) => name.startsWith(timeline))
      .map((name) => startOf(name.slice(8), segmentBytes));
    let end = 0;
    for (let [low, high] = [0, starts.length]; low < high;) {
      const middle = Math.floor((low + high) / 2);
      const start = starts[middle] as Lsn;
      const header = readSegment(walDir, Number.parseInt(timeline, 16), start, 16, segmentBytes);
      if (Number(header.readBigUInt64LE(8)) === start) [end, low] = [start, middle + 1];
      else high = middle;
    }
    return { segmentBytes, end };
  } catch {
    // A start reports what is wrong with the files.
    return { segmentBytes: 0, end: lastPosition };
  }
}

/** `segment` is a file name without its timeline. */
function startOf(segment: string, segmentBytes: number): Lsn {
  return (
    Number.parseInt(segment.slice(0, 8), 16) * 2 ** 32 + Number.parseInt(segment.slice(8), 16) * segmentBytes
  );
}
