/**
 * Measures free space, and checks a disk after an I/O error, before a server is started on it or data is copied to it.
 *
 * DISK-1. After an I/O error, the disk must first store and sync a small file.
 * DISK-2. If the disk passes and then fails again, the pauses between attempts grow. Small files prove little, and repeated
 *     starts or base backups that fail halfway also load the host and the primary.
 */

import { readdir, realpath, rm, statfs } from "node:fs/promises";
import { join } from "node:path";
import { messageOf } from "../../../../core/model/error-code.ts";
import type { MemberInspection } from "../../../../core/model/inspection.ts";
import type { InstantMs } from "../../../../core/model/time.ts";
import { BackgroundTask } from "../../background-task.ts";
import { DatabaseError } from "../../database-error.ts";
import type { OsUser } from "../os-user.ts";
import { writeDurable } from "./durable-file.ts";

/**
 * The pause after the first I/O error, which outlasts a bus reset, and doubles with each further error. The maximum bounds
 * how long an operator has to wait.
 */
const backoffFirstMs = 5000;
const backoffMaxMs = 600_000;

/** After an I/O error, a file system may become read-only. */
const ioErrorCodes = ["EIO", "EROFS"];
/** The same errors in the log of a server that did not start, in English. */
const ioErrorInLog = /Input\/output error|Read-only file system/;

export class DiskErrorBackoff {
  readonly #member: string;
  readonly #probeFile: string;
  readonly #account: OsUser;
  readonly #now: () => InstantMs;
  #failures = 0;
  #lastError = "";
  #retryAt = Number.NEGATIVE_INFINITY;

  constructor(options: {
    readonly member: string;
    readonly stateDir: string;
    readonly account: OsUser;
    readonly now: () => InstantMs;
  }) {
    this.#member = options.member;
    this.#probeFile = join(options.stateDir, "disk-probe");
    this.#account = options.account;
    this.#now = options.now;
  }

  /** Runs `action`, which needs the disk, or throws HOLDFAST_PG_DISK with the reason. */
  async guard<T>(action: () => Promise<T>): Promise<T> {
    if (0 < this.#failures) await this.#check();
    try {
      const result = await action();
      this.#failures = 0;
      return result;
    } catch (error) {
      this.#recordFailure(error);
      throw error;
    }
  }

  #recordFailure(error: unknown): void {
    if (!isIoError(error)) return;
    const backoffMs = Math.min(backoffMaxMs, backoffFirstMs * 2 ** Math.min(this.#failures, 10));
    this.#failures += 1;
    this.#lastError = messageOf(error);
    this.#retryAt = this.#now() + backoffMs;
  }

  async #check(): Promise<void> {
    const failed = `the disk of ${this.#member} has failed (${this.#lastError})`;
    const advice =
      "check it (dmesg, smartctl), and repair or replace it; move unreadable data away; restart the agent to try at once";
    try {
      // DISK-1
      await writeDurable(this.#probeFile, "x".repeat(8192), this.#account);
      await rm(this.#probeFile, { force: true });
    } catch (cause) {
      throw this.#error(`${failed} and accepts no writes (${messageOf(cause)}): ${advice}`, cause);
    }
    // DISK-2
    const leftMs = this.#retryAt - this.#now();
    if (0 < leftMs)
      throw this.#error(`${failed}; the next attempt is in ${Math.ceil(leftMs / 1000)} s: ${advice}`);
  }

  #error(message: string, cause?: unknown): DatabaseError {
    return new DatabaseError("HOLDFAST_PG_DISK", message, { retryable: true, cause });
  }
}

/** Whether the error is from a disk of this host. A primary's error about its own disk does not count. */
export function isIoError(error: unknown): boolean {
  if (!(error instanceof Error)) return false;
  const { code } = error as NodeJS.ErrnoException;
  if (code === "HOLDFAST_PG_START" && ioErrorInLog.test(error.message)) return true;
  return (code !== undefined && ioErrorCodes.includes(code)) || isIoError(error.cause);
}

type Space = Pick<MemberInspection, "full" | "freePercent" | "leastFree">;

/** PostgreSQL writes pages of 8 KiB. A full file system may still report a few free blocks. */
const spaceMinBytes = 64 * 1024;

/**
 * Measures free space on a member's disks. WAL and tablespaces may have disks of their own, through links in the data
 * directory.
 */
export class DiskSpace {
  readonly #directory: string;
  readonly #task = new BackgroundTask();
  /** The latest measurement. */
  latest: Space = { full: false, freePercent: null };

  constructor(directory: string) {
    this.#directory = directory;
  }

  /** Measures in the background, so that a hung disk does not block the caller. */
  refresh(): void {
    this.#task.run(0, async () => {
      this.latest = await this.#check();
    });
  }

  async #check(): Promise<Space> {
    const links = join(this.#directory, "pg_tblspc");
    const tablespaces = (await readdir(links).catch(() => [])).map((name) => join(links, name));
    const data = await spaceIn(this.#directory);
    const wal = await spaceIn(join(this.#directory, "pg_wal")).catch(() => data);
    const others = [];
    // Measure sequentially, so that a hung disk blocks only one of the four threads that serve all file and DNS calls.
    for (const path of tablespaces) others.push(await spaceIn(path).catch(() => data));
    const [fullest = data] = [data, wal, ...others].sort((a, b) => (a.percent ?? 100) - (b.percent ?? 100));
    return {
      // A full tablespace stops only the writes to its own tables.
      full: data.isFull || wal.isFull,
      freePercent: fullest.percent,
      ...(fullest !== data && { leastFree: await realpath(fullest.path) }),
    };
  }
}

/** Free disk space for users other than root, as `df` counts it. */
async function spaceIn(path: string) {
  const { bavail, bfree, blocks, bsize } = await statfs(path);
  const usable = blocks - bfree + bavail;
  return {
    path,
    isFull: bavail * bsize < spaceMinBytes,
    percent: usable === 0 ? null : Math.floor((100 * bavail) / usable),
  };
}
