/** The bytes that a gate has received from a client and not yet forwarded to PostgreSQL. */
import type { ProtocolState } from "./postgres-wire.ts";

export class ClientMessageQueue {
  readonly #protocol: ProtocolState;
  readonly #chunks: Buffer[] = [];
  #bufferedBytes = 0;
  #forwardedBytes = 0;

  /** `protocol`: sees each byte that leaves the queue. */
  constructor(protocol: ProtocolState) {
    this.#protocol = protocol;
  }

  get bufferedBytes(): number {
    return this.#bufferedBytes;
  }

  /** STATEREPORT-2. The number of bytes forwarded to PostgreSQL after the startup packet. */
  get forwardedBytes(): number {
    return this.#forwardedBytes;
  }

  /** The next chunk, or null if the queue is empty. */
  get next(): Buffer | null {
    return this.#chunks[0] ?? null;
  }

  add(chunk: Buffer): void {
    this.#chunks.push(chunk);
    this.#bufferedBytes += chunk.length;
  }

  /** Removes the next chunk for PostgreSQL, or its messages up to where `mustStop` is true. */
  take(mustStop: () => boolean): Buffer {
    const chunk = this.#chunks.shift() ?? Buffer.alloc(0);
    // `ProtocolState` consumes nothing of an invalid message. PostgreSQL rejects it.
    const bytes = this.#protocol.fromClient(chunk, mustStop) || chunk.length;
    const isPart = bytes < chunk.length;
    if (isPart) this.#chunks.unshift(chunk.subarray(bytes));
    const taken = isPart ? chunk.subarray(0, bytes) : chunk;
    this.#bufferedBytes -= taken.length;
    this.#forwardedBytes += taken.length;
    return taken;
  }
}
