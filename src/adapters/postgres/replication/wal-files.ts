/** WAL segments as files: which file holds a position, and its content. */
import { closeSync, openSync, readdirSync, readSync, statSync } from "node:fs";
import { join } from "node:path";
import { segmentName } from "../../../core/archive/layout.ts";
import type { Lsn } from "../../../core/model/database/lsn.ts";
import { noFollow } from "../../../host/files/no-follow.ts";

/** The size of the segments in a directory; 16 MiB, PostgreSQL's default, if there are none. */
export function segmentSize(walDir: string, names: readonly string[] = readdirSync(walDir)): number {
  for (const name of names) {
    // A checkpoint may have removed it since.
    const found = /^[0-9A-F]{24}$/.test(name) && statSync(join(walDir, name), { throwIfNoEntry: false });
    if (found) return found.size;
  }
  return 16 * 1024 * 1024;
}

/** Up to `length` bytes at `lsn`, from the timeline's own segment; fewer at the end of the segment. Throws if it is missing. */
export function readSegment(
  walDir: string,
  timeline: number,
  lsn: Lsn,
  length: number,
  segmentBytes: number,
): Buffer {
  const offset = lsn % segmentBytes;
  const file = openSync(join(walDir, segmentName(timeline, lsn, segmentBytes)), noFollow.read);
  try {
    const buffer = Buffer.alloc(Math.min(length, segmentBytes - offset));
    let done = 0;
    while (done < buffer.length) {
      const bytesRead = readSync(file, buffer, done, buffer.length - done, offset + done);
      if (bytesRead === 0) break;
      done += bytesRead;
    }
    return buffer.subarray(0, done);
  } finally {
    closeSync(file);
  }
}

const pageBytes = 8192;
const shortHeaderBytes = 24;
const longHeaderBytes = 40;

/**
 * The end of the record that begins at `lsn`, as PostgreSQL counts it: rounded up to 8, including the page headers in between.
 */
export function readRecordEnd(dataDir: string, timeline: number, lsn: Lsn): Lsn {
  const walDir = join(dataDir, "pg_wal");
  const segmentBytes = segmentSize(walDir);
  let left = Math.ceil(readSegment(walDir, timeline, lsn, 4, segmentBytes).readUInt32LE(0) / 8) * 8;
  let at = lsn;
  for (;;) {
    const available = pageBytes - (at % pageBytes);
    if (left <= available) return at + left;
    left -= available;
    at += available;
    at += at % segmentBytes === 0 ? longHeaderBytes : shortHeaderBytes;
  }
}

const segmentMinBytes = 1024 * 1024;

/**
 * The end of the last record. `inserted`: `pg_current_wal_insert_lsn()`, where the next record begins. If the last one fills its page, the
 * header of the next page lies between the two, and a standby that has the last record ends before that header.
 */
export function lastRecordEnd(walDir: string, inserted: Lsn): Lsn {
  const offset = inserted % pageBytes;
  if (offset !== shortHeaderBytes && offset !== longHeaderBytes) return inserted;
  // Segments are multiples of 1 MiB, so few pages need a look at the directory, which blocks the agent.
  const isFirstPage = inserted % segmentMinBytes < pageBytes && inserted % segmentSize(walDir) < pageBytes;
  return offset === (isFirstPage ? longHeaderBytes : shortHeaderBytes) ? inserted - offset : inserted;
}

/** Half a minute, at one inspection every 100 ms. Nothing is published about a replica that is further behind. */
const endsMax = 300;

/**
 * Recent record boundaries in a primary's WAL. A flush may end in the middle of a record, but a restarted server keeps only complete
 * records. A published position inside a record would then exist on no member.
 */
export class RecordEnds {
  /** Oldest first. */
  #ends: readonly Lsn[] = [];

  add(end: Lsn): void {
    if (this.#ends.at(-1) !== end) this.#ends = [...this.#ends, end].slice(-endsMax);
  }

  reset(): void {
    this.#ends = [];
  }

  /** The last known record end at or before `flushed`; 0 if there is none. */
  upTo(flushed: Lsn): Lsn {
    return this.#ends.findLast((end) => end <= flushed) ?? 0;
  }
}
