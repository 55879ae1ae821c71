/** Buffers what a client has sent since its session was last idle, in case it must be sent again to a new session. */
import type { Piece } from "../../clients/slab.ts";

/** A session with more than this in flight cannot move. */
export const keptMaxBytes = 1024 * 1024;

export class Unanswered {
  #pieces: Piece[] = [];
  #keptBytes = 0;
  /** Sent to the current session after the startup packet. */
  #saidBytes = 0;

  say(piece: Piece): void {
    this.#saidBytes += piece.length;
    this.#keptBytes += piece.length;
    if (this.#keptBytes <= keptMaxBytes) this.#pieces.push(piece);
    else this.#pieces = [];
  }

  answered(): void {
    if (this.#keptBytes === 0) return;
    this.#pieces = [];
    this.#keptBytes = 0;
  }

  /** The buffer is sent again to a new session, which has already received `sentBytes`. */
  beginAgain(saidBytes: number): void {
    this.#saidBytes = saidBytes + this.#keptBytes;
  }

  /** Drops the first `passedBytes` of the session. False: the bytes after them are no longer buffered. */
  keepAfter(passedBytes: number): boolean {
    const from = passedBytes - (this.#saidBytes - this.#keptBytes);
    if (from < 0 || this.#keptBytes < from || keptMaxBytes < this.#keptBytes) return false;
    const all = this.#pieces.map((piece) =>
      typeof piece === "string" ? Buffer.from(piece, "latin1") : piece,
    );
    const rest = Buffer.concat(all).subarray(from);
    this.#pieces = rest.length === 0 ? [] : [rest];
    this.#keptBytes = rest.length;
    return true;
  }

  /** Nothing is in flight, and nothing was sent after the first `passedBytes`. */
  isAtRestAfter(passedBytes: number): boolean {
    return this.#keptBytes === 0 && this.#saidBytes === passedBytes;
  }

  get keptBytes(): number {
    return this.#keptBytes;
  }

  get pieces(): readonly Piece[] {
    return this.#pieces;
  }
}
