/** Buffers what a client has sent since its session was last idle, in case it must be sent again to a new session. */
import type { Chunk } from "../../clients/shared-read-buffer.ts";

/** A session with more than this in flight cannot move. */
export const bufferedMaxBytes = 1024 * 1024;

export class ResendBuffer {
  #chunks: Chunk[] = [];
  #bufferedBytes = 0;
  /** The number of bytes sent to the current session after the startup packet. */
  #sentBytes = 0;

  add(chunk: Chunk): void {
    this.#sentBytes += chunk.length;
    this.#bufferedBytes += chunk.length;
    if (this.#bufferedBytes <= bufferedMaxBytes) this.#chunks.push(chunk);
    else this.#chunks = [];
  }

  clear(): void {
    if (this.#bufferedBytes === 0) return;
    this.#chunks = [];
    this.#bufferedBytes = 0;
  }

  /** The buffer is sent again to a new session, which has already received `sentBytes`. */
  restart(sentBytes: number): void {
    this.#sentBytes = sentBytes + this.#bufferedBytes;
  }

  /** Drops the first `forwardedBytes` of the session. Returns false if the bytes after them are no longer buffered. */
  discardUpTo(forwardedBytes: number): boolean {
    const from = forwardedBytes - (this.#sentBytes - this.#bufferedBytes);
    if (from < 0 || this.#bufferedBytes < from || bufferedMaxBytes < this.#bufferedBytes) return false;
    const all = this.#chunks.map((chunk) =>
      typeof chunk === "string" ? Buffer.from(chunk, "latin1") : chunk,
    );
    const rest = Buffer.concat(all).subarray(from);
    this.#chunks = rest.length === 0 ? [] : [rest];
    this.#bufferedBytes = rest.length;
    return true;
  }

  /** Nothing is in flight, and nothing was sent after the first `forwardedBytes`. */
  isIdleAfter(forwardedBytes: number): boolean {
    return this.#bufferedBytes === 0 && this.#sentBytes === forwardedBytes;
  }

  get bufferedBytes(): number {
    return this.#bufferedBytes;
  }

  get chunks(): readonly Chunk[] {
    return this.#chunks;
  }
}
