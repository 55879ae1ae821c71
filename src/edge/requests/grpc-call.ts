/**
 * Tracks the request messages and the client's deadline (`grpc-timeout`) of a gRPC call.
 *
 * - CALL-2. The deadline covers holds and all tries. Each try sends the remaining time to the service.
 */
import type { InstantMs, SpanMs } from "../../core/model/time.ts";
import { formatTimeout, parseTimeout } from "../../core/traffic/endpoints/grpc.ts";
import { monotonicNow } from "../../host/monotonic.ts";
import { valuesOf, withoutFields } from "../clients/fields.ts";
import type { GrpcRequestBody } from "../clients/grpc-request-body.ts";
import type { UpstreamRequest } from "../upstreams/upstream-connection.ts";

/** Node runs a longer timer at once. */
const timerMaxMs: SpanMs = 2 ** 31 - 1;
/** A client cancels at its own deadline, which is earlier than the edge's by the time that the request took to arrive. */
const deadlineToleranceMs: SpanMs = 100;

export class GrpcCall {
  readonly body: GrpcRequestBody;
  /** The call's timeout, or null if the client has set no deadline. */
  readonly timeoutMs: SpanMs | null;
  readonly #arrivedAt: InstantMs = monotonicNow();
  #timer: NodeJS.Timeout | null = null;

  constructor(body: GrpcRequestBody, headers: readonly string[]) {
    this.body = body;
    this.timeoutMs = parseTimeout(valuesOf(headers, "grpc-timeout")[0]);
  }

  /** CALL-2 */
  watch(onDeadline: () => void): void {
    if (this.timeoutMs !== null && this.timeoutMs <= timerMaxMs)
      this.#timer = setTimeout(onDeadline, this.timeoutMs);
  }

  /** CALL-2 */
  withTimeLeft(request: UpstreamRequest): UpstreamRequest {
    if (this.timeoutMs === null) return request;
    const headers = [
      ...withoutFields(request.headers, "grpc-timeout"),
      "grpc-timeout",
      formatTimeout(this.#leftMs),
    ];
    return { ...request, headers };
  }

  /** Whether a cancellation at this moment is attributed to the client's deadline. */
  get isAtDeadline(): boolean {
    return this.timeoutMs !== null && this.#leftMs <= Math.min(deadlineToleranceMs, this.timeoutMs / 4);
  }

  finish(): void {
    if (this.#timer !== null) clearTimeout(this.#timer);
    this.body.release();
  }

  get #leftMs(): SpanMs {
    return this.#arrivedAt + (this.timeoutMs ?? Number.POSITIVE_INFINITY) - monotonicNow();
  }
}
