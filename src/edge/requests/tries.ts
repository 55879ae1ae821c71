/**
 * Manages the upstream attempts (tries) of one request: the targets tried so far, the tries in flight (one, or a hedged pair
 * whose first response wins), what the next try costs the retry budget, and how long each may take.
 */
import type { InstantMs, SpanMs } from "../../core/model/time.ts";
import { formatRemaining, tryTimeoutWithin } from "../../core/traffic/deadline.ts";
import { updatePercentile } from "../../core/traffic/percentile.ts";
import { decideRetry, type RetrySafety, type TryOutcome } from "../../core/traffic/retry.ts";
import { exemptRetriesMax } from "../../core/traffic/retry-budget.ts";
import { isOverdue, type WaitFacts } from "../../core/traffic/try-timeout.ts";
import { monotonicNow } from "../../host/monotonic.ts";
import type { Attempt, AttemptListener } from "../upstreams/attempt.ts";
import type { TargetPicker } from "../upstreams/target-picker.ts";
import type { Upstream } from "../upstreams/upstream.ts";
import { holdLeftMs, mayChainResend, mayResendNow, mayRetryNow, timeLeftMs } from "./budgets.ts";
import { callFields, chainThrough } from "./call-context.ts";
import { type ExchangeScope, hasStreamedBody, isPlainRead } from "./exchange-context.ts";
import { calleeHold, waitsForPrimary } from "./hold-reasons.ts";
import type { OutgoingRequest } from "./outgoing-request.ts";
import type { RequestAccounting } from "./request-accounting.ts";
import { livenessTimeoutMs } from "./streams.ts";
import { Try } from "./try.ts";
import { isCutOffFromPrimary, isRegionAlive, isRegionSilent } from "./unresponsive-region.ts";
import { positionsForCalls } from "./write-positions.ts";

/** EXCHANGE-8. The first two tries may each have reached an instance that was just shutting down. */
const droppedMax = 3;
/** Timeout of the liveness probe to a target that has just dropped a request. */
const probeTimeoutMs: SpanMs = 1000;

export class Tries {
  readonly #scope: ExchangeScope;
  readonly #outgoing: OutgoingRequest;
  readonly #accounting: RequestAccounting;
  readonly #listener: AttemptListener;
  /** Targets tried since the last pause. Each is tried once before the request is held. */
  #tried: Upstream[] = [];
  #main: Try | null = null;
  /** The hedged try that runs beside the first. */
  #hedged: Try | null = null;
  /** The target picker of the first try. */
  #picker: TargetPicker | null = null;
  #hedgeTimer: NodeJS.Timeout | null = null;
  /** The next try is a retry (`#nextIsRetry`), and an earlier try may have sent a part of the request (`#nextIsResend`). */
  #nextIsRetry = false;
  #nextIsResend = false;
  /** The number of tries whose connection closed without a response, and the time of the first. */
  #dropped = 0;
  #firstDroppedAt: InstantMs = 0;
  /** A try that was abandoned because of the primary, although its target is alive. */
  #abandonedForPrimary: Try | null = null;
  /** When the last try began. */
  #beganAt: InstantMs = 0;
  #exemptRetries = 0;
  /** Whether any try may have reached an instance. */
  #wasSent = false;
  /** Whether the last try was a user's request to a service of the call graph, sent while no outage was known. */
  #beganBeforeOutage = false;
  /** Whether the request has reached one of the `tried` targets. */
  hasReachedTarget = false;
  #onTable: (() => void) | null = null;
  #isFinished = false;

  constructor(
    scope: ExchangeScope,
    outgoing: OutgoingRequest,
    accounting: RequestAccounting,
    listener: AttemptListener,
  ) {
    this.#scope = scope;
    this.#outgoing = outgoing;
    this.#accounting = accounting;
    this.#listener = listener;
  }

  get tried(): readonly Upstream[] {
    return this.#tried;
  }

  get isInFlight(): boolean {
    return this.#main !== null;
  }

  get isQueued(): boolean {
    return this.#main?.isQueued === true;
  }

  get isHedged(): boolean {
    return this.#hedged !== null;
  }

  clearTried(): void {
    this.#tried = [];
    this.hasReachedTarget = false;
  }

  /** Marks a target as tried without sending anything to it. */
  skip(upstream: Upstream): void {
    this.#tried.push(upstream);
  }

  markRetry(isResend: boolean): void {
    this.#nextIsRetry = true;
    this.#nextIsResend ||= isResend;
  }

  /** Whether the retry budget covers the next try. */
  get mayBegin(): boolean {
    if (this.#wasSent && !this.#mayChainResend) return false;
    return !this.#nextIsRetry || this.#isExempt || mayRetryNow(this.#scope.backend, this.#nextIsResend);
  }

  /** Whether the retry budget would cover a resend of the current try. */
  get mayResend(): boolean {
    return this.#mayChainResend && this.mayResendLater;
  }

  /** Like `mayResend`, but the resend may have to wait for its chain's budget. */
  get mayResendLater(): boolean {
    return this.#isExempt || mayResendNow(this.#scope.backend);
  }

  get #mayChainResend(): boolean {
    return this.#wasCaughtByOutage || mayChainResend(this.#scope.backend);
  }

  /** BUDGET-6 */
  get #wasCaughtByOutage(): boolean {
    const { context, backend } = this.#scope;
    return this.#beganBeforeOutage && context.outages.sawOutageSince(backend.neededStores, this.#beganAt, 0);
  }

  /** Requests with the same value get the same result from `mayBegin`. */
  get budgetLane(): string {
    return `${this.#wasSent} ${this.#wasCaughtByOutage} ${this.#nextIsResend} ${this.#exemptRetries < exemptRetriesMax}`;
  }

  /** BUDGET-4 */
  get #isExempt(): boolean {
    const { context, backend } = this.#scope;
    return (
      this.#exemptRetries < exemptRetriesMax &&
      context.outages.sawOutageSince(backend.neededStores, this.#beganAt)
    );
  }

  /** `mayUseAnyTarget` is false if only `upstream` was checked for this request, so that it must not be hedged. */
  begin(upstream: Upstream, picker: TargetPicker, mayUseAnyTarget: boolean): void {
    const { backend } = this.#scope;
    const afterMs = backend.rules.hedgePercentile === null ? 0 : backend.hedgeAfterMs;
    const isRetry = this.#nextIsRetry;
    const isCharged = isRetry && !this.#isExempt;
    const isResend = this.#nextIsResend;
    if (isResend && !isCharged) this.#exemptRetries++;
    this.#nextIsRetry = this.#nextIsResend = false;
    this.#picker = picker;
    this.#main = this.#createTry(upstream, isCharged, isCharged && isResend);
    this.#beganAt = this.#main.since;
    this.#beganBeforeOutage =
      backend.route.graph !== undefined &&
      !this.#scope.request.caller?.chain &&
      !this.#scope.context.outages.sawOutageSince(backend.neededStores, this.#beganAt, 0);
    this.#watchFailover();
    this.#start(this.#main);
    if (afterMs <= 0 || isRetry || !mayUseAnyTarget || !this.#mayHedge || this.#main === null) return;
    this.#hedgeTimer = setTimeout(() => this.#hedge(), afterMs);
  }

  /**
   * A read that has waited for a failover restarts beside the new primary. Where it is, each of its queries would cross the distance,
   * behind those of all other waiting reads, or its SQL session would never continue.
   */
  #watchFailover(): void {
    const { context, backend, request } = this.#scope;
    if (this.#onTable !== null || !context.primaries.isFailing(backend.neededStores)) return;
    if (!isPlainRead(request) || !this.#mayRetry || backend.rules.affinity?.kind === "cookie") return;
    this.#onTable = () => {
      const current = this.#main;
      if (!current?.isLeftBehind || !current.wasSent || this.isHedged || !this.mayResend) return;
      if (this.#picker?.ordered[0]?.region === current.target.region) return;
      this.#abandonedForPrimary = current;
      current.destroy();
    };
    context.outages.waitingReads.add(this.#onTable);
  }

  /** A long-running request always takes longer than usual, so each one would run twice. */
  get #mayHedge(): boolean {
    return isPlainRead(this.#scope.request) && !this.#scope.class.isLongRunning;
  }

  /** Starts a second try elsewhere if the first takes longer than usual and a target has spare capacity. */
  #hedge(): void {
    const { context, backend } = this.#scope;
    if (this.#isFinished || this.#main === null || this.#hedged !== null || !mayRetryNow(backend, true))
      return;
    if (!mayChainResend(backend)) return;
    const { affinity } = backend.rules;
    if (this.#main.isLongPoll || (affinity !== null && this.#outgoing.keyHash(affinity) !== null)) return;
    const upstream = this.#picker?.chooseWithCapacity(this.#tried, "sheddable", null) ?? null;
    if (upstream === null || upstream.isEjected) return;
    context.counters.hedged();
    this.#hedged = this.#createTry(upstream, true, true);
    this.#start(this.#hedged);
  }

  #start(current: Try): void {
    const fault = this.#scope.backend.faultAt(current.target.region, current.since);
    if (fault === null) current.start();
    else current.startWithFault(fault);
  }

  #createTry(upstream: Upstream, isRetry: boolean, isResend: boolean): Try {
    const { context, backend, request, level } = this.#scope;
    const isFirst = ++this.#accounting.tries === 1;
    this.#tried.push(upstream);
    request.record?.addTry(upstream.region);
    if (isResend) backend.retryCounter.resent(monotonicNow());
    const { tryTimeoutMs } = backend.route.rules;
    const isWrite = !request.safe;
    let sent = this.#outgoing.forRegion(upstream.region, { backend, level: level.current, isFirst });
    let timeoutMs = tryTimeoutMs;
    if (backend.table.internalNetworks !== undefined) {
      const isRepeated = isResend || this.#wasSent;
      if (isRepeated && !this.#wasCaughtByOutage) backend.chainCounter.resent(monotonicNow());
      const chain = chainThrough(backend.name, request.caller, isRepeated);
      sent = {
        ...sent,
        headers: [...sent.headers, callFields.chain, chain, ...positionsForCalls(this.#scope)],
      };
    }
    const leftMs = timeLeftMs(backend, this.#accounting);
    if (Number.isFinite(leftMs)) {
      timeoutMs = tryTimeoutWithin(tryTimeoutMs, leftMs);
      sent = { ...sent, headers: [...sent.headers, callFields.deadline, formatRemaining(leftMs)] };
    }
    if (request.call !== null) sent = request.call.withTimeLeft(sent);
    return new Try(backend, upstream, sent, timeoutMs, this.#listener, context, {
      isRetry,
      isWrite,
      isUnsafe: !this.#scope.request.safe,
      arrivedAt: this.#accounting.arrivedAt,
    });
  }

  of(attempt: Attempt): Try | null {
    return attempt === this.#hedged ? this.#hedged : this.#main;
  }

  /** Releases a try's slots. The other try of a hedged pair becomes the main one. */
  release(current: Try): void {
    current.release();
    this.hasReachedTarget ||= current.wasSent;
    this.#wasSent ||= current.wasSent;
    if (current === this.#hedged) this.#hedged = null;
    else if (current === this.#main) {
      this.#main = this.#hedged;
      this.#hedged = null;
    }
  }

  /** Abandons the other try of a hedged pair after one has received a response. */
  abandonOther(current: Try): void {
    if (this.#hedgeTimer !== null) clearTimeout(this.#hedgeTimer);
    const other = current === this.#main ? this.#hedged : this.#main;
    if (other === null) return;
    other.isSuperseded = true;
    other.abandon();
    this.release(other);
  }

  /** Updates latency, capacity and health from a response. `status` is null if a gRPC status follows at its end. */
  recordResponse(current: Try, status: number | null): void {
    const { context, backend, request } = this.#scope;
    const { hedgePercentile } = backend.rules;
    // For a hedged pair, measure the first try: its latency would have been at least this.
    const first = this.#main ?? current;
    if (hedgePercentile !== null && this.#mayHedge && !current.isLongPoll)
      backend.hedgeAfterMs = updatePercentile(backend.hedgeAfterMs, first.elapsedMs, hedgePercentile);
    this.abandonOther(current);
    this.#accounting.version = current.version;
    if (request.record !== null) request.record.upstreamMs = current.elapsedMs;
    // A refusal may be one client's rate limit, and its time says nothing about capacity.
    if (status !== 503 && status !== 429) current.recordLatency(false);
    if (!context.outages.hadOutageSince(backend.neededStores, current.since))
      backend.recordResponse(current, status);
    if (status !== null) current.target.recordStatus(status);
  }

  /** Called when a try's timer fires. Returns its extra time, or its outcome (EXCHANGE-3, EXCHANGE-5, EXCHANGE-6). */
  timedOut(attempt: Attempt): SpanMs | TryOutcome {
    const current = this.of(attempt);
    const { context, backend } = this.#scope;
    const leftMs = timeLeftMs(backend, this.#accounting);
    const { callerDeadlineMs } = this.#accounting;
    // A caller that had little time left says nothing about the target.
    if (leftMs <= 0 && callerDeadlineMs < (backend.rules.deadlineMs ?? Number.POSITIVE_INFINITY))
      return { kind: "too-slow", afterMs: callerDeadlineMs };
    if (current === null || leftMs <= 0) return attempt.timeoutOutcome;
    const { tryTimeoutMs } = backend.route.rules;
    const dataStores = backend.neededStores;
    this.#watchFailover();
    const hasTimedOut = isOverdue(backend.route.rules, current.elapsedMs);
    if (!attempt.wasSent)
      return hasTimedOut ? attempt.timeoutOutcome : Math.min(tryTimeoutMs - current.elapsedMs, leftMs);
    if (current.isWrite && !hasTimedOut) context.primaries.suspect(dataStores);
    if (this.#mayRetry && isCutOffFromPrimary(this.#scope, current.target) && this.#hasReachableTarget)
      return attempt.timeoutOutcome;
    // A gRPC stream may wait for its first message without any limit.
    if (current.request.isGrpc) current.watchLiveness(() => livenessTimeoutMs(this.#scope));
    const decision = current.checkProgress({
      mayRetry: this.#mayRetry,
      // A host whose edge is silent too is frozen.
      mayBeBusy: !isRegionSilent(this.#scope, current.target),
      failover: this.#failoverOf(current),
      hasOtherTarget: hasTimedOut && this.#hasOtherTarget,
      isPrimaryLost:
        hasTimedOut &&
        (current.isWrite ? this.isCausedByPrimary(current) : this.#isBlockedByPrimary(current)),
    });
    this.#accounting.progressAt = current.progressAt;
    switch (decision.kind) {
      case "wait":
      case "doubt":
        return Math.min(decision.forMs, leftMs);
      case "leave":
        if (!decision.isTargetFault) this.#abandonedForPrimary = current;
        return attempt.timeoutOutcome;
      case "too-slow":
        return decision;
      default:
        return decision satisfies never;
    }
  }

  /** Whether a read hangs because the service's primary is gone. A long poll does not count as hanging. */
  #isBlockedByPrimary(current: Try): boolean {
    const { context, backend } = this.#scope;
    return (
      !current.isLongPoll && (current.hasAwaitedFailover || context.primaries.isFailing(backend.neededStores))
    );
  }

  /** The failover that a try waits for, within the hold time. */
  #failoverOf(current: Try): WaitFacts["failover"] {
    const { context, backend } = this.#scope;
    const { rules } = backend.route;
    const dataStores = backend.neededStores;
    if (current.isLongPoll && !current.hasAwaitedFailover) return undefined;
    if (holdLeftMs(backend, this.#accounting) <= 0) return undefined;
    context.primaries.suspect(dataStores);
    const isFailing = context.primaries.isFailing(dataStores);
    const isWaiting = isFailing
      ? waitsForPrimary(this.#scope) || calleeHold(this.#scope) !== null
      : context.outages.sawOutageSince(dataStores, monotonicNow() - rules.tryTimeoutMs) ||
        (backend.hasFailoverBacklog && current.isInMovingQueue);
    if (!isWaiting) return undefined;
    current.hasAwaitedFailover ||= isFailing;
    const wasBesideLostPrimary =
      current.beganInPrimaryRegion && context.outages.sawOutageSince(dataStores, current.since, 0);
    return { mayBeFrozen: wasBesideLostPrimary && !isRegionAlive(this.#scope, current.target) };
  }

  /** An instance may close an idle connection just as a request leaves. That is no failure, so the same instance may get it again. */
  resendsOnNewConnection(current: Try): boolean {
    if (!current.wasClosedWhileIdle || this.isHedged || !this.#mayRetry) return false;
    current.target.pool.closeIdle();
    this.release(current);
    this.#tried = this.#tried.filter((each) => each !== current.target);
    return true;
  }

  /** EXCHANGE-8. Counts a try that lost its connection, and returns whether to stop retrying. */
  isPoisonRequest({ target }: Try): boolean {
    const { context, backend } = this.#scope;
    const dataStores = backend.neededStores;
    if (this.#dropped++ === 0) this.#firstDroppedAt = monotonicNow();
    target.liveness.probe(probeTimeoutMs);
    context.primaries.suspect(dataStores);
    // A response to an earlier request may arrive after the instance has died.
    const responds =
      target.tracker.isOvertaken(this.#firstDroppedAt) ||
      target.liveness.hasPassedProbeSince(this.#firstDroppedAt);
    return droppedMax <= this.#dropped && responds && context.primaries.areHealthy(dataStores);
  }

  get #hasReachableTarget(): boolean {
    const others = this.#picker?.ordered.filter((one) => !one.isEjected && !this.#tried.includes(one)) ?? [];
    return others.some((one) => !isRegionSilent(this.#scope, one));
  }

  /** Whether there is a healthy target that was not tried yet. */
  get #hasOtherTarget(): boolean {
    const other = this.#picker?.choose(this.#tried, null) ?? null;
    return other !== null && !other.isEjected;
  }

  /**
   * Whether a write without a response failed because of the primary. Its target is not ejected for that, because it will be
   * needed as soon as there is a primary again.
   */
  isCausedByPrimary(current: Try): boolean {
    if (this.#abandonedForPrimary === current) return true;
    const { context, backend } = this.#scope;
    const dataStores = backend.neededStores;
    if (!current.isWrite || dataStores.length === 0) return false;
    if (backend.writes.isBeforeChange(current)) return true;
    context.primaries.suspect(dataStores);
    if (context.primaries.isFailing(dataStores)) return true;
    if (backend.writes.areLimited) backend.writes.tryLowerLimit(current);
    return false;
  }

  /** Whether the request may be sent again after it may have reached a service. */
  get #mayRetry(): boolean {
    return decideRetry(this.retrySafety, { kind: "no-answer" }).kind === "repeat";
  }

  get retrySafety(): RetrySafety {
    const { request } = this.#scope;
    return { idempotent: request.idempotent, replayable: !hasStreamedBody(request) };
  }

  finish(): void {
    this.#isFinished = true;
    if (this.#onTable !== null) this.#scope.context.outages.waitingReads.delete(this.#onTable);
    if (this.#hedgeTimer !== null) clearTimeout(this.#hedgeTimer);
    this.#end(this.#main);
    this.#end(this.#hedged);
  }

  #end(current: Try | null): void {
    current?.abandon();
    current?.release();
  }
}
