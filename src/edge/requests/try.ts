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
  /** The try counts against the limit on writes while a writer comes back. */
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
  /** Since when the target has the whole request, and the number of tries that waited for it then, this one included. */
  #completeAt = this.since;
  #among: number;
  #isCounted = true;
  /** The target does nothing for it: a body is on its way, as fast as the client sends or reads it, or it waits on purpose. */
  #isAside = false;
  #isAnswered = false;
  /** Of its kind; and of both its kind and all requests, while they count it as one without an answer. */
  readonly #pace: Pace;
  #paces: readonly Pace[];
  /** It has taken longer than a silent target is given. */
  #isOverdue = false;
  /** When the request was sent, or its body or answer last moved, as far as looks have shown. */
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

  /** A response has begun that arrives in pieces. */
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

  /** From now on the try takes no place that another request could use. */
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

  /** `dropped`: the target refused the try or did not answer. */
  learn(dropped: boolean): void {
    const now = monotonicNow();
    const tookMs = now - this.#completeAt;
    const isAside = this.#isAside;
    const isSlow = lookEveryMs(this.#plan.route.rules) <= tookMs;
    if (!dropped) {
      for (const pace of this.#paces) pace.answered({ since: this.#completeAt, now, isSlow, isAside });
      this.#leavePaces();
    }
    // Nothing could keep it waiting if it was alone.
    const waited = isSlow && this.#among === 1;
    // An answer before the end of the body, or one that was waited for on purpose, does not show how much the target can do.
    if (dropped || !(isAside || waited)) this.at.learn(tookMs, this.#among, dropped);
  }

  #leavePaces(): void {
    for (const pace of this.#paces) pace.underWay--;
    this.#paces = [];
  }

  /** Whether it waits on purpose, and says nothing of how long others take. */
  get isLeisurely(): boolean {
    return this.#isAside && !this.#isAnswered;
  }

  /** Decides whether the answer is waited for, and asks the target for a sign of life until the next look. */
  look(facts: Omit<Waited, "quietMs" | "silentMs" | "target" | "isEjected">): Patience {
    const { at, isStarved } = this;
    // A server stream may begin at any time, so only the deadline of a call limits it, unless the service sets a limit.
    const own = this.#plan.rulesSince(this.since);
    const rules = this.request.isCall ? { answerTimeoutMs: Number.POSITIVE_INFINITY, ...own } : own;
    const now = monotonicNow();
    // The client's own deadline ends a body that stops in its middle.
    if (this.hasMoved() || isStarved) this.#movedAt = now;
    const quietMs = now - this.#movedAt;
    const { isLeisurely } = this.#pace;
    const lives = at.pulse.hasLived(this.#completeAt);
    if (!this.#isAside && this.#pace.isOnPurpose(this.#completeAt, at.pace, lives)) this.#stepAside();
    if (isLeisurely !== this.#pace.isLeisurely) this.#holdQueue.wakeAll();
    const hangs = !this.#isAside && at.pace.isStuck(this.#completeAt, at.working);
    const seen = at.pulse.since(this.#lookedAt);
    const target = seen === "answers" && hangs ? "accepts" : seen;
    // A look that comes very late shows that this process has stalled, and could not hear the target.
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

  /** From now on it stands in nobody's way (SAFE-16), and it shows that a queue is too long (LIMIT-4) or that the target fails. */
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

  /** Releases what the try counted against. Further calls do nothing. */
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

  /** Whether a held request may be able to take the place of this one. */
  get #isWaitedFor(): boolean {
    if (this.#holdQueue.held === 0) return false;
    return !this.at.hasRoom("standard") || (this.isWrite && this.#plan.writes.areLimited);
  }
}
