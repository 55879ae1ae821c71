/**
 * Decides from the responses of one region whether it is worth comparing with another, and for which requests. A suspicion moves no
 * traffic by itself.
 *
 * - SUSPECT-1. A region is suspected while too many of its requests fail, hang, or take much longer than usual.
 * - SUSPECT-2. Only routes and clients that had a bad response are compared, so that a crawler sends no other user elsewhere.
 * - SUSPECT-3. What is no better elsewhere becomes the usual state. Errors are then compared again after a pause, or when they increase.
 */

import type { InstantMs, SpanMs } from "../../model/time.ts";
import { evidenceOfWorse, type Share, shareOf } from "../../model/traffic/significance.ts";
import { type TrafficFailoverRules, totalsOverMs } from "../../model/traffic/traffic-failover.ts";
import { RecentResponses, type SlowLimit, UsualLatency } from "./recent.ts";

/** The short window finds a new fault in much traffic, the long one a fault in little. */
const windowsMs: readonly SpanMs[] = [3000, totalsOverMs];
const badMin = 3;
/** The share of slow requests must exceed the usual one by this much, and by more than chance (`evidenceOfWorse`). */
const slowExcess = 0.25;
const slowEvidence = 8;
/** The limit for slow requests until the usual latency is known. */
const slowAtFirst: SlowLimit = { ms: 1000, usualShare: 0, overdueShare: 0 };
const lastsMs: SpanMs = 10_000;
const pauseMs: SpanMs = 60_000;
/** With bad responses for this many routes, or clients, all are compared: some services have a route for each page. */
const many = { routes: 8, clients: 3 };

/** Hashes of a request's route and client. */
export interface RequestOrigin {
  readonly route: number;
  readonly client: number;
}

export class Suspicion {
  readonly recent = new RecentResponses();
  readonly #usual = new UsualLatency();
  readonly #routes = new Map<number, InstantMs>();
  readonly #clients = new Map<number, InstantMs>();
  #slow = slowAtFirst;
  #learntAt: InstantMs = Number.NEGATIVE_INFINITY;
  #accepted = { failedShare: 0, until: Number.NEGATIVE_INFINITY };
  /** When the current suspicion began, and when it ends unless more responses are bad. */
  since: InstantMs = Number.NEGATIVE_INFINITY;
  until: InstantMs = Number.NEGATIVE_INFINITY;
  /** Until when the region counts as slower than usual. */
  slowUntil: InstantMs = Number.NEGATIVE_INFINITY;

  isSlow(tookMs: SpanMs, rules: TrafficFailoverRules, now: InstantMs): boolean {
    if (this.#learntAt + 1000 <= now) {
      this.#learntAt = now;
      const atFirst = { ...slowAtFirst, ms: Math.max(rules.slowAboveMs, slowAtFirst.ms) };
      this.#slow = this.#usual.limitAt(rules.slowdown, rules.slowAboveMs, now) ?? atFirst;
    }
    return this.#slow.ms < tookMs;
  }

  /** What happens during a suspicion does not become usual. */
  learn(tookMs: SpanMs, now: InstantMs): void {
    if (this.until <= now) this.#usual.add(tookMs);
  }

  /** SUSPECT-1. Called after a failed or slow request was counted. */
  noteBad({ route, client }: RequestOrigin, rules: TrafficFailoverRules, now: InstantMs): void {
    remember(this.#routes, route, many.routes, now);
    remember(this.#clients, client, many.clients, now);
    const usualShare = now < this.#accepted.until ? this.#accepted.failedShare : 0;
    const windows = windowsMs.map((windowMs) => this.recent.over(windowMs, now));
    const fails = windows.some(
      ({ responses, failed }) => badMin <= failed && (usualShare + rules.errorRate) * responses <= failed,
    );
    const hangs = windows.some(({ responses, overdue }) =>
      isUnusual({ total: responses + overdue, bad: overdue }, this.#slow.overdueShare, rules.errorRate),
    );
    const isSlow =
      hangs ||
      windows.some(({ responses, slow }) =>
        isUnusual({ total: Math.max(responses, slow), bad: slow }, this.#slow.usualShare, slowExcess),
      );
    if (isSlow) this.slowUntil = now + lastsMs;
    if (!fails && !isSlow) return;
    if (this.until <= now) this.since = now;
    this.until = now + lastsMs;
  }

  /** SUSPECT-2. The number of routes that share the comparison with this request; 0: it is not compared. */
  routesWith({ route, client }: RequestOrigin, now: InstantMs): number {
    const has = (known: Map<number, InstantMs>, key: number, most: number) => {
      for (const [other, at] of known) if (at + lastsMs <= now) known.delete(other);
      return most <= known.size || known.has(key);
    };
    const isAffected = has(this.#routes, route, many.routes) && has(this.#clients, client, many.clients);
    return isAffected ? this.#routes.size : 0;
  }

  /** SUSPECT-3 */
  accept(now: InstantMs): void {
    const { responses, failed } = this.recent.over(totalsOverMs, now);
    this.#accepted = { failedShare: failed / Math.max(1, responses), until: now + pauseMs };
    this.until = now;
    if (now < this.slowUntil) this.relearn(now);
  }

  /** Ends the suspicion, and takes the latency from now on as usual. */
  relearn(now: InstantMs): void {
    this.until = this.slowUntil = now;
    this.#usual.forget();
    this.recent.forgetSlow();
    // Nothing is slow until the new latency is known, or there were too few requests to learn it.
    this.#slow = { ...slowAtFirst, ms: Number.POSITIVE_INFINITY };
    this.#learntAt = now + lastsMs;
  }
}

function isUnusual(slow: Share, usualShare: number, excess: number): boolean {
  if (slow.bad < badMin || shareOf(slow) < usualShare + excess) return false;
  return slowEvidence <= evidenceOfWorse(slow, { total: 1000, bad: 1000 * usualShare });
}

/** Keeps the newest `most` keys. */
function remember(known: Map<number, InstantMs>, key: number, most: number, now: InstantMs): void {
  known.delete(key);
  known.set(key, now);
  if (most < known.size) known.delete(known.keys().next().value as number);
}
