/** Delays a response until one more header field is known. */
import type { Responder } from "../clients/responder.ts";

/** Called when the response is ready. Resolves with alternating names and values, and never rejects. Null adds nothing. */
type ExtraFields = () => Promise<readonly string[]> | null;

export class DelayedResponder implements Responder {
  readonly peer: Responder["peer"];
  readonly protocol: Responder["protocol"];
  onAbort: Responder["onAbort"] = null;
  onDrain: Responder["onDrain"] = null;
  readonly #client: Responder;
  readonly #extraFields: ExtraFields;
  /** The calls that wait behind the head; null while nothing is delayed. Each returns false on backpressure. */
  #queue: (() => unknown)[] | null = null;

  constructor(client: Responder, extraFields: ExtraFields) {
    this.#client = client;
    this.#extraFields = extraFields;
    this.peer = client.peer;
    this.protocol = client.protocol;
    client.onDrain = () => this.onDrain?.();
    client.onAbort = () => {
      this.#queue = null;
      this.onAbort?.();
    };
  }

  interim(status: number, headers: readonly string[]): void {
    this.#client.interim(status, headers);
  }

  respond(status: number, headers: readonly string[], body: Buffer | null): void {
    // Bodies are slices of a read buffer that the next read overwrites.
    const copy = body && Buffer.from(body);
    this.#sendHead(headers, (fields) => this.#client.respond(status, fields, copy));
  }

  begin(status: number, headers: readonly string[], hasLength: boolean): void {
    this.#sendHead(headers, (fields) => this.#client.begin(status, fields, hasLength));
  }

  chunk(bytes: Buffer): boolean {
    if (this.#queue === null) return this.#client.chunk(bytes);
    const copy = Buffer.from(bytes);
    this.#queue.push(() => this.#client.chunk(copy));
    return false;
  }

  end(trailers?: readonly string[]): void {
    this.#afterHead(() => this.#client.end(trailers));
  }

  destroy(): void {
    this.#afterHead(() => this.#client.destroy());
  }

  switchProtocols(headers: readonly string[]) {
    return this.#client.switchProtocols(headers);
  }

  #afterHead(call: () => void): void {
    if (this.#queue === null) call();
    else this.#queue.push(call);
  }

  #sendHead(headers: readonly string[], send: (fields: readonly string[]) => void): void {
    const extra = this.#extraFields();
    if (extra === null) return send(headers);
    this.#queue = [];
    void extra.then((fields) => {
      const queue = this.#queue;
      this.#queue = null;
      if (queue === null) return;
      send([...headers, ...fields]);
      // Only a chunk returns true, and its sender has been paused.
      if (queue.map((call) => call()).at(-1) === true) this.onDrain?.();
    });
  }
}
