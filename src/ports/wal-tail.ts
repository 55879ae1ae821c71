/** The newest WAL of a data store, as a copy that has nothing else keeps it. */
import type { Lsn } from "../core/model/database/lsn.ts";

/** A piece of it. */
export interface WalChunk {
  /** Of the last timeline: the content of its history file; empty for the first. */
  readonly history: string;
  readonly timeline: number;
  /** Where the copy begins, and where it ends. */
  readonly begins: Lsn;
  readonly end: Lsn;
  /** From the position that was asked for; empty: the copy has nothing there. */
  readonly bytes: Buffer;
}

/** `length`: the most that is wanted. */
export type ReadWalTail = (from: Lsn, length: number, signal: AbortSignal) => Promise<WalChunk>;
