/** Port to the most recent WAL of a data store, as a WAL copy retains it. */
import type { Lsn } from "../core/model/database/lsn.ts";

/** A contiguous range of WAL. */
export interface WalChunk {
  /** The content of the last timeline's history file. Empty for the first timeline. */
  readonly history: string;
  readonly timeline: number;
  /** `begins` and `end` delimit all WAL that the copy has. */
  readonly begins: Lsn;
  readonly end: Lsn;
  /** WAL from the requested position on. Empty if the copy has none there. */
  readonly bytes: Buffer;
}

/** Reads at most `length` bytes. */
export type ReadWalTail = (from: Lsn, length: number, signal: AbortSignal) => Promise<WalChunk>;
