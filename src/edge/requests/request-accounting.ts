/** The accounting of one exchange: response headers, counters, and the entry in the access log. */

import { checkIdPrefix } from "../../core/model/synthetic-check.ts";
import type { InstantMs } from "../../core/model/time.ts";
import { requestKindOf } from "../../core/traffic/response-tracker.ts";
import { monotonicNow } from "../../host/monotonic.ts";
import type { PendingRequest, PendingRequests } from "../telemetry/pending-requests.ts";
import type { Outcome } from "./access-log.ts";
import { type ExchangeScope, hasStreamedBody, latencyStartAt } from "./exchange-context.ts";

/** Refusals that a mode or a degradation level asks for. Traffic failover ignores them. */
const intendedRefusals: ReadonlySet<string> = new Set([
  "HOLDFAST_READ_ONLY",
  "HOLDFAST_STATIC",
  "HOLDFAST_OFF",
  "HOLDFAST_DEGRADED",
]);

export class RequestAccounting implements PendingRequest {
  readonly #scope: ExchangeScope;
  readonly arrivedAt = monotonicNow();
  tries = 0;
  heldMs = 0;
  stalledMs = 0;
  wasHeld = false;
  slot = 0;
  /** Null for a synthetic check, and once the request has a response. */
  #pending: PendingRequests | null = null;
  readonly #isCheck: boolean;

  constructor(scope: ExchangeScope) {
    this.#scope = scope;
    scope.request.record?.setService(scope.backend.name, scope.backend.table, scope.class);
    this.#isCheck = scope.request.requestId.startsWith(checkIdPrefix);
    if (this.#isCheck) return;
    this.#pending = scope.context.counters.pendingOf(scope.backend.name);
    this.#pending.arrived(this);
  }

  get isRead(): boolean {
    return this.#scope.request.safe;
  }

  get isStreaming(): boolean {
    return this.#scope.request.call !== null || hasStreamedBody(this.#scope.request);
  }

  get route(): string {
    const { method, path } = this.#scope.request.upstream;
    return requestKindOf(method, path);
  }

  /** Adds the edge's diagnostic headers to a response. */
  addHeaders(headers: string[]): void {
    const { context, backend, request, level } = this.#scope;
    headers.push("x-holdfast-edge", context.edge);
    headers.push("x-holdfast-generation", String(backend.table.generation));
    headers.push("x-request-id", request.requestId);
    headers.push("x-holdfast-tries", String(this.tries));
    headers.push("x-holdfast-held-ms", String(Math.round(this.heldMs)));
    const staleMs = context.readOnly.staleMs(backend.route.dataStores, this.arrivedAt);
    if (staleMs !== null && request.safe) headers.push("x-holdfast-stale", String(Math.ceil(staleMs / 1000)));
    if (backend.route.levels !== undefined) headers.push("x-holdfast-level", String(level.current.level));
  }

  /**
   * Counts a response. `code`: the edge's error code, a gRPC status name, or empty. `headAt`: when the headers arrived, for a
   * response that is counted on completion.
   */
  count(region: string, status: number, code = "", headAt?: InstantMs): void {
    const { context, backend, request } = this.#scope;
    request.record?.setResponse(region, status);
    request.span?.setResponse(region, status);
    const { name: service, table } = backend;
    const { name, latencyTargetMs } = this.#scope.class;
    const now = monotonicNow();
    const tookMs = Math.max(0, (headAt ?? now) - latencyStartAt(request, this.arrivedAt));
    if (!intendedRefusals.has(code)) backend.sampler.responded(500 <= status, tookMs, now);
    if (status < 500) backend.successes++;
    this.#pending?.responded(this, status < 500, now);
    if (this.#isCheck) context.counters.checkResponded(service, status);
    const isUpload = request.call === null && hasStreamedBody(request);
    if (this.#isCheck || isUpload || this.#pending?.isLongPoll(this, now))
      context.counters.exemptFromLatency(service, tookMs / 1000);
    this.#pending = null;
    const isLate = latencyTargetMs !== undefined && latencyTargetMs < tookMs;
    const labels = { service, region, class: name, generation: table.generation };
    context.counters.responded(labels, { status, code, seconds: tookMs / 1000, isLate });
  }

  addBytes(bytes: number): void {
    if (this.#scope.request.record !== null) this.#scope.request.record.bytes += bytes;
  }

  setOutcome(outcome: Outcome, code: string | null = null): void {
    const { record } = this.#scope.request;
    if (record === null) return;
    record.outcome = outcome;
    record.code = code;
  }

  finish(): void {
    const { request, backend } = this.#scope;
    this.#pending?.left(this, monotonicNow());
    request.record?.finish(this.tries, this.heldMs);
    request.span?.finish({
      service: backend.name,
      epoch: backend.table.epoch,
      generation: backend.table.generation,
      tries: this.tries,
      heldMs: this.heldMs,
    });
  }
}
