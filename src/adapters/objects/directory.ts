/** Stores objects as files in a directory. Writes are atomic and synced. */

import type { Stats } from "node:fs";
import { lchown, link, mkdir, open, readdir, readFile, rm, rmdir, stat } from "node:fs/promises";
import { dirname, join } from "node:path";
import { HoldfastError } from "../../core/model/error-code.ts";
import { userName } from "../../host/accounts.ts";
import { syncPath } from "../../host/files/durable.ts";
import { ifMissing } from "../../host/files/missing.ts";
import { makeId } from "../../host/random.ts";
import type { ObjectInfo, Objects } from "../../ports/objects.ts";
import { RequestLimit } from "./request-limit.ts";

const codeOf = (error: unknown) => String((error as NodeJS.ErrnoException).code);

/** The directory of temporary files. Those left by a killed process are removed after `abandonedMs`. */
const unfinished = ".unfinished";
const abandonedMs = 3_600_000;

export class DirectoryObjects implements Objects {
  readonly title: string;
  readonly #base: string;
  readonly #root: string;
  readonly #calls: RequestLimit;
  /** The device and inode of `base` at the last check. */
  #baseIdentity = "";
  #sweptAt = 0;

  /**
   * `base` must exist, so that an unmounted disk is not mistaken for an empty archive. The subdirectory
   * `below` is created on demand.
   *
   * `callsMax` calls run at a time. A call to an unresponsive network mount blocks one of libuv's four
   * threads indefinitely, and an agent that holds a lease needs the others.
   */
  constructor(base: string, below: string, callsMax = 1) {
    this.#calls = new RequestLimit(callsMax);
    this.#base = base;
    this.#root = join(base, below);
    this.title = `folder ${this.#root}`;
  }

  put(name: string, content: Buffer, signal?: AbortSignal): Promise<"stored" | "there" | "differs"> {
    return this.#inTurn(() => this.#put(name, content), signal);
  }

  get(name: string, signal?: AbortSignal): Promise<Buffer | null> {
    return this.#inTurn(() => this.#get(name), signal);
  }

  list(prefix: string, signal?: AbortSignal, after = ""): Promise<readonly ObjectInfo[]> {
    return this.#inTurn(() => this.#list(prefix, after, signal), signal);
  }

  remove(name: string, signal?: AbortSignal): Promise<boolean> {
    const path = join(this.#root, name);
    const removed = async () => {
      const isGone = await rm(path, { force: true }).then(
        () => true,
        () => false,
      );
      // Remove the directory of a base backup or timeline with its last file, or it would still appear to
      // exist.
      if (name.split("/").length > 2) await rmdir(dirname(path)).catch(() => undefined);
      return isGone;
    };
    return this.#inTurn(removed, signal);
  }

  /** Rejects as soon as the signal aborts, although a call that has started keeps its turn until it ends. */
  async #inTurn<T>(work: () => Promise<T>, signal = new AbortController().signal): Promise<T> {
    signal.throwIfAborted();
    const done = this.#calls.run(work, signal);
    return new Promise<T>((resolve, reject) => {
      const stop = () =>
        reject(
          (signal.reason as Error | undefined)?.name === "TimeoutError"
            ? new HoldfastError("HOLDFAST_ARCHIVE_PLACE", `${this.title} does not answer`, signal.reason)
            : signal.reason,
        );
      signal.addEventListener("abort", stop, { once: true });
      done.then(resolve, reject).finally(() => signal.removeEventListener("abort", stop));
    });
  }

  async #put(name: string, content: Buffer): Promise<"stored" | "there" | "differs"> {
    const path = join(this.#root, name);
    const temporary = join(this.#root, unfinished, makeId());
    try {
      // A command that root runs records damage here, and the agent's account must still be able to read and prune everything.
      const owner = process.getuid?.() === 0 ? await stat(this.#root).catch(ifMissing(null)) : null;
      for (const directory of [dirname(path), dirname(temporary)])
        await this.#makeDirectory(directory, owner);
      await this.#sweep();
      const file = await open(temporary, "wx", 0o600);
      try {
        if (owner?.uid) await file.chown(owner.uid, owner.gid);
        await file.writeFile(content);
        await file.sync();
      } finally {
        await file.close();
      }
      // Unlike a rename, a link never overwrites.
      await link(temporary, path);
      await syncPath(dirname(path));
      await this.#requireBase();
      return "stored";
    } catch (error) {
      if (codeOf(error) === "EEXIST") return (await readFile(path)).equals(content) ? "there" : "differs";
      throw this.#failure(error);
    } finally {
      await rm(temporary, { force: true }).catch(() => undefined);
    }
  }

  async #sweep(): Promise<void> {
    const [folder, now] = [join(this.#root, unfinished), Date.now()];
    if (now < this.#sweptAt + abandonedMs) return;
    this.#sweptAt = now;
    for (const name of await readdir(folder)) {
      const stats = await stat(join(folder, name)).catch(() => null);
      if (stats && stats.mtimeMs + abandonedMs < now) await rm(join(folder, name), { force: true });
    }
  }

  async #get(name: string): Promise<Buffer | null> {
    try {
      return await readFile(join(this.#root, name));
    } catch (error) {
      if (codeOf(error) !== "ENOENT") throw this.#failure(error);
      await this.#requireBase();
      return null;
    }
  }

  async #list(prefix: string, after: string, signal?: AbortSignal): Promise<readonly ObjectInfo[]> {
    await this.#requireBase();
    const found: ObjectInfo[] = [];
    let isInOrder = true;
    const visit = async (directory: string) => {
      const entries = await readdir(join(this.#root, directory)).catch((error) => {
        if (codeOf(error) === "ENOENT") return [];
        throw this.#failure(error);
      });
      for (const entry of entries) {
        const name = directory + entry;
        // "0" follows "/", so nothing below this name comes after `after` either.
        if (!name.startsWith(prefix) || entry.startsWith(".") || `${name}0` <= after) continue;
        signal?.throwIfAborted();
        const stats = await stat(join(this.#root, name))
          .catch(ifMissing(null))
          .catch((error) => Promise.reject(this.#failure(error)));
        if (stats?.isDirectory()) await visit(`${name}/`);
        else if (stats && after < name) {
          isInOrder &&= (found.at(-1)?.name ?? "") < name;
          found.push({ name, bytes: stats.size, storedAt: stats.mtimeMs });
        }
      }
    };
    await visit(prefix.slice(0, prefix.lastIndexOf("/") + 1));
    // libuv has sorted each directory in another thread.
    return isInOrder ? found : found.sort((a, b) => (a.name < b.name ? -1 : 1));
  }

  async #makeDirectory(path: string, owner: Stats | null): Promise<void> {
    await this.#requireBase();
    const created = await mkdir(path, { recursive: true, mode: 0o700 });
    if (created === undefined) return;
    for (let at = path; owner?.uid && created.length <= at.length; at = dirname(at))
      await lchown(at, owner.uid, owner.gid);
    for (let at = path; at.length >= dirname(created).length; at = dirname(at)) await syncPath(at);
  }

  async #requireBase(): Promise<void> {
    const found = await stat(this.#base).catch((error: unknown) => error as NodeJS.ErrnoException);
    if (found instanceof Error) throw this.#failure(found);
    const [before, disk] = [this.#baseIdentity, `${found.dev} ${found.ino}`];
    this.#baseIdentity = disk;
    // After a change of disk, the writer must check which objects still exist.
    if (before !== "" && before !== disk)
      throw new HoldfastError(
        "HOLDFAST_ARCHIVE_PLACE",
        `${this.title}: the disk of ${this.#base} was mounted or unmounted meanwhile`,
      );
  }

  #failure(error: unknown): HoldfastError {
    if (error instanceof HoldfastError) return error;
    const because = withAdvice(error, this.#base);
    return new HoldfastError("HOLDFAST_ARCHIVE_PLACE", `${this.title}: ${because}`, error);
  }
}

function withAdvice(error: unknown, base: string): string {
  const advice = {
    ENOENT: `; make the directory ${base} for the user ${userName()}, or mount its disk`,
    ENOSPC: "; free space on its disk",
    EACCES: `; let the user ${userName()} write there`,
  }[codeOf(error)];
  return `${error instanceof Error ? error.message : String(error)}${advice ?? ""}`;
}
