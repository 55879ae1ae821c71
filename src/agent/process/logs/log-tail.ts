/** Reads the lines that another process appends to a log, also across a rotation that copies it to `PATH.1` and truncates it. */
import { open, stat } from "node:fs/promises";

/** The most that one call reads of a file. */
const readMaxBytes = 256 * 1024;
const newline = 10;

export interface NewLines {
  /** Whole lines. */
  readonly text: string;
  /** Where the next call continues. */
  readonly offset: number;
  /** Whether a rotation has removed lines that were not read. */
  readonly hasGap: boolean;
}

/** Without an `offset`, starts at the end. A missing file counts as empty. */
export async function readNewLines(path: string, offset: number | undefined): Promise<NewLines> {
  const size = await sizeOf(path);
  if (offset === undefined || offset === size) return { text: "", offset: size, hasGap: false };
  if (offset < size) return { ...(await readLines(path, offset)), hasGap: false };
  const rotatedSize = await sizeOf(`${path}.1`);
  if (rotatedSize <= offset) return { text: "", offset: 0, hasGap: false };
  const { text } = await readLines(`${path}.1`, offset);
  return { text, offset: 0, hasGap: offset + readMaxBytes < rotatedSize };
}

async function sizeOf(path: string): Promise<number> {
  try {
    return (await stat(path)).size;
  } catch (error) {
    if ((error as NodeJS.ErrnoException).code === "ENOENT") return 0;
    throw error;
  }
}

/** Skips the rest of a line that began before `offset`, because a part of a statement could look like an error. */
async function readLines(path: string, offset: number): Promise<Omit<NewLines, "hasGap">> {
  const from = Math.max(0, offset - 1);
  const file = await open(path, "r");
  try {
    const { buffer, bytesRead } = await file.read(Buffer.allocUnsafe(readMaxBytes), 0, readMaxBytes, from);
    const bytes = buffer.subarray(0, bytesRead);
    const begin = offset === 0 ? 0 : bytes.indexOf(newline) + 1;
    const end = bytes.lastIndexOf(newline) + 1;
    if (offset < from + end) return { text: bytes.toString("utf8", begin, end), offset: from + end };
    // The line is still being written, or is longer than one read.
    return { text: "", offset: bytesRead === readMaxBytes ? from + bytesRead : offset };
  } finally {
    await file.close();
  }
}
