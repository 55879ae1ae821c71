/**
 * Saves the tables that an edge applies, and keeps a hung or failing disk from holding them up (TABLE-3).
 *
 * An edge that restarts before its disk is back starts from an older table. It is then like an edge that never got the newer one: its gates
 * are closed until ordered, the gate of a former primary lets nothing pass, and its agent sends the table again.
 */
import type { SpanMs } from "../../core/model/time.ts";
import { logError } from "../telemetry/process-log.ts";
import type { StagedFile, TableStore, TableVersion } from "./table-store.ts";

/** Far above the sync of a busy disk. The table that announces a failover waits this long while the lease runs out anyway. */
const diskTimeoutMs: SpanMs = 2000;
const retryMs: SpanMs = 1000;

export class TableSaver {
  readonly #store: Pick<TableStore, "stage" | "save">;
  /** The newest table, until it is on disk. */
  #unsaved: { readonly bytes: Uint8Array; readonly version: TableVersion } | null = null;
  /** One job at a time, because each call that hangs takes one of the four threads that also resolve names. */
  #work: Promise<void> = Promise.resolve();
  #jobs = 0;
  #retry: NodeJS.Timeout | undefined;
  #isFailing = false;
  #isClosed = false;

  constructor(store: Pick<TableStore, "stage" | "save">) {
    this.#store = store;
  }

  get hasUnsaved(): boolean {
    return this.#unsaved !== null;
  }

  /** Starts to write a table that is still being verified. Returns null if the disk is busy with an earlier one. */
  stage(bytes: Uint8Array): StagedFile | null {
    return this.#jobs === 0 ? this.#store.stage(bytes) : null;
  }

  /** Resolves when the table is on disk, or the disk has proved faulty. Never rejects. */
  async save(staged: StagedFile | null, bytes: Uint8Array, version: TableVersion): Promise<void> {
    const wasSaved = this.#unsaved === null;
    const table = { bytes, version };
    this.#unsaved = table;
    await this.#enqueue(staged === null ? () => this.#saveNewest() : () => this.#write(staged, table));
    if (wasSaved && this.hasUnsaved && !this.#isFailing)
      logError(
        "the disk of the state directory does not respond; routing tables are applied now and saved later",
      );
  }

  /** Removes the file of a table that was not accepted. */
  async discard(staged: StagedFile | null): Promise<void> {
    if (staged !== null) await this.#enqueue(() => staged.cleanUp());
  }

  async close(): Promise<void> {
    this.#isClosed = true;
    clearTimeout(this.#retry);
    await waitWithTimeout(this.#work);
  }

  /** Queues a disk job. The caller does not wait if an earlier job is still running, because that job has already timed out. */
  async #enqueue(job: () => Promise<void>): Promise<void> {
    const isIdle = this.#jobs++ === 0;
    this.#work = this.#work
      .then(job)
      .catch(() => undefined)
      .finally(() => this.#jobs--);
    if (isIdle) await waitWithTimeout(this.#work);
  }

  async #saveNewest(): Promise<void> {
    if (this.#unsaved !== null) await this.#write(this.#store.stage(this.#unsaved.bytes), this.#unsaved);
  }

  async #write(staged: StagedFile, table: { readonly version: TableVersion }): Promise<void> {
    clearTimeout(this.#retry);
    try {
      await this.#store.save(staged, table.version);
      this.#isFailing = false;
      if (this.#unsaved === table) this.#unsaved = null;
    } catch (error) {
      if (!this.#isFailing)
        logError(
          `cannot save routing tables: ${(error as Error).message}; they are applied now and saved later`,
        );
      this.#isFailing = true;
      if (!this.#isClosed)
        this.#retry = setTimeout(() => void this.#enqueue(() => this.#saveNewest()), retryMs).unref();
    } finally {
      await staged.cleanUp();
    }
  }
}

function waitWithTimeout(work: Promise<void>): Promise<void> {
  return new Promise((resolve) => {
    const timer = setTimeout(resolve, diskTimeoutMs);
    void work.then(() => {
      clearTimeout(timer);
      resolve();
    });
  });
}
