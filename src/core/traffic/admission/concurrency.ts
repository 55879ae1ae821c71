/**
 * The admission rule of one instance: how many requests may be there at once. The same limit applies to ordinary load, to the backlog
 * of a failover, and to overload (ADR 0077).
 *
 * - LIMIT-1. A response says that with n requests in the instance, its own took t. By Little's law, n × target / t requests would meet
 *   the target latency, which is above the usual one of its route. The limit follows these estimates. So a short queue keeps all
 *   workers busy, and the rest waits at the edge, where a client that leaves costs nothing.
 * - LIMIT-2. The usual latency is learnt only while nothing queues, so that an overload does not become the usual. The fastest
 *   of the first requests respond first, so the slow ones count too, if later requests have overtaken them.
 * - LIMIT-3. A lower limit must not cost throughput. If it does, the instance has become slower, and that is its usual latency. If no
 *   limit could then satisfy its clients, the enforcement ends.
 * - LIMIT-4. While clients give up, the target is a part of their patience, whatever was learnt. All edges thus aim at the same.
 * - LIMIT-5. The limit is enforced from the proof of a queue (`queue-watch.ts`) until requests no longer reach it.
 * - LIMIT-6. An enforced limit may be a fraction, because more edges than workers may share an instance. A part of one place is a
 *   pause after each request, or above one place, a place that is open after that share of the responses.
 */

import type { InstantMs, SpanMs } from "../../model/time.ts";
import type { Priority } from "../../model/traffic/degradation.ts";
import { AbandonedTries } from "./abandoned-tries.ts";
import { CutCheck, type IdleWorkers } from "./cut-check.ts";
import type { Demand } from "./demand.ts";
import { Enforcement, enforcedForMs } from "./enforcement.ts";
import { LimitCeiling } from "./limit-ceiling.ts";
import { LimitWindow } from "./limit-window.ts";
import { gaveUpAfterMs, Patience } from "./patience.ts";
import { type QueueVerdict, QueueWatch } from "./queue-watch.ts";
import type { RegionWatch } from "./region-watch.ts";
import { RouteLatencies, type RouteLatency } from "./route-latency.ts";
import type { SlowdownCheck } from "./slowdown-check.ts";

export interface ConcurrencyRules {
  /** The minimum limit. `least` and `most` are named after the fields of an edge's `concurrency` setting. */
  readonly least: number;
  /** The maximum limit. */
  readonly most: number;
  /** The maximum while the limit is enforced, if that is higher. A default must not refuse what an instance can serve. */
  readonly mostEnforced?: number;
}

/**
 * The minimum of 3 admits two standard requests. It must be this low: a service with two database sessions
 * and commits of 0.3 s serves 7 requests a second, and with 32 concurrent requests from each edge, all of
 * them timed out in the queue. The maximum of 512 is the maximum number of connections.
 */
export const concurrencyRules: ConcurrencyRules = { least: 3, most: 512 };

const initialLimit = 64;
/** LIMIT-2 */
const firstRequestsForMs: SpanMs = 1000;
/** Enough to fill a typical pool of ten SQL sessions. */
const limitMinAfterFailover = 16;
/** A response is prompt up to this multiple of the usual latency, plus the slack. Netflix's concurrency-limits uses 1.5 too. */
const tolerance = 1.5;
/** Up to this delay, a response is no sign of a queue. It is also what a backlog may keep in the instance. */
const slackMs: SpanMs = 100;
/** The target under ordinary load, when a full instance only moves requests to the next, or sheds the sheddable ones. */
const ordinaryTolerance = 1.8;
const ordinarySlackMs: SpanMs = 5;
/** The lowest load of an instance that many edges share: the time between two requests is then six times their latency. */
const loadMin = 0.15;
/** An abandoned request would have taken at least this multiple of its wait. */
const abandonedFactor = 1.2;
/** A route that takes less than this share of the mean, and is prompt, passes the queue. It would only raise the limit. */
const negligibleShare = 1 / 8;

/**
 * Share of the limit that a class may use. The rest is reserved for higher classes, so critical requests are admitted unless they alone fill
 * the limit. The order follows the load shedders of AWS and Google; the shares are our own.
 */
const shareByPriority: Readonly<Record<Priority, number>> = { critical: 1, standard: 0.9, sheddable: 0.7 };

/** A request that has got its response, or has been abandoned. */
export interface Sample {
  readonly route: RouteLatency;
  readonly now: InstantMs;
  /** Its time in the instance. */
  readonly tookMs: SpanMs;
  /** The requests that counted towards the limit when this one was sent, including itself. */
  readonly load: number;
  /** The same count now. */
  readonly inFlight: number;
  /** That of the request's service. */
  readonly demand: Demand;
}

/** It is mutable because every response updates it. */
export class ConcurrencyLimit {
  readonly routes = new RouteLatencies();
  readonly abandoned = new AbandonedTries();
  /** If false, the limit is never enforced. */
  protects = true;
  /** Null if it is the only instance in its region. */
  region: RegionWatch | null = null;
  /** Shared with the other instances of its service. */
  slowdown: SlowdownCheck | null = null;
  /** A moving average of the requests that a new one finds in the instance while none queues. */
  calmLoad = 0;
  readonly #rules: ConcurrencyRules;
  readonly #watch = new QueueWatch();
  readonly #window = new LimitWindow();
  readonly #ceiling = new LimitCeiling();
  readonly #check = new CutCheck();
  readonly #patience = new Patience();
  readonly #enforcement = new Enforcement();
  #limit: number;
  #shedsUntil: InstantMs = Number.NEGATIVE_INFINITY;
  #reachedAt: InstantMs = Number.NEGATIVE_INFINITY;
  /** The last request or response. */
  #activeAt: InstantMs = 0;
  #firstSentAt: InstantMs = Number.POSITIVE_INFINITY;
  /** Moving averages: the share of late requests, the latency, and the usual latency of the same routes. */
  #lateShare = 0;
  #meanMs: SpanMs = 0;
  #meanUsualMs: SpanMs = 0;
  #samples = 0;
  #calmSamples = 0;
  #didQueueMove = false;

  constructor(rules: ConcurrencyRules) {
    this.#rules = rules;
    this.#limit = Math.max(rules.least, Math.min(rules.most, initialLimit));
  }

  get limit(): number {
    return Math.max(1, Math.floor(this.#limit));
  }

  /** If slow requests hold all places, one more now and then shows whether the instance has workers to spare. */
  admits(load: number, priority: Priority, now: InstantMs): boolean {
    const places = this.#limit * shareByPriority[priority];
    if (load < Math.floor(places)) return true;
    if (!this.isEnforced(now)) return load === 0;
    const { open, closed, tookMs, backoffMs } = this.abandoned;
    // LIMIT-6. Multiples of the golden ratio spread evenly between 0 and 1.
    if (1 <= places && load < Math.floor(places + ((this.#samples * 0.618) % 1))) return true;
    if (load === 0)
      return (
        this.#activeAt + Math.min(tookMs, this.#enforcedTargetMs(this.#meanUsualMs)) * (1 / places - 1) <= now
      );
    // The more requests are excess already, the less likely that is. An open, abandoned one will show it too.
    const excess = Math.max(0, load - this.#limit - (open === 0 ? closed : 0));
    return this.#activeAt + Math.max(1000, 3 * this.#meanUsualMs, backoffMs) * (1 + excess) ** 2 < now;
  }

  /** LIMIT-5 */
  isEnforced(now: InstantMs): boolean {
    return this.#enforcement.isActive(now) && this.protects;
  }

  /** Whether this edge has just found the queue itself, so that the others should follow. */
  hasProvenQueue(now: InstantMs): boolean {
    return this.#enforcement.isNewlyProven(now) && this.isEnforced(now);
  }

  mayHaveQueue(now: InstantMs): boolean {
    const isSuspicious = this.#watch.isSuspicious || this.region?.watch.isSuspicious === true;
    return this.isEnforced(now) || isSuspicious || 0.7 <= this.#lateShare;
  }

  /** Whether the last response came out of a queue. Requests also time out at a frozen instance, whose last responses were prompt. */
  hasMovingQueue(now: InstantMs): boolean {
    return this.#didQueueMove && this.mayHaveQueue(now);
  }

  /** Whether requests from other regions would only lengthen its queue. One now and then finds out. */
  isSaturated(now: InstantMs): boolean {
    return (
      this.isEnforced(now) && 0.3 < this.#lateShare && now < this.#activeAt + Math.max(2000, 5 * this.#meanMs)
    );
  }

  /** Whether the requests of this route would wait in a queue, unless they are long polls. */
  isQueued(route: RouteLatency, now: InstantMs): boolean {
    return this.isEnforced(now) || (this.mayHaveQueue(now) && this.routes.isDelayed(route));
  }

  /** The latency up to which a response of this route is prompt. */
  promptMs(route: RouteLatency): SpanMs {
    return tolerance * this.routes.usualMs(route) + slackMs;
  }

  /** The latency that a request of this route must expect now. */
  expectedMs(route: RouteLatency): SpanMs {
    return Math.max(
      this.promptMs(route),
      1.2 * Math.min(this.#meanMs, this.#enforcedTargetMs(this.#meanUsualMs)),
    );
  }

  /** LIMIT-5. A limit that no load has tested may be far too high, so it begins at the current load. */
  enforce(load: number, now: InstantMs, patienceMs: SpanMs = 0): void {
    if (this.#enforcement.isPaused(now) || !this.protects) return;
    if (!this.#enforcement.isActive(now)) {
      if (this.slowdown?.verdict(now) === "proven") return;
      const tested = Math.max(
        this.#rules.least,
        tolerance * limitFor(this.calmLoad + 1.5),
        limitFor(load) + 1,
      );
      this.#limit = Math.min(now < this.#shedsUntil ? this.#limit : this.#mostAt(true), tested);
      this.#patience.forgetIfOld(now);
    }
    this.#patience.assume(patienceMs);
    this.#enforcement.extend(now);
    this.slowdown?.limited(now);
    this.routes.extendExemptions(now);
  }

  /** A request has found the instance full. `prefersRefusal`: its class would rather be refused than wait or delay others. */
  reached(now: InstantMs, prefersRefusal: boolean): void {
    this.#reachedAt = now;
    if (prefersRefusal) this.#shedsUntil = now + enforcedForMs;
    if (this.#enforcement.isActive(now)) this.enforce(0, now);
  }

  /** Requests that waited for the lost primary may have shrunk the limit just when a backlog must be served. */
  primaryChanged(): void {
    this.slowdown?.reset();
    this.#limit = Math.max(this.#limit, Math.min(this.#rules.most, limitMinAfterFailover));
  }

  /** A request has waited for its whole hold, and is sent beyond the limit. If clients stay that long, the limit only delays them. */
  outwaited(now: InstantMs): void {
    if (this.isEnforced(now) && this.#patience.abandonedShare < 0.02) this.#endEnforcement(now);
  }

  /** OVERLOAD-5. The service takes `latencyMs` without any queue. */
  suspend(latencyMs: SpanMs, now: InstantMs): void {
    if (0 < this.#meanUsualMs && this.#meanUsualMs < latencyMs) this.#rescale(latencyMs / this.#meanUsualMs);
    this.#endEnforcement(now);
    this.#enforcement.suspend(latencyMs, now);
  }

  sent(now: InstantMs): void {
    this.#activeAt = now;
    this.#firstSentAt = Math.min(this.#firstSentAt, now);
  }

  /** `isWanted`: its client still waits. `isInBacklog`: the service works off the requests that waited for a failover. */
  responded(sample: Sample, isWanted: boolean, isInBacklog: boolean): void {
    const { route, now, tookMs, load, demand } = sample;
    const { routes } = this;
    const usualMs = routes.usualMs(route) || Math.max(0.01, Math.min(tookMs, this.#patience.ms / 4));
    const isLate = tolerance * usualMs + slackMs < tookMs;
    const isEnforced = this.isEnforced(now);
    if (isWanted) route.hasResponded = true;
    // ROUTE-1. Once a limit has shortened the queue, any route may be prompt, but only one that bypasses it has no delay at all.
    const mayBypass = !isEnforced || tookMs < tolerance * usualMs + ordinarySlackMs;
    if (isLate) routes.recordLate(route, tookMs, now);
    else if (isWanted) routes.recordPrompt(route, tookMs, now, mayBypass);
    if (routes.isExempt(route, now)) return;
    this.#activeAt = now;
    this.abandoned.responded(now - tookMs, !isLate, isWanted, now);
    if (isWanted) this.#patience.served();
    this.#lateShare += (Number(isLate) - this.#lateShare) / 8;
    this.#didQueueMove = 0.3 < this.#lateShare || this.mayHaveQueue(now);
    const weight = 1 / Math.min(32, ++this.#samples);
    this.#meanMs += (tookMs - this.#meanMs) * weight;
    this.#meanUsualMs += (usualMs - this.#meanUsualMs) * weight;
    // LIMIT-2
    const isCalm =
      this.#reachedAt + 1000 < now &&
      !this.mayHaveQueue(now) &&
      load < this.#limit * shareByPriority.sheddable;
    const isSlowFirst =
      now - tookMs < this.#firstSentAt + firstRequestsForMs && this.abandoned.wasOvertaken(now - tookMs, now);
    if (isWanted && (isCalm || isSlowFirst || !routes.isKnown)) routes.learn(route, tookMs, now);
    if (isCalm && !isLate)
      this.calmLoad += (load - 1 - this.calmLoad) / Math.min(4096, 16 + this.#calmSamples++);
    const outcome = isWanted ? (isLate ? "late" : "prompt") : "unwanted";
    this.#watch.responded(tookMs, usualMs, outcome);
    this.region?.watch.responded(tookMs, usualMs, outcome);
    const isNegligible = !isLate && usualMs < negligibleShare * this.#meanUsualMs;
    if (isWanted && !isNegligible) this.slowdown?.responded(tookMs, now);
    this.#review(sample);
    const targetMs =
      isEnforced && this.#shedsUntil <= now
        ? this.#enforcedTargetMs(usualMs)
        : ordinaryTolerance * usualMs + (isInBacklog ? slackMs : ordinarySlackMs);
    if (!isNegligible) this.#recordOutcome(isWanted, load, now);
    if (isEnforced && isNegligible) return;
    this.#adjust(load, tookMs, targetMs, now);
    if (!isEnforced && load < this.#limit / 2) return;
    // LIMIT-6. The lowest limit also admits the next whole load.
    const lowest = loadFor(this.#enforcedMin);
    const idle = this.#check.add(
      load,
      tookMs / usualMs,
      now - tookMs,
      now,
      lowest < 1 ? 0 : Math.ceil(lowest),
    );
    // A cut that has met its target stays.
    if (idle !== null && (!isEnforced || targetMs < idle.slowdown * usualMs))
      this.#undoCut(idle, isEnforced && demand.hasRisen(now), now);
  }

  /** A client, or the edge, has given up `afterMs` after its request reached the edge. */
  gaveUp(sample: Sample, afterMs: SpanMs): void {
    const { route, now, tookMs, load } = sample;
    const { routes } = this;
    // Before the first response, nothing shows how long a request may take. Nor does a route whose clients leave early, such as a
    // type-ahead search, since only its fastest responses arrive.
    const isTooEarly =
      tookMs < gaveUpAfterMs && (routes.usualMs(route) === 0 || tookMs <= tolerance * this.#meanUsualMs);
    const isLate = this.promptMs(route) < tookMs && !isTooEarly;
    // A request that has mostly waited at the edge says nothing about the instance.
    if (tookMs < afterMs / 2) return;
    // A client that left this early did not leave because of a queue, and its request was work like any other.
    if (tookMs < gaveUpAfterMs && !isLate) return this.#recordOutcome(true, load, now);
    if (isLate) routes.recordLate(route, tookMs, now);
    if (!this.mayHaveQueue(now) && this.#lateShare < 0.3) routes.learnAbandoned(route, tookMs, now);
    this.#ceiling.abandoned(this.abandoned.wasOvertaken(now - tookMs, now));
    // WATCH-1
    if (routes.isExempt(route, now) || this.abandoned.wasOvertakenPromptly(now - tookMs, now)) return;
    this.#lateShare += (1 - this.#lateShare) / 8;
    if (!this.isEnforced(now)) this.#patience.forgetIfOld(now);
    this.#patience.abandoned(afterMs, now);
    this.#recordOutcome(false, load, now);
    this.#watch.abandoned();
    this.region?.watch.abandoned();
    this.#review(sample);
    if (!this.isEnforced(now)) return;
    if (this.#isWithinLimit(load)) this.#patience.timedOutWithinLimit();
    const targetMs = this.#enforcedTargetMs(routes.usualMs(route));
    // Its true latency is unknown, so it never raises the limit.
    const waitedMs = Math.max(abandonedFactor * tookMs, (targetMs * load) / loadFor(this.#limit));
    if (targetMs < tookMs || this.#patience.isExhausted) this.#adjust(load, waitedMs, targetMs, now);
  }

  #adjust(load: number, tookMs: SpanMs, targetMs: SpanMs, now: InstantMs): void {
    const isEnforced = this.isEnforced(now);
    const places = loadFor(this.#limit);
    // LIMIT-6
    const used = isEnforced && load === Math.max(1, Math.floor(places)) ? places : load;
    if (this.#window.add(used, tookMs, targetMs, isEnforced, now)) this.#endWindow(now);
  }

  #review({ inFlight, demand, now }: Sample): void {
    const { region, slowdown } = this;
    // SLOW-2
    if (this.isEnforced(now) && slowdown?.verdict(now) === "proven") {
      this.#endEnforcement(now);
      slowdown.released();
    }
    const hasDemandRisen = demand.hasRisen(now);
    this.#patience.trustsUsualLatency = demand.explainsLatency(now);
    if (this.#watch.isDue(now)) {
      const calmLoad = Math.max(
        this.calmLoad,
        region === null ? 0 : region.calmLoad / region.instances.length,
      );
      this.follow(this.#watch.review(inFlight, calmLoad, hasDemandRisen, now), inFlight, now);
    }
    region?.review(hasDemandRisen, now);
  }

  /** Acts on what the watch of this instance, or of its region, has found. */
  follow(verdict: QueueVerdict, load: number, now: InstantMs): void {
    if (verdict === "none" || this.isEnforced(now)) return;
    if (verdict === "slower") {
      if (this.#meanUsualMs < this.#meanMs) this.#rescale(this.#meanMs / this.#meanUsualMs);
    } else if (this.protects && (verdict === "queue" || !this.#enforcement.isPaused(now))) {
      // SLOW-1
      if ((this.slowdown?.verdict(now) ?? "none") !== "none") return;
      this.#enforcement.prove(now);
      this.enforce(load, now);
    }
  }

  #enforcedTargetMs(usualMs: SpanMs): SpanMs {
    return this.#patience.targetMs(usualMs, this.#meanUsualMs);
  }

  /** The instance has carried its calm load, so it has at least that many workers. But all edges together may exceed them. */
  get #enforcedMin(): number {
    const { least, most } = this.#rules;
    const calm = limitFor(Math.max(loadMin, this.#patience.isOftenExceeded ? 0 : this.calmLoad));
    return Math.max(concurrencyRules.least < least ? least : 0, Math.min(most, calm));
  }

  #endWindow(now: InstantMs): void {
    if (this.#meanMs < 0.7 * this.#meanUsualMs) this.#rescale(this.#meanMs / this.#meanUsualMs);
    const isEnforced = this.isEnforced(now);
    // A light load does not test the limit.
    if (isEnforced || this.#limit / 2 <= this.#window.loadPeak) {
      const wanted = this.#window.isLate ? this.#lowerLoad(isEnforced, now) : this.#higherLoad(isEnforced);
      const current = loadFor(this.#limit);
      const next = current * (wanted / current) ** this.#window.weight;
      // LIMIT-7
      const targetMs = this.#patience.targetMaxMs(this.#meanUsualMs);
      const load = isEnforced
        ? Math.min(next, this.#ceiling.load(current, targetMs, this.#patience.slack))
        : next;
      // LIMIT-4
      if (isEnforced && this.#patience.isExceededBy(this.#meanUsualMs, 0.28))
        this.#rescale(this.#patience.targetMinMs / this.#meanUsualMs);
      const least = isEnforced ? this.#enforcedMin : this.#rules.least;
      this.#limit = Math.max(least, Math.min(this.#mostAt(isEnforced), limitFor(load)));
    } else {
      this.#check.reset();
      this.#limit = Math.min(this.#limit, this.#rules.most);
    }
    this.#window.begin(now);
  }

  /** LIMIT-7. A backlog from before the limit says nothing about it. */
  #recordOutcome(isTimely: boolean, load: number, now: InstantMs): void {
    if (!isTimely && this.isEnforced(now) && !this.#isWithinLimit(load)) this.#ceiling.skip(now);
    else this.#ceiling.add(isTimely, this.#enforcedTargetMs(this.#meanUsualMs), now);
  }

  #isWithinLimit(load: number): boolean {
    return load <= 1.2 * loadFor(this.#limit) + 1;
  }

  /** It rises by a minimum step, so that an edge with few requests gets its share of an instance that other edges fill. */
  #higherLoad(isEnforced: boolean): number {
    const { estimate, meanLoad } = this.#window;
    if (this.#meanMs < tolerance * this.#meanUsualMs + ordinarySlackMs) this.#check.reset();
    this.#check.forgetDoubt();
    // The fastest responses to a higher load arrive first, so large steps would overshoot.
    const hasQueue = 1.3 * this.#meanUsualMs + ordinarySlackMs < this.#meanMs;
    const growthMax = isEnforced ? (hasQueue ? 1.1 : 1.5) : 2;
    const step = isEnforced ? Math.min(1.01, 0.3 + meanLoad / 4) : 1.01;
    return Math.max(Math.min(estimate, growthMax * meanLoad), meanLoad + step, loadFor(this.#limit));
  }

  /** While clients still wait, the load falls to no less than half until LIMIT-3 has been checked. */
  #lowerLoad(isEnforced: boolean, now: InstantMs): number {
    const current = loadFor(this.#limit);
    const least = this.#patience.isExhausted ? 0 : Math.min(current, this.#check.highLoad / 2);
    const { estimate } = this.#window;
    const next = Math.max(estimate + Math.min(0.3, 0.15 * estimate), least);
    this.#check.cut(now);
    return isEnforced ? next : Math.min(next, current);
  }

  /** LIMIT-3, DEMAND-1 */
  #undoCut({ slowdown, load }: IdleWorkers, hasDemandRisen: boolean, now: InstantMs): void {
    const latencyMs = slowdown * this.#meanUsualMs;
    const isHopeless = !hasDemandRisen && this.#patience.isExceededBy(latencyMs / tolerance, 0.05);
    // Another edge may still be filling the queue, so the end of the enforcement needs the same result twice.
    if (isHopeless && !this.#check.confirmsDoubt(latencyMs, now)) return;
    this.#rescale(slowdown);
    this.#limit = Math.min(this.#mostAt(this.isEnforced(now)), Math.max(this.#limit, limitFor(load) + 1));
    this.#check.reset();
    this.#check.forgetDoubt();
    this.#window.begin(now);
    if (!isHopeless) return;
    this.#endEnforcement(now);
    this.#enforcement.pause(this.#meanMs, now);
  }

  #endEnforcement(now: InstantMs): void {
    this.#enforcement.end(now);
    this.#limit = this.#rules.most;
  }

  #mostAt(isEnforced: boolean): number {
    return (isEnforced && this.#rules.mostEnforced) || this.#rules.most;
  }

  #rescale(factor: number): void {
    this.routes.scale(factor);
    this.#meanUsualMs *= factor;
  }
}

/** The limit that admits this many standard requests, and the reverse. */
function limitFor(load: number): number {
  return load / shareByPriority.standard;
}

function loadFor(limit: number): number {
  return limit * shareByPriority.standard;
}
