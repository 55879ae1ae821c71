/**
 * OVERLOAD-4: Decides at one edge whether a service is overloaded, and what then happens to the requests that no instance can take.
 *
 * An overload begins when a tenth of the clients give up because of a queue. A backlog that its clients wait out is none. It lasts while
 * requests are refused. But refusals keep clients from giving up, so a batch job that would wait could be refused for as long as it
 * runs. Once no client has left for a while, one request a second therefore waits longer. If those clients stay, the overload ends.
 */
import type { RegionName } from "../../model/id.ts";
import type { InstantMs, SpanMs } from "../../model/time.ts";
import type { OverloadRates } from "../../model/traffic/overload.ts";
import { parameters } from "./parameters.ts";
import { isPlausibleClientTimeout } from "./patience.ts";

const { overload, terms } = parameters;
const { countedOverMs, trial, wait } = overload;

/**
 * - `calm`: requests wait at the edge oldest first.
 * - `holding`: the newest request is served first, because the oldest would be sent just before its client leaves. None is refused: the
 *   overload is new, or the database does not confirm commits. A backlog may still clear, and many clients retry a timeout but no 503.
 * - `refusing`: in addition, a request is refused when its response could no longer arrive in time.
 */
export type OverloadState = "calm" | "holding" | "refusing";

export class Overload {
  /** A moving average of how long the clients waited that gave up. */
  patienceMs: SpanMs = 0;
  #countedAt: InstantMs = 0;
  /** These two decay over the time that clients wait, because a slow service has few requests in a second. */
  #stayed = 0;
  #gaveUp = 0;
  /** For the report. The regions are counted only during an overload. */
  #served = 0;
  #left = 0;
  #refused = 0;
  readonly #servedIn = new Map<RegionName, number>();
  #refusedAt: InstantMs = Number.NEGATIVE_INFINITY;
  #leftAt: InstantMs = Number.NEGATIVE_INFINITY;
  #trialAt: InstantMs = Number.NEGATIVE_INFINITY;
  #enforcedAt: InstantMs = Number.NEGATIVE_INFINITY;
  #holdsUntil: InstantMs = Number.NEGATIVE_INFINITY;
  #until: InstantMs = Number.NEGATIVE_INFINITY;

  stateAt(now: InstantMs): OverloadState {
    return this.isActive(now) ? (now < this.#holdsUntil ? "holding" : "refusing") : "calm";
  }

  isActive(now: InstantMs): boolean {
    return now < this.#until;
  }

  /** An instance has responded with `writer-changing`. */
  storeFailed(now: InstantMs): void {
    this.#holdsUntil = now + overload.refusesAfterMs;
  }

  /** While the service is overloaded, the limits of all its instances are enforced. Returns true at most once a second. */
  isEnforcementDue(now: InstantMs): boolean {
    if (!this.isActive(now) || now < this.#enforcedAt + 1000) return false;
    this.#enforcedAt = now;
    return true;
  }

  served(region: RegionName, now: InstantMs): void {
    this.#decay(now);
    this.#served++;
    this.#stayed++;
    if (this.isActive(now)) this.#servedIn.set(region, (this.#servedIn.get(region) ?? 0) + 1);
  }

  /** A client has left, or the edge has timed out, after its request had waited in a queue. */
  gaveUp(waitedMs: SpanMs, now: InstantMs): void {
    this.#decay(now);
    const isEarly = waitedMs < terms.timeoutMinMs;
    const weight = isEarly ? overload.earlyWeight : 1;
    const isKnown = isPlausibleClientTimeout(this.patienceMs);
    this.#gaveUp += weight;
    this.#left++;
    if (this.patienceMs / 2 <= waitedMs) this.#leftAt = now;
    if (!isEarly && !isKnown) this.patienceMs = waitedMs;
    else if (!(isEarly && isKnown && this.isActive(now)))
      this.patienceMs += ((waitedMs - this.patienceMs) * weight) / this.#gaveUp;
    const needed = Math.max(overload.gaveUpMin, overload.gaveUpShare * (this.#stayed + this.#gaveUp));
    if (this.#gaveUp < needed) return;
    if (!this.isActive(now)) this.#holdsUntil = now + overload.refusesAfterMs;
    this.#until = now + terms.lastsMs;
  }

  /** OVERLOAD-5 */
  end(now: InstantMs): void {
    this.#until = now;
    this.#gaveUp = 0;
  }

  /** The edge could hold a request no longer. During an overload the newer ones have starved it, and its client still waited. */
  holdEnded(waitedMs: SpanMs, now: InstantMs): void {
    if (!this.isActive(now)) this.gaveUp(waitedMs, now);
    // Clients that wait for longer than a hold cannot be put on trial.
    else if (waitedMs < trial.factor * this.patienceMs) this.#leftAt = now;
  }

  refused(now: InstantMs): void {
    if (!this.isActive(now)) return;
    this.#decay(now);
    this.#refused++;
    this.#refusedAt = now;
    this.#until = Math.max(this.#until, Math.min(now + terms.lastsMs, this.#leftAt + trial.untilMs));
  }

  /** How long in all a request waits that would be refused now, or 0 if it is no trial. */
  beginTrial(now: InstantMs): SpanMs {
    if (now < this.#leftAt + trial.afterMs || now < this.#trialAt + trial.everyMs) return 0;
    this.#trialAt = now;
    return trial.factor * this.patienceMs;
  }

  /** Returns null unless requests are being refused. */
  report(now: InstantMs): OverloadRates | null {
    if (this.#refusedAt + 2 * countedOverMs < now) return null;
    this.#decay(now);
    const rate = (count: number) => Math.round((count * 10_000) / countedOverMs) / 10;
    // The shares of the regions are known sooner than their own rates.
    const counted = [...this.#servedIn.values()].reduce((sum, count) => sum + count, 0);
    const served = [...this.#servedIn].map(
      ([region, count]) => [region, rate((this.#served * count) / counted)] as const,
    );
    return {
      demand: rate(this.#served + this.#refused + this.#left),
      refused: rate(this.#refused),
      served: Object.fromEntries(served.filter(([, perSecond]) => 0 < perSecond)),
    };
  }

  /** How long a request may wait at the edge, if the instance then needs `expectedMs`. */
  waitMaxMs(expectedMs: SpanMs): SpanMs {
    return Math.max(wait.minMs, Math.min(wait.maxMs, overload.waitShare * (this.patienceMs - expectedMs)));
  }

  #decay(now: InstantMs): void {
    if (now < this.#countedAt + countedOverMs / 20) return;
    const factor = Math.exp((this.#countedAt - now) / countedOverMs);
    this.#served *= factor;
    const slowFactor =
      factor ** (countedOverMs / Math.min(terms.lastsMs, Math.max(countedOverMs, this.patienceMs / 2)));
    this.#stayed *= slowFactor;
    this.#gaveUp *= slowFactor;
    this.#left *= factor;
    this.#refused *= factor;
    for (const [region, count] of this.#servedIn)
      if (count * factor < 0.01) this.#servedIn.delete(region);
      else this.#servedIn.set(region, count * factor);
    this.#countedAt = now;
  }
}
