/**
 * How long each kind of request takes at one instance while nothing queues there. A request is late only by the standard of its own
 * route, so slow routes are no sign of a queue.
 *
 * - ROUTE-1. A route is exempt from the limit while it overtakes the queue, as static files do when pages wait for a pool of SQL
 *   sessions. Limiting it would refuse requests that the service can serve.
 */
import type { InstantMs, SpanMs } from "../../model/time.ts";
import { parameters } from "./parameters.ts";

const { routesMax, samplesMin, rareSamplesMin, learnsOverMs, lateOver, delayedShare } = parameters.routes;

export class RouteLatency {
  /** The mean latency without a queue, or 0 before the first response. */
  usualMs: SpanMs = 0;
  samples = 0;
  learntAt: InstantMs = 0;
  /** A moving average, from 0 to 1. */
  lateShare = 0;
  /** ROUTE-1. When its last prompt request was sent, and when it got its response. */
  promptSentAt: InstantMs = Number.NEGATIVE_INFINITY;
  promptAt: InstantMs = Number.NEGATIVE_INFINITY;
  isExempt = false;
  /** Whether it has had a request since the last search for a route to forget. */
  wasReused = false;
  /** Whether any client has waited for its response. */
  hasResponded = false;
}

export class RouteLatencies {
  readonly #routes = new Map<string, RouteLatency>();
  readonly #rare = new RouteLatency();
  /** The last late request of a route whose requests are mostly late. */
  #delayedAt: InstantMs = Number.NEGATIVE_INFINITY;
  #delayedSentAt: InstantMs = Number.NEGATIVE_INFINITY;
  #exemptUntil: InstantMs = Number.NEGATIVE_INFINITY;

  of(kind: string): RouteLatency {
    const known = this.#routes.get(kind);
    if (known !== undefined) {
      known.wasReused = true;
      return known;
    }
    if (routesMax <= this.#routes.size) this.#forgetOne();
    const route = new RouteLatency();
    this.#routes.set(kind, route);
    return route;
  }

  /** Prefers a rare route that is not in use, so that a crawler cannot displace the others. */
  #forgetOne(): void {
    for (const [kind, route] of this.#routes) {
      this.#routes.delete(kind);
      if (!route.wasReused && route.samples < samplesMin) return;
      if (!route.wasReused) route.samples >>= 1;
      route.wasReused = false;
      this.#routes.set(kind, route);
    }
  }

  usualMs(route: RouteLatency): SpanMs {
    return this.#standardOf(route).usualMs;
  }

  /** Like `usualMs`, but a route that has never responded may hang, so the waits of its clients do not count. */
  responseMs(kind: string): SpanMs {
    const route = this.of(kind);
    return route.hasResponded ? this.usualMs(route) : this.#rare.usualMs;
  }

  isExempt(route: RouteLatency, now: InstantMs): boolean {
    return this.#standardOf(route).isExempt && now < this.#exemptUntil;
  }

  isDelayed(route: RouteLatency): boolean {
    return delayedShare <= this.#standardOf(route).lateShare;
  }

  /** A route keeps its exemption for as long as the limit keeps the queue of the others short. */
  extendExemptions(now: InstantMs): void {
    this.#exemptUntil = now + parameters.terms.lastsMs;
  }

  /** Records a late response, or a client that left, after `tookMs`. */
  recordLate(route: RouteLatency, tookMs: SpanMs, now: InstantMs): void {
    const standard = this.#standardOf(route);
    standard.lateShare += (1 - standard.lateShare) / lateOver;
    // That takes two in a row.
    if (0.4 < standard.lateShare) standard.isExempt = false;
    if (standard.lateShare < delayedShare) return;
    this.#delayedAt = now;
    this.#delayedSentAt = now - tookMs;
  }

  /** `mayBypass`: the response is too prompt to have passed the queue. */
  recordPrompt(route: RouteLatency, tookMs: SpanMs, now: InstantMs, mayBypass: boolean): void {
    const standard = this.#standardOf(route);
    standard.lateShare -= standard.lateShare / lateOver;
    const { promptSentAt, promptAt, lateShare, usualMs } = standard;
    standard.promptSentAt = now - tookMs;
    standard.promptAt = now;
    const hasOvertaken = this.#delayedSentAt < promptSentAt && promptAt <= this.#delayedAt;
    if (!mayBypass || !hasOvertaken || 0.05 <= lateShare) return;
    if (parameters.routes.exemptBelowMs <= usualMs || this.#delayedAt - this.#delayedSentAt <= 4 * usualMs)
      return;
    standard.isExempt = true;
    this.extendExemptions(now);
  }

  get isKnown(): boolean {
    return 0 < this.#rare.samples;
  }

  /** An instance may get its first requests during an overload, so it begins with what another one has learnt. */
  copy(other: RouteLatencies): void {
    const copyTo = (route: RouteLatency, { usualMs, samples }: RouteLatency) =>
      Object.assign(route, { usualMs, samples: Math.min(samples, samplesMin) });
    copyTo(this.#rare, other.#rare);
    for (const [kind, route] of other.#routes) if (samplesMin <= route.samples) copyTo(this.of(kind), route);
  }

  /** Learns from a response for which nothing has queued. A stall must not become the usual, so one response changes little. */
  learn(route: RouteLatency, tookMs: SpanMs, now: InstantMs): void {
    const bounded = ({ samples, usualMs }: RouteLatency) =>
      samples < samplesMin ? tookMs : Math.min(tookMs, 3 * usualMs);
    const rareMs = this.#rare.samples < rareSamplesMin ? tookMs : bounded(this.#rare);
    if (route.samples < samplesMin) learn(this.#rare, rareMs, now);
    learn(route, bounded(route), now);
  }

  /** A route whose clients never wait for its response takes at least that long. */
  learnAbandoned(route: RouteLatency, waitedMs: SpanMs, now: InstantMs): void {
    if (route.samples < samplesMin) learn(route, waitedMs, now);
  }

  learnLongPoll(route: RouteLatency, tookMs: SpanMs, now: InstantMs): void {
    route.hasResponded = true;
    learn(route, tookMs, now);
  }

  /** The whole instance has become faster or slower. */
  scale(factor: number): void {
    for (const route of [this.#rare, ...this.#routes.values()]) if (!route.isExempt) route.usualMs *= factor;
  }

  #standardOf(route: RouteLatency): RouteLatency {
    return route.samples < samplesMin ? this.#rare : route;
  }
}

function learn(route: RouteLatency, tookMs: SpanMs, now: InstantMs): void {
  const weight = Math.max(1 / ++route.samples, Math.min(1 / 8, (now - route.learntAt) / learnsOverMs));
  route.usualMs += (Math.max(0.01, tookMs) - route.usualMs) * weight;
  route.learntAt = now;
}
