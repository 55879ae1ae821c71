/**
 * Reads user-specified files up to a limit, so that naming a dump, log or device by mistake cannot exhaust
 * memory.
 */
import { closeSync, fstatSync, openSync, readSync } from "node:fs";
import { open } from "node:fs/promises";

/** Well above real inputs. The largest CRLs are about 30 MB. */
const bytesMax = 64 * 2 ** 20;
const chunkBytes = 64 * 1024;

/** `file`: a path, or 0 for standard input. Throws at once if a file is larger, else as soon as that much was read. */
export function readBounded(file: string | 0, maxBytes = bytesMax): Buffer {
  const fd = file === 0 ? 0 : openSync(file, "r");
  try {
    const chunks = new Chunks(fstatSync(fd).size, maxBytes);
    const chunk = Buffer.allocUnsafe(chunkBytes);
    for (;;) {
      const read = readOrWait(fd, chunk);
      if (read === 0) return chunks.whole();
      chunks.add(chunk.subarray(0, read));
    }
  } finally {
    if (fd !== 0) closeSync(fd);
  }
}

/** The same without blocking the process on a slow disk. */
export async function loadBounded(path: string, maxBytes = bytesMax): Promise<Buffer> {
  const file = await open(path, "r");
  try {
    const chunks = new Chunks((await file.stat()).size, maxBytes);
    const chunk = Buffer.allocUnsafe(chunkBytes);
    for (;;) {
      const { bytesRead } = await file.read(chunk);
      if (bytesRead === 0) return chunks.whole();
      chunks.add(chunk.subarray(0, bytesRead));
    }
  } finally {
    await file.close();
  }
}

export class TooLarge extends Error {}

class Chunks {
  readonly #maxBytes: number;
  readonly #all: Buffer[] = [];
  #bytes = 0;

  constructor(size: number, maxBytes: number) {
    this.#maxBytes = maxBytes;
    this.#checkSize(size);
  }

  add(chunk: Buffer): void {
    // Copy the bytes, so that each short read from a pipe does not retain a whole buffer.
    this.#all.push(Buffer.from(chunk));
    this.#bytes += chunk.length;
    this.#checkSize(this.#bytes);
  }

  whole(): Buffer {
    return Buffer.concat(this.#all);
  }

  #checkSize(bytes: number): void {
    if (bytes <= this.#maxBytes) return;
    const mb = (count: number) => Math.ceil(count / 1e6);
    throw new TooLarge(
      `the file has ${mb(bytes)} MB or more, but the limit is ${mb(this.#maxBytes)} MB: check that it is the right file`,
    );
  }
}

/** Standard input may be a pipe that does not block, and then has nothing yet. */
function readOrWait(fd: number, chunk: Buffer): number {
  for (;;) {
    try {
      return readSync(fd, chunk);
    } catch (error) {
      if ((error as NodeJS.ErrnoException).code !== "EAGAIN") throw error;
      Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0, 20);
    }
  }
}
