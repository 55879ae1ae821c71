/** Port to the pages that a member has in memory. A standby has the same files and block numbers as its primary. */

/** Pages are listed and loaded in chunks of this size, which cloud volumes count as one operation. */
export const chunkBytes = 256 * 1024;

/** A file of a table or an index, relative to the data directory. */
export const relationFilePattern =
  /^(global|base\/\d+|pg_tblspc\/\d+\/PG_\d+_\d+\/\d+)\/\d+(_fsm|_vm)?(\.\d+)?$/;

export interface HotFile {
  readonly path: string;
  /** A bitmap in base64. The highest bit of its first byte stands for the file's first chunk. */
  readonly chunks: string;
}

export interface WarmingProgress {
  readonly isDone: boolean;
}

export interface PageCache {
  /** How much a standby may load. */
  readonly budgetBytes: number;
  /** On a primary: the chunks that clients use, the busiest file first. Empty if the data is too small to need warming. */
  listHot(signal: AbortSignal): Promise<readonly HotFile[]>;
  /** Reads part of a file into the kernel's cache. A missing file has no bytes. `diskBytes` were not cached before. */
  load(
    path: string,
    offset: number,
    length: number,
  ): Promise<{ readonly bytes: number; readonly diskBytes: number }>;
}
