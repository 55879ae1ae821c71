/**
 * Counts the requests of one service that get no response: those that are overdue, and those that their client abandons.
 *
 * Long polls, uploads and users who navigate away are normal. A wait therefore counts early only if the request is stalled:
 * the edge has held it, or no request like it (read or write) has succeeded since it arrived.
 */

import type { InstantMs, SpanMs } from "../../core/model/time.ts";
import { LongPolls, longPollMs } from "./long-polls.ts";
import type { Counter } from "./metrics.ts";

export interface PendingRequest {
  readonly arrivedAt: InstantMs;
  readonly isRead: boolean;
  readonly wasHeld: boolean;
  /** Whether the client is still expected to send, as in an upload or a gRPC stream. */
  readonly isStreaming: boolean;
  /** The method and the path without its IDs. It is computed on demand. */
  readonly route: string;
  /** Its index in `PendingRequests`, which sets it. */
  slot?: number;
}

interface Limits {
  readonly stalledMs: SpanMs;
  readonly otherwiseMs: SpanMs;
}

/** Just under the common client timeouts of 1 s and 5 s. */
const abandonedAfter: Limits = { stalledMs: 900, otherwiseMs: 4000 };
const overdueAfter: Limits = { stalledMs: 4000, otherwiseMs: longPollMs };

export class PendingRequests {
  readonly #abandoned: Counter;
  /** An unordered array, because a Set would hash every request, and keep reallocating its table. */
  readonly #pending: PendingRequest[] = [];
  readonly #longPolls = new LongPolls();
  #readSucceededAt: InstantMs = Number.NEGATIVE_INFINITY;
  #writeSucceededAt: InstantMs = Number.NEGATIVE_INFINITY;

  constructor(abandoned: Counter) {
    this.#abandoned = abandoned;
  }

  arrived(request: PendingRequest): void {
    request.slot = this.#pending.push(request) - 1;
  }

  responded(request: PendingRequest, isSuccess: boolean, now: InstantMs): void {
    this.#remove(request);
    if (!isSuccess) return;
    if (request.isRead) this.#readSucceededAt = now;
    else this.#writeSucceededAt = now;
    if (!request.wasHeld) this.#longPolls.succeeded(request, now - request.arrivedAt, now);
  }

  /** The client has left before the response began. */
  left(request: PendingRequest, now: InstantMs): void {
    if (!this.#remove(request)) return;
    if (this.#exceeds(abandonedAfter, request, now)) this.#abandoned.add();
    // Users leave healthy long polls all the time.
    else if (this.#isStalled(request)) this.#longPolls.givenUp(request);
  }

  isLongPoll(request: PendingRequest, now: InstantMs): boolean {
    return this.#longPolls.has(request, now);
  }

  overdue(now: InstantMs): number {
    return this.#pending.filter((request) => this.#exceeds(overdueAfter, request, now)).length;
  }

  /** Moves the last request into the free slot. Returns whether the request was pending. */
  #remove(request: PendingRequest): boolean {
    const { slot = 0 } = request;
    if (this.#pending[slot] !== request) return false;
    const last = this.#pending.pop() as PendingRequest;
    last.slot = slot;
    if (last !== request) this.#pending[slot] = last;
    return true;
  }

  #isStalled({ arrivedAt, isRead, wasHeld }: PendingRequest): boolean {
    return wasHeld || (isRead ? this.#readSucceededAt : this.#writeSucceededAt) < arrivedAt;
  }

  #exceeds({ stalledMs, otherwiseMs }: Limits, request: PendingRequest, now: InstantMs): boolean {
    const { arrivedAt, wasHeld } = request;
    if (now - arrivedAt < (this.#isStalled(request) ? stalledMs : otherwiseMs)) return false;
    if (request.isStreaming) return false;
    return wasHeld || !this.isLongPoll(request, now);
  }
}
