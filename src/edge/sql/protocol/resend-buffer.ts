/** Buffers what a client has sent since its session was last idle, in case it must be sent again to a new session. */
import type { Chunk } from "../../clients/slab.ts";

/** A session with more than this in flight cannot move. */
export const bufferedMaxBytes = 1024 * 1024;

export class ResendBuffer {
  #pieces: Chunk[] = [];
  #bufferedBytes = 0;
  /** The number of bytes sent to the current session after the startup packet. */
  #sentBytes = 0;

  add(piece: Chunk): void {
    this.#sentBytes += piece.length;
    this.#bufferedBytes += piece.length;
    if (this.#bufferedBytes <= bufferedMaxBytes) this.#pieces.push(piece);
    else this.#pieces = [];
  }

  clear(): void {
    if (this.#bufferedBytes === 0) return;
    this.#pieces = [];
    this.#bufferedBytes = 0;
  }

  /** The buffer is sent again to a new session, which has already received `sentBytes`. */
  restart(sentBytes: number): void {
    this.#sentBytes = sentBytes + this.#bufferedBytes;
  }

  /** Drops the first `passedBytes` of the session. Returns false if the bytes after them are no longer buffered. */
  keepAfter(passedBytes: number): boolean {
    const from = passedBytes - (this.#sentBytes - this.#bufferedBytes);
    if (from < 0 || this.#bufferedBytes < from || bufferedMaxBytes < this.#bufferedBytes) return false;
    const all = this.#pieces.map((piece) =>
      typeof piece === "string" ? Buffer.from(piece, "latin1") : piece,
    );
    const rest = Buffer.concat(all).subarray(from);
    this.#pieces = rest.length === 0 ? [] : [rest];
    this.#bufferedBytes = rest.length;
    return true;
  }

  /** Nothing is in flight, and nothing was sent after the first `passedBytes`. */
  isIdleAfter(passedBytes: number): boolean {
    return this.#bufferedBytes === 0 && this.#sentBytes === passedBytes;
  }

  get bufferedBytes(): number {
    return this.#bufferedBytes;
  }

  get pieces(): readonly Chunk[] {
    return this.#pieces;
  }
}
