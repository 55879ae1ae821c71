/**
 * Proxies one request: admits it, picks a target, holds or sends it, retries elsewhere if that is safe, or fails with a
 * reason.
 * - The client gets exactly one response, or its connection is closed when a response breaks in mid-body.
 * - The edge retries a request that may have reached a service only if that is safe (`core/traffic/retry`).
 * - EXCHANGE-3. Every exchange terminates: no pause begins later than `holdMaxMs` after arrival, a try lasts at most
 *   `answerTimeoutMs` while its target is alive and `tryTimeoutMs` otherwise (`core/traffic/try-timeout`), and the exchange at
 *   most until the service's deadline. The exceptions are EXCHANGE-5, EXCHANGE-6 and a minute of stalled commits.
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
import type { DegradationAction, TrafficClass } from "../../core/model/traffic/degradation.ts";
import { degradationActionOf, isRefusedByOrder } from "../../core/traffic/degrade.ts";
import { type GrpcOutcome, outcomeOf } from "../../core/traffic/endpoints/grpc.ts";
import { admitByMode, holdForPrimary } from "../../core/traffic/mode.ts";
import { decideRetry, type RetryHint, type TryOutcome } from "../../core/traffic/retry.ts";
import type { AllowedRegions } from "../../core/traffic/sovereignty.ts";
import { monotonicNow } from "../../host/monotonic.ts";
import type { CacheHit } from "../cache/conditional-requests.ts";
import { valuesOf } from "../clients/fields.ts";
import type { Responder } from "../clients/responder.ts";
import type { ParsedHead } from "../clients/response-head.ts";
import type { WebSocketPeer } from "../clients/websocket.ts";
import type { ServiceLevel } from "../levels.ts";
import type { Attempt, AttemptListener } from "../upstreams/attempt.ts";
import { defaultBackendRules } from "../upstreams/backend-rules.ts";
import type { ServiceBackend } from "../upstreams/service-backend.ts";
import type { TargetPicker } from "../upstreams/target-picker.ts";
import type { Upstream } from "../upstreams/upstream.ts";
import { holdLeftMs, mayResendNow, timeLeftMs } from "./budgets.ts";
import { CachedResponse } from "./cached-response.ts";
import { divertedPicker } from "./divert.ts";
import type { ExchangeContext, ExchangeRequest, ExchangeScope } from "./exchange-context.ts";
import { HeldRequest, type HoldOptions } from "./held-request.ts";
import { logMalformedResponse } from "./malformed-responses.ts";
import { Measurement } from "./measurement.ts";
import { OutgoingRequest } from "./outgoing-request.ts";
import { ReadAfterWrite, withPositionCookie } from "./own-writes.ts";
import {
  chargeRetryAfterOutage,
  mayRetryAfterOutage,
  waitsForCommits,
  waitsForPrimary,
} from "./primary-retry.ts";
import { type Problem, problemStatus } from "./problem.ts";
import { refresh } from "./refresh.ts";
import {
  atCapacity,
  classDisabled,
  contentHeaders,
  deadlineExceeded,
  jurisdictionUnavailable,
  noAllowedRegion,
  noUsableResponse,
  outcomeUnknown,
  readOnlyWithoutPrimary,
  sendProblem,
  unavailable,
} from "./refusals.ts";
import { RequestAccounting } from "./request-accounting.ts";
import { setRouteCookie } from "./route-cookie.ts";
import { livenessTimeoutMs, watchWebSocket } from "./streams.ts";
import { hasStableAlternative, pinnedTarget, targetWithCapacity } from "./target-choice.ts";
import { Tries } from "./tries.ts";
import type { Try } from "./try.ts";
import { checkResponsiveness } from "./unresponsive-region.ts";
import { UserRegion } from "./user-region.ts";

const cancelledCall = outcomeOf("1");
const unavailableCall = outcomeOf("14");

export class Exchange implements AttemptListener {
  readonly #scope: ExchangeScope;
  readonly #context: ExchangeContext;
  readonly #backend: ServiceBackend;
  readonly #request: ExchangeRequest;
  readonly #responder: Responder;
  #picker: TargetPicker;
  /** The regions that the sovereignty rules allow; null allows all regions of the service. */
  #allowed: AllowedRegions | null = null;
  /** null until the request is first held. Most requests never are. */
  #held: HeldRequest | null = null;
  /** When this exchange first found all targets full. */
  #overloadedAt: number | null = null;
  readonly #class: TrafficClass;
  readonly #level: ServiceLevel;
  readonly #accounting: RequestAccounting;
  readonly #outgoing: OutgoingRequest;
  readonly #cache: CachedResponse;
  readonly #tries: Tries;
  readonly #user: UserRegion;
  readonly #measurement: Measurement;
  readonly #afterWrite: ReadAfterWrite | null;
  /** Retries after a 5xx that a missing primary caused, and whether the last response was discarded for that. */
  #outageRetries = 0;
  #isDiscardedForOutage = false;
  /** The try of a gRPC response whose status is still to come, and how long its head took. */
  #streaming: { readonly current: Try; readonly tookMs: SpanMs } | null = null;
  #isFinished = false;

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
    this.#picker = backend.picker;
    this.#class = trafficClass;
    this.#level = context.levels.of(backend);
    this.#level.countRequest();
    const scope = { context, backend, request, class: this.#class, level: this.#level };
    this.#scope = scope;
    this.#responder = withPositionCookie(scope, responder, () => 0 < this.#accounting.tries);
    this.#afterWrite = ReadAfterWrite.of(scope);
    this.#accounting = new RequestAccounting(scope);
    this.#outgoing = new OutgoingRequest(request);
    this.#cache = new CachedResponse(scope, this.#outgoing, this.#afterWrite?.hasCookie);
    this.#tries = new Tries(scope, this.#outgoing, this.#accounting, this);
    this.#user = new UserRegion(scope);
    this.#measurement = new Measurement(scope, this.#user);
    backend.active++;
    backend.requests++;
    backend.retryCounter.request(this.#accounting.arrivedAt);
    this.#responder.onAbort = () => this.#onClientAbort();
    request.call?.watch(() => this.#onGrpcDeadline());
  }

  /** Starts the exchange, and resumes it after each pause and each try without a response. */
  proceed(): void {
    if (this.#isFinished) return;
    this.#allowed = null;
    this.#picker = this.#backend.picker;
    if (this.#backend.rules !== defaultBackendRules && !this.#applyRules()) return;
    const degradationAction = degradationActionOf(this.#level.current, this.#class.name);
    if (this.#admit(degradationAction)) this.#chooseTarget(degradationAction);
  }

  /** Whether the request may go to a service now. If not, this method has served, refused or held it. */
  #admit(degradationAction: DegradationAction): boolean {
    const { route, table } = this.#backend;
    const { safe, idempotent } = this.#request;
    const { current: level } = this.#level;
    this.#accounting.isExcused = isRefusedByOrder(route, this.#class.name, safe);
    if (degradationAction === "refuse") {
      this.#fail(classDisabled(this.#class.name, level));
      return false;
    }
    const admission = admitByMode(level.mode, safe);
    if (admission.kind === "refuse") {
      const isStatic = level.mode === "static";
      if (isStatic && (this.#serveStale(admission.because) || this.#servePage())) return false;
      if (degradationAction === "queue" && level.mode !== "off") this.#hold(admission.because);
      else this.#fail(unavailable(admission.code, admission.because));
      return false;
    }
    if (degradationAction === "stale" && this.#serveStale(`level ${level.level}`)) return false;
    if (this.#serveFresh()) return false;
    if (this.#context.readOnly.includesAny(route.dataStores)) {
      if (!safe) this.#fail(readOnlyWithoutPrimary);
      return safe;
    }
    const needsPrimary = !safe || 0 < this.#outageRetries;
    const primaryFailing = needsPrimary && waitsForPrimary(this.#scope);
    const write = holdForPrimary(table, route, { safe: !needsPrimary, idempotent, primaryFailing });
    if (write.kind === "hold") {
      this.#hold(write.because, { isWokenByEvent: true });
      return false;
    }
    if (!safe && waitsForCommits(this.#scope)) {
      this.#hold("commits wait for a standby", { isWokenByEvent: true, isFree: true });
      return false;
    }
    if (!safe && !this.#backend.writes.hasCapacity) {
      this.#hold("the primary is coming back", { isWokenByEvent: true });
      return false;
    }
    return true;
  }

  /** Chooses a target with free capacity and starts a try there, or holds the request. */
  #chooseTarget(degradationAction: DegradationAction): void {
    if (degradationAction === "divert")
      this.#picker = divertedPicker(this.#backend, this.#class, this.#allowed) ?? this.#picker;
    if (!this.#request.safe || this.#afterWrite?.prefersPrimary) this.#picker = this.#picker.forWrites;
    const { affinity } = this.#backend.rules;
    const key = affinity === null ? null : this.#outgoing.keyHash(affinity);
    const { tried } = this.#tries;
    const arrival = this.#accounting;
    const facts = { scope: this.#scope, picker: this.#picker, user: this.#user, tried, key, arrival };
    const pinned = pinnedTarget(facts);
    const drawn = pinned ?? this.#picker.choose(tried, key);
    if (!drawn) {
      this.#tries.clearTried();
      this.#backend.suspectRegions();
      this.#hold("every target failed");
      return;
    }
    const preferred = key === null ? this.#picker.avoidBusy(drawn, tried) : drawn;
    const upstream = targetWithCapacity(preferred, facts);
    if (!upstream) {
      this.#handleOverload(degradationAction);
      return;
    }
    const action = checkResponsiveness(this.#scope, upstream, arrival);
    if (action === "hold") {
      this.#hold("the region is silent");
      return;
    }
    if (action === "avoid" || hasStableAlternative(upstream, facts)) {
      this.#tries.skip(upstream);
      this.proceed();
      return;
    }
    const replay = this.#afterWrite?.check(upstream.region) ?? "send";
    if (replay !== "send") {
      if (replay === "hold") this.#hold("the standby may lack the user's last write");
      else void replay.then(() => this.proceed());
      return;
    }
    if (!this.#tries.mayBegin) {
      this.#hold("the retry budget is spent");
      return;
    }
    const isPinned = upstream !== preferred || pinned !== null || this.#afterWrite !== null;
    const isFirst = this.#accounting.tries === 0;
    const target = isFirst ? this.#measurement.begin(upstream, this.#picker, key, isPinned) : upstream;
    this.#tries.begin(target, this.#picker, this.#afterWrite === null);
  }

  /** Handles a request that finds all targets at capacity: sheds it if it is sheddable and not queued, otherwise holds it. */
  #handleOverload(degradationAction: DegradationAction): void {
    if (this.#overloadedAt === null) this.#level.countRejection();
    this.#overloadedAt ??= monotonicNow();
    const { priority, latencyTargetMs = Number.POSITIVE_INFINITY } = this.#class;
    if (priority === "sheddable" && degradationAction !== "queue") {
      this.#fail(atCapacity);
      return;
    }
    // The latency target counts from here, so that a request that was held for a primary still gets its full wait.
    const atMostMs = Math.ceil(this.#overloadedAt - this.#accounting.arrivedAt) + latencyTargetMs;
    this.#hold("every target is full", { isWokenByEvent: true, atMostMs });
  }

  /** Applies the region restrictions and the deadline. Returns false if it refused the request. */
  #applyRules(): boolean {
    const { rules } = this.#backend;
    this.#allowed = rules.allowedRegionsOf?.(this.#outgoing.attributes) ?? null;
    if (this.#allowed !== null) this.#picker = this.#backend.pickerWithin(this.#allowed);
    if (this.#allowed?.size === 0) this.#fail(noAllowedRegion);
    else if (this.#allowed !== null && this.#picker.ordered.length === 0)
      this.#fail(jurisdictionUnavailable(this.#allowed));
    else if (rules.deadlineMs !== null && timeLeftMs(this.#backend, this.#accounting.arrivedAt) <= 0)
      this.#fail(deadlineExceeded(rules.deadlineMs));
    return !this.#isFinished;
  }

  // --- AttemptListener ---

  shouldDiscard(status: number, hint: RetryHint, attempt: Attempt): boolean {
    const next = decideRetry(this.#tries.retrySafety, { kind: "answered", status, hint });
    if (next.kind === "hold") return holdLeftMs(this.#backend, this.#accounting) > 0;
    if (!this.#tries.isHedged && this.#mayRetryAfterOutage) {
      this.#isDiscardedForOutage = chargeRetryAfterOutage(this.#scope, this.#tries.of(attempt)?.since ?? 0);
      if (this.#isDiscardedForOutage) return true;
    }
    if (next.kind !== "repeat") return false;
    const target = this.#tries.of(attempt)?.target;
    if (target && this.#keepsSessionAt(target, status)) return false;
    // After an error status, each other target is tried once. If all fail, or the budget is spent, the client gets the error.
    const hasOtherTarget = this.#tries.isHedged || this.#picker.choose(this.#tries.tried, null) !== null;
    return hasOtherTarget && mayResendNow(this.#backend);
  }

  /** An error may concern one client or one route, as with a rate limit. While the instance is healthy, it must not cost a session. */
  #keepsSessionAt(target: Upstream, status: number): boolean {
    if (!this.#user.hasSession || target.failsCheck()) return false;
    if (this.#backend.rules.affinity !== null) return true;
    return status === 503 && this.#picker.chooseAtHome(target.region, this.#tries.tried, null) === null;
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
    if (!isCausedByPrimary) this.#countForCanary(current, null);
    const next = decideRetry(this.#tries.retrySafety, end);
    this.#measurement.failed(end, isCausedByPrimary || attempt.isWaitingForClient || next.kind === "hold");
    if (isCausedByPrimary && !this.#user.hasSession) this.#user.home = null;
    // The service was waiting for its primary, so its targets may be tried again.
    if (isCausedByPrimary) this.#tries.clearTried();
    else if (isLost || (next.kind === "repeat" && this.#countsAgainst(current.target, end)))
      current.target.failed();
    // The other try of a hedged pair may still get a response.
    if (this.#isFinished || this.#tries.isInFlight) return;
    if (isLost && !isCausedByPrimary && next.kind === "repeat" && this.#tries.isPoisonRequest(current)) {
      this.#fail(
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
        this.#hold(next.because);
        return;
      case "fail":
        this.#fail(noUsableResponse(next.end, this.#request.safe));
        return;
      case "answer":
        // This case is unreachable, because a response arrives through `complete` or `head`.
        return;
      default:
        next satisfies never;
        return;
    }
  }

  get #mayRetryAfterOutage(): boolean {
    return mayRetryAfterOutage(this.#scope, this.#outageRetries, this.#accounting);
  }

  /** The try counts against neither its target nor its region. `#admit` holds the next one while there is no primary. */
  #retryAfterOutage(current: Try): void {
    this.#isDiscardedForOutage = false;
    this.#outageRetries++;
    this.#measurement.failed({ kind: "no-answer" }, true);
    this.#tries.release(current);
    this.#tries.clearTried();
    this.#hold("the primary was lost during the request");
  }

  /** A 5xx may be this process's first sign of an outage, so the primary is probed before the response is forwarded. */
  complete(attempt: Attempt, head: ParsedHead, body: Buffer | null): void {
    const current = 500 <= head.status && !this.#tries.isHedged ? this.#tries.of(attempt) : null;
    const probe =
      current && this.#mayRetryAfterOutage && this.#context.outages.probe(this.#backend.route.dataStores);
    if (!current || !probe) {
      this.#deliver(attempt, head, body);
      return;
    }
    const bodyCopy = body && Buffer.from(body);
    this.#tries.abandonOther(current);
    void probe.then(() => {
      if (this.#isFinished) return;
      if (this.#mayRetryAfterOutage && chargeRetryAfterOutage(this.#scope, current.since))
        this.#retryAfterOutage(current);
      else this.#deliver(attempt, head, bodyCopy);
    });
  }

  #deliver(attempt: Attempt, head: ParsedHead, body: Buffer | null): void {
    this.#measurement.responded(head.status);
    const revalidated = this.#cache.revalidatedBy(head);
    if (revalidated !== null) {
      const current = this.#tries.of(attempt);
      if (current !== null) this.#tries.abandonOther(current);
      current?.recordLatency(false);
      current?.target.recordStatus(304);
      this.#respondFromCache(revalidated);
      return;
    }
    if (this.#replacesError(head)) return;
    if (this.#cache.isCacheable) this.#cache.store(head, body, attempt.upstream.region);
    this.#recordResponse(attempt, head);
    this.#accounting.addBytes(body?.length ?? 0);
    this.#finish();
    if (head.grpcStatus === undefined) this.#responder.respond(head.status, head.headers, body);
    else this.#responder.respondTrailersOnly?.(head.headers);
  }

  /** Serves a stale response instead of a status that `stale-if-error` covers (RFC 5861 section 4), if there is one. */
  #replacesError({ status }: ParsedHead): boolean {
    if (!this.#cache.isCacheable || status < 500 || 504 < status) return false;
    this.#measurement.responded(status);
    return this.#serveStale(`status ${status}`);
  }

  interim({ status, headers }: ParsedHead): void {
    this.#responder.interim(status, headers);
  }

  head(attempt: Attempt, head: ParsedHead): void {
    if (this.#replacesError(head)) return;
    const current = this.#tries.of(attempt);
    if (current !== null && this.#request.call !== null && head.status === 200) {
      this.#streaming = { current, tookMs: current.elapsedMs };
      this.#measurement.headAt = monotonicNow();
    }
    this.#request.call?.body.release();
    this.#cache.beginStream(head, attempt.upstream.region);
    this.#accounting.beginBody(head.headers);
    this.#recordResponse(attempt, head);
    current?.beginStreaming();
    current?.watchLiveness(() => livenessTimeoutMs(this.#scope));
    this.#responder.onDrain = () => attempt.resume();
    this.#responder.begin(head.status, head.headers, head.contentLength !== null);
  }

  chunk(_attempt: Attempt, chunk: Buffer): boolean {
    if (this.#isFinished) return true;
    this.#accounting.addBytes(chunk.length);
    this.#cache.addChunk(chunk);
    return this.#responder.chunk(chunk);
  }

  finished(_attempt: Attempt, trailers?: readonly string[]): void {
    if (this.#isFinished) return;
    if (this.#streaming !== null) this.#countCall(outcomeOf(valuesOf(trailers ?? [], "grpc-status")[0]));
    if (trailers === undefined) this.#cache.endStream();
    this.#finish();
    this.#responder.end(trailers);
  }

  upgraded(attempt: Attempt, head: ParsedHead, upstream: WebSocketPeer, earlyBytes: Buffer | null): void {
    const target = this.#tries.of(attempt)?.target;
    this.#recordResponse(attempt, head);
    this.#accounting.setOutcome("switched");
    this.#finish();
    if (target === undefined) upstream.socket.destroy();
    else {
      const { region, url } = target;
      const ends = { client: this.#responder, headers: head.headers, upstream, upstreamBytes: earlyBytes };
      this.#context.webSockets.open(ends, { backend: this.#backend, region, url });
      watchWebSocket(this.#scope, target, upstream.socket);
    }
  }

  truncated(attempt: Attempt, parseError?: string): void {
    this.#accounting.brokeOff();
    const target = this.#tries.of(attempt)?.target;
    if (target && parseError !== undefined) logMalformedResponse(target, this.#backend.name, parseError);
    else target?.failed();
    if (this.#streaming !== null) {
      this.#endCall(outcomeUnknown("the response ended without a status"), unavailableCall);
      return;
    }
    this.#measurement.truncated();
    this.#finish();
    this.#responder.destroy();
  }

  // --- Completing a gRPC call ---

  /** CALL-2. Clients also use a deadline to end a stream, so it counts as an error only before the response has begun. */
  #onGrpcDeadline(): void {
    const problem = { ...deadlineExceeded(this.#request.call?.timeoutMs ?? 0), retryAfterS: 0 };
    if (this.#streaming !== null) {
      this.#endCall(problem, cancelledCall);
      return;
    }
    const isCausedByPrimary = this.#context.outages.hadOutageSince(
      this.#backend.route.dataStores,
      this.#accounting.arrivedAt,
    );
    if (!isCausedByPrimary) this.#measurement.responded(problem.status);
    this.#held?.cancel();
    this.#fail(problem);
  }

  /** Terminates a response in progress with a gRPC status from the edge. */
  #endCall(problem: Problem, outcome: GrpcOutcome): void {
    this.#countCall(outcome);
    this.#finish();
    this.#responder.end(problemStatus(problem));
  }

  #countCall({ name, httpStatus }: GrpcOutcome): void {
    if (this.#streaming === null) return;
    const { current, tookMs } = this.#streaming;
    this.#streaming = null;
    this.#measurement.responded(httpStatus);
    current.target.recordStatus(httpStatus);
    this.#countForCanary(current, httpStatus, tookMs);
    this.#accounting.count(current.target.region, httpStatus, `grpc-${name}`, current.since + tookMs);
  }

  // --- Completing an exchange ---

  #recordResponse(attempt: Attempt, { status, headers, grpcStatus }: ParsedHead): void {
    const current = this.#tries.of(attempt);
    const isFinal = this.#streaming === null;
    if (isFinal) this.#measurement.responded(status);
    if (current !== null) this.#tries.recordResponse(current, isFinal ? status : null);
    if (current !== null && isFinal) this.#countForCanary(current, status);
    if (current?.isWrite && status < 500 && this.#backend.writes.areLimited) {
      this.#backend.writes.succeeded(current);
      this.#context.holdQueue.wakeSome(1);
    }
    if (!this.#request.safe && 200 <= status && status < 400) this.#cache.invalidate(headers);
    if (current !== null) setRouteCookie(this.#scope, current.target, headers);
    this.#user.addCookie(attempt.upstream.region, headers);
    headers.push("x-holdfast-region", attempt.upstream.region);
    this.#accounting.addHeaders(headers);
    if (isFinal) this.#accounting.count(attempt.upstream.region, status, grpcStatus && `grpc-${grpcStatus}`);
  }

  /** Counts each try for the canary comparison, so that a successful retry elsewhere does not hide a version's failure. */
  #countForCanary(current: Try, status: number | null, tookMs?: SpanMs): void {
    const { target } = current;
    const version = this.#backend.versions?.get(target.url);
    if (version === undefined) return;
    const labels = { service: this.#backend.name, region: target.region, version };
    this.#context.counters.canaryAttempt(labels, status, (tookMs ?? current.elapsedMs) / 1000);
  }

  /** TABLE-5: serves a stale response instead of a wait or an error, if the region restrictions allow it. */
  #serveStale(because: string): boolean {
    const hit = this.#cache.findStale(because, this.#allowed);
    if (hit === null) return false;
    this.#context.counters.servedStale(because);
    this.#accounting.setOutcome("stale");
    this.#respondFromCache(hit);
    return true;
  }

  #serveFresh(): boolean {
    if (this.#accounting.tries > 0 || this.#held !== null) return false;
    const reused = this.#cache.reuse(this.#allowed);
    if (reused === null) return false;
    this.#context.counters.servedFresh();
    this.#accounting.setOutcome("cached");
    if (reused.refresh !== null)
      refresh(this.#scope, this.#picker, this.#outgoing, this.#cache.request, reused.refresh);
    this.#respondFromCache(reused.response);
    return true;
  }

  #respondFromCache({ status, headers, body, region }: CacheHit): void {
    headers.push("x-holdfast-region", region);
    this.#respond(region, status, headers, body);
  }

  /** Serves the page of a service in mode `static`. */
  #servePage(): boolean {
    const page = this.#backend.route.levels?.page;
    if (!page || !this.#request.safe || this.#request.call !== null) return false;
    const body = Buffer.from(page.body);
    this.#respond("none", page.status, contentHeaders(page.contentType, body), body);
    return true;
  }

  /** Responds from the edge itself, without a try. */
  #respond(region: string, status: number, headers: string[], body: Buffer | null): void {
    this.#accounting.addHeaders(headers);
    this.#accounting.count(region, status);
    this.#finish();
    this.#responder.respond(status, headers, body);
  }

  #hold(because: string, pause?: HoldOptions): void {
    if (this.#serveStale(because)) return;
    this.#held ??= new HeldRequest(this.#scope, this.#accounting, (refusal) => {
      if (refusal === null) this.proceed();
      else this.#fail(refusal);
    });
    const refusal = this.#held.wait(because, pause);
    if (refusal !== null) this.#fail(refusal);
  }

  #fail(problem: Problem): void {
    if (this.#isFinished) return;
    const head: string[] = [];
    this.#accounting.addHeaders(head);
    this.#accounting.count("none", problem.status, problem.code);
    this.#accounting.setOutcome(problem.code === "HOLDFAST_SHED" ? "shed" : "refused", problem.code);
    this.#finish();
    sendProblem(this.#responder, problem, this.#request.requestId, head);
  }

  /** The client closed its connection. */
  #onClientAbort(): void {
    if (this.#isFinished) return;
    if (this.#request.call?.isAtDeadline) {
      this.#onGrpcDeadline();
      return;
    }
    this.#countCall(cancelledCall);
    this.#accounting.setOutcome("gone");
    this.#held?.cancel();
    this.#finish();
  }

  #finish(): void {
    if (this.#isFinished) return;
    this.#isFinished = true;
    this.#tries.finish();
    this.#measurement.finish();
    this.#cache.dropStream();
    this.#request.call?.finish();
    this.#backend.active--;
    this.#accounting.finish();
  }
}
