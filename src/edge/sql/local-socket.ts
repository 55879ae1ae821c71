/**
 * A connection between an edge and a gate in the same process. It behaves like a TCP connection, and needs no system call.
 *
 * - LOCAL-1. Data is never delivered during the call that sends it, because both sides update their state after they write. It is
 *   delivered before the event loop continues, and in order.
 * - LOCAL-2. A side that does not read buffers up to its high-water mark and one more write. Then writes wait, and a reset discards
 *   them.
 */
import { Socket } from "node:net";
import type { OnBytes } from "../clients/shared-read-buffer.ts";

interface Delivery {
  readonly to: LocalSocket;
  readonly payload: Buffer | "end" | "reset";
  next: Delivery | null;
}

let first: Delivery | null = null;
let last: Delivery | null = null;
/** Whether `deliverAll` will run without being scheduled again. */
let isDeliveryDue = false;

export class LocalSocket extends Socket {
  #peer: LocalSocket = this;
  /** Completes the peer's write that waits for buffer space here. */
  #onDrain: (() => void) | null = null;
  #isReset = false;

  static pair(): readonly [LocalSocket, LocalSocket] {
    const [one, other] = [new LocalSocket({ allowHalfOpen: true }), new LocalSocket({ allowHalfOpen: true })];
    one.#peer = other;
    other.#peer = one;
    return [one, other];
  }

  /** Sends without the stream's bookkeeping. `bytes` must stay valid. Returns false if nothing was sent and `write` must be used. */
  trySend(bytes: Buffer): boolean {
    if (this.#peer.readableLength > 0) return false;
    enqueue(this.#peer, bytes);
    return true;
  }

  /** Only `deliverAll` may call this method. */
  receive(payload: Delivery["payload"]): void {
    if (this.destroyed) return;
    if (typeof payload === "string") {
      if (payload === "end") this.push(null);
      else this.destroy();
      return;
    }
    // `push` would schedule a tick for every chunk.
    if (this.readableFlowing && this.readableLength === 0) this.emit("data", payload);
    else if (!this.push(payload)) return;
    this._read();
  }

  override resetAndDestroy(): this {
    this.#isReset = true;
    return this.destroy();
  }

  override _read(): void {
    const onDrain = this.#onDrain;
    if (onDrain === null) return;
    this.#onDrain = null;
    process.nextTick(onDrain);
  }

  override _write(chunk: Buffer | string, encoding: BufferEncoding, onDone: () => void): void {
    this._writev([{ chunk, encoding }], onDone);
  }

  override _writev(chunks: { chunk: Buffer | string; encoding: BufferEncoding }[], onDone: () => void): void {
    const peer = this.#peer;
    for (const { chunk, encoding } of chunks)
      if (chunk.length > 0) enqueue(peer, typeof chunk === "string" ? Buffer.from(chunk, encoding) : chunk);
    // LOCAL-2.
    if (peer.destroyed || peer.readableLength < peer.readableHighWaterMark) onDone();
    else peer.#onDrain = onDone;
  }

  override _final(onDone: () => void): void {
    enqueue(this.#peer, "end");
    onDone();
  }

  override _destroy(error: Error | null, onDone: (error?: Error | null) => void): void {
    // After an orderly close the peer can still read what it has received.
    if (this.#isReset || !this.writableFinished) enqueue(this.#peer, "reset");
    else this._read();
    super._destroy(error, onDone);
  }
}

/** Wraps the reader of a real socket, so that what it sends to local sockets arrives when it returns. That is cheaper than a tick. */
export function withLocalDelivery(onBytes: OnBytes): OnBytes {
  return (bytes) => {
    if (isDeliveryDue) return onBytes(bytes);
    isDeliveryDue = true;
    onBytes(bytes);
    deliverAll();
  };
}

function enqueue(to: LocalSocket, payload: Delivery["payload"]): void {
  const delivery = { to, payload, next: null };
  if (last === null) first = delivery;
  else last.next = delivery;
  last = delivery;
  if (isDeliveryDue) return;
  isDeliveryDue = true;
  process.nextTick(deliverAll);
}

function deliverAll(): void {
  while (first !== null) {
    const { to, payload, next } = first;
    first = next;
    if (next === null) last = null;
    to.receive(payload);
  }
  isDeliveryDue = false;
}
