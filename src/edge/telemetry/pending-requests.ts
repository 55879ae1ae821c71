/**
 * Counts the requests of one service that get no response: those that are overdue, and those that their client abandons.
 *
 * Slow routes and users who navigate away are normal. A request is therefore overdue, or abandoned early, only if it is stalled:
 * the edge has held it, or no request like it (read or write) has succeeded since its wait began.
 */

import type { InstantMs, SpanMs } from "../../core/model/time.ts";
import type { Counter } from "./metrics.ts";

export interface PendingRequest {
  /** When the client began to wait for the service. Infinite if the request is expected to wait, as a declared long poll is. */
  readonly waitingSince: InstantMs;
  readonly isRead: boolean;
  readonly wasHeld: boolean;
  /** Its client is another service. */
  readonly isCall?: boolean;
  /** Its index in `PendingRequests`, which sets it. */
  slot?: number;
}

/** Just under the common client timeouts of 1 s and 5 s. */
const stalledAbandonedAfterMs: SpanMs = 900;
const overdueAfterMs: SpanMs = 4000;
/** Services have shorter timeouts than users. A hung callee would otherwise show no error, and its callers would be blamed. */
const callAbandonedAfterMs: SpanMs = 90;

export class PendingRequests {
  readonly #abandoned: Counter;
  /** An unordered array, because a Set would hash every request, and keep reallocating its table. */
  readonly #pending: PendingRequest[] = [];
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
  }

  /** The client has left before the response began. Returns whether the request counts as abandoned. */
  left(request: PendingRequest, now: InstantMs): boolean {
    if (!this.#remove(request)) return false;
    const stalledLimitMs = request.isCall ? callAbandonedAfterMs : stalledAbandonedAfterMs;
    const limitMs = this.#isStalled(request) ? stalledLimitMs : overdueAfterMs;
    if (now - request.waitingSince < limitMs) return false;
    this.#abandoned.add();
    return true;
  }

  overdue(now: InstantMs): number {
    return this.#pending.filter((one) => overdueAfterMs <= now - one.waitingSince && this.#isStalled(one))
      .length;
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

  #isStalled({ waitingSince, isRead, wasHeld }: PendingRequest): boolean {
    return wasHeld || (isRead ? this.#readSucceededAt : this.#writeSucceededAt) < waitingSince;
  }
}
