/**
 * The limit of one instance: how many requests may be there at once. Overload protection has five rules (ADR 0077), whose numbers are in
 * `parameters.ts`. Long polls (`../response-tracker.ts`) and routes that bypass the queue (`route-latency.ts`) are exempt from all.
 *
 * - OVERLOAD-1. Each instance has a limit that follows Little's law: if a request took t with n in the instance, then n × target / t
 *   requests would meet the target latency. A short queue then keeps all workers busy, and the rest waits at the edge (this file).
 * - OVERLOAD-2. The limit is enforced once a queue grows or clients give up, until requests no longer reach it (`queue-watch.ts`).
 * - OVERLOAD-3. An abandoned request counts until the service has finished it (`abandoned-tries.ts`).
 * - OVERLOAD-4. While clients give up, the newest request is served first, and one that would be too late is refused (`overload.ts`).
 * - OVERLOAD-5. A limit that does not raise the timely responses ends, and stays off for twice as long each time (`benefit-check.ts`).
 *
 * For example, eight workers take 200 ms for a request, so they serve 40 a second. Clients give up after 2 s, and the demand rises to 52.
 * 1. The queue grows by 12 requests a second. Soon 44 requests are in the instance, and take 1.1 s. The load and the latency have
 *    grown together, so the limit is enforced (OVERLOAD-2).
 * 2. The target is 5 × 200 + 500 = 1,500 ms, so the limit admits 44 × 1,500 / 1,100 = 60 requests (OVERLOAD-1).
 * 3. The excess waits at the edge, and clients begin to give up. Their requests in the instance keep their places (OVERLOAD-3). The
 *    target falls to half of their 2 s, and the limit to 44 × 1,000 / 1,100 = 40 requests.
 * 4. The edge now sends the newest request first. 10 s later it refuses those that have waited for about 400 ms (OVERLOAD-4).
 * 5. The service still serves 40 a second, as it did before the limit, so the limit stays (OVERLOAD-5).
 */
import type { InstantMs, SpanMs } from "../../model/time.ts";
import type { Priority } from "../../model/traffic/degradation.ts";
import { AbandonedTries } from "./abandoned-tries.ts";
import { LimitWindow } from "./limit-window.ts";
import { parameters } from "./parameters.ts";
import { Patience } from "./patience.ts";
import { QueueWatch } from "./queue-watch.ts";
import { RouteLatencies, type RouteLatency } from "./route-latency.ts";

const { benefit, limit, queue, target, terms } = parameters;

/**
 * - `open`: the limit only moves requests to other instances, paces the backlog of a failover, and applies to classes.
 * - `enforced`: a request beyond the limit waits at the edge (OVERLOAD-2).
 * - `paused`: like `open`, and no queue enforces the limit (OVERLOAD-5).
 */
export type LimitState = "open" | "enforced" | "paused";

export interface ConcurrencyRules {
  /** The bounds of the limit, named after the fields of an edge's `concurrency` setting. */
  readonly least: number;
  readonly most: number;
  /** The maximum while the limit is enforced, if that is higher. A default must not refuse what an instance can serve. */
  readonly mostEnforced?: number;
}

/** The minimum admits two standard requests, as a service with two SQL sessions needs. The maximum is that of the connections. */
export const concurrencyRules: ConcurrencyRules = { least: 3, most: 512 };

/** The share of the limit that a class may use. The rest is reserved, so critical requests are admitted unless they alone fill the limit. */
const shareByPriority: Readonly<Record<Priority, number>> = { critical: 1, standard: 0.9, sheddable: 0.7 };
const { standard } = shareByPriority;

/** A request that has got its response, or has been abandoned. */
export interface Sample {
  readonly route: RouteLatency;
  readonly now: InstantMs;
  /** Its time in the instance. */
  readonly tookMs: SpanMs;
  /** The requests that counted towards the limit when this one was sent, including itself, and the same count now. */
  readonly load: number;
  readonly inFlight: number;
}

/** The edge asks `admits` before a try, and calls `reached` if it says no. A try calls `sent`, and then `responded` or `gaveUp`. */
export class ConcurrencyLimit {
  readonly routes = new RouteLatencies();
  readonly abandoned = new AbandonedTries();
  /** If false, the limit is never enforced. */
  isEnabled = true;
  readonly #rules: ConcurrencyRules;
  readonly #watch = new QueueWatch();
  readonly #window = new LimitWindow();
  readonly #patience = new Patience();
  #limit: number;
  /** The state is `open` from `#stateUntil` on. */
  #state: LimitState = "open";
  #stateUntil: InstantMs = Number.NEGATIVE_INFINITY;
  #queueDetectedAt: InstantMs = Number.NEGATIVE_INFINITY;
  #shedsUntil: InstantMs = Number.NEGATIVE_INFINITY;
  #reachedAt: InstantMs = Number.NEGATIVE_INFINITY;
  /** The last request or response. */
  #activeAt: InstantMs = 0;
  #firstSentAt: InstantMs = Number.POSITIVE_INFINITY;
  /** Moving averages: the share of late requests, the latency, the usual latency of the same routes, and the load while none queues. */
  #lateShare = 0;
  #meanMs: SpanMs = 0;
  #meanUsualMs: SpanMs = 0;
  #calmLoad = 0;
  #samples = 0;
  #calmSamples = 0;
  #didQueueMove = false;

  constructor(rules: ConcurrencyRules) {
    this.#rules = rules;
    this.#limit = Math.max(rules.least, Math.min(rules.most, limit.initial));
  }

  get limit(): number {
    return Math.max(1, Math.floor(this.#limit));
  }

  /** An enforced limit may be a fraction, because more edges than workers may share an instance. */
  admits(load: number, priority: Priority, now: InstantMs): boolean {
    const places = this.#limit * shareByPriority[priority];
    if (load < Math.floor(places)) return true;
    if (!this.isEnforced(now)) return load === 0;
    const { open, closed, tookMs, backoffMs } = this.abandoned;
    // With 2.3 places, the third is open after 30 % of the responses. Multiples of the golden ratio spread evenly between 0 and 1.
    if (1 <= places && load < Math.floor(places + ((this.#samples * 0.618) % 1))) return true;
    // With 0.25 places, each request is followed by a pause of three times its latency.
    if (load === 0) return this.#activeAt + Math.min(tookMs, this.#meanTargetMs) * (1 / places - 1) <= now;
    // If slow requests hold all places, one more now and then shows whether the instance has workers to spare.
    const excess = Math.max(0, load - this.#limit - (open === 0 ? closed : 0));
    return this.#activeAt + Math.max(1000, 3 * this.#meanUsualMs, backoffMs) * (1 + excess) ** 2 < now;
  }

  stateAt(now: InstantMs): LimitState {
    return now < this.#stateUntil && this.isEnabled ? this.#state : "open";
  }

  isEnforced(now: InstantMs): boolean {
    return this.stateAt(now) === "enforced";
  }

  /** Whether this edge has just found the queue itself, so that the others should follow. */
  hasDetectedQueue(now: InstantMs): boolean {
    return now < this.#queueDetectedAt + queue.sharedForMs && this.isEnforced(now);
  }

  mayHaveQueue(now: InstantMs): boolean {
    return this.isEnforced(now) || this.#watch.isSuspicious || queue.lateShare <= this.#lateShare;
  }

  /** Whether the last response came out of a queue. Requests also time out at a frozen instance, whose last responses were prompt. */
  hasMovingQueue(now: InstantMs): boolean {
    return this.#didQueueMove && this.mayHaveQueue(now);
  }

  /** Whether requests from other regions would only lengthen its queue. One now and then finds out. */
  isSaturated(now: InstantMs): boolean {
    const isRecent = now < this.#activeAt + Math.max(2000, 5 * this.#meanMs);
    return this.isEnforced(now) && queue.saturatedShare < this.#lateShare && isRecent;
  }

  /** Whether the latency meets the target of an enforced limit, and few clients give up. */
  get meetsTarget(): boolean {
    const isTimely = this.#meanMs <= limit.sameFactor * this.#meanTargetMs;
    return isTimely && this.#patience.abandonedShare < benefit.abandonedShare;
  }

  /** Whether the requests of this route would wait in a queue, unless they are long polls. */
  isQueued(route: RouteLatency, now: InstantMs): boolean {
    return this.isEnforced(now) || (this.mayHaveQueue(now) && this.routes.isDelayed(route));
  }

  /** The latency up to which a response of this route is prompt. */
  promptMs(route: RouteLatency): SpanMs {
    return terms.lateFactor * this.routes.usualMs(route) + terms.slackMs;
  }

  /** The latency that a request of this route must expect now, with a margin. */
  expectedMs(route: RouteLatency): SpanMs {
    return Math.max(this.promptMs(route), 1.2 * Math.min(this.#meanMs, this.#meanTargetMs));
  }

  /** OVERLOAD-2. A limit that no load has tested may be far too high, so it begins at the current load. */
  enforce(load: number, now: InstantMs, patienceMs: SpanMs = 0): void {
    const state = this.stateAt(now);
    if (state === "paused" || !this.isEnabled) return;
    if (state === "open") {
      const tested = Math.max(terms.lateFactor * (this.#calmLoad + 1.5), load + 1) / standard;
      const most = now < this.#shedsUntil ? this.#limit : this.#mostAt(true);
      this.#limit = Math.min(most, Math.max(this.#rules.least, tested));
      this.#patience.forgetIfOld(now);
    }
    this.#patience.assume(patienceMs);
    this.#state = "enforced";
    this.#stateUntil = now + terms.lastsMs;
    this.routes.extendExemptions(now);
  }

  /** OVERLOAD-5. The service takes `latencyMs` without any queue. */
  pause(until: InstantMs, latencyMs: SpanMs): void {
    this.#setUsualLatency(Math.max(this.#meanUsualMs, latencyMs));
    this.#state = "paused";
    this.#stateUntil = until;
    this.#limit = this.#rules.most;
  }

  /** Ends an enforcement or a pause. */
  open(): void {
    this.#state = "open";
    this.#limit = this.#rules.most;
  }

  /** A request has found the instance full. `prefersRefusal`: its class would rather be refused than wait or delay others. */
  reached(now: InstantMs, prefersRefusal: boolean): void {
    this.#reachedAt = now;
    if (prefersRefusal) this.#shedsUntil = now + terms.lastsMs;
    if (this.isEnforced(now)) this.enforce(0, now);
  }

  /** Requests that waited for the lost primary may have shrunk the limit just when a backlog must be served. */
  primaryChanged(): void {
    this.#limit = Math.max(this.#limit, Math.min(this.#rules.most, limit.minAfterFailover));
  }

  /** A request has waited for its whole hold, and is sent beyond the limit. If clients stay that long, the limit only delays them. */
  onHoldExpired(now: InstantMs): void {
    if (this.isEnforced(now) && this.#patience.abandonedShare < 0.02) this.open();
  }

  sent(now: InstantMs): void {
    this.#activeAt = now;
    this.#firstSentAt = Math.min(this.#firstSentAt, now);
  }

  /** `isWanted`: its client still waits. `isInBacklog`: the service works off the requests that waited for a failover. */
  responded(sample: Sample, isWanted: boolean, isInBacklog: boolean): void {
    const { route, now, tookMs, load } = sample;
    const { routes } = this;
    const usualMs = routes.usualMs(route) || Math.max(0.01, Math.min(tookMs, this.#patience.ms / 4));
    const isLate = terms.lateFactor * usualMs + terms.slackMs < tookMs;
    const isEnforced = this.isEnforced(now);
    if (isWanted) route.hasResponded = true;
    // ROUTE-1. Once a limit has shortened the queue, any route may be prompt, but only one that bypasses it has no delay at all.
    const mayBypass = !isEnforced || tookMs < terms.lateFactor * usualMs + target.openPlusMs;
    if (isLate) routes.recordLate(route, tookMs, now);
    else if (isWanted) routes.recordPrompt(route, tookMs, now, mayBypass);
    if (routes.isExempt(route, now)) return;
    this.#activeAt = now;
    this.abandoned.responded(now - tookMs, !isLate, isWanted, now);
    if (isWanted) this.#patience.served();
    this.#lateShare += (Number(isLate) - this.#lateShare) / terms.lateOver;
    this.#didQueueMove = queue.saturatedShare < this.#lateShare || this.mayHaveQueue(now);
    const weight = 1 / Math.min(terms.latencyOver, ++this.#samples);
    this.#meanMs += (tookMs - this.#meanMs) * weight;
    this.#meanUsualMs += (usualMs - this.#meanUsualMs) * weight;
    if (isWanted) this.#learn(sample, isLate);
    this.#watch.responded(tookMs, usualMs, isWanted ? (isLate ? "late" : "prompt") : "unwanted");
    this.#reviewQueue(sample);
    if (isEnforced && !isLate && usualMs < limit.negligibleShare * this.#meanUsualMs) return;
    const targetMs = this.#aimsAtTimeout(now)
      ? this.#patience.targetMs(usualMs, this.#meanUsualMs)
      : target.openFactor * usualMs + (isInBacklog ? terms.slackMs : target.openPlusMs);
    this.#adjust(load, tookMs, targetMs, now);
  }

  /** A client, or the edge, has given up `afterMs` after its request reached the edge. Returns whether that may be due to a queue. */
  gaveUp(sample: Sample, afterMs: SpanMs): boolean {
    const { route, now, tookMs, load } = sample;
    const { routes } = this;
    // A request that has mostly waited at the edge says nothing about the instance. Neither does a client that leaves early, as in a
    // type-ahead search, unless the instance is known to be much faster.
    const isLate = this.promptMs(route) < tookMs;
    const isFaster = isLate && 0 < routes.usualMs(route) && terms.lateFactor * this.#meanUsualMs < tookMs;
    if (tookMs < afterMs / 2 || (tookMs < terms.timeoutMinMs && !isFaster)) return false;
    if (isLate) routes.recordLate(route, tookMs, now);
    if (!this.mayHaveQueue(now) && this.#lateShare < queue.saturatedShare)
      routes.learnAbandoned(route, tookMs, now);
    if (routes.isExempt(route, now) || this.abandoned.wasOvertakenPromptly(now - tookMs, now)) return false;
    this.#lateShare += (1 - this.#lateShare) / terms.lateOver;
    if (!this.isEnforced(now)) this.#patience.forgetIfOld(now);
    this.#patience.abandoned(afterMs, this.isEnforced(now) && load <= this.#limit + 1, now);
    this.#watch.abandoned();
    this.#reviewQueue(sample);
    if (!this.isEnforced(now)) return true;
    const targetMs = this.#patience.targetMs(routes.usualMs(route), this.#meanUsualMs);
    // Its true latency is unknown, so it never raises the limit.
    const waitedMs = Math.max(limit.abandonedFactor * tookMs, (targetMs * load) / (standard * this.#limit));
    if (targetMs < tookMs || this.#patience.isExhausted) this.#adjust(load, waitedMs, targetMs, now);
    return true;
  }

  /** The usual latency is learnt only while nothing queues, so that an overload does not become the usual. */
  #learn({ route, now, tookMs, load }: Sample, isLate: boolean): void {
    const isLight = this.#reachedAt + 1000 < now && load < this.#limit * shareByPriority.sheddable;
    const isCalm = isLight && !this.mayHaveQueue(now);
    // The fastest of an edge's first requests respond first, so the slow ones of its first second count too, if they were overtaken.
    const isFirst = now - tookMs < this.#firstSentAt + 1000 && this.abandoned.wasOvertaken(now - tookMs, now);
    if (isCalm || isFirst || !this.routes.isKnown) this.routes.learn(route, tookMs, now);
    if (isCalm && !isLate)
      this.#calmLoad += (load - 1 - this.#calmLoad) / Math.min(terms.calmLoadOver, 16 + this.#calmSamples++);
  }

  #reviewQueue({ inFlight, now }: Sample): void {
    // The instance has carried this load for a whole pause, so that load is no sign of a queue.
    if (this.#state === "paused" && this.#stateUntil <= now) {
      this.#calmLoad = Math.max(this.#calmLoad, inFlight);
      this.#state = "open";
    }
    const verdict = this.#watch.review(inFlight, this.#calmLoad, this.#patience.abandonedShare, now);
    if (verdict === "slower" && !this.isEnforced(now))
      this.#setUsualLatency(Math.max(this.#meanUsualMs, this.#meanMs));
    if (verdict !== "queue" || this.stateAt(now) !== "open") return;
    this.#queueDetectedAt = now;
    this.enforce(inFlight, now);
  }

  /** OVERLOAD-1 */
  #adjust(load: number, tookMs: SpanMs, targetMs: SpanMs, now: InstantMs): void {
    const [window, isEnforced, places] = [this.#window, this.isEnforced(now), standard * this.#limit];
    // A request that takes the last whole place stands for the fraction too.
    const used = isEnforced && load === Math.max(1, Math.floor(places)) ? places : load;
    if (!window.add(used, tookMs, targetMs, isEnforced, now)) return;
    // The usual latency is too high if the instance has become faster, or if it was learnt in a queue, so that clients give up before it.
    if (terms.lateFactor * this.#meanMs < this.#meanUsualMs) this.#setUsualLatency(this.#meanMs);
    if (isEnforced && this.#patience.isExhausted)
      this.#setUsualLatency(Math.min(this.#meanUsualMs, target.shareMin * this.#patience.ms));
    // A light load does not test the limit.
    const isTested = isEnforced || this.#limit / 2 <= window.loadPeak;
    const isQueued = limit.sameFactor * this.#meanUsualMs + target.openPlusMs < this.#meanMs;
    const needless = isTested && !this.#aimsAtTimeout(now) && window.findNeedlessCut(this.#rules.least);
    if (needless) this.#setUsualLatency(needless.slowdown * target.openFactor * this.#meanUsualMs);
    const next = isTested ? window.nextLoad(places, isEnforced, isQueued) / standard : this.#limit;
    const least = Math.max(isEnforced ? this.#enforcedMin : this.#rules.least, needless ? needless.load : 0);
    this.#limit = Math.min(this.#mostAt(isEnforced), Math.max(least, next));
    window.begin(now);
  }

  /** Whether the target follows the clients' timeout. Classes that prefer a refusal keep it near the usual latency. */
  #aimsAtTimeout(now: InstantMs): boolean {
    return this.isEnforced(now) && this.#shedsUntil <= now;
  }

  get #meanTargetMs(): SpanMs {
    return this.#patience.targetMs(this.#meanUsualMs, this.#meanUsualMs);
  }

  /** The instance has carried its calm load, so it has at least that many workers. But all edges together may exceed them. */
  get #enforcedMin(): number {
    const calm = Math.max(limit.loadMin, this.#patience.isOftenExceeded ? 0 : this.#calmLoad) / standard;
    return Math.max(concurrencyRules.least < this.#rules.least ? this.#rules.least : 0, calm);
  }

  #mostAt(isEnforced: boolean): number {
    return (isEnforced && this.#rules.mostEnforced) || this.#rules.most;
  }

  #setUsualLatency(meanMs: SpanMs): void {
    if (this.#meanUsualMs === 0 || this.#meanUsualMs === meanMs) return;
    this.routes.scale(meanMs / this.#meanUsualMs);
    this.#meanUsualMs = meanMs;
  }
}
