/** Counts a client's round trips to PostgreSQL. Each ReadyForQuery message completes one. */

const sslRequest = 80877103;
const gssRequest = 80877104;
const readyForQuery = 0x5a;

export class SqlWaits {
  count = 0;
  /** SSL and GSS requests whose one-byte response has not arrived yet. */
  #pendingNegotiations = 0;
  #isOpen = false;
  #head = Buffer.alloc(0);
  #skip = 0;

  /** The first bytes of a client, before it has logged in. */
  onClientData(chunk: Buffer): void {
    if (this.#isOpen || chunk.length !== 8) return;
    if ([sslRequest, gssRequest].includes(chunk.readInt32BE(4))) this.#pendingNegotiations++;
  }

  onServerData(chunk: Buffer): void {
    let at = 0;
    for (; this.#pendingNegotiations > 0 && at < chunk.length; at++) this.#pendingNegotiations--;
    while (at < chunk.length) {
      this.#isOpen = true;
      if (this.#skip > 0) {
        const passed = Math.min(this.#skip, chunk.length - at);
        this.#skip -= passed;
        at += passed;
        continue;
      }
      // The header is a type byte and a length that includes itself.
      const taken = chunk.subarray(at, at + 5 - this.#head.length);
      this.#head = Buffer.concat([this.#head, taken]);
      at += taken.length;
      if (this.#head.length < 5) return;
      if (this.#head[0] === readyForQuery) this.count++;
      this.#skip = Math.max(0, this.#head.readInt32BE(1) - 4);
      this.#head = Buffer.alloc(0);
    }
  }
}
