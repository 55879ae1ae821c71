/**
 * Counts the requests of one service that get no response: those that are overdue, and those that their client abandons.
 *
 * Slow routes and users who navigate away are normal. A request is therefore overdue, or abandoned early, only if it is stalled:
 * the edge has held it, or no request like it (read or write) has succeeded since its wait began. And a client that leaves a
 * route before its usual response time is no error, while the service responds promptly to other requests.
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
  /** Its method and path, without what varies between requests. */
  readonly route?: string;
  /** Its index in `PendingRequests`, which sets it. */
  slot?: number;
}

/** Just under the common client timeouts of 1 s and 5 s. */
const stalledAbandonedAfterMs: SpanMs = 900;
const overdueAfterMs: SpanMs = 4000;
/** Services have shorter timeouts than users. A hung callee would otherwise show no error, and its callers would be blamed. */
const callAbandonedAfterMs: SpanMs = 90;
/** After this time without a slow success, a route may have begun to hang. */
const slowRouteKeptMs: SpanMs = 300_000;
const slowRoutesMax = 256;

export class PendingRequests {
  readonly #abandoned: Counter;
  /** An unordered array, because a Set would hash every request, and keep reallocating its table. */
  readonly #pending: PendingRequest[] = [];
  #readSucceededAt: InstantMs = Number.NEGATIVE_INFINITY;
  #writeSucceededAt: InstantMs = Number.NEGATIVE_INFINITY;
  #promptlySucceededAt: InstantMs = Number.NEGATIVE_INFINITY;
  /** The last slow success of each route, the oldest first. */
  readonly #slowRoutes = new Map<string, { readonly at: InstantMs; readonly tookMs: SpanMs }>();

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
    const tookMs = now - request.waitingSince;
    if (tookMs < overdueAfterMs) this.#promptlySucceededAt = now;
    else if (!request.wasHeld) this.#rememberSlowRoute(request.route ?? "", tookMs, now);
  }

  /** The client has left before the response began. Returns whether the request counts as abandoned. */
  left(request: PendingRequest, now: InstantMs): boolean {
    if (!this.#remove(request)) return false;
    const stalledLimitMs = request.isCall ? callAbandonedAfterMs : stalledAbandonedAfterMs;
    const limitMs = this.#isStalled(request) ? stalledLimitMs : overdueAfterMs;
    if (now - request.waitingSince < limitMs || this.#isUsualWait(request, now)) return false;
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

  #rememberSlowRoute(route: string, tookMs: SpanMs, at: InstantMs): void {
    this.#slowRoutes.delete(route);
    this.#slowRoutes.set(route, { at, tookMs });
    const [oldest = ""] = this.#slowRoutes.keys();
    if (slowRoutesMax < this.#slowRoutes.size) this.#slowRoutes.delete(oldest);
  }

  /** Under overload every response is slow, and a caller that times out fails its own users. Neither is usual. */
  #isUsualWait(request: PendingRequest, now: InstantMs): boolean {
    const { waitingSince, isCall, route = "" } = request;
    if (isCall || this.#isStalled(request) || this.#promptlySucceededAt < waitingSince) return false;
    const last = this.#slowRoutes.get(route);
    return last !== undefined && now - last.at < slowRouteKeptMs && now - waitingSince <= last.tookMs;
  }

  #isStalled({ waitingSince, isRead, wasHeld }: PendingRequest): boolean {
    return wasHeld || (isRead ? this.#readSucceededAt : this.#writeSucceededAt) < waitingSince;
  }
}
