/**
 * One instance of a service as the edge sees it: its connections, circuit breaker, concurrency limit, and
 * health checks.
 *
 * HEALTH-1. Health checks fail open. If they fail at every upstream of a service, they eject no reachable
 *     upstream, and the responses to client requests decide instead.
 * HEALTH-2. A health check may time out only because it is queued behind busy workers. Unless the service
 *     configures `checks`, timeouts therefore count as failures only after `busyTimeoutMs` without any
 *     response, and count as passes while any edge has a slow request at the upstream.
 * HEALTH-3. A check that waits in the queue of an overloaded upstream is late, not failed, also with `checks`.
 */

import type { InstantMs } from "../../core/model/time.ts";
import type { Priority } from "../../core/model/traffic/degradation.ts";
import { busyTimeoutMs, healthTimeoutMs } from "../../core/model/traffic/health.ts";
import { ConcurrencyLimit, type ConcurrencyRules } from "../../core/traffic/admission/concurrency.ts";
import {
  afterFailure,
  afterProbeFailure,
  afterSuccess,
  type Breaker,
  closedBreaker,
  isOpen,
  mayProbe,
} from "../../core/traffic/breaker.ts";
import type { BusyInstances } from "../../core/traffic/busy-instances.ts";
import type { InstanceTarget } from "../../core/traffic/endpoints/instances.ts";
import {
  afterCheck,
  awaitingFirstCheck,
  type HealthState,
  instanceChecks,
  unchecked,
} from "../../core/traffic/health-state.ts";
import { afterLatency, costOf, type Latency, unknownLatency } from "../../core/traffic/latency.ts";
import { rampAt } from "../../core/traffic/ramp.ts";
import { hashOf } from "../../core/traffic/rendezvous.ts";
import { ResponseTracker } from "../../core/traffic/response-tracker.ts";
import { defaultUpstreamRules, type UpstreamRules } from "../../core/traffic/upstream-rules.ts";
import { monotonicNow } from "../../host/monotonic.ts";
import type { AttemptTarget } from "./attempt.ts";
import { type CheckResult, HealthCheck } from "./health-check.ts";
import { Liveness } from "./liveness.ts";
import { StreamWatch } from "./stream-watch.ts";
import { type UpstreamAddress, UpstreamPool } from "./upstream-pool.ts";

/**
 * HEALTH-1: how long a check result stays valid. When a peer fails its check, an upstream without periodic
 * checks is checked again if its result is older than this.
 */
const resultTtlMs = 2000;
/** Maximum number of request kinds whose response times are tracked. Most services have a few dozen. */
const trackersMax = 500;

export class Upstream implements AttemptTarget {
  readonly url: string;
  /** The URL that decides whether connections go directly or through a third region (`upstream-paths.ts`). */
  readonly pathUrl: string;
  readonly region: string;
  readonly hash: number;
  /** Whether it is one of the instances of an endpoint. */
  readonly isInstance: boolean;
  readonly pool: UpstreamPool;
  readonly liveness: Liveness;
  readonly streams: StreamWatch;
  /** The upstreams of its service, itself included. */
  peers: () => readonly Upstream[] = () => [];
  /** Whether the edge checks this upstream even without `checks`, because agents do not check it individually. */
  readonly #needsChecks: boolean;
  #lastCheckResult: CheckResult = "passed";
  #lastCheckAt: InstantMs = Number.NEGATIVE_INFINITY;
  /** Whether its last response to a client was a success, and came while its check was failing. */
  #servesDespiteCheck = false;
  /** The number of services that have ejected this upstream as an outlier. */
  #outlierCount = 0;
  /** Retired upstreams of the same address that still carry streams. */
  #predecessors: readonly Upstream[] = [];
  /** Response time trackers: one for all requests, and one per kind of request. */
  readonly tracker = new ResponseTracker();
  readonly #trackers = new Map<string, ResponseTracker>();
  healthPath: string;
  readonly #onEjectionChange: () => void;
  readonly #busy: BusyInstances;
  readonly #check: HealthCheck;
  /** The number of tries in flight, including streaming ones. */
  inFlight = 0;
  /** The number of tries of routes that overtake the queue of the upstream (ROUTE-1). */
  exemptTries = 0;
  /** The number of passive tries that are slow work (PACE-5). They count towards the limit again when requests queue. */
  overtakenTries = 0;
  /** The number of tries that await a response and whose request kind may legitimately be slow. */
  pendingSlowTries = 0;
  /** Whether requests are pending and the upstream has stopped responding. It is then treated as at capacity. */
  isBlocked = false;
  #firstTimeoutAt: InstantMs | null = null;
  /** Whether it was added to a running endpoint, and has not left service since. */
  isNewInstance = false;
  #rules: UpstreamRules = defaultUpstreamRules;
  readonly concurrency: ConcurrencyLimit;
  #breaker: Breaker = closedBreaker;
  #checkState: HealthState = unchecked;
  #latency: Latency = unknownLatency;
  /** When the upstream last returned to service; null if it was never out of service. */
  #returnedAt: InstantMs | null = null;
  #probeTimer: NodeJS.Timeout | null = null;
  #forceCloseTimer: NodeJS.Timeout | null = null;
  #retired = false;
  #runningCheck: Promise<CheckResult> | null = null;

  /** `onEjectionChange` is called when the upstream is ejected and when it returns to service. */
  constructor(
    target: InstanceTarget & UpstreamAddress,
    limits: ConcurrencyRules,
    busy: BusyInstances,
    onEjectionChange: () => void,
  ) {
    this.#busy = busy;
    this.url = target.url;
    this.pathUrl = target.pathUrl ?? target.url;
    this.isInstance = target.priority !== undefined;
    this.#needsChecks = this.isInstance || target.version !== undefined;
    this.concurrency = new ConcurrencyLimit(limits);
    this.region = target.region;
    this.hash = hashOf(`${target.region} ${target.url}`);
    this.healthPath = target.healthPath;
    this.#onEjectionChange = onEjectionChange;
    this.liveness = new Liveness(target, () => this.healthPath);
    this.streams = new StreamWatch(this.liveness);
    this.pool = new UpstreamPool(target, defaultUpstreamRules.bulkhead, () => {
      this.isBlocked = false;
      this.#firstTimeoutAt = null;
      this.liveness.recordResponse();
    });
    this.#check = new HealthCheck(target, target.region);
  }

  /** Applies the merged rules of the services that use the upstream. */
  setRules(requested: UpstreamRules): void {
    const previousRules = this.#rules;
    const rules =
      this.#needsChecks && requested.checks === null ? { ...requested, checks: instanceChecks } : requested;
    if (previousRules === rules) return;
    this.#rules = rules;
    this.pool.bounds = rules.bulkhead;
    this.concurrency.isEnabled = !rules.allowsOverload;
    if (JSON.stringify(previousRules.checks) === JSON.stringify(rules.checks)) return;
    if (rules.checks === null) this.#setCheckState(unchecked);
    const onResult = (observed: CheckResult) => {
      this.#recordResult(observed);
      const result = this.#allowForSlowRequest(observed);
      if (this.#mayWaitForWorker(result)) return;
      const passed = result === "passed" || (result !== "unreachable" && this.#failsOpen());
      if (this.#rules.checks) this.#setCheckState(afterCheck(this.#checkState, passed, this.#rules.checks));
    };
    this.#check.schedule(rules.checks, () => this.healthPath, onResult, this.#needsChecks);
  }

  /** HEALTH-2 */
  #mayWaitForWorker(result: CheckResult): boolean {
    const now = monotonicNow();
    this.#firstTimeoutAt = result === "timeout" ? (this.#firstTimeoutAt ?? now) : null;
    if (this.#firstTimeoutAt === null || this.#rules.checks !== instanceChecks) return false;
    return now < this.#firstTimeoutAt + busyTimeoutMs;
  }

  /** HEALTH-2 */
  #allowForSlowRequest(result: CheckResult): CheckResult {
    const isDefault = (this.#rules.checks ?? instanceChecks) === instanceChecks;
    return result === "timeout" && ((isDefault && this.isBusy) || this.isOverloaded) ? "passed" : result;
  }

  /** HEALTH-3. Whether requests queue at this upstream, and it responds to them. */
  get isOverloaded(): boolean {
    const now = monotonicNow();
    return this.concurrency.hasMovingQueue(now) && now < this.tracker.respondedAt + busyTimeoutMs;
  }

  /** Whether any edge has a slow request in flight at this upstream. */
  get isBusy(): boolean {
    return this.#busy.isBusy(this.hash, monotonicNow());
  }

  reportBusy(): void {
    this.#busy.report(this.hash, monotonicNow());
  }

  /** Tells the other edges of a queue that this one has detected, or follows their detection. An edge that limits alone would find that its limit does not help. */
  shareEnforcement(now: InstantMs): void {
    const key = this.#keyOf("queue");
    if (this.concurrency.hasDetectedQueue(now)) this.#busy.report(key, now);
    else if (this.#busy.isBusy(key, now)) this.concurrency.enforce(this.workload, now);
  }

  /** A request that belongs here has found it full. */
  reportFull(now: InstantMs): void {
    if (this.concurrency.isEnforced(now)) this.#busy.report(this.#keyOf("full"), now);
  }

  /** Whether requests from other regions would only displace its own. */
  isSaturated(now: InstantMs): boolean {
    return this.#busy.isBusy(this.#keyOf("full"), now) || this.concurrency.isSaturated(now);
  }

  /** The reports of slow requests carry these facts too, under hashes that earlier releases never look up. */
  #keyOf(fact: "queue" | "full"): number {
    return (this.hash ^ (fact === "queue" ? 1 : 2)) >>> 0;
  }

  /** When an edge last reported a slow request here. */
  get lastBusyAt(): InstantMs {
    return this.#busy.lastBusyAt(this.hash);
  }

  /** Keeps the upstream out of service until it has passed its first health check. */
  awaitCheck(): void {
    this.#checkState = awaitingFirstCheck;
    this.isNewInstance = true;
  }

  get isEjected(): boolean {
    return isOpen(this.#breaker) || this.isUnhealthy;
  }

  /**
   * When the circuit breaker ejected the upstream; null if it has not, or if the health check fails. Ejections by the health
   * check do not count towards the maximum ejected share.
   */
  get ejectedSince(): InstantMs | null {
    return isOpen(this.#breaker) && this.#checkState.isHealthy ? this.#breaker.stateChangedAt : null;
  }

  get isUnhealthy(): boolean {
    return !this.#checkState.isHealthy || 0 < this.#outlierCount;
  }

  markOutlier(isOutlier: boolean): void {
    const wasEjected = this.isEjected;
    this.#outlierCount += isOutlier ? 1 : -1;
    this.#notifyIfChanged(wasEjected);
  }

  get isRetired(): boolean {
    return this.#retired;
  }

  get isInUse(): boolean {
    return 0 < this.inFlight || this.#predecessors.some(({ inFlight }) => 0 < inFlight);
  }

  /** Takes over the streams of a retired upstream with the same address, so that its drain deadline does not close them. */
  takeOverStreams(retired: Upstream): void {
    retired.returnToService();
    this.#predecessors = [...this.#predecessors, retired, ...retired.#predecessors].filter(
      ({ inFlight }) => 0 < inFlight,
    );
    retired.#predecessors = [];
  }

  get limit(): number {
    return Math.min(this.concurrency.limit, this.#rules.bulkhead.requests);
  }

  hasCapacity(priority: Priority): boolean {
    const now = monotonicNow();
    if (!this.isBelowBulkhead || (this.isBlocked && !this.concurrency.isEnforced(now))) return false;
    return this.concurrency.admits(this.load, priority, now);
  }

  /** PACE-2, ROUTE-1. Whether a request of this kind is admitted outside the adaptive concurrency limit. */
  acceptsBeyondLimit(kind: string): boolean {
    if (!this.isBelowBulkhead) return false;
    const { routes } = this.concurrency;
    const [route, now] = [routes.of(kind), monotonicNow()];
    const tracker = this.#trackers.get(kind);
    if (tracker?.usesNoWorker || routes.isExempt(route, now)) return true;
    return tracker?.isLongPoll === true && !this.concurrency.isQueued(route, now);
  }

  /** The requests that count towards the concurrency limit. The pool counts open, abandoned tries as passive, so that they take no connection from others. */
  get load(): number {
    return this.activeTries + this.concurrency.abandoned.open - this.exemptTries;
  }

  /** The requests that may occupy a worker. */
  get workload(): number {
    return this.load + this.overtakenTries;
  }

  /** A bulkhead counts only open connections, since a service that cancels has dropped the closed requests. */
  get isBelowBulkhead(): boolean {
    return this.inFlight - this.concurrency.abandoned.closed < this.#rules.bulkhead.requests;
  }

  trackerOf(kind: string): ResponseTracker {
    const existing = this.#trackers.get(kind);
    if (existing !== undefined) return existing;
    const tracker = new ResponseTracker();
    if (trackersMax <= this.#trackers.size)
      this.#trackers.delete(this.#trackers.keys().next().value as string);
    this.#trackers.set(kind, tracker);
    return tracker;
  }

  /** Tries in flight that wait for the upstream, not for their clients. */
  get activeTries(): number {
    return this.inFlight - this.pool.passive;
  }

  /** The fraction of its weight that the upstream has during a slow start; 1 afterwards. */
  rampAt(now: InstantMs): number {
    return rampAt(this.#returnedAt, this.#rules.slowStartMs, now);
  }

  /** Begins the slow start after the region has returned to service, and cancels the drain deadline. */
  returnToService(): void {
    if (this.#forceCloseTimer) clearTimeout(this.#forceCloseTimer);
    this.#forceCloseTimer = null;
    this.#returnedAt = monotonicNow();
    this.isNewInstance = false;
  }

  /** Gives requests in flight `forceCloseAfterMs` to finish, and then closes their connections. */
  drain(forceCloseAfterMs: number): void {
    this.#forceCloseTimer ??= setTimeout(() => {
      for (const { pool } of [this, ...this.#predecessors]) pool.destroyConnections();
    }, forceCloseAfterMs).unref();
  }

  /** Requests the health path once, within `timeoutMinMs` or the service's longer timeout. The result ejects nothing. */
  async check(timeoutMinMs: number): Promise<CheckResult> {
    const result = this.#allowForSlowRequest(await this.#runCheck(timeoutMinMs));
    return result === "failed" && this.#servesDespiteCheck ? "passed" : result;
  }

  /** Like `check`, but a failing check is overruled only if the peers fail theirs too. */
  async passesCheck(timeoutMinMs: number): Promise<boolean> {
    if (this.isOverloaded && this.#lastCheckResult !== "failed") return true;
    const result = await this.#runCheck(timeoutMinMs);
    return result === "passed" || (result === "failed" && this.#servesDespiteCheck && this.#doPeersFail());
  }

  #runCheck(timeoutMinMs = 0): Promise<CheckResult> {
    const { path, timeoutMs = healthTimeoutMs } = this.#rules.checks ?? {};
    // Concurrent callers share one check, because there is only one connection for it.
    this.#runningCheck ??= this.#check
      .run(path ?? this.healthPath, Math.max(timeoutMinMs, timeoutMs))
      .then((result) => {
        this.#runningCheck = null;
        this.#recordResult(result);
        return result;
      });
    return this.#runningCheck;
  }

  #recordResult(result: CheckResult): void {
    if (this.#lastCheckResult === "passed") this.#servesDespiteCheck = false;
    if (result === "passed" || result === "failed") this.streams.recordResponse();
    this.#lastCheckResult = result;
    this.#lastCheckAt = monotonicNow();
  }

  /** HEALTH-1. The only upstream of a service gets its requests anyway. */
  #failsOpen(): boolean {
    return 1 < this.peers().length && this.#doPeersFail();
  }

  #doPeersFail(): boolean {
    const peers = this.peers();
    for (const peer of peers)
      if (peer.#rules.checks === null && peer.#lastCheckAt + resultTtlMs < monotonicNow())
        void peer.#runCheck();
    return peers.every((peer) => peer.#lastCheckResult !== "passed");
  }

  costAt(now: InstantMs): number {
    return costOf(this.#latency, this.activeTries, now);
  }

  recordLatency(tookMs: number): void {
    if (this.#rules.tracksLatency) this.#latency = afterLatency(this.#latency, tookMs, monotonicNow());
  }

  /** Updates the circuit breaker from a response that went to the client. */
  recordStatus(status: number): void {
    if (status < 400 || 500 <= status) this.#servesDespiteCheck = status < 400;
    const isGateway = status === 502 || status === 504;
    const { counts } = this.#rules;
    if (counts !== null && (isGateway || (counts === "all-5xx" && 500 <= status))) this.failed();
    else if (!isGateway) this.succeeded();
  }

  succeeded(): void {
    if (this.#breaker.failuresInRow === 0 || isOpen(this.#breaker)) return;
    this.#breaker = afterSuccess(this.#breaker, monotonicNow());
  }

  /** Whether the last health check got an error response. A stale result is refreshed in the background. */
  failsCheck(): boolean {
    if (this.#lastCheckAt + resultTtlMs < monotonicNow()) void this.#runCheck();
    return this.#lastCheckResult === "failed";
  }

  failed(): void {
    this.#setBreaker(afterFailure(this.#breaker, monotonicNow(), this.#rules.breaker));
  }

  /** Called when the upstream leaves the table. Stops the checks, and closes connections when idle or after `forceCloseAfterMs`. */
  retire(forceCloseAfterMs: number): void {
    this.#stopChecks();
    this.pool.retire();
    this.drain(forceCloseAfterMs);
  }

  destroy(): void {
    this.#stopChecks();
    if (this.#forceCloseTimer) clearTimeout(this.#forceCloseTimer);
    for (const { pool } of [this, ...this.#predecessors]) pool.destroy();
  }

  #stopChecks(): void {
    this.#retired = true;
    this.liveness.close();
    if (this.#probeTimer) clearTimeout(this.#probeTimer);
    this.#check.close();
  }

  #setBreaker(next: Breaker): void {
    const wasEjected = this.isEjected;
    this.#breaker = next;
    if (isOpen(next) && !this.#probeTimer && !this.#retired) this.#probeLater();
    this.#notifyIfChanged(wasEjected);
  }

  #setCheckState(next: HealthState): void {
    const wasEjected = this.isEjected;
    this.#checkState = next;
    this.#notifyIfChanged(wasEjected);
  }

  #notifyIfChanged(wasEjected: boolean): void {
    if (wasEjected === this.isEjected) return;
    // This does not call `returnToService`, because the region may still be draining.
    if (wasEjected) this.#returnedAt = monotonicNow();
    else this.isNewInstance = false;
    this.#onEjectionChange();
  }

  #probeLater(): void {
    const waitMs = Math.max(10, (this.#breaker.openUntil ?? 0) - monotonicNow());
    this.#probeTimer = setTimeout(() => {
      this.#probeTimer = null;
      void this.#probe();
    }, waitMs);
    this.#probeTimer.unref();
  }

  /** Half-open: a probe finds out whether the upstream is back, so that no client's request has to. */
  async #probe(): Promise<void> {
    if (this.#retired) return;
    if (!mayProbe(this.#breaker, monotonicNow())) return this.#probeLater();
    const result = this.#allowForSlowRequest(await this.#runCheck());
    const healthy = result === "passed" || (result === "failed" && this.#failsOpen());
    if (this.#retired) return;
    const now = monotonicNow();
    if (healthy) return this.#setBreaker(afterSuccess(this.#breaker, now));
    this.#setBreaker(afterProbeFailure(this.#breaker, now, this.#rules.breaker));
  }
}
