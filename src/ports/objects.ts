/** Port to a place that keeps objects for good: each name is written once, and never gets another content. */
import type { ArchiveKeys } from "../core/model/archive.ts";
import type { WallMs } from "../core/model/time.ts";

export interface ObjectInfo {
  /** From the root of the place on, with `/` between its parts. */
  readonly name: string;
  readonly bytes: number;
  readonly storedAt: WallMs;
}

export interface Objects {
  /** For people: `folder /srv/archive` or `bucket acme at https://…`. */
  readonly title: string;
  /**
   * Resolves when the object is safe there. `there`: it has this content already, or may not be compared. `differs`: it has another one,
   * and keeps it.
   */
  put(name: string, content: Buffer, signal: AbortSignal): Promise<"stored" | "there" | "differs">;
  /** null: there is certainly no such object. Rejects if the place does not say, or the object is damaged. */
  get(name: string, signal: AbortSignal): Promise<Buffer | null>;
  /** All whose names begin with `prefix`, in the order of their names. `after`: only those that come after this name. */
  list(prefix: string, signal: AbortSignal, after?: string): Promise<readonly ObjectInfo[]>;
  /** Whether the place puts another content under a name that is taken, because it ignores or refuses conditional writes. Absent: it does not. */
  replaces?(signal: AbortSignal): Promise<boolean>;
  /** Whether it takes objects, and refuses to list them. Absent: it does not. */
  isWriteOnly?(signal: AbortSignal): Promise<boolean>;
  /** The keys that this host has now; null or absent: nothing is encrypted. */
  keys?(): Promise<ArchiveKeys | null>;
  /** False: the place refuses, as it does a key that may only write. Rejects if the place does not respond. */
  remove(name: string, signal: AbortSignal): Promise<boolean>;
}
