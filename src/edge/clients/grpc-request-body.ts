/**
 * The request messages of a gRPC call. They are passed on as they arrive, because a client may wait for a response before it sends more.
 *
 * - CALL-1. They are also kept until the response begins, up to the size of a buffered HTTP body, so that another try can send them again.
 */
import type { Readable, Writable } from "node:stream";
import type { InstantMs } from "../../core/model/time.ts";
import { monotonicNow } from "../../host/monotonic.ts";
import { bufferedBodyMaxBytes } from "./client-limits.ts";

/** The number of chunks is limited, because each may keep a whole read buffer in memory. */
const chunksMax = 1024;

/** The memory for buffered bodies that the streams of one client share. */
export interface BodyBudget {
  readonly canBuffer: boolean;
  addBuffered(bytes: number): void;
}

export class GrpcRequestBody {
  readonly #source: Readable;
  readonly #budget: BodyBudget;
  #chunks: Buffer[] = [];
  #bufferedBytes = 0;
  #sink: Writable | null = null;
  /** Whether all messages so far are still buffered (CALL-1). */
  isReplayable = true;
  /** When the client sent its last message, or null if it may send more. */
  completeAt: InstantMs | null = null;
  onComplete: (() => void) | null = null;

  constructor(source: Readable, budget: BodyBudget) {
    this.#source = source;
    this.#budget = budget;
    source.on("data", (bytes: Buffer) => this.#onData(bytes));
  }

  /** Called when the client half-closes its stream, but not when it resets it. */
  complete(): void {
    this.completeAt = monotonicNow();
    this.#sink?.end();
    this.onComplete?.();
  }

  /** Sends all messages, from the first one on. Replaces the sink of an earlier try. */
  sendTo(sink: Writable): void {
    this.#sink = sink;
    for (const chunk of this.#chunks) sink.write(chunk);
    if (this.completeAt !== null) {
      sink.end();
      return;
    }
    if (this.#isFull) this.release();
    sink.on("drain", () => this.#source.resume());
    if (!sink.writableNeedDrain) this.#source.resume();
  }

  detach(sink: Writable): void {
    if (this.#sink === sink) this.#sink = null;
  }

  /** Frees the buffered messages once no further try can follow. */
  release(): void {
    this.isReplayable = false;
    this.#chunks = [];
    this.#budget.addBuffered(-this.#bufferedBytes);
    this.#bufferedBytes = 0;
  }

  get #isFull(): boolean {
    return (
      bufferedBodyMaxBytes < this.#bufferedBytes || chunksMax < this.#chunks.length || !this.#budget.canBuffer
    );
  }

  #onData(bytes: Buffer): void {
    if (this.#sink?.write(bytes) === false) this.#source.pause();
    if (!this.isReplayable) return;
    this.#chunks.push(bytes);
    this.#bufferedBytes += bytes.length;
    this.#budget.addBuffered(bytes.length);
    if (!this.#isFull) return;
    // While the call is held, flow control makes the client wait.
    if (this.#sink === null) this.#source.pause();
    else this.release();
  }
}
