/** Decides after each try whether to respond, retry or fail. */

import type { SpanMs } from "../model/time.ts";

/** How one try ended. */
export type TryOutcome =
  /** Nothing was sent: refused, unreachable, or no connection in time. */
  | { readonly kind: "not-sent" }
  /** The request was at least partly sent, and then the connection was reset or the response headers timed out. */
  | { readonly kind: "no-answer" }
  /** The target is alive, but its response did not begin in time. Elsewhere it would take as long. */
  | { readonly kind: "too-slow"; readonly afterMs: SpanMs }
  /** The response is not valid HTTP. A retry would get the same response. */
  | { readonly kind: "unreadable"; readonly because: string }
  | { readonly kind: "answered"; readonly status: number; readonly hint: RetryHint };

/**
 * The reason of a service for its 502, 503 or 504, in `x-holdfast-retry`:
 * `writer-changing`: its data store accepts no writes now, and the outcome of this request may be unknown;
 * `nothing-done`: the same, but this request certainly had no effect.
 */
export type RetryHint = "none" | "retry-after" | "writer-changing" | "nothing-done";

/** The request has reached its service, and the client cannot get a response. */
export type LostResponse = Exclude<TryOutcome, { readonly kind: "not-sent" | "answered" }>;

export interface RetrySafety {
  /** GET, HEAD, OPTIONS, PUT, DELETE, or with an `Idempotency-Key`. */
  readonly idempotent: boolean;
  /** Whether the edge has the whole body and can send it again. (A body that was never sent needs no replay.) */
  readonly replayable: boolean;
}

export type RetryDecision =
  | { readonly kind: "answer" }
  /** Retry within the retry budget, at another upstream if there is one. */
  | { readonly kind: "repeat"; readonly because: string }
  /** Retry after a pause, once there is a primary. Only a real change of primary spares the budget (BUDGET-4). */
  | { readonly kind: "hold"; readonly because: string }
  | { readonly kind: "fail"; readonly end: LostResponse };

/** RFC 9110 section 9.2.2, without TRACE, which edges do not forward. */
const idempotentMethods: ReadonlySet<string> = new Set(["GET", "HEAD", "OPTIONS", "PUT", "DELETE"]);
const safeMethods: ReadonlySet<string> = new Set(["GET", "HEAD", "OPTIONS"]);

/** RFC 9110 section 9.2.1: requests without a change of state. */
export function isSafe(method: string): boolean {
  return safeMethods.has(method);
}

export function isIdempotent(method: string, hasIdempotencyKey: boolean): boolean {
  return hasIdempotencyKey || idempotentMethods.has(method);
}

export function decideRetry(request: RetrySafety, end: TryOutcome): RetryDecision {
  switch (end.kind) {
    case "not-sent":
      return { kind: "repeat", because: "not connected" };
    case "no-answer":
      if (request.idempotent && request.replayable) return { kind: "repeat", because: "no answer" };
      return { kind: "fail", end };
    case "too-slow":
    case "unreadable":
      return { kind: "fail", end };
    case "answered":
      return decideAfterResponse(request, end.status, end.hint);
    default:
      return end satisfies never;
  }
}

function decideAfterResponse(request: RetrySafety, status: number, hint: RetryHint): RetryDecision {
  if (status !== 502 && status !== 503 && status !== 504) return { kind: "answer" };
  if (!request.replayable) return { kind: "answer" };
  switch (hint) {
    case "nothing-done":
      return { kind: "hold", because: "writer changing" };
    case "writer-changing":
      return request.idempotent ? { kind: "hold", because: "writer changing" } : { kind: "answer" };
    case "retry-after":
      return request.idempotent ? { kind: "repeat", because: `status ${status}` } : { kind: "answer" };
    case "none":
      // 502 and 504 come from a proxy that lost its own upstream. A plain 503 is the response of the service
      // itself.
      return request.idempotent && status !== 503
        ? { kind: "repeat", because: `status ${status}` }
        : { kind: "answer" };
    default:
      return hint satisfies never;
  }
}
