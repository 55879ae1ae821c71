/** One try of a request: its target, its start, the load on the target, and the budgets that it counts against while it runs. */
import type { Readable } from "node:stream";
import type { InstantMs, SpanMs } from "../../core/model/time.ts";
import { kindOf, type Pace } from "../../core/traffic/pace.ts";
import {
  afterLook,
  isOverdue,
  lookEveryMs,
  type Patience,
  type Waited,
} from "../../core/traffic/patience.ts";
import { monotonicNow } from "../../host/monotonic.ts";
import { Attempt, type AttemptListener } from "../upstreams/attempt.ts";
import type { ServicePlan } from "../upstreams/service-plan.ts";
import type { WatchedStream } from "../upstreams/stream-watch.ts";
import type { Upstream } from "../upstreams/upstream.ts";
import type { UpstreamChannel, UpstreamRequest } from "../upstreams/upstream-connection.ts";
import type { HoldQueue } from "./hold-queue.ts";

export interface TryKind {
  /** The try counts against the retry budget. */
  readonly isRepeat: boolean;
  /** The try counts against the limit on concurrent writes while a primary recovers. */
  readonly isWrite: boolean;
}

export class Try extends Attempt {
  readonly at: Upstream;
  readonly isWrite: boolean;
  /** The try was kept while its primary was gone. If it outlasts the failover, it hangs on the old primary. */
  hasAwaitedFailover = false;
  /** The routing table when the try began. */
  readonly #table: ServicePlan["table"];
  readonly #plan: ServicePlan;
  readonly #holdQueue: HoldQueue;
  readonly #isRepeat: boolean;
  readonly since: InstantMs = monotonicNow();
  /** When the request was completely sent, and the number of tries waiting for the target at that time, including this one. */
  #completeAt = this.since;
  #among: number;
  #isCounted = true;
  /** The try puts no load on the target: its body streams at the client's speed, or it is a long poll. */
  #isAside = false;
  #isAnswered = false;
  /** `#pace` tracks this kind of request. `#paces` adds the tracker of all requests, while both count this try as pending. */
  readonly #pace: Pace;
  #paces: readonly Pace[];
  /** The try has outlasted the timeout for an unresponsive target. */
  #isOverdue = false;
  /** When the request was sent, or when `look` last saw its body or response make progress. */
  #movedAt = this.since;
  #lookedAt = this.since;
  #silentMs: SpanMs = 0;
  #watched: WatchedStream | null = null;
  /** For STREAM-1: a chunk has arrived, or the client has yet to take the last one. */
  #flow: "quiet" | "moved" | "paused" = "quiet";

  constructor(
    plan: ServicePlan,
    upstream: Upstream,
    request: UpstreamRequest,
    withinMs: SpanMs,
    listener: AttemptListener,
    holdQueue: HoldQueue,
    { isRepeat, isWrite }: TryKind,
  ) {
    super(upstream, request, Math.min(withinMs, lookEveryMs(plan.route.rules)), listener);
    this.#plan = plan;
    this.#table = plan.table;
    this.#holdQueue = holdQueue;
    this.at = upstream;
    this.#isRepeat = isRepeat;
    this.isWrite = isWrite;
    upstream.inFlight++;
    this.#among = upstream.working;
    this.#pace = upstream.paceOf(kindOf(request.method, request.path));
    this.#paces = [this.#pace, upstream.pace];
    for (const pace of this.#paces) pace.underWay++;
    if (isRepeat) plan.repeating++;
    if (isWrite) plan.writes.began();
  }

  override sent(connection: UpstreamChannel): void {
    super.sent(connection);
    const { body, call } = this.request;
    if (this.#pace.isLeisurely) this.#stepAside();
    const isArriving = call ? call.completeAt === null : body !== null && !Buffer.isBuffer(body);
    if (!isArriving) return;
    this.#stepAside();
    if (call) call.onComplete = () => this.#completed();
    else (body as Readable).once("end", () => this.#completed());
  }

  #completed(): void {
    if (!this.#isAside || this.#isAnswered) return;
    this.#completeAt = monotonicNow();
    if (this.#pace.isLeisurely) return;
    this.#stepBack();
    this.#among = this.at.working;
  }

  /** Called when a streamed response begins. */
  streams(): void {
    this.#isAnswered = true;
    this.#stepAside();
  }

  /** Ends the try if its instance falls silent (STREAM-1). */
  watch(limitMs: () => SpanMs): void {
    if (this.#watched !== null || !this.#isCounted) return;
    const isActive = () => {
      const flow = this.#flow;
      if (flow === "moved") this.#flow = "quiet";
      return flow !== "quiet";
    };
    this.#watched = { isActive, limitMs, close: () => this.cut() };
    this.at.streams.add(this.#watched);
  }

  override chunk(bytes: Buffer): boolean {
    const isTaken = super.chunk(bytes);
    this.#flow = isTaken ? "moved" : "paused";
    return isTaken;
  }

  override resume(): void {
    this.#flow = "moved";
    super.resume();
  }

  /** Stops counting the try against the upstream's concurrency limit. */
  #stepAside(): void {
    if (!this.#isCounted || this.#isAside) return;
    const isWaitedFor = this.#isWaitedFor;
    this.#isAside = true;
    this.at.pool.stepAside();
    if (isWaitedFor) this.#holdQueue.wakeSome(1);
  }

  #stepBack(): void {
    this.#isAside = false;
    this.at.pool.stepBack();
  }

  /** Updates the upstream's latency and capacity estimates. `dropped`: the target refused the try or did not respond. */
  learn(dropped: boolean): void {
    const now = monotonicNow();
    const tookMs = now - this.#completeAt;
    const isAside = this.#isAside;
    const isSlow = lookEveryMs(this.#plan.route.rules) <= tookMs;
    if (!dropped) {
      for (const pace of this.#paces) pace.answered({ since: this.#completeAt, now, isSlow, isAside });
      this.#leavePaces();
    }
    // A slow try that was alone at its target cannot have been queued.
    const waited = isSlow && this.#among === 1;
    // Neither a response before the end of the request body nor a long poll indicates the target's capacity.
    if (dropped || !(isAside || waited)) this.at.learn(tookMs, this.#among, dropped);
  }

  #leavePaces(): void {
    for (const pace of this.#paces) pace.underWay--;
    this.#paces = [];
  }

  /** Whether the try waits by design, like a long poll, so that its latency does not represent other requests. */
  get isLeisurely(): boolean {
    return this.#isAside && !this.#isAnswered;
  }

  /** Decides whether to keep waiting for the response, and probes the target's liveness until the next call. */
  look(facts: Omit<Waited, "quietMs" | "silentMs" | "target" | "isEjected">): Patience {
    const { at, isStarved } = this;
    // A server stream may begin at any time, so only the deadline of a call limits it, unless the service sets a limit.
    const own = this.#plan.rulesSince(this.since);
    const rules = this.request.isCall ? { answerTimeoutMs: Number.POSITIVE_INFINITY, ...own } : own;
    const now = monotonicNow();
    // A body that stalls midway is left to the client's own deadline.
    if (this.hasMoved() || isStarved) this.#movedAt = now;
    const quietMs = now - this.#movedAt;
    const { isLeisurely } = this.#pace;
    const lives = at.pulse.hasLived(this.#completeAt);
    if (!this.#isAside && this.#pace.isOnPurpose(this.#completeAt, at.pace, lives)) this.#stepAside();
    if (isLeisurely !== this.#pace.isLeisurely) this.#holdQueue.wakeAll();
    const hangs = !this.#isAside && at.pace.isStuck(this.#completeAt, at.working);
    const seen = at.pulse.since(this.#lookedAt);
    const target = seen === "answers" && hangs ? "accepts" : seen;
    // A very late call means that this process stalled, and could not have received anything from the target.
    const watchedMs = Math.min(now - this.#lookedAt, rules.tryTimeoutMs);
    const silentMs = target === "silent" ? Math.min(quietMs, this.#silentMs + watchedMs) : 0;
    this.#silentMs = silentMs;
    this.#lookedAt = now;
    const patience = afterLook(rules, { ...facts, quietMs, silentMs, target, isEjected: at.isEjected });
    if (isStarved || patience.kind === "leave" || patience.kind === "too-slow") return patience;
    at.pulse.ask(patience.forMs);
    if (isOverdue(rules, quietMs) && !this.#isOverdue) this.#becomeOverdue(patience.kind === "doubt");
    return patience;
  }

  /** Releases the try's retry and write slots (SAFE-16), and counts it as a sign of overload (LIMIT-4) or of a failing target. */
  #becomeOverdue(isFailing: boolean): void {
    this.#isOverdue = true;
    if (this.#isRepeat) this.#plan.repeating--;
    if (this.isWrite) this.#plan.writes.ended(this);
    if (isFailing || !this.#isAside) this.learn(true);
    if (isFailing) this.at.failed();
  }

  get beganBesidePrimary(): boolean {
    return this.#plan.route.dataStores.some(
      (name) => this.#table.stores[name]?.writer?.region === this.at.region,
    );
  }

  get elapsedMs(): SpanMs {
    return monotonicNow() - this.since;
  }

  get patienceMs(): SpanMs {
    return this.#plan.route.rules.tryTimeoutMs;
  }

  /** Releases the try's slots and budgets. Further calls do nothing. */
  settle(): void {
    if (!this.#isCounted) return;
    const isWaitedFor = this.#isWaitedFor;
    this.#isCounted = false;
    this.#leavePaces();
    this.at.inFlight--;
    if (this.#watched !== null) this.at.streams.delete(this.#watched);
    if (this.#isAside) this.#stepBack();
    if (!this.#isOverdue) {
      if (this.#isRepeat) this.#plan.repeating--;
      if (this.isWrite) this.#plan.writes.ended(this);
    }
    if (isWaitedFor) this.#holdQueue.wakeSome(1);
  }

  /** Whether a held request may be waiting for this try's slot. */
  get #isWaitedFor(): boolean {
    if (this.#holdQueue.held === 0) return false;
    return !this.at.hasRoom("standard") || (this.isWrite && this.#plan.writes.areLimited);
  }
}
