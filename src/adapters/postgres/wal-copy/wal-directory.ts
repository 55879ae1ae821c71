/**
 * Stores WAL without a database, in one file per segment, named after its start position. It is append-only,
 * except for truncating WAL that the next primary does not have.
 */

import { closeSync, openSync, readSync } from "node:fs";
import { type FileHandle, mkdir, open, readdir, rm, stat, truncate } from "node:fs/promises";
import { join } from "node:path";
import type { Lsn } from "../../../core/model/database/lsn.ts";
import { syncPath } from "../../../host/files/durable.ts";
import { ifMissing } from "../../../host/files/missing.ts";
import { findFirstRecord, readRecords, type WalSource } from "../replication/wal-reader.ts";

const pageBytes = 8192;
const fileName = (begin: Lsn) => `${begin.toString(16).toUpperCase().padStart(16, "0")}.wal`;

export class WalDirectory {
  readonly path: string;
  readonly segmentBytes: number;
  /** The start position of the first file. */
  begins: Lsn;
  end: Lsn;
  #open: { readonly begin: Lsn; readonly file: FileHandle } | null = null;

  private constructor(path: string, segmentBytes: number, begins: Lsn, end: Lsn) {
    this.path = path;
    this.segmentBytes = segmentBytes;
    this.begins = begins;
    this.end = end;
  }

  /**
   * Opens the directory and truncates it to the last complete record, because a power cut may leave a partial
   * one.
   */
  static async open(path: string, segmentBytes: number): Promise<WalDirectory> {
    const starts = await startsIn(path);
    const [begins = 0, last = 0] = [starts[0], starts.at(-1)];
    const size = starts.length === 0 ? 0 : (await stat(join(path, fileName(last)))).size;
    const directory = new WalDirectory(path, segmentBytes, begins, last + size);
    await directory.cutTo(directory.endOfRecords());
    return directory;
  }

  /** Deletes all WAL. The next append is at `begin`, which must be a segment boundary. */
  static async empty(path: string, segmentBytes: number, begin: Lsn): Promise<WalDirectory> {
    await mkdir(path, { recursive: true, mode: 0o700 });
    for (const each of await startsIn(path)) await rm(join(path, fileName(each)), { force: true });
    await syncPath(path);
    return new WalDirectory(path, segmentBytes, begin, begin);
  }

  /** Resolves when the bytes are durable. */
  async append(bytes: Buffer): Promise<void> {
    for (let done = 0; done < bytes.length;) {
      const offset = this.end % this.segmentBytes;
      const part = bytes.subarray(done, done + this.segmentBytes - offset);
      const file = await this.#fileAt(this.end - offset);
      // A nearly full disk may accept only part of the write.
      const { bytesWritten } = await file.write(part, 0, part.length, offset);
      await file.datasync();
      this.end += bytesWritten;
      done += bytesWritten;
    }
  }

  async #fileAt(begin: Lsn): Promise<FileHandle> {
    if (this.#open?.begin === begin) return this.#open.file;
    await this.close();
    const path = join(this.path, fileName(begin));
    const isNew = (await stat(path).catch(ifMissing(null))) === null;
    const file = await open(path, isNew ? "w" : "r+", 0o600);
    this.#open = { begin, file };
    if (isNew) await syncPath(this.path);
    return file;
  }

  /** Truncates the WAL at `end`, which must not be before `begins`. */
  async cutTo(end: Lsn): Promise<void> {
    if (this.end <= end) return;
    await this.close();
    for (const begin of (await startsIn(this.path)).toReversed()) {
      const path = join(this.path, fileName(begin));
      if (end <= begin && begin !== this.begins) await rm(path);
      else if (end < begin + this.segmentBytes) await truncate(path, end - begin);
    }
    await syncPath(this.path);
    this.end = end;
  }

  /** Removes the files that have nothing from `position` on. */
  async removeBefore(position: Lsn): Promise<void> {
    for (const begin of await startsIn(this.path)) {
      const end = begin + this.segmentBytes;
      // A member compares the last bytes before its last whole record, which may have begun a segment earlier.
      if (position <= end + this.segmentBytes || this.end <= end) return;
      await rm(join(this.path, fileName(begin)));
      this.begins = end;
    }
  }

  /** Where its last whole record ends. */
  endOfRecords(): Lsn {
    const source = this.source();
    for (let span = 8 * pageBytes; ; span *= 8) {
      const page = Math.max(this.begins, this.end - (this.end % pageBytes) - span);
      const first = findFirstRecord(source, page);
      if (page > this.begins && (first === null || this.end < first)) continue;
      let end = first === null || this.end < first ? this.begins : first;
      if (first !== null)
        for (const record of readRecords(source, first)) end = Math.min(record.end, this.end);
      return end;
    }
  }

  /** At most `length` bytes from `from` on, in one file. */
  read(from: Lsn, length: number): Buffer {
    if (from < this.begins || this.end <= from) return Buffer.alloc(0);
    const offset = from % this.segmentBytes;
    const wanted = Math.min(length, this.end - from, this.segmentBytes - offset);
    const bytes = Buffer.alloc(wanted);
    const file = openSync(this.pathOf(from - offset), "r");
    try {
      return bytes.subarray(0, readSync(file, bytes, 0, wanted, offset));
    } finally {
      closeSync(file);
    }
  }

  /** The file of the segment that starts at `begin`. */
  pathOf(begin: Lsn): string {
    return join(this.path, fileName(begin));
  }

  source(): WalSource {
    let page: { readonly at: Lsn; readonly bytes: Buffer } = { at: -1, bytes: Buffer.alloc(0) };
    return {
      segmentBytes: this.segmentBytes,
      read: (lsn, length) => {
        const at = lsn - (lsn % pageBytes);
        if (page.at !== at) page = { at, bytes: this.read(at, pageBytes) };
        return page.bytes.subarray(lsn - at, lsn - at + length);
      },
    };
  }

  async close(): Promise<void> {
    const opened = this.#open;
    this.#open = null;
    await opened?.file.close();
  }
}

async function startsIn(path: string): Promise<readonly Lsn[]> {
  const names = await readdir(path).catch((error: NodeJS.ErrnoException) => {
    if (error.code === "ENOENT") return [];
    throw error;
  });
  const starts = names
    .filter((name) => /^[0-9A-F]{16}\.wal$/.test(name))
    .map((name) => Number.parseInt(name, 16));
  return starts.sort((a, b) => a - b);
}
