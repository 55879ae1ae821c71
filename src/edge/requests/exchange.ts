/**
 * Proxies one request. `dispatch.ts` holds it or starts a try, this file decides after each try whether to retry, and `delivery.ts`
 * responds to the client.
 * - The client gets exactly one response, or its connection is closed when a response breaks in mid-body.
 * - The edge retries a request that may have reached a service only if that is safe (`core/traffic/retry`).
 * - EXCHANGE-3. Every exchange terminates: no hold outlasts the request's hold time (HOLD-2), a try lasts at most
 *   `answerTimeoutMs` while its target is alive and `tryTimeoutMs` otherwise (`core/traffic/try-timeout`), and the exchange at
 *   most until the service's deadline. The exceptions are EXCHANGE-5, EXCHANGE-6, HOLD-4 and a minute of stalled commits.
 * - EXCHANGE-4. A region restriction applies to every source of a response, including the cache.
 * - EXCHANGE-5. A request that was sent, and must not be retried or has no other target, depends on the response to that try.
 *   The edge therefore treats the target as alive for as long as it accepts connections.
 * - EXCHANGE-6. A try continues while its streamed body makes progress, and the timeouts of EXCHANGE-3 and EXCHANGE-5 start
 *   when progress stops. A client that stalls in mid-body does not count against the target.
 * - EXCHANGE-7. A malformed HTTP response fails the exchange, because every retry would get the same response.
 * - EXCHANGE-8. The exchange also fails when its request loses the connection three times to services that otherwise respond:
 *   the request itself may be what breaks their connections or crashes them.
 */

import type { SpanMs } from "../../core/model/time.ts";
import type { TrafficClass } from "../../core/model/traffic/degradation.ts";
import { restartWaitMs, verdictWaitMs } from "../../core/traffic/hold.ts";
import { decideRetry, type RetryHint, type TryOutcome } from "../../core/traffic/retry.ts";
import { exemptRetriesMax } from "../../core/traffic/retry-budget.ts";
import { monotonicNow } from "../../host/monotonic.ts";
import type { Responder } from "../clients/responder.ts";
import type { ParsedHead } from "../clients/response-head.ts";
import type { WebSocketPeer } from "../clients/websocket.ts";
import type { Attempt, AttemptListener } from "../upstreams/attempt.ts";
import type { ServiceBackend } from "../upstreams/service-backend.ts";
import type { Upstream } from "../upstreams/upstream.ts";
import { holdLeftMs } from "./budgets.ts";
import { Delivery } from "./delivery.ts";
import { Dispatch } from "./dispatch.ts";
import type { ExchangeContext, ExchangeRequest } from "./exchange-context.ts";
import { hasStreamedBody } from "./exchange-context.ts";
import { type Hold, holds } from "./hold-reasons.ts";
import { logMalformedResponse } from "./malformed-responses.ts";
import { Measurement } from "./measurement.ts";
import { OutgoingRequest } from "./outgoing-request.ts";
import { ReadAfterWrite } from "./own-writes.ts";
import { noUsableResponse, outcomeUnknown } from "./refusals.ts";
import { RequestAccounting } from "./request-accounting.ts";
import { Tries } from "./tries.ts";
import type { Try } from "./try.ts";
import { UserRegion } from "./user-region.ts";

export class Exchange implements AttemptListener {
  readonly #context: ExchangeContext;
  readonly #backend: ServiceBackend;
  readonly #request: ExchangeRequest;
  readonly #accounting: RequestAccounting;
  readonly #tries: Tries;
  readonly #user: UserRegion;
  readonly #measurement: Measurement;
  readonly #dispatch: Dispatch;
  readonly #delivery: Delivery;
  /** Retries after a 5xx that a missing primary caused, and whether the last response was discarded for that. */
  #outageRetries = 0;
  #isDiscardedForOutage = false;

  constructor(
    context: ExchangeContext,
    backend: ServiceBackend,
    request: ExchangeRequest,
    trafficClass: TrafficClass,
    responder: Responder,
  ) {
    this.#context = context;
    this.#backend = backend;
    this.#request = request;
    const level = context.levels.of(backend);
    level.countRequest();
    const scope = { context, backend, request, class: trafficClass, level };
    const accounting = new RequestAccounting(scope);
    const outgoing = new OutgoingRequest(request);
    const tries = new Tries(scope, outgoing, accounting, this);
    const user = new UserRegion(scope);
    const measurement = new Measurement(scope, user);
    const parts = {
      scope,
      accounting,
      outgoing,
      tries,
      user,
      measurement,
      afterWrite: ReadAfterWrite.of(scope),
    };
    this.#accounting = accounting;
    this.#tries = tries;
    this.#user = user;
    this.#measurement = measurement;
    this.#delivery = new Delivery(parts, responder);
    this.#dispatch = new Dispatch(parts, this.#delivery);
    backend.active++;
    backend.requests++;
    backend.retryCounter.request(accounting.arrivedAt);
    if (backend.route.graph && !request.caller?.isCausedByResend)
      backend.chainCounter.request(accounting.arrivedAt);
  }

  proceed(): void {
    this.#dispatch.proceed();
  }

  // --- AttemptListener ---

  shouldDiscard(status: number, hint: RetryHint, attempt: Attempt): boolean {
    if (hint === "writer-changing") this.#backend.overload.storeFailed(monotonicNow());
    const next = decideRetry(this.#tries.retrySafety, { kind: "answered", status, hint });
    if (next.kind === "hold") return this.#mayHonourHint();
    this.#isDiscardedForOutage = !this.#tries.isHedged && this.#hasFailedInOutage(this.#tries.of(attempt));
    if (this.#isDiscardedForOutage) return true;
    if (next.kind !== "repeat") return false;
    const target = this.#tries.of(attempt)?.target;
    if (target && this.#keepsSessionAt(target, status)) return false;
    // After an error status, each other target is tried once. If all fail, or the budget is spent, the client gets the error.
    const hasOtherTarget =
      this.#tries.isHedged || this.#dispatch.picker.choose(this.#tries.tried, null) !== null;
    return hasOtherTarget && this.#tries.mayResend;
  }

  /** A request waits for the retry budget only around an outage, or in the first seconds. Otherwise its client gets the service's response. */
  #mayHonourHint(): boolean {
    const { route, retryCounter, neededStores } = this.#backend;
    if (this.#request.caller?.isOptional || holdLeftMs(this.#backend, this.#accounting) <= 0) return false;
    if (this.#tries.mayResend) return true;
    return (
      retryCounter.denied(monotonicNow()) < restartWaitMs(route.rules) ||
      this.#context.outages.areCommitsStalled(neededStores) ||
      this.#context.outages.sawOutageSince(neededStores, this.#accounting.arrivedAt)
    );
  }

  /** An error may concern one client or one route, as with a rate limit. While the instance is healthy, it must not cost a session. */
  #keepsSessionAt(target: Upstream, status: number): boolean {
    if (!this.#user.hasSession || target.failsCheck()) return false;
    if (this.#backend.rules.affinity !== null) return true;
    return (
      status === 503 && this.#dispatch.picker.chooseAtHome(target.region, this.#tries.tried, null) === null
    );
  }

  /** For the same reason, such an error alone does not eject the instance, unless `outliers` asks for that. */
  #countsAgainst(target: Upstream, end: TryOutcome): boolean {
    const { rules, route } = this.#backend;
    if (end.kind !== "answered" || route.traffic?.outliers) return true;
    return (end.status !== 503 && rules.affinity === null) || target.failsCheck();
  }

  timedOut(attempt: Attempt): SpanMs | TryOutcome {
    this.#measurement.timedOut();
    return this.#tries.timedOut(attempt);
  }

  ended(attempt: Attempt, end: TryOutcome): void {
    const current = this.#tries.of(attempt);
    if (current === null) return;
    if (this.#isDiscardedForOutage) {
      this.#retryAfterOutage(current);
      return;
    }
    if (this.#tries.resendsOnNewConnection(current)) {
      this.proceed();
      return;
    }
    if (end.kind === "unreadable") logMalformedResponse(current.target, this.#backend.name, end.because);
    if (end.kind === "not-sent") this.#backend.outliers?.enforceLimit(current.target);
    const isLost = end.kind === "no-answer" && !attempt.isWaitingForClient;
    const isCausedByPrimary = isLost && this.#tries.isCausedByPrimary(current);
    if (isLost && !isCausedByPrimary) current.recordLatency(true);
    this.#tries.release(current);
    this.#context.counters.attemptFailed(attempt.upstream.region, end);
    const isCallersFault = end.kind === "too-slow" && this.#accounting.lacksTime;
    if (!isCausedByPrimary && !isCallersFault) this.#delivery.countForCanary(current, null);
    const next = decideRetry(this.#tries.retrySafety, end);
    this.#measurement.failed(
      end,
      isCausedByPrimary || isCallersFault || attempt.isWaitingForClient || next.kind === "hold",
    );
    if (isCausedByPrimary && !this.#user.hasSession) this.#user.home = null;
    // The service was waiting for its primary, so its targets may be tried again.
    this.#dispatch.needsPrimary ||= isCausedByPrimary;
    if (isCausedByPrimary) this.#tries.clearTried();
    else if (isLost || (next.kind === "repeat" && this.#countsAgainst(current.target, end)))
      current.target.failed();
    // The other try of a hedged pair may still get a response.
    if (this.#delivery.isFinished || this.#tries.isInFlight) return;
    if (isLost && !isCausedByPrimary && next.kind === "repeat" && this.#tries.isPoisonRequest(current)) {
      this.#delivery.fail(
        outcomeUnknown(
          "every attempt at this request ended with a closed connection, while other requests got responses",
        ),
      );
      return;
    }
    switch (next.kind) {
      case "repeat":
        this.#context.counters.retried(next.because);
        this.#tries.markRetry(end.kind !== "not-sent");
        this.proceed();
        return;
      case "hold":
        // This instance may be the only one that cannot reach the primary, so the next try goes elsewhere.
        current.target.succeeded();
        if (!this.#backend.writes.isBeforeChange(current) && this.#backend.writes.tryLowerLimit(current))
          this.#context.primaries.reportFailing(this.#backend.route.dataStores);
        this.#context.primaries.suspect(this.#backend.route.graph?.requiredStores ?? []);
        this.#resendWithPrimary({ because: next.because, kind: "pause" });
        return;
      case "fail":
        this.#delivery.fail(noUsableResponse(next.end, this.#request.safe));
        return;
      case "answer":
        // This case is unreachable, because a response arrives through `complete` or `head`.
        return;
      default:
        next satisfies never;
        return;
    }
  }

  /** Most frameworks respond with 500 when their SQL connection breaks, and do not say so in `x-holdfast-retry`. */
  get #mayRetryAfterOutage(): boolean {
    const request = this.#request;
    if (request.caller?.isOptional) return false;
    if (!request.safe || hasStreamedBody(request) || this.#backend.neededStores.length === 0) return false;
    return this.#outageRetries < exemptRetriesMax && 0 < holdLeftMs(this.#backend, this.#accounting);
  }

  #hasFailedInOutage(current: Try | null): boolean {
    return (
      this.#mayRetryAfterOutage &&
      this.#context.outages.hadOutageSince(this.#backend.neededStores, current?.since ?? 0) &&
      this.#tries.mayResendLater
    );
  }

  /** The try counts against neither its target nor its region. */
  #retryAfterOutage(current: Try): void {
    this.#isDiscardedForOutage = false;
    this.#outageRetries++;
    this.#measurement.failed({ kind: "no-answer" }, true);
    this.#tries.release(current);
    this.#tries.clearTried();
    this.#context.counters.retried("no primary");
    this.#resendWithPrimary(holds.lostPrimary);
  }

  #resendWithPrimary(pause: Hold): void {
    this.#tries.markRetry(true);
    this.#dispatch.needsPrimary = true;
    this.#dispatch.hold(pause);
  }

  /** A 5xx may be this process's first sign of an outage, so the primary is probed before the response is forwarded. */
  complete(attempt: Attempt, head: ParsedHead, body: Buffer | null): void {
    const current = 500 <= head.status && !this.#tries.isHedged ? this.#tries.of(attempt) : null;
    const probe = current && this.#mayRetryAfterOutage && this.#lookForOutage(current);
    if (!current || !probe) {
      this.#delivery.deliver(attempt, head, body);
      return;
    }
    const bodyCopy = body && Buffer.from(body);
    this.#tries.abandonOther(current);
    void probe.then(() => {
      if (this.#delivery.isFinished) return;
      if (this.#hasFailedInOutage(current)) this.#retryAfterOutage(current);
      else this.#delivery.deliver(attempt, head, bodyCopy);
    });
  }

  #lookForOutage({ since, elapsedMs }: Try): Promise<void> | null {
    const { outages } = this.#context;
    const { route, neededStores } = this.#backend;
    // HOLD-7
    const waitMs =
      route.graph?.requiredStores.length && !this.#request.caller?.chain ? verdictWaitMs(elapsedMs) : 0;
    if (waitMs === 0) return outages.probe(neededStores);
    return outages.awaitOutage(
      neededStores,
      since,
      Math.min(waitMs, holdLeftMs(this.#backend, this.#accounting)),
    );
  }

  interim(head: ParsedHead): void {
    this.#delivery.interim(head);
  }

  head(attempt: Attempt, head: ParsedHead): void {
    this.#delivery.head(attempt, head);
  }

  chunk(_attempt: Attempt, chunk: Buffer): boolean {
    return this.#delivery.chunk(chunk);
  }

  finished(_attempt: Attempt, trailers?: readonly string[]): void {
    this.#delivery.finished(trailers);
  }

  upgraded(attempt: Attempt, head: ParsedHead, upstream: WebSocketPeer, earlyBytes: Buffer | null): void {
    this.#delivery.upgraded(attempt, head, upstream, earlyBytes);
  }

  truncated(attempt: Attempt, parseError?: string): void {
    this.#delivery.truncated(attempt, parseError);
  }
}
