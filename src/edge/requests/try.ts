/** One try of a request: its target, its start, the load on the target, and the budgets that it counts against while it runs. */
import type { Readable } from "node:stream";
import type { InstantMs, SpanMs } from "../../core/model/time.ts";
import { healthTimeoutMs } from "../../core/model/traffic/health.ts";
import type { Lingering } from "../../core/traffic/admission/abandoned-tries.ts";
import type { Sample } from "../../core/traffic/admission/concurrency.ts";
import { parameters } from "../../core/traffic/admission/parameters.ts";
import type { RouteLatency } from "../../core/traffic/admission/route-latency.ts";
import { longPollMinMs, type ResponseTracker, requestKindOf } from "../../core/traffic/response-tracker.ts";
import {
  busyMaxMs,
  decideWait,
  isOverdue,
  progressCheckEveryMs,
  type WaitDecision,
  type WaitFacts,
} from "../../core/traffic/try-timeout.ts";
import { monotonicNow } from "../../host/monotonic.ts";
import { Attempt, type AttemptListener } from "../upstreams/attempt.ts";
import type { ServiceBackend } from "../upstreams/service-backend.ts";
import type { WatchedStream } from "../upstreams/stream-watch.ts";
import type { Upstream } from "../upstreams/upstream.ts";
import type { UpstreamChannel, UpstreamRequest } from "../upstreams/upstream-connection.ts";
import type { ExchangeContext } from "./exchange-context.ts";

export interface TryKind {
  /** The try counts against the retry budget. */
  readonly isRetry: boolean;
  /** The try counts against the limit on concurrent writes while a primary recovers. */
  readonly isWrite: boolean;
  /** The method of its request is unsafe. */
  readonly isUnsafe?: boolean;
  /** When its request arrived at the edge. */
  readonly arrivedAt?: InstantMs;
}

export class Try extends Attempt {
  readonly target: Upstream;
  /** The version of the service when the try began: a rollback may remove its target before it responds. */
  readonly version: string | null;
  readonly isWrite: boolean;
  readonly kind: string;
  /** Whether the try counts in `pendingSlowTries` of its target. */
  #mayBeSlow: boolean;
  /** The try was kept while its primary was gone. If it outlasts the failover, it hangs on the old primary. */
  hasAwaitedFailover = false;
  /** The other try of its hedged pair has got the response, so its client has not given up. */
  isSuperseded = false;
  /** The routing table when the try began. */
  readonly #table: ServiceBackend["table"];
  readonly #backend: ServiceBackend;
  readonly #context: ExchangeContext;
  readonly #isRetry: boolean;
  readonly #isUnsafe: boolean;
  readonly since: InstantMs = monotonicNow();
  /** When the request was completely sent, and the number of tries waiting for the target at that time, including this one. */
  #requestSentAt = this.since;
  #concurrency: number;
  readonly #arrivedAt: InstantMs;
  #isUploading = false;
  readonly #route: RouteLatency;
  #isWaitRecorded = false;
  /** Whether the try counts in `overtakenTries` of its target. */
  #isOvertaken = false;
  /** Whether the try counts in `exemptTries` of its target. */
  #isExempt: boolean;
  #lingering: Lingering | null = null;
  #leftAt: InstantMs = 0;
  #holdsSlots = true;
  /** The try counts against the limit on writes. It does not while a body streams, which takes as long as the client likes. */
  #holdsWriteSlot: boolean;
  /** The try puts no load on the target: its body streams at the client's speed, or it is a long poll. */
  #isPassive = false;
  #hasResponse = false;
  /** `#kindTracker` tracks this kind of request. `#trackers` adds the tracker of all requests, while both count this try as pending. */
  readonly #kindTracker: ResponseTracker;
  #trackers: readonly ResponseTracker[];
  /** The try has outlasted the timeout for an unresponsive target. */
  #isOverdue = false;
  /** When the request was sent, or when `checkProgress` last saw its body or response make progress. */
  #progressAt = this.since;
  #checkedAt = this.since;
  #unreachableMs: SpanMs = 0;
  #watched: WatchedStream | null = null;
  /** For STREAM-1: a chunk has arrived, or the client has yet to read the last one. */
  #flow: "idle" | "active" | "paused" = "idle";

  constructor(
    backend: ServiceBackend,
    upstream: Upstream,
    request: UpstreamRequest,
    timeoutMs: SpanMs,
    listener: AttemptListener,
    context: ExchangeContext,
    { isRetry, isWrite, isUnsafe = false, arrivedAt }: TryKind,
  ) {
    super(upstream, request, Math.min(timeoutMs, progressCheckEveryMs(backend.route.rules)), listener);
    this.#backend = backend;
    this.#table = backend.table;
    this.#context = context;
    this.target = upstream;
    this.version = backend.versionAt(upstream);
    this.#isRetry = isRetry;
    this.isWrite = isWrite;
    this.#arrivedAt = arrivedAt ?? this.since;
    upstream.inFlight++;
    this.kind = requestKindOf(request.method, request.path);
    const { routes } = upstream.concurrency;
    const known = routes.isKnown
      ? undefined
      : backend.upstreams.find((peer) => peer.concurrency.routes.isKnown);
    if (known) routes.copy(known.concurrency.routes);
    this.#route = routes.of(this.kind);
    this.#isExempt = routes.isExempt(this.#route, this.since);
    if (this.#isExempt) upstream.exemptTries++;
    else upstream.concurrency.sent(this.since);
    upstream.shareEnforcement(this.since);
    this.#concurrency = upstream.workload;
    this.#mayBeSlow = backend.habits.mayBeSlow(this.kind, upstream.region);
    if (this.#mayBeSlow) upstream.pendingSlowTries++;
    this.#kindTracker = upstream.trackerOf(this.kind);
    this.#trackers = [this.#kindTracker, upstream.tracker];
    for (const tracker of this.#trackers) tracker.inFlight++;
    if (isRetry) backend.activeRetries++;
    this.#isUnsafe = isUnsafe;
    if (isUnsafe) backend.activeWrites++;
    this.#holdsWriteSlot = isWrite;
    if (isWrite) backend.writes.began();
  }

  override sent(connection: UpstreamChannel): void {
    super.sent(connection);
    const { body, call } = this.request;
    const isLongPoll = this.#kindTracker.isLongPoll || this.#isPolling;
    if (isLongPoll && !this.#isDelayed) this.#markWaiting();
    const isBodyPending = call ? call.completeAt === null : body !== null && !Buffer.isBuffer(body);
    if (!isBodyPending) return;
    this.#isUploading = true;
    this.#releaseWriteSlot();
    this.#markPassive();
    if (call) call.onComplete = () => this.#onRequestSent();
    else (body as Readable).once("end", () => this.#onRequestSent());
  }

  #onRequestSent(): void {
    this.#isUploading = false;
    if (!this.#isPassive || this.#hasResponse) return;
    this.#requestSentAt = monotonicNow();
    if (this.#kindTracker.isLongPoll) return;
    if (this.isWrite && !this.#isOverdue && !this.#holdsWriteSlot) {
      this.#holdsWriteSlot = true;
      this.#backend.writes.resumed(this);
    }
    this.#markActive();
    this.#concurrency = this.target.workload;
  }

  /** Called when a streamed response begins. */
  beginStreaming(): void {
    this.#hasResponse = true;
    this.#setOvertaken(false);
    this.#releaseWriteSlot();
    this.#markPassive();
  }

  /** Ends the try if its instance stops responding (STREAM-1). */
  watchLiveness(timeoutMs: () => SpanMs): void {
    if (this.#watched !== null || !this.#holdsSlots) return;
    const isActive = () => {
      const flow = this.#flow;
      if (flow === "active") this.#flow = "idle";
      return flow !== "idle";
    };
    this.#watched = { isActive, timeoutMs, close: () => this.destroy() };
    this.target.streams.add(this.#watched);
  }

  override chunk(bytes: Buffer): boolean {
    const canWriteMore = super.chunk(bytes);
    this.#flow = canWriteMore ? "active" : "paused";
    return canWriteMore;
  }

  override resume(): void {
    this.#flow = "active";
    super.resume();
  }

  /** Stops counting the try against the upstream's concurrency limit. */
  #markPassive(): void {
    if (!this.#holdsSlots || this.#isPassive) return;
    this.#isPassive = true;
    this.#endExemption();
    this.target.pool.markPassive();
    this.#context.holdQueues.slotFreed(this.#backend, this.target);
  }

  /** The try looks like a long poll. */
  #markWaiting(): void {
    this.#markPassive();
    this.#setOvertaken(this.#isPassive && !this.#isPolling);
  }

  #setOvertaken(isOvertaken: boolean): void {
    this.target.overtakenTries += Number(isOvertaken) - Number(this.#isOvertaken);
    this.#isOvertaken = isOvertaken;
  }

  #recordWait(outcome: "lasted" | "responded" | "abandoned"): void {
    if (!this.#isWaitRecorded) this.#kindTracker.recordWait(outcome);
    this.#isWaitRecorded = true;
  }

  /** PACE-5. Work may last as long in a queue, so the try must be passive, or have been overtaken by a prompt one. */
  #checkPolling(now: InstantMs): void {
    if (this.waitedMs < longPollMinMs || this.#hasResponse || this.#isUploading || this.#wasInOutage) return;
    const { concurrency } = this.target;
    const isOvertaken =
      !concurrency.isSaturated(now) && concurrency.abandoned.wasOvertakenPromptly(this.#requestSentAt, now);
    if (this.#isPassive || isOvertaken) this.#recordWait("lasted");
  }

  #endExemption(): void {
    if (this.#isExempt) this.target.exemptTries--;
    this.#isExempt = false;
  }

  #releaseWriteSlot(): void {
    if (this.#holdsWriteSlot) this.#backend.writes.ended(this);
    this.#holdsWriteSlot = false;
  }

  #markActive(): void {
    this.#isPassive = false;
    this.#setOvertaken(false);
    this.target.pool.markActive();
  }

  /** Updates the upstream's latency and capacity estimates. `dropped`: the target did not respond. */
  recordLatency(dropped: boolean): void {
    const now = monotonicNow();
    const tookMs = now - this.#requestSentAt;
    const isPassive = this.#isPassive;
    const isSlow = progressCheckEveryMs(this.#backend.route.rules) <= tookMs;
    if (!dropped) {
      for (const tracker of this.#trackers)
        tracker.record({ since: this.#requestSentAt, now, isSlow, isPassive });
      this.#untrack();
    }
    if (this.#wasInOutage || (this.#isUploading && !dropped)) return;
    const { target } = this;
    const { concurrency } = target;
    // A long poll says nothing about the target's capacity.
    if (!dropped) this.#recordWait("responded");
    if (!dropped && this.#isPolling) {
      concurrency.routes.learnLongPoll(this.#route, tookMs, now);
      return;
    }
    target.recordLatency(tookMs);
    if (dropped) return;
    const isInBacklog = this.#backend.release.isRunning(now);
    concurrency.responded(this.#sampleAt(now), this.#lingering === null, isInBacklog);
    if (!this.#isExempt)
      this.#backend.checkBenefit(this.target, this.#lingering === null ? "served" : "unwanted", tookMs, now);
    // Health checks wait in the same queue.
    if (healthTimeoutMs / 2 < tookMs && (isInBacklog || concurrency.mayHaveQueue(now))) target.reportBusy();
  }

  #sampleAt(now: InstantMs): Sample {
    return {
      route: this.#route,
      now,
      tookMs: now - this.#requestSentAt,
      load: this.#concurrency,
      inFlight: this.target.workload,
    };
  }

  /** PACE-5 */
  get #isPolling(): boolean {
    return this.#kindTracker.usesNoWorker;
  }

  /** The time without a primary says nothing about the capacity that the backlog will need. */
  get #wasInOutage(): boolean {
    return this.#context.outages.sawOutageSince(this.#backend.neededStores, this.since, 0);
  }

  /** Whether the try waits in a detected queue of its target. */
  get isQueued(): boolean {
    return !this.#isPassive && !this.#isExempt && this.target.concurrency.isEnforced(monotonicNow());
  }

  /** OVERLOAD-3. A gRPC service cancels a call that the edge resets. */
  protected override beginLingering(hasTimedOut: boolean): Lingering | null {
    const { concurrency, pool } = this.target;
    if (this.#isUploading || !this.#holdsSlots || this.request.webSocketKey || !concurrency.isEnabled)
      return null;
    const now = monotonicNow();
    const wasInOutage = this.#wasInOutage;
    this.#checkPolling(now);
    if (!this.isSuperseded && !wasInOutage && parameters.terms.timeoutMinMs <= now - this.#arrivedAt)
      this.#recordWait("abandoned");
    if (this.#isPolling) return null;
    // It hangs on the lost primary, and closing it may make the service cancel its query.
    if (wasInOutage && hasTimedOut) return null;
    if (!wasInOutage && !this.isSuperseded && concurrency.gaveUp(this.#sampleAt(now), now - this.#arrivedAt))
      this.#backend.checkBenefit(this.target, "abandoned", this.waitedMs, now);
    if (this.request.isGrpc || this.#isExempt) return null;
    if (!(concurrency.mayHaveQueue(now) || wasInOutage || this.#backend.overload.isActive(now))) return null;
    if (this.#isPassive) this.#markActive();
    this.#leftAt = now;
    this.#lingering = concurrency.abandoned.add(this.#requestSentAt);
    if (this.#lingering === "open") pool.markPassive();
    return this.#lingering;
  }

  protected override keepsLingering(): boolean {
    const { concurrency } = this.target;
    const promptMs = concurrency.promptMs(this.#route);
    return concurrency.abandoned.stillCounts(
      this.#lingering as Lingering,
      this.#requestSentAt,
      this.#leftAt,
      promptMs,
      monotonicNow(),
    );
  }

  protected override lingered(status: number | null): void {
    if (status !== null && status !== 503 && status !== 429) this.recordLatency(false);
    this.target.concurrency.abandoned.remove(this.#lingering as Lingering);
    if (this.#lingering === "open") this.target.pool.markActive();
    this.#lingering = null;
    if (!this.#holdsSlots) this.#releaseTarget();
  }

  #untrack(): void {
    for (const tracker of this.#trackers) tracker.inFlight--;
    this.#trackers = [];
    if (this.#mayBeSlow) this.target.pendingSlowTries--;
    this.#mayBeSlow = false;
  }

  /** Whether the try waits by design, like a long poll, so that its latency does not represent other requests. */
  get isLongPoll(): boolean {
    return this.#isPassive && !this.#hasResponse;
  }

  /** Decides whether to keep waiting for the response, and probes the target's liveness until the next call. */
  checkProgress(facts: Omit<WaitFacts, "quietMs" | "silentMs" | "target" | "isEjected">): WaitDecision {
    const { target, isWaitingForClient } = this;
    // A server stream may begin at any time, so only the deadline of a call limits it, unless the service sets a limit.
    const serviceRules = this.#backend.rulesSince(this.since);
    const rules = this.request.isGrpc
      ? { answerTimeoutMs: Number.POSITIVE_INFINITY, ...serviceRules }
      : serviceRules;
    const now = monotonicNow();
    // A body that stalls midway is left to the client's own deadline.
    if (this.hasProgressed() || isWaitingForClient) this.#progressAt = now;
    const noProgressMs = now - this.#progressAt;
    const { isLongPoll } = this.#kindTracker;
    const isAlive = target.liveness.isResponsiveSince(this.#requestSentAt);
    // Requests that wait for the primary or in a queue look like long polls, which no limit would keep from flooding the target.
    this.#checkPolling(now);
    const isDelayed = this.#isDelayed;
    if (isDelayed && this.isLongPoll && !this.#isUploading) this.#markActive();
    const isWaiting = isDelayed || (facts.failover && this.#backend.habits.isQuick(this.kind));
    const mayBeLongPoll = !this.#isPassive && !isWaiting;
    const polls = mayBeLongPoll && this.#isPolling;
    if (
      polls ||
      (mayBeLongPoll && this.#kindTracker.detectLongPoll(this.#requestSentAt, target.tracker, isAlive))
    )
      this.#markWaiting();
    if (isLongPoll !== this.#kindTracker.isLongPoll) this.#context.holdQueues.wake(this.#backend);
    const hangs = !this.#isPassive && target.tracker.isStuck(this.#requestSentAt, target.activeTries);
    const observed = target.liveness.since(this.#checkedAt);
    // A target that responds to probes while its requests hang counts as one that only accepts connections.
    const liveness = observed === "answers" && hangs ? "accepts" : observed;
    // A very late call means that this process stalled, and could not have received anything from the target.
    const watchedMs = Math.min(now - this.#checkedAt, rules.tryTimeoutMs);
    const unreachableMs = liveness === "silent" ? Math.min(noProgressMs, this.#unreachableMs + watchedMs) : 0;
    this.#unreachableMs = unreachableMs;
    this.#checkedAt = now;
    const isBacklogged = facts.failover?.mayBeFrozen === false && observed !== "silent";
    if (isBacklogged || (facts.mayBeBusy !== false && 0 < noProgressMs && this.#mayOccupyWorker(now)))
      target.reportBusy();
    const decision = decideWait(rules, {
      ...facts,
      isWrite: this.isWrite,
      mayBeBusy: facts.mayBeBusy !== false && this.#mayBeBusy(now),
      quietMs: noProgressMs,
      silentMs: unreachableMs,
      target: liveness,
      isEjected: target.isEjected,
    });
    if (isWaitingForClient || decision.kind === "leave" || decision.kind === "too-slow") return decision;
    target.liveness.probe(decision.forMs);
    if (isOverdue(rules, noProgressMs)) target.isBlocked = observed === "accepts" && !isBacklogged;
    if (isOverdue(rules, noProgressMs) && !this.#isOverdue) this.#becomeOverdue(decision.kind === "doubt");
    return decision;
  }

  get #isDelayed(): boolean {
    return !this.#isPolling && this.target.concurrency.isQueued(this.#route, monotonicNow());
  }

  /** Whether the try may be what keeps its target busy. It is not if it has only queued behind other requests. */
  #mayOccupyWorker(now: InstantMs): boolean {
    if (this.#hasResponse || this.request.isGrpc || this.#kindTracker.hasManyLongPolls) return false;
    const { habits, route } = this.#backend;
    const { liveness, region } = this.target;
    const silentSince = liveness.probingSince ?? now;
    if (silentSince + Math.min(habits.slowForMs(this.kind, region), busyMaxMs(route.rules)) <= now)
      return false;
    const wasFirst = this.#concurrency === 1 && this.#requestSentAt <= silentSince;
    return (
      (wasFirst && habits.mayBeSlow(this.kind, region)) || liveness.since(this.#requestSentAt) === "answers"
    );
  }

  #mayBeBusy(now: InstantMs): boolean {
    if (this.target.isOverloaded) return true;
    const { habits, route } = this.#backend;
    const { pendingSlowTries, lastBusyAt, tracker } = this.target;
    // A queue that moves is no silence.
    const silentMs = now - Math.max(this.#progressAt, tracker.respondedAt);
    if (isOverdue({ tryTimeoutMs: busyMaxMs(route.rules) }, silentMs)) return false;
    const busyForMs = habits.busyForMs(route.rules.tryTimeoutMs);
    return (
      0 < pendingSlowTries || !isOverdue({ tryTimeoutMs: busyForMs }, Math.min(silentMs, now - lastBusyAt))
    );
  }

  /** Releases the try's retry and write slots (SAFE-16), and counts it against a failing target. */
  #becomeOverdue(isFailing: boolean): void {
    this.#isOverdue = true;
    if (this.#isRetry) this.#backend.activeRetries--;
    this.#releaseWriteSlot();
    if (isFailing || !this.#isPassive) this.recordLatency(true);
    if (isFailing) this.target.failed();
  }

  /** Whether the target is responding to earlier requests, and to no later one. */
  get isInMovingQueue(): boolean {
    const { tracker } = this.target;
    return monotonicNow() < tracker.respondedAt + this.timeoutMs && !tracker.isOvertaken(this.#requestSentAt);
  }

  get beganInPrimaryRegion(): boolean {
    return this.#backend.route.dataStores.some(
      (name) => this.#table.stores[name]?.writer?.region === this.target.region,
    );
  }

  /** Whether the preferred regions have changed since the try began, and do not include its own. */
  get isLeftBehind(): boolean {
    const { name, route } = this.#backend;
    if (!route.prefer || route.prefer.writesOnly || route.prefer.regions.includes(this.target.region))
      return false;
    return !this.#hasResponse && route.prefer.regions[0] !== this.#table.services[name]?.prefer?.regions[0];
  }

  /** The latest time at which the body may have made progress: it is sampled once per check. */
  get progressAt(): InstantMs {
    return this.#progressAt + progressCheckEveryMs(this.#backend.route.rules);
  }

  get elapsedMs(): SpanMs {
    return monotonicNow() - this.since;
  }

  /** The time since the target had the whole request. */
  get waitedMs(): SpanMs {
    return monotonicNow() - this.#requestSentAt;
  }

  get timeoutMs(): SpanMs {
    return this.#backend.route.rules.tryTimeoutMs;
  }

  /** Releases the try's slots and budgets. Further calls do nothing. */
  release(): void {
    if (!this.#holdsSlots) return;
    this.#holdsSlots = false;
    if (this.#isUnsafe) this.#backend.activeWrites--;
    if (this.#watched !== null) this.target.streams.delete(this.#watched);
    if (this.#isPassive) this.#markActive();
    if (this.#isRetry && !this.#isOverdue) this.#backend.activeRetries--;
    this.#releaseWriteSlot();
    if (this.#lingering === null) this.#releaseTarget();
    const { open, closed } = this.target.concurrency.abandoned;
    if (this.target.inFlight === open + closed) this.target.isBlocked = false;
  }

  #releaseTarget(): void {
    this.#untrack();
    this.#endExemption();
    this.target.inFlight--;
    this.#context.holdQueues.slotFreed(this.#backend, this.target);
  }
}
