/**
 * Proxies one request: admits it, picks a target, holds or sends it, retries elsewhere if that is safe, or fails with a
 * reason.
 * - The client gets exactly one response, or its connection is closed when a response breaks in mid-body.
 * - The edge retries a request that may have reached a service only if that is safe (`core/traffic/repeat`).
 * - EXCHANGE-3. Every exchange terminates: no pause begins later than `holdMaxMs` after arrival, a try lasts at most
 *   `answerTimeoutMs` while its target is alive and `tryTimeoutMs` otherwise (`core/traffic/patience`), and the exchange at
 *   most until the service's deadline. The exceptions are EXCHANGE-5 and EXCHANGE-6.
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
import type { TrafficClass, Treatment } from "../../core/model/traffic/degradation.ts";
import { classOf } from "../../core/traffic/classes.ts";
import { treatmentOf } from "../../core/traffic/degrade.ts";
import { type GrpcOutcome, outcomeOf } from "../../core/traffic/endpoints/grpc.ts";
import { admitByMode, holdForWriter } from "../../core/traffic/mode.ts";
import { kindOf } from "../../core/traffic/pace.ts";
import { afterTry, type RetryHint, type TryEnd } from "../../core/traffic/repeat.ts";
import type { AllowedRegions } from "../../core/traffic/sovereignty.ts";
import { monotonicNow } from "../../host/monotonic.ts";
import type { KeptAnswer } from "../cache/kept-answer.ts";
import { valuesOf } from "../clients/fields.ts";
import type { Responder } from "../clients/responder.ts";
import type { ParsedHead } from "../clients/response-head.ts";
import type { WebSocketEnd } from "../clients/websocket.ts";
import type { ServiceLevel } from "../levels.ts";
import type { Attempt, AttemptListener } from "../upstreams/attempt.ts";
import { plainPlan } from "../upstreams/plan-rules.ts";
import type { ServicePlan } from "../upstreams/service-plan.ts";
import type { TargetPicker } from "../upstreams/target-picker.ts";
import type { Upstream } from "../upstreams/upstream.ts";
import { holdLeftMs, mayResendNow, timeLeftMs } from "./allowance.ts";
import { CachedResponse } from "./cached-response.ts";
import { divertedTo } from "./divert.ts";
import type { ExchangeRequest, ExchangeScope, ExchangeWorld } from "./exchange-world.ts";
import { HeldRequest, type Pause } from "./held-request.ts";
import { Measurement } from "./measurement.ts";
import { OutgoingRequest } from "./outgoing-request.ts";
import { mayRetryForPrimary, takeRetryForPrimary, waitsForPrimary } from "./primary-retry.ts";
import { type Problem, problemStatus } from "./problem.ts";
import { refresh } from "./refresh.ts";
import {
  atCapacity,
  headOf,
  jurisdictionGone,
  leftOut,
  nowhereAllowed,
  outcomeUnknown,
  sendProblem,
  tooLate,
  unavailable,
  withoutAnswer,
} from "./refusals.ts";
import { RequestAccounting } from "./request-accounting.ts";
import { rememberedUpstream, rememberUpstream } from "./route-cookie.ts";
import { checkSilence } from "./silent-region.ts";
import { silenceLimitMs, watchWebSocket } from "./streams.ts";
import { Tries } from "./tries.ts";
import type { Try } from "./try.ts";
import { complainOf } from "./unreadable.ts";

const cancelledCall = outcomeOf("1");
const unavailableCall = outcomeOf("14");

export class Exchange implements AttemptListener {
  readonly #scope: ExchangeScope;
  readonly #world: ExchangeWorld;
  readonly #plan: ServicePlan;
  readonly #request: ExchangeRequest;
  readonly #responder: Responder;
  #picker: TargetPicker;
  /** The regions that the sovereignty rules allow; null allows all regions of the service. */
  #allowed: AllowedRegions | null = null;
  /** null until the request is first held. Most requests never are. */
  #held: HeldRequest | null = null;
  /** When this exchange first found all targets full. */
  #turnedAwayAt: number | null = null;
  readonly #class: TrafficClass;
  readonly #level: ServiceLevel;
  readonly #account: RequestAccounting;
  readonly #outgoing: OutgoingRequest;
  readonly #kept: CachedResponse;
  readonly #tries: Tries;
  readonly #measurement: Measurement;
  /** Retries after a 5xx that a missing primary caused, and whether the last response was refused for that. */
  #primaryRetries = 0;
  #isRefusedForPrimary = false;
  /** The try of a gRPC response whose status is still to come, and how long its head took. */
  #streaming: { readonly one: Try; readonly tookMs: SpanMs } | null = null;
  #isOver = false;

  constructor(world: ExchangeWorld, plan: ServicePlan, request: ExchangeRequest, responder: Responder) {
    this.#world = world;
    this.#plan = plan;
    this.#request = request;
    this.#responder = responder;
    this.#picker = plan.picker;
    this.#class = classOf(plan.route.classes, request.upstream);
    this.#level = world.levels.of(plan);
    this.#level.came();
    const scope = { world, plan, request, class: this.#class, level: this.#level };
    this.#scope = scope;
    this.#account = new RequestAccounting(scope);
    this.#outgoing = new OutgoingRequest(request);
    this.#kept = new CachedResponse(scope, this.#outgoing);
    this.#tries = new Tries(scope, this.#outgoing, this.#account, this);
    this.#measurement = new Measurement(scope);
    plan.active++;
    plan.requests++;
    plan.ledger.request(this.#account.arrivedAt);
    responder.onGone = () => this.#leave();
    request.call?.watch(() => this.#missDeadline());
  }

  /** Starts the exchange, and resumes it after each pause and each try without a response. */
  proceed(): void {
    if (this.#isOver) return;
    this.#allowed = null;
    this.#picker = this.#plan.picker;
    if (this.#plan.rules !== plainPlan && !this.#abidesByRules()) return;
    const treatment = treatmentOf(this.#level.stand, this.#class.name);
    if (this.#admit(treatment)) this.#choose(treatment);
  }

  /** Whether the request may go to a service now. If not, this method has served, refused or held it. */
  #admit(treatment: Treatment): boolean {
    const { route, table } = this.#plan;
    const { safe, idempotent } = this.#request;
    const { stand } = this.#level;
    if (treatment === "refuse") {
      this.#fail(leftOut(this.#class.name, stand));
      return false;
    }
    const admission = admitByMode(stand.mode, safe);
    if (admission.kind === "refuse") {
      const isStatic = stand.mode === "static";
      if (isStatic && (this.#serveStale(admission.because) || this.#servePage())) return false;
      if (treatment === "queue" && stand.mode !== "off") this.#hold(admission.because);
      else this.#fail(unavailable(admission.code, admission.because));
      return false;
    }
    if (treatment === "stale" && this.#serveStale(`level ${stand.level}`)) return false;
    if (this.#reuse()) return false;
    const needsPrimary = !safe || 0 < this.#primaryRetries;
    const writerFailing = needsPrimary && waitsForPrimary(this.#scope);
    const write = holdForWriter(table, route, { safe: !needsPrimary, idempotent, writerFailing });
    if (write.kind === "hold") {
      this.#hold(write.because, { isTold: true });
      return false;
    }
    if (!safe && !this.#plan.writes.hasRoom) {
      this.#hold("the primary is coming back", { isTold: true });
      return false;
    }
    return true;
  }

  /** Chooses a target with free capacity and starts a try there, or holds the request. */
  #choose(treatment: Treatment): void {
    if (treatment === "divert")
      this.#picker = this.#plan.pickerWithin(divertedTo(this.#class, this.#allowed));
    if (!this.#request.safe) this.#picker = this.#picker.forWrites;
    const { affinity } = this.#plan.rules;
    const key = affinity === null ? null : this.#outgoing.keyHash(affinity);
    const isFresh = this.#tries.tried.length === 0;
    const bound =
      (isFresh ? rememberedUpstream(this.#scope, this.#picker, key) : null) ?? this.#besideWriter(key);
    const first = bound ?? this.#picker.choose(this.#tries.tried, key);
    if (!first) {
      this.#tries.forget();
      this.#hold("every target failed");
      return;
    }
    const { priority } = this.#class;
    const { method, path } = this.#request.upstream;
    const upstream =
      first.hasRoom(priority) || first.takesAside(kindOf(method, path))
        ? first
        : this.#picker.chooseWithRoom(this.#tries.tried, priority, key);
    if (!upstream) {
      this.#turnAway(treatment);
      return;
    }
    const silence = checkSilence(this.#scope, upstream, this.#account.arrivedAt);
    if (silence === "hold") {
      this.#hold("the region is silent");
      return;
    }
    if (silence === "avoid") {
      this.#tries.skip(upstream);
      this.proceed();
      return;
    }
    if (!this.#tries.mayBegin) {
      this.#hold("the retry budget is spent");
      return;
    }
    const isBound = upstream !== first || bound !== null;
    const isFirst = this.#account.tries === 0;
    const target = isFirst ? this.#measurement.begin(upstream, this.#picker, key, isBound) : upstream;
    this.#tries.begin(target, this.#picker);
  }

  /** The target in the primary's region, which a write tries first while the primary recovers; null: choose as usual. */
  #besideWriter(key: number | null): Upstream | null {
    const { route, table, writes } = this.#plan;
    if (this.#request.safe || key !== null || !writes.goBesideWriter) return null;
    const writer = table.stores[route.dataStores[0] ?? ""]?.writer;
    return writer ? this.#picker.chooseIn(writer.region, this.#tries.tried, this.#class.priority) : null;
  }

  /** Handles a request that finds all targets at capacity: sheds it if it is sheddable and not queued, otherwise holds it. */
  #turnAway(treatment: Treatment): void {
    if (this.#turnedAwayAt === null) this.#level.foundNoRoom();
    this.#turnedAwayAt ??= monotonicNow();
    const { priority, latencyTargetMs = Number.POSITIVE_INFINITY } = this.#class;
    if (priority === "sheddable" && treatment !== "queue") {
      this.#fail(atCapacity);
      return;
    }
    // The latency target counts from here, so that a request that was held for a primary still gets its full wait.
    const atMostMs = Math.ceil(this.#turnedAwayAt - this.#account.arrivedAt) + latencyTargetMs;
    this.#hold("every target is full", { isTold: true, atMostMs });
  }

  /** Applies the region restrictions and the deadline. Returns false if it refused the request. */
  #abidesByRules(): boolean {
    const { rules } = this.#plan;
    this.#allowed = rules.limitOf?.(this.#outgoing.marks) ?? null;
    if (this.#allowed !== null) this.#picker = this.#plan.pickerWithin(this.#allowed);
    if (this.#allowed?.size === 0) this.#fail(nowhereAllowed);
    else if (this.#allowed !== null && this.#picker.ordered.length === 0)
      this.#fail(jurisdictionGone(this.#allowed));
    else if (rules.deadlineMs !== null && timeLeftMs(this.#plan, this.#account.arrivedAt) <= 0)
      this.#fail(tooLate(rules.deadlineMs));
    return !this.#isOver;
  }

  // --- AttemptListener ---

  refuses(status: number, hint: RetryHint, attempt: Attempt): boolean {
    const next = afterTry(this.#tries.repeatable, { kind: "answered", status, hint });
    if (next.kind === "hold") return holdLeftMs(this.#plan, this.#account.arrivedAt) > 0;
    if (!this.#tries.isHedged && this.#mayRetryForPrimary) {
      this.#isRefusedForPrimary = takeRetryForPrimary(this.#scope, this.#tries.of(attempt)?.since ?? 0);
      if (this.#isRefusedForPrimary) return true;
    }
    if (next.kind !== "repeat") return false;
    // After an error status, each other target is tried once. If all fail, or the budget is spent, the client gets the error.
    const isElsewhere = this.#tries.isHedged || this.#picker.choose(this.#tries.tried, null) !== null;
    return isElsewhere && mayResendNow(this.#plan);
  }

  late(attempt: Attempt): SpanMs | TryEnd {
    this.#measurement.late();
    return this.#tries.late(attempt);
  }

  ended(attempt: Attempt, end: TryEnd): void {
    const one = this.#tries.of(attempt);
    if (one === null) return;
    if (this.#isRefusedForPrimary) {
      this.#retryForPrimary(one);
      return;
    }
    if (end.kind === "unreadable") complainOf(one.at, this.#plan.name, end.because);
    const isLost = end.kind === "no-answer" && !attempt.isStarved;
    const isWriters = isLost && this.#tries.isOfWriter(one);
    if (isLost && !isWriters) one.learn(true);
    this.#tries.settle(one);
    this.#world.counters.tried(attempt.upstream.region, end);
    if (!isWriters) this.#compare(one, null);
    const next = afterTry(this.#tries.repeatable, end);
    this.#measurement.failed(end, isWriters || attempt.isStarved || next.kind === "hold");
    // The service was waiting for its primary, so its targets may be tried again.
    if (isWriters) this.#tries.forget();
    else if (isLost || end.kind === "not-sent" || next.kind === "repeat") one.at.failed();
    // The other try of a hedged pair may still get a response.
    if (this.#isOver || this.#tries.isUnderWay) return;
    if (isLost && !isWriters && next.kind === "repeat" && this.#tries.isHopeless(one)) {
      this.#fail(
        outcomeUnknown("its connection ended without an answer each time, while others were answered"),
      );
      return;
    }
    switch (next.kind) {
      case "repeat":
        this.#world.counters.repeated(next.because);
        this.#tries.owe(end.kind !== "not-sent");
        this.proceed();
        return;
      case "hold":
        // This instance may be the only one that cannot reach the primary, so the next try goes elsewhere.
        one.at.succeeded();
        if (!this.#plan.writes.isBeforeChange(one) && this.#plan.writes.areTooMany(one))
          this.#world.writers.reportFailing(this.#plan.route.dataStores);
        this.#hold(next.because);
        return;
      case "fail":
        this.#fail(withoutAnswer(next.end, this.#request.safe));
        return;
      case "answer":
        // Not reached: a response arrives through `whole` or `head`.
        return;
      default:
        next satisfies never;
        return;
    }
  }

  get #mayRetryForPrimary(): boolean {
    return mayRetryForPrimary(this.#scope, this.#primaryRetries, this.#account.arrivedAt);
  }

  /** The try counts against neither its target nor its region. `#admit` holds the next one while there is no primary. */
  #retryForPrimary(one: Try): void {
    this.#isRefusedForPrimary = false;
    this.#primaryRetries++;
    this.#measurement.failed({ kind: "no-answer" }, true);
    this.#tries.settle(one);
    this.#tries.forget();
    this.#hold("the primary was lost during the request");
  }

  /** A 5xx may be this process's first sign of an outage, so the primary is probed before the response is forwarded. */
  whole(attempt: Attempt, head: ParsedHead, body: Buffer | null): void {
    const one = 500 <= head.status && !this.#tries.isHedged ? this.#tries.of(attempt) : null;
    const asking = one && this.#mayRetryForPrimary && this.#world.outages.ask(this.#plan.route.dataStores);
    if (!one || !asking) {
      this.#deliver(attempt, head, body);
      return;
    }
    const kept = body && Buffer.from(body);
    this.#tries.settleOther(one);
    void asking.then(() => {
      if (this.#isOver) return;
      if (this.#mayRetryForPrimary && takeRetryForPrimary(this.#scope, one.since)) this.#retryForPrimary(one);
      else this.#deliver(attempt, head, kept);
    });
  }

  #deliver(attempt: Attempt, head: ParsedHead, body: Buffer | null): void {
    this.#measurement.responded(head.status);
    const holds = this.#kept.confirmedBy(head);
    if (holds !== null) {
      const one = this.#tries.of(attempt);
      if (one !== null) this.#tries.settleOther(one);
      one?.learn(false);
      one?.at.answered(304);
      this.#answerKept(holds);
      return;
    }
    if (this.#kept.isKept) {
      // RFC 5861 section 4: `stale-if-error` covers these statuses.
      if (500 <= head.status && head.status <= 504 && this.#serveStale(`status ${head.status}`)) return;
      this.#kept.keep(head, body, attempt.upstream.region);
    }
    this.#answered(attempt, head);
    this.#account.gave(body?.length ?? 0);
    this.#over();
    if (head.grpcStatus === undefined) this.#responder.whole(head.status, head.headers, body);
    else this.#responder.status?.(head.headers);
  }

  interim({ status, headers }: ParsedHead): void {
    this.#responder.interim(status, headers);
  }

  head(attempt: Attempt, head: ParsedHead): void {
    const one = this.#tries.of(attempt);
    if (one !== null && this.#request.call !== null && head.status === 200) {
      this.#streaming = { one, tookMs: one.elapsedMs };
      this.#measurement.headAt = monotonicNow();
    }
    this.#request.call?.body.release();
    this.#answered(attempt, head);
    one?.streams();
    one?.watch(() => silenceLimitMs(this.#scope));
    this.#responder.onTaken = () => attempt.resume();
    this.#responder.begin(head.status, head.headers, head.contentLength !== null);
  }

  chunk(_attempt: Attempt, chunk: Buffer): boolean {
    this.#account.gave(chunk.length);
    return this.#responder.chunk(chunk);
  }

  finished(_attempt: Attempt, trailers?: readonly string[]): void {
    if (this.#streaming !== null) this.#countCall(outcomeOf(valuesOf(trailers ?? [], "grpc-status")[0]));
    this.#over();
    this.#responder.end(trailers);
  }

  switched(attempt: Attempt, head: ParsedHead, upstream: WebSocketEnd, first: Buffer | null): void {
    const at = this.#tries.of(attempt)?.at;
    this.#answered(attempt, head);
    this.#account.ends("switched");
    this.#over();
    if (at === undefined) upstream.socket.destroy();
    else {
      const { region, url } = at;
      const ends = { client: this.#responder, headers: head.headers, upstream, first };
      this.#world.webSockets.open(ends, { plan: this.#plan, region, url });
      watchWebSocket(this.#scope, at, upstream.socket);
    }
  }

  broken(attempt: Attempt, unreadable?: string): void {
    this.#account.ends("broken");
    const at = this.#tries.of(attempt)?.at;
    if (at && unreadable !== undefined) complainOf(at, this.#plan.name, unreadable);
    else at?.failed();
    if (this.#streaming !== null) {
      this.#endCall(outcomeUnknown("the response ended without a status"), unavailableCall);
      return;
    }
    this.#over();
    this.#responder.destroy();
  }

  // --- Completing a gRPC call ---

  /** CALL-2. Clients also use a deadline to end a stream, so it counts as an error only before the response has begun. */
  #missDeadline(): void {
    const problem = { ...tooLate(this.#request.call?.timeoutMs ?? 0), retryAfterS: 0 };
    if (this.#streaming !== null) {
      this.#endCall(problem, cancelledCall);
      return;
    }
    const isDatabases = this.#world.outages.touched(this.#plan.route.dataStores, this.#account.arrivedAt);
    if (!isDatabases) this.#measurement.responded(problem.status);
    this.#held?.leave();
    this.#fail(problem);
  }

  /** Terminates a response in progress with a gRPC status from the edge. */
  #endCall(problem: Problem, outcome: GrpcOutcome): void {
    this.#countCall(outcome);
    this.#over();
    this.#responder.end(problemStatus(problem));
  }

  #countCall({ name, httpStatus }: GrpcOutcome): void {
    if (this.#streaming === null) return;
    const { one, tookMs } = this.#streaming;
    this.#streaming = null;
    this.#measurement.responded(httpStatus);
    one.at.answered(httpStatus);
    this.#compare(one, httpStatus, tookMs);
    this.#account.count(one.at.region, httpStatus, `grpc-${name}`, one.since + tookMs);
  }

  // --- Completing an exchange ---

  #answered(attempt: Attempt, { status, headers, grpcStatus }: ParsedHead): void {
    const one = this.#tries.of(attempt);
    const isFinal = this.#streaming === null;
    if (isFinal) this.#measurement.responded(status);
    if (one !== null) this.#tries.learn(one, isFinal ? status : null);
    if (one !== null && isFinal) this.#compare(one, status);
    if (one?.isWrite && status < 500 && this.#plan.writes.areLimited) {
      this.#plan.writes.succeeded(one);
      this.#world.holdQueue.wakeSome(1);
    }
    if (!this.#request.safe && 200 <= status && status < 400) this.#kept.invalidate(headers);
    if (one !== null) rememberUpstream(this.#scope, one.at, headers);
    headers.push("x-holdfast-region", attempt.upstream.region);
    this.#account.sign(headers);
    if (isFinal) this.#account.count(attempt.upstream.region, status, grpcStatus && `grpc-${grpcStatus}`);
  }

  /** Counts each try for the canary comparison, so that a successful retry elsewhere does not hide a version's failure. */
  #compare(one: Try, status: number | null, tookMs?: SpanMs): void {
    const { at } = one;
    const version = this.#plan.versions?.get(at.url);
    if (version === undefined) return;
    const labels = { service: this.#plan.name, region: at.region, version };
    this.#world.counters.compared(labels, status, (tookMs ?? one.elapsedMs) / 1000);
  }

  /** TABLE-5: serves a stale response instead of a wait or an error, if the region restrictions allow it. */
  #serveStale(because: string): boolean {
    const kept = this.#kept.find(because, this.#allowed);
    if (kept === null) return false;
    this.#world.counters.servedStale(because);
    this.#account.ends("stale");
    this.#answerKept(kept);
    return true;
  }

  #reuse(): boolean {
    if (this.#account.tries > 0 || this.#held !== null) return false;
    const reused = this.#kept.reuse(this.#allowed);
    if (reused === null) return false;
    this.#world.counters.reused();
    this.#account.ends("cached");
    if (reused.refresh !== null)
      refresh(this.#scope, this.#picker, this.#outgoing, this.#kept.asked, reused.refresh);
    this.#answerKept(reused.answer);
    return true;
  }

  #answerKept({ status, headers, body, region }: KeptAnswer): void {
    headers.push("x-holdfast-region", region);
    this.#answer(region, status, headers, body);
  }

  /** Serves the page of a service in mode `static`. */
  #servePage(): boolean {
    const page = this.#plan.route.levels?.page;
    if (!page || !this.#request.safe || this.#request.call !== null) return false;
    const body = Buffer.from(page.body);
    this.#answer("none", page.status, headOf(page.contentType, body), body);
    return true;
  }

  /** Responds from the edge itself, without a try. */
  #answer(region: string, status: number, headers: string[], body: Buffer | null): void {
    this.#account.sign(headers);
    this.#account.count(region, status);
    this.#over();
    this.#responder.whole(status, headers, body);
  }

  #hold(because: string, pause?: Pause): void {
    if (this.#serveStale(because)) return;
    this.#held ??= new HeldRequest(this.#scope, this.#account, (refusal) => {
      if (refusal === null) this.proceed();
      else this.#fail(refusal);
    });
    const refusal = this.#held.wait(because, pause);
    if (refusal !== null) this.#fail(refusal);
  }

  #fail(problem: Problem): void {
    if (this.#isOver) return;
    const head: string[] = [];
    this.#account.sign(head);
    this.#account.count("none", problem.status, problem.code);
    this.#account.ends(problem.code === "HOLDFAST_SHED" ? "shed" : "refused", problem.code);
    this.#over();
    sendProblem(this.#responder, problem, this.#request.requestId, head);
  }

  /** The client closed its connection. */
  #leave(): void {
    if (this.#isOver) return;
    if (this.#request.call?.isDue) {
      this.#missDeadline();
      return;
    }
    this.#countCall(cancelledCall);
    this.#account.ends("gone");
    this.#held?.leave();
    this.#over();
  }

  #over(): void {
    if (this.#isOver) return;
    this.#isOver = true;
    this.#tries.over();
    this.#measurement.over();
    this.#request.call?.over();
    this.#plan.active--;
    this.#account.over();
  }
}
