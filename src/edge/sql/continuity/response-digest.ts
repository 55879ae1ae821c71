/** Remembers a response in bounded memory, to compare it with the response to a replay. */
import { createHash, type Hash } from "node:crypto";

/** Responses up to this size are stored verbatim, which is cheaper than hashing them. */
export const bufferedMaxBytes = 512;

export class ResponseDigest {
  #buffered = "";
  #hash: Hash | null = null;
  #bytes = 0;

  get bytes(): number {
    return this.#bytes;
  }

  /** For a response that no replay will be compared with. A recovery must still know that the client has a part of it. */
  count(text: string): void {
    this.#bytes += text.length;
  }

  add(text: string): void {
    this.#bytes += text.length;
    this.#buffered += text;
    if (this.#bytes <= bufferedMaxBytes) return;
    this.#hash ??= createHash("sha256");
    this.#hash.update(this.#buffered, "latin1");
    this.#buffered = "";
  }

  equals(other: ResponseDigest): boolean {
    return this.#bytes === other.#bytes && this.#value === other.#value;
  }

  get #value(): string {
    return this.#hash?.copy().digest("hex") ?? this.#buffered;
  }
}
