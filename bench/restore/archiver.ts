/** The interface that the benchmark needs from both tools. */
import type { SpanMs, WallMs } from "../../src/core/model/time.ts";
import type { Database } from "../../src/ports/database.ts";

export const hour = AbortSignal.timeout(3_600_000);

export interface Restore {
  /** Until a server accepts writes. */
  readonly ms: SpanMs;
  readonly rows: number;
  /** Absent: the tool predicts nothing, or has restored nothing before. */
  readonly predictedMs?: SpanMs;
}

export interface Archiver extends Disposable {
  /** The member's settings, from its start. */
  readonly settings: Readonly<Record<string, string>>;
  /** Takes a base backup, and archives from then on. Resolves with the duration of the backup. */
  begin(member: Database): Promise<SpanMs>;
  /** Resolves when the archive has all WAL up to now. */
  catchUp(): Promise<void>;
  /** Restores into an empty directory, which is removed afterwards. */
  restore(to: WallMs): Promise<Restore>;
}
