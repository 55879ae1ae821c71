/** Stores the latest routing tables on disk. Each is written atomically, and an edge can start from them alone (TABLE-3). */
import { type FileHandle, mkdir, open, readdir, readFile, rename, rm, unlink } from "node:fs/promises";
import { join } from "node:path";
import type { RoutingTable } from "../../core/model/routing.ts";
import { closeInBackground } from "../../host/files/durable.ts";

/** Several tables are stored, because the newest may be faulty, as in the Azure Front Door outage of October 2025. */
const storedMax = 5;
export type TableVersion = Pick<RoutingTable, "epoch" | "generation">;
const pattern = /^table-\d{12}-\d{12}\.json$/;
const stagedPattern = /^\d+-\d+\.tmp$/;

export class TableStore {
  readonly #directory: string;

  constructor(directory: string) {
    this.#directory = directory;
  }

  /** Starts to write a signed table while it is still being verified. It counts only after `save`. */
  stage(bytes: Uint8Array): StagedFile {
    return new StagedFile(this.#directory, bytes);
  }

  /** Resolves when the table survives a power cut. */
  async save(staged: StagedFile, { epoch, generation }: TableVersion): Promise<void> {
    const name = fileName(epoch, generation);
    // Deletes the oldest table while the disk writes the newest, so that the caller waits only for the slower of the two.
    await Promise.all([staged.commitAs(name), this.#pruneOlder(name)]);
  }

  async #pruneOlder(newest: string): Promise<void> {
    const others = (await this.#names()).filter((name) => name !== newest);
    await Promise.all(others.slice(0, 1 - storedMax).map((name) => unlink(join(this.#directory, name))));
  }

  /** The stored tables, byte for byte, newest first. Unreadable ones are left out. */
  async newestFirst(): Promise<readonly Uint8Array[]> {
    const names = [...(await this.#names())].reverse();
    const tables = await Promise.all(names.map((name) => readIfExists(join(this.#directory, name))));
    return tables.filter((bytes) => bytes !== null);
  }

  /** Ordered by (epoch, generation). */
  async #names(): Promise<readonly string[]> {
    const names = await readdir(this.#directory).catch((error: NodeJS.ErrnoException) => {
      if (error.code === "ENOENT") return [];
      throw error;
    });
    return names.filter((name) => pattern.test(name)).sort();
  }
}

function fileName(epoch: number, generation: number): string {
  return `table-${String(epoch).padStart(12, "0")}-${String(generation).padStart(12, "0")}.json`;
}

/** Writes a file atomically (temporary file, fsync, rename, directory fsync): a crash leaves the old file or the new one. */
export async function writeAtomically(directory: string, name: string, bytes: Uint8Array): Promise<void> {
  const staged = new StagedFile(directory, bytes);
  try {
    await staged.commitAs(name);
  } finally {
    await staged.cleanUp();
  }
}

/** Deletes the temporary files that a killed process left in `directory`. */
export async function removeStagedFiles(directory: string): Promise<void> {
  const names = await readdir(directory).catch(() => []);
  const staged = names.filter((name) => stagedPattern.test(name));
  await Promise.all(staged.map((name) => rm(join(directory, name), { force: true })));
}

let stagedFiles = 0;

/**
 * A file that is being written under a temporary name.
 *
 * After a change of primary all held requests wait for this write, and on a busy machine each step waits for a thread and
 * then for the event loop. So independent steps run in parallel, and files are closed in the background.
 */
export class StagedFile {
  readonly #directory: string;
  readonly #temporary: string;
  readonly #written: Promise<void>;
  #isCommitted = false;

  constructor(directory: string, bytes: Uint8Array) {
    this.#directory = directory;
    this.#temporary = join(directory, `${process.pid}-${stagedFiles++}.tmp`);
    this.#written = this.#write(bytes);
    // `commitAs` reports the error. A refused table needs no disk.
    this.#written.catch(() => undefined);
  }

  /** Gives the file its final name. Rejects if the disk fails. */
  async commitAs(name: string): Promise<void> {
    await this.#written;
    const directory = open(this.#directory, "r");
    try {
      await Promise.all([directory, rename(this.#temporary, join(this.#directory, name))]);
      this.#isCommitted = true;
      await (await directory).sync();
    } finally {
      closeInBackground(directory);
    }
  }

  /** Deletes the temporary file, unless `commitAs` has renamed it. */
  async cleanUp(): Promise<void> {
    if (this.#isCommitted) return;
    await this.#written.catch(() => undefined);
    await rm(this.#temporary, { force: true });
  }

  async #write(bytes: Uint8Array): Promise<void> {
    const opened = this.#create();
    try {
      const file = await opened;
      await file.writeFile(bytes);
      await file.sync();
    } finally {
      closeInBackground(opened);
    }
  }

  async #create(): Promise<FileHandle> {
    const create = () => open(this.#temporary, "w", 0o600);
    try {
      return await create();
    } catch {
      await mkdir(this.#directory, { recursive: true, mode: 0o700 });
      return create();
    }
  }
}

export async function readIfExists(path: string): Promise<Uint8Array | null> {
  try {
    return await readFile(path);
  } catch {
    // An unreadable table is skipped; the next older one serves.
    return null;
  }
}
