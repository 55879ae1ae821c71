/** Keeps a client's bytes at the edge for a moment, while it is unclear whether the primary's region is lost (SESSIONMOVE-5). */
import type { SpanMs } from "../../../core/model/time.ts";

const checkEveryMs: SpanMs = 50;
const deferredMaxBytes = 64 * 1024;

export class DeferredInput {
  readonly #shouldWait: () => boolean;
  readonly #forward: (bytes: Buffer) => void;
  #bytes: Buffer | null = null;
  #timer: NodeJS.Timeout | undefined;

  constructor(shouldWait: () => boolean, forward: (bytes: Buffer) => void) {
    this.#shouldWait = shouldWait;
    this.#forward = forward;
  }

  /** `bytes` need be valid only during the call. */
  add(bytes: Buffer): void {
    if (this.#bytes === null && !this.#shouldWait()) return this.#forward(bytes);
    if (this.#bytes === null)
      this.#timer = setInterval(() => this.#shouldWait() || this.flush(), checkEveryMs);
    this.#bytes = Buffer.concat(this.#bytes === null ? [bytes] : [this.#bytes, bytes]);
    if (deferredMaxBytes < this.#bytes.length) this.flush();
  }

  flush(): void {
    const bytes = this.#bytes;
    if (bytes === null) return;
    clearInterval(this.#timer);
    this.#bytes = null;
    this.#forward(bytes);
  }
}
