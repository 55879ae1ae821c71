/** The accounting of one exchange: response headers, counters, and the entry in the access log. */

import { checkIdPrefix } from "../../core/model/synthetic-check.ts";
import type { InstantMs, SpanMs } from "../../core/model/time.ts";
import { requestKindOf } from "../../core/traffic/response-tracker.ts";
import { monotonicNow } from "../../host/monotonic.ts";
import { valuesOf } from "../clients/fields.ts";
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

/** What the counters need to know of a response. */
interface Response {
  readonly region: string;
  readonly status: number;
  readonly code: string;
  readonly tookMs: SpanMs;
}

export class RequestAccounting implements PendingRequest {
  readonly #scope: ExchangeScope;
  readonly arrivedAt = monotonicNow();
  tries = 0;
  heldMs = 0;
  stalledMs = 0;
  wasHeld = false;
  /** Whether the request has found all instances full. */
  wasQueued = false;
  /** The version of the service that has responded, if the topology declares it. */
  version: string | null = null;
  /** An operator's order refuses the request, so its outcome does not count against the objectives. */
  isExcused = false;
  /** The service has shed a request that the topology lets it shed. That does not count against the objectives either. */
  isShed = false;
  /** Until when a streamed request body made progress, or waited for the client. */
  progressAt = Number.POSITIVE_INFINITY;
  slot = 0;
  /** A `streamed` body may still break off, so its response is counted at its end. An event stream has no end. */
  #body: "whole" | "streamed" | "events" = "whole";
  #uncounted: Response | null = null;
  /** Null for a synthetic check, and once the request has a response. */
  #pending: PendingRequests | null = null;
  readonly #isCheck: boolean;
  #lacksTime: boolean | null = null;

  constructor(scope: ExchangeScope) {
    this.#scope = scope;
    scope.request.record?.setService(scope.backend.name, scope.backend.table, scope.class);
    this.#isCheck = scope.request.requestId.startsWith(checkIdPrefix);
    if (this.#isCheck) return;
    this.#pending = scope.context.counters.pendingOf(scope.backend.name);
    this.#pending.arrived(this);
  }

  get callerDeadlineMs(): SpanMs {
    return this.#scope.request.caller?.deadlineMs ?? Number.POSITIVE_INFINITY;
  }

  /** A caller that has left less time than the request usually takes has spent its own deadline, which says nothing about the callee. */
  get lacksTime(): boolean {
    const { callerDeadlineMs } = this;
    if (callerDeadlineMs === Number.POSITIVE_INFINITY) return false;
    this.#lacksTime ??= callerDeadlineMs <= this.#scope.backend.usualMs(this.route);
    return this.#lacksTime;
  }

  get isCall(): boolean {
    return this.#scope.request.caller !== null;
  }

  get isRead(): boolean {
    return this.#scope.request.safe;
  }

  get route(): string {
    const { method, path } = this.#scope.request.upstream;
    return requestKindOf(method, path);
  }

  get waitingSince(): InstantMs {
    const { request, class: trafficClass } = this.#scope;
    if (this.isExcused || request.call !== null || this.lacksTime) return Number.POSITIVE_INFINITY;
    if (this.wasHeld && this.tries === 0) return this.arrivedAt;
    if (trafficClass.isLongRunning || isEventStream(request.upstream.headers, "accept"))
      return Number.POSITIVE_INFINITY;
    return hasStreamedBody(request) ? this.progressAt : this.arrivedAt;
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

  /** Called before `count` if the response's body follows its headers. */
  beginBody(headers: readonly string[]): void {
    if (this.#scope.request.call !== null) return;
    this.#body = isEventStream(headers, "content-type") ? "events" : "streamed";
  }

  /**
   * Counts a response. `code`: the edge's error code, a gRPC status name, or empty. `headAt`: when the headers arrived, for a
   * response that is counted on completion.
   */
  count(region: string, status: number, code = "", headAt?: InstantMs): void {
    const { backend, request } = this.#scope;
    request.record?.setResponse(region, status);
    request.span?.setResponse(region, status);
    const now = monotonicNow();
    const isTimeout = code === "HOLDFAST_DEADLINE" || code === "HOLDFAST_OUTCOME_UNKNOWN";
    if (isTimeout && this.lacksTime) {
      this.#scope.context.counters.refused(status);
      return;
    }
    const tookMs = Math.max(0, (headAt ?? now) - latencyStartAt(request, this.arrivedAt));
    if (!this.isExcused && !intendedRefusals.has(code)) backend.sampler.responded(500 <= status, tookMs, now);
    if (status < 500) backend.successes++;
    if (code === "HOLDFAST_SHED") backend.overload.refused(now);
    else if (region !== "none") backend.overload.served(region, now);
    this.#pending?.responded(this, status < 500, now);
    this.#pending = null;
    const response = { region, status, code, tookMs };
    if (this.#body === "streamed" && status < 500) this.#uncounted = response;
    else this.#addToCounters(response, now);
  }

  /** OVERLOAD-4. The client has left, or its time is up. `isQueued`: its try was in the queue of an instance. */
  gaveUp(isQueued: boolean, hasHoldEnded = false): void {
    const { context, backend, request } = this.#scope;
    if (!(isQueued || this.wasQueued) || !backend.isProtected || hasStreamedBody(request)) return;
    if (this.lacksTime || context.outages.sawOutageSince(backend.neededStores, this.arrivedAt, 0)) return;
    const now = monotonicNow();
    if (hasHoldEnded) backend.overload.holdEnded(now - this.arrivedAt, now);
    else backend.overload.gaveUp(now - this.arrivedAt, now);
    backend.enforceLimitsIfOverloaded(now);
  }

  /** The service has stopped in mid-body. */
  brokeOff(): void {
    this.setOutcome("broken");
    this.#uncounted &&= { ...this.#uncounted, status: 502, code: "broken-off" };
  }

  #addToCounters({ region, status, code, tookMs }: Response, now: InstantMs): void {
    const { context, backend, request } = this.#scope;
    const { counters } = context;
    const { name: service, table } = backend;
    const { name, latencyTargetMs, isLongRunning } = this.#scope.class;
    const isExcused = this.isExcused || this.isShed;
    if (this.#isCheck) counters.checkResponded(service, status);
    else if (isExcused) counters.excused(service, status);
    else {
      counters.clientErrorsOf(service).record(request.client, 500 <= status, now);
      if (this.version !== null) counters.versionResponded(service, this.version, status);
    }
    const isUpload = request.call === null && hasStreamedBody(request);
    if (this.#isCheck || isExcused || isUpload || isLongRunning || this.#body === "events")
      counters.exemptFromLatency(service, tookMs / 1000);
    const isLate = latencyTargetMs !== undefined && latencyTargetMs < tookMs;
    const labels = { service, region, class: name, generation: table.generation };
    counters.responded(labels, { status, code, seconds: tookMs / 1000, isLate });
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
    const { context, request, backend } = this.#scope;
    if (this.#pending?.left(this, monotonicNow()))
      context.counters.clientErrorsOf(backend.name).record(request.client, true, monotonicNow());
    if (this.#uncounted !== null) this.#addToCounters(this.#uncounted, monotonicNow());
    request.record?.finish(this.tries, this.heldMs, this.version);
    request.span?.finish({
      service: backend.name,
      version: this.version,
      epoch: backend.table.epoch,
      generation: backend.table.generation,
      tries: this.tries,
      heldMs: this.heldMs,
    });
  }
}

function isEventStream(headers: readonly string[], field: "accept" | "content-type"): boolean {
  return valuesOf(headers, field).some((value) => /^text\/event-stream\b/i.test(value));
}
