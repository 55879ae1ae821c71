/** Stores the latest routing tables on disk. Each is written atomically, and an edge can start from them alone (TABLE-3). */
import { type FileHandle, mkdir, open, readdir, readFile, rename, rm, unlink } from "node:fs/promises";
import { join } from "node:path";
import type { RoutingTable } from "../../core/model/routing.ts";

/** Several, because the newest may be the bad one, as in the Azure Front Door outage of October 2025. */
const keptMax = 5;
export type TableMark = Pick<RoutingTable, "epoch" | "generation">;
const pattern = /^table-\d{12}-\d{12}\.json$/;
const stagedPattern = /^\d+-\d+\.tmp$/;

export class KeptTables {
  readonly #folder: string;

  constructor(folder: string) {
    this.#folder = folder;
  }

  /** Starts to write a signed table while it is still being verified. It counts only after `keep`. */
  stage(bytes: Uint8Array): StagedFile {
    return new StagedFile(this.#folder, bytes);
  }

  /** Resolves when the table survives a power cut. */
  async keep(staged: StagedFile, { epoch, generation }: TableMark): Promise<void> {
    const name = fileName(epoch, generation);
    // Deletes the oldest table while the disk writes the newest, so that the caller waits only for the slower of the two.
    await Promise.all([staged.keepAs(name), this.#makeRoomFor(name)]);
  }

  async #makeRoomFor(newest: string): Promise<void> {
    const others = (await this.#names()).filter((name) => name !== newest);
    await Promise.all(others.slice(0, 1 - keptMax).map((name) => unlink(join(this.#folder, name))));
  }

  /** The stored tables, byte for byte, newest first. Unreadable ones are left out. */
  async newestFirst(): Promise<readonly Uint8Array[]> {
    const names = [...(await this.#names())].reverse();
    const tables = await Promise.all(names.map((name) => readIfThere(join(this.#folder, name))));
    return tables.filter((bytes) => bytes !== null);
  }

  /** Ordered by (epoch, generation). */
  async #names(): Promise<readonly string[]> {
    const names = await readdir(this.#folder).catch((error: NodeJS.ErrnoException) => {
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
export async function writeWhole(folder: string, name: string, bytes: Uint8Array): Promise<void> {
  const staged = new StagedFile(folder, bytes);
  try {
    await staged.keepAs(name);
  } finally {
    await staged.end();
  }
}

/** Deletes the temporary files that a killed process left in `folder`. */
export async function sweepStaged(folder: string): Promise<void> {
  const names = await readdir(folder).catch(() => []);
  const staged = names.filter((name) => stagedPattern.test(name));
  await Promise.all(staged.map((name) => rm(join(folder, name), { force: true })));
}

let stagedFiles = 0;

/**
 * A file that is being written under a temporary name.
 *
 * After a change of primary all held requests wait for this write, and on a busy machine each step waits for a thread and
 * then for the event loop. So independent steps run in parallel, and files are closed in the background.
 */
export class StagedFile {
  readonly #folder: string;
  readonly #temporary: string;
  readonly #written: Promise<void>;
  #isKept = false;

  constructor(folder: string, bytes: Uint8Array) {
    this.#folder = folder;
    this.#temporary = join(folder, `${process.pid}-${stagedFiles++}.tmp`);
    this.#written = this.#write(bytes);
    // `keepAs` reports the error. A refused table needs no disk.
    this.#written.catch(() => undefined);
  }

  /** Gives the file its final name. Rejects if the disk fails. */
  async keepAs(name: string): Promise<void> {
    await this.#written;
    const folder = open(this.#folder, "r");
    try {
      await Promise.all([folder, rename(this.#temporary, join(this.#folder, name))]);
      this.#isKept = true;
      await (await folder).sync();
    } finally {
      letGo(folder);
    }
  }

  /** Deletes the temporary file, unless `keepAs` has renamed it. */
  async end(): Promise<void> {
    if (this.#isKept) return;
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
      letGo(opened);
    }
  }

  async #create(): Promise<FileHandle> {
    const create = () => open(this.#temporary, "w", 0o600);
    try {
      return await create();
    } catch {
      await mkdir(this.#folder, { recursive: true, mode: 0o700 });
      return create();
    }
  }
}

/** Closes a file in the background. Errors no longer matter, because its work is done or was given up. */
function letGo(opened: Promise<FileHandle>): void {
  void opened.then((file) => file.close()).catch(() => undefined);
}

export async function readIfThere(path: string): Promise<Uint8Array | null> {
  try {
    return await readFile(path);
  } catch {
    // An unreadable table is skipped; the next older one serves.
    return null;
  }
}
