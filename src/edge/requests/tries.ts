/**
 * The tries of one exchange: the targets tried so far, the tries in flight (one, or a hedged pair whose first response wins),
 * what the next try costs the retry budget, and how long each may take.
 */
import type { InstantMs, SpanMs } from "../../core/model/time.ts";
import { toldLeft, tryWithin } from "../../core/traffic/deadline.ts";
import { isOverdue, type Waited } from "../../core/traffic/patience.ts";
import { afterValue } from "../../core/traffic/percentile.ts";
import { afterTry, type RepeatableRequest, type TryEnd } from "../../core/traffic/repeat.ts";
import { monotonicNow } from "../../host/monotonic.ts";
import type { Attempt, AttemptListener } from "../upstreams/attempt.ts";
import type { TargetPicker } from "../upstreams/target-picker.ts";
import type { Upstream } from "../upstreams/upstream.ts";
import { holdLeftMs, mayRepeatNow, timeLeftMs } from "./allowance.ts";
import { type ExchangeScope, isPlainRead, isStream } from "./exchange-world.ts";
import type { OutgoingRequest } from "./outgoing-request.ts";
import { sessionsAwaitFailover } from "./primary-retry.ts";
import type { RequestAccounting } from "./request-accounting.ts";
import { silenceLimitMs } from "./streams.ts";
import { Try } from "./try.ts";

/** EXCHANGE-8. The first two tries may each have reached an instance that was just shutting down. */
const lostMax = 3;
/** Timeout of the liveness probe to a target that has just dropped a request. */
const askWithinMs: SpanMs = 1000;

export class Tries {
  readonly #of: ExchangeScope;
  readonly #outgoing: OutgoingRequest;
  readonly #account: RequestAccounting;
  readonly #listener: AttemptListener;
  /** Targets tried since the last pause. Each is tried once before the request is held. */
  #tried: Upstream[] = [];
  #first: Try | null = null;
  /** The hedged try that runs beside the first. */
  #second: Try | null = null;
  /** The target picker of the first try. */
  #picker: TargetPicker | null = null;
  #hedgeTimer: NodeJS.Timeout | null = null;
  /** The next try is a retry (`#owesRepeat`), and an earlier try may have sent a part of the request (`#owesResend`). */
  #owesRepeat = false;
  #owesResend = false;
  /** The number of tries whose connection closed without a response, and the time of the first. */
  #lost = 0;
  #lostAt: InstantMs = 0;
  /** A try that was abandoned because of the primary, although its target is alive. */
  #writers: Try | null = null;
  #isOver = false;

  constructor(
    of: ExchangeScope,
    outgoing: OutgoingRequest,
    account: RequestAccounting,
    listener: AttemptListener,
  ) {
    this.#of = of;
    this.#outgoing = outgoing;
    this.#account = account;
    this.#listener = listener;
  }

  get tried(): readonly Upstream[] {
    return this.#tried;
  }

  get isUnderWay(): boolean {
    return this.#first !== null;
  }

  get isHedged(): boolean {
    return this.#second !== null;
  }

  forget(): void {
    this.#tried = [];
  }

  /** Leaves a target out without sending anything to it. */
  skip(upstream: Upstream): void {
    this.#tried.push(upstream);
  }

  owe(isResend: boolean): void {
    this.#owesRepeat = true;
    this.#owesResend ||= isResend;
  }

  /** Whether the retry budget covers the next try. */
  get mayBegin(): boolean {
    return !this.#owesRepeat || mayRepeatNow(this.#of.plan, this.#owesResend);
  }

  begin(upstream: Upstream, picker: TargetPicker): void {
    const { plan, request } = this.#of;
    const { hedgeAfter } = plan.rules;
    const isRepeat = this.#owesRepeat;
    const isResend = this.#owesResend;
    this.#owesRepeat = this.#owesResend = false;
    this.#picker = picker;
    this.#first = this.#make(upstream, isRepeat, isResend);
    this.#start(this.#first);
    if (hedgeAfter === null || isRepeat || !isPlainRead(request) || this.#first === null) return;
    if (plan.usualMs > 0) this.#hedgeTimer = setTimeout(() => this.#hedge(), plan.usualMs);
  }

  /** Starts a second try elsewhere if the first takes longer than usual and a target has spare capacity. */
  #hedge(): void {
    const { world, plan } = this.#of;
    if (this.#isOver || this.#first === null || this.#second !== null || !mayRepeatNow(plan, true)) return;
    if (this.#first.isLeisurely) return;
    const upstream = this.#picker?.chooseWithRoom(this.#tried, "sheddable", null) ?? null;
    if (upstream === null || upstream.isEjected) return;
    world.counters.hedged();
    this.#second = this.#make(upstream, true, true);
    this.#start(this.#second);
  }

  #start(one: Try): void {
    const fault = this.#of.plan.faultAt(one.at.region, one.since);
    if (fault === null) one.start();
    else one.startWith(fault);
  }

  #make(upstream: Upstream, isRepeat: boolean, isResend: boolean): Try {
    const { world, plan, request, level } = this.#of;
    const isFirst = ++this.#account.tries === 1;
    this.#tried.push(upstream);
    if (isResend) plan.ledger.resent(monotonicNow());
    const { tryTimeoutMs } = plan.route.rules;
    const isWrite = !request.safe;
    let sent = this.#outgoing.to(upstream.region, { plan, stand: level.stand, isFirst });
    let withinMs = tryTimeoutMs;
    if (plan.rules.deadlineMs !== null) {
      const leftMs = timeLeftMs(plan, this.#account.arrivedAt);
      withinMs = tryWithin(tryTimeoutMs, leftMs);
      sent = { ...sent, headers: [...sent.headers, "x-holdfast-deadline-ms", toldLeft(leftMs)] };
    }
    if (request.call !== null) sent = request.call.withTimeLeft(sent);
    return new Try(plan, upstream, sent, withinMs, this.#listener, world.holdQueue, { isRepeat, isWrite });
  }

  of(attempt: Attempt): Try | null {
    return attempt === this.#second ? this.#second : this.#first;
  }

  /** Ends a try. The one that is left, if any, becomes the first. */
  settle(one: Try): void {
    one.settle();
    if (one === this.#second) this.#second = null;
    else if (one === this.#first) {
      this.#first = this.#second;
      this.#second = null;
    }
  }

  /** Abandons the other try of a hedged pair after one has received a response. */
  settleOther(one: Try): void {
    if (this.#hedgeTimer !== null) clearTimeout(this.#hedgeTimer);
    const other = one === this.#first ? this.#second : this.#first;
    if (other === null) return;
    other.abandon();
    this.settle(other);
  }

  /** Updates latency, capacity and health from a response. `status` null: a gRPC status follows at its end. */
  learn(one: Try, status: number | null): void {
    const { plan, request } = this.#of;
    const { hedgeAfter } = plan.rules;
    // For a hedged pair, measure the first try: its latency would have been at least this.
    const { elapsedMs } = this.#first ?? one;
    if (hedgeAfter !== null && isPlainRead(request) && !one.isLeisurely)
      plan.usualMs = afterValue(plan.usualMs, elapsedMs, hedgeAfter);
    this.settleOther(one);
    this.#account.took(one.elapsedMs);
    one.learn(status === 503);
    if (status !== null) one.at.answered(status);
  }

  /** Called when a try's timer fires. Returns its extra time, or its outcome (EXCHANGE-3, EXCHANGE-5, EXCHANGE-6). */
  late(attempt: Attempt): SpanMs | TryEnd {
    const one = this.of(attempt);
    const { world, plan } = this.#of;
    const leftMs = timeLeftMs(plan, this.#account.arrivedAt);
    if (one === null || leftMs <= 0) return attempt.silence;
    const { tryTimeoutMs } = plan.route.rules;
    const { dataStores } = plan.route;
    const hasHadItsTime = isOverdue(plan.route.rules, one.elapsedMs);
    if (!attempt.wasSent)
      return hasHadItsTime ? attempt.silence : Math.min(tryTimeoutMs - one.elapsedMs, leftMs);
    if (one.isWrite && !hasHadItsTime) world.writers.suspect(dataStores);
    // A gRPC stream may wait for its first message without any limit.
    if (one.request.isCall) one.watch(() => silenceLimitMs(this.#of));
    const patience = one.look({
      mayRepeat: this.#mayRepeat,
      failover: this.#failoverOf(one),
      isElsewhere: hasHadItsTime && this.#isElsewhere,
      isWriterGone: hasHadItsTime && (one.isWrite ? this.isOfWriter(one) : this.#hangsOnWriter(one)),
    });
    switch (patience.kind) {
      case "wait":
      case "doubt":
        return Math.min(patience.forMs, leftMs);
      case "leave":
        if (!patience.isTargets) this.#writers = one;
        return attempt.silence;
      case "too-slow":
        return patience;
      default:
        return patience satisfies never;
    }
  }

  /** Whether a read hangs because the service's primary is gone. A long poll does not count as hanging. */
  #hangsOnWriter(one: Try): boolean {
    const { world, plan } = this.#of;
    return !one.isLeisurely && (one.hasAwaitedFailover || world.writers.isFailing(plan.route.dataStores));
  }

  /** The failover that a read waits for, within the hold time. */
  #failoverOf(one: Try): Waited["failover"] {
    if (one.isWrite || (one.isLeisurely && !one.hasAwaitedFailover)) return undefined;
    if (holdLeftMs(this.#of.plan, this.#account.arrivedAt) <= 0) return undefined;
    if (!sessionsAwaitFailover(this.#of)) return undefined;
    one.hasAwaitedFailover ||= this.#of.world.writers.isFailing(this.#of.plan.route.dataStores);
    return { isBesidePrimary: one.beganBesidePrimary };
  }

  /** EXCHANGE-8. Counts a try that lost its connection, and returns whether to stop retrying. */
  isHopeless({ at }: Try): boolean {
    const { world, plan } = this.#of;
    const { dataStores } = plan.route;
    if (this.#lost++ === 0) this.#lostAt = monotonicNow();
    at.pulse.ask(askWithinMs);
    world.writers.suspect(dataStores);
    const livesOn = at.pulse.since(this.#lostAt) === "answers" && world.writers.areWell(dataStores);
    return lostMax <= this.#lost && livesOn;
  }

  /** Whether there is a healthy target that was not tried yet. */
  get #isElsewhere(): boolean {
    const other = this.#picker?.choose(this.#tried, null) ?? null;
    return other !== null && !other.isEjected;
  }

  /**
   * Whether a write without a response failed because of the primary. Its target is not ejected for that, because it will be
   * needed as soon as there is a primary again.
   */
  isOfWriter(one: Try): boolean {
    if (this.#writers === one) return true;
    const { world, plan } = this.#of;
    const { dataStores } = plan.route;
    if (!one.isWrite || dataStores.length === 0) return false;
    if (plan.writes.isBeforeChange(one)) return true;
    world.writers.suspect(dataStores);
    if (world.writers.isFailing(dataStores)) return true;
    if (plan.writes.areLimited) plan.writes.areTooMany(one);
    return false;
  }

  /** Whether the request may be sent again after it may have reached a service. */
  get #mayRepeat(): boolean {
    return afterTry(this.repeatable, { kind: "no-answer" }).kind === "repeat";
  }

  get repeatable(): RepeatableRequest {
    const { request } = this.#of;
    return { idempotent: request.idempotent, replayable: !isStream(request) };
  }

  over(): void {
    this.#isOver = true;
    if (this.#hedgeTimer !== null) clearTimeout(this.#hedgeTimer);
    this.#end(this.#first);
    this.#end(this.#second);
  }

  #end(one: Try | null): void {
    one?.abandon();
    one?.settle();
  }
}
