/** What a client has said at its gate and PostgreSQL was not given yet, in order. */
import type { SessionFollower } from "./postgres-wire.ts";

export class ClientWords {
  readonly #follower: SessionFollower;
  readonly #chunks: Buffer[] = [];
  #keptBytes = 0;
  #passedBytes = 0;

  /** `follower`: is shown what is taken. */
  constructor(follower: SessionFollower) {
    this.#follower = follower;
  }

  get keptBytes(): number {
    return this.#keptBytes;
  }

  /** OFFER-2. */
  get passedBytes(): number {
    return this.#passedBytes;
  }

  /** What would be taken next; null: nothing is kept. */
  get next(): Buffer | null {
    return this.#chunks[0] ?? null;
  }

  keep(chunk: Buffer): void {
    this.#chunks.push(chunk);
    this.#keptBytes += chunk.length;
  }

  /** Removes the next chunk for PostgreSQL, or its messages up to where `mustStop` is true. */
  take(mustStop: () => boolean): Buffer {
    const chunk = this.#chunks.shift() ?? Buffer.alloc(0);
    // None of what is no message of PostgreSQL's.
    const bytes = this.#follower.fromClient(chunk, mustStop) || chunk.length;
    const isPart = bytes < chunk.length;
    if (isPart) this.#chunks.unshift(chunk.subarray(bytes));
    const taken = isPart ? chunk.subarray(0, bytes) : chunk;
    this.#keptBytes -= taken.length;
    this.#passedBytes += taken.length;
    return taken;
  }
}
