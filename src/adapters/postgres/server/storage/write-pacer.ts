/**
 * Keeps a bulk copy from running ahead of its disk. The kernel would otherwise buffer gigabytes, and once it writes them back, every
 * commit of PostgreSQL and etcd on that disk waits behind them.
 */
import type { FileHandle } from "node:fs/promises";

/** A disk of 125 MB/s writes this in half a second. Smaller copies need no pacing. */
export const unpacedBytes = 64 * 2 ** 20;
const syncEveryBytes = 8 * 2 ** 20;
/** A database has thousands of smaller files, whose syncs would take longer than their data. */
const smallBytes = 256 * 2 ** 10;

type Syncable = Pick<FileHandle, "datasync">;

/** Paces one copy, which writes one file at a time. It does not make the copy durable. */
export class WritePacer {
  #totalBytes = 0;
  #unsyncedBytes = 0;

  async afterWrite(file: Syncable, bytes: number): Promise<void> {
    this.#totalBytes += bytes;
    this.#unsyncedBytes += bytes;
    await this.#syncIfAtLeast(syncEveryBytes, file);
  }

  async beforeClose(file: Syncable): Promise<void> {
    await this.#syncIfAtLeast(smallBytes, file);
    this.#unsyncedBytes = 0;
  }

  async #syncIfAtLeast(bytesMin: number, file: Syncable): Promise<void> {
    if (this.#totalBytes <= unpacedBytes || this.#unsyncedBytes < bytesMin) return;
    this.#unsyncedBytes = 0;
    await file.datasync();
  }
}
