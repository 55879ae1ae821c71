/**
 * Records in the member file whether data pages fail their checksum, and recognizes corruption in the server's log.
 *
 * PostgreSQL verifies a page when it reads it from disk, and loses its failure count in a crash. The record names the data's
 * incarnation, so it survives restarts and rewinds, and becomes void after a reseed.
 */
import type { Incarnation } from "../../../../core/model/id.ts";
import type { PageCorruption } from "../../../../core/model/record.ts";
import type { WallMs } from "../../../../core/model/time.ts";
import type { CorruptionRecord, MemberFile } from "./member-file.ts";

export class CorruptionWatch {
  readonly #file: MemberFile;
  readonly #wall: () => WallMs;
  #record: CorruptionRecord | null;
  #isWriting = false;

  constructor(file: MemberFile, wall: () => WallMs) {
    this.#file = file;
    this.#wall = wall;
    this.#record = file.state.damage ?? null;
  }

  /** The known corruption of the current incarnation. */
  get current(): PageCorruption | undefined {
    if (this.#record === null || this.#record.incarnation !== this.#file.state.incarnation) return undefined;
    const { failures, since } = this.#record;
    return { failures, since };
  }

  /** `failures` is PostgreSQL's count of checksum failures since its last crash. */
  update(incarnation: Incarnation | null, failures: number): void {
    const before = this.current;
    if (incarnation !== null && (before?.failures ?? 0) < failures)
      this.#record = { incarnation, failures, since: before?.since ?? this.#wall() };
    this.#write();
  }

  /**
   * Writes the record in the background, so that a hung disk delays no inspection. A failed write is retried later. A rising
   * count is written only when it has doubled, since each write costs two fsyncs.
   */
  #write(): void {
    if (this.#isWriting || this.#record === null) return;
    const { damage } = this.#file.state;
    if (damage?.incarnation === this.#record.incarnation && this.#record.failures < 2 * damage.failures)
      return;
    this.#isWriting = true;
    void this.#file
      .update({ damage: this.#record })
      .catch(() => undefined)
      .finally(() => {
        this.#isWriting = false;
      });
  }
}

/** Operating system errors that do not indicate corruption, whichever file they concern. */
export const hostErrors =
  /Permission denied|No space left on device|Cannot allocate memory|Too many open files|Disk quota exceeded/;

/** Messages of PostgreSQL 15 to 18 (xlogrecovery.c, xlog.c, miscinit.c, bufmgr.c), in English (LC_ALL). */
const corruptionPatterns: readonly RegExp[] = [
  /PANIC:/,
  /checkpoint record/,
  /control file/,
  /is not a valid data directory/,
  /requested timeline \d+/,
  /WAL ends before/,
  /invalid (page|data) in/,
  /could not access status of transaction/,
  /could not (open|read|stat) (file|directory) "([^"]*\/)?(PG_VERSION|global|base|pg_[a-z]+)(\/[^"]*)?"/,
];

/**
 * Whether the last lines of a server's log show that it failed to start because of corrupt data. Only corruption calls for a
 * reseed. A missing library, too little memory or a setting below the primary's would also stop the reseeded member, and
 * repeated reseeds would fill the disk with intact data directories.
 */
export function indicatesCorruption(output: string): boolean {
  return !hostErrors.test(output) && corruptionPatterns.some((pattern) => pattern.test(output));
}
