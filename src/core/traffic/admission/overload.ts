/**
 * Decides at one edge whether a service is overloaded, and what then happens to the requests that no instance can take.
 *
 * - OVERLOAD-1. A service is overloaded once a notable share of its clients give up because of a queue, and for as long as requests
 *   are refused. A backlog that its clients wait out is no overload, and neither is a rare impatient client.
 * - OVERLOAD-2. The newest request of a priority is then served first. The oldest one would be sent just before its client leaves.
 * - OVERLOAD-3. A request is refused when its response could no longer arrive within the time that clients wait, and
 *   sooner the more are refused.
 * - OVERLOAD-4. Refusals keep clients from giving up, and a batch job that would wait is refused for as long as it runs. So once no
 *   client has left for a while, one request a second waits longer. If those clients stay too, the overload ends.
 * - OVERLOAD-5. The overload also ends if far fewer clients are served than before the refusals, and no faster, or hardly any for a
 *   long time. The service then has no queue, but takes about as long as its clients wait.
 * - OVERLOAD-6. OVERLOAD-3 does not apply in the first seconds of an overload, after a data store's outage, or while instances report
 *   that their database does not confirm commits. A backlog may clear by then, and many clients retry a timeout but no 503.
 *   A request that waits at the edge costs the service nothing.
 */
import type { RegionName } from "../../model/id.ts";
import type { InstantMs, SpanMs } from "../../model/time.ts";
import type { OverloadRates } from "../../model/traffic/overload.ts";
import { BenefitCheck } from "./benefit-check.ts";
import { gaveUpAfterMs, isOfUsers } from "./patience.ts";

/** The counts decay over this time. */
const countedOverMs: SpanMs = 2000;
/** Three within a second. */
const gaveUpMin = 2.5;
const gaveUpShareMin = 0.1;
/** A type-ahead search abandons most of its requests within a second. Such clients count only if hardly any is served. */
const earlyWeight = 0.1;
/** A shorter time lets the queue turn back to oldest first between two bursts. */
const lastsMs: SpanMs = 10_000;
/** OVERLOAD-6. It covers a frozen primary until its failover, and the backlog of a failover. */
export const refusesAfterMs: SpanMs = 10_000;
/** OVERLOAD-3 */
const wait = { minMs: 50, maxMs: 2000 };
/** OVERLOAD-3. With this share refused, a backlog never clears, so a longer wait would only delay the refusal. */
const hopelessShare = 0.3;
const refusedShareOver = 100;
/** OVERLOAD-4. The times count from the last client that left. */
const trial = { afterMs: 10_000, untilMs: 25_000, everyMs: 1000, patienceFactor: 1.25 };

export class Overload {
  #countedAt: InstantMs = 0;
  #served = 0;
  /** OVERLOAD-1. These two decay over the time that clients wait, because a slow service has few requests in a second. */
  #stayed = 0;
  #gaveUp = 0;
  /** For the report. The regions are counted only during an overload. */
  #left = 0;
  #refused = 0;
  #refusedShare = 0;
  #refusedAt: InstantMs = Number.NEGATIVE_INFINITY;
  readonly #servedIn = new Map<RegionName, number>();
  /** A moving average of how long the clients waited that gave up. */
  #patienceMs: SpanMs = 0;
  #leftAt: InstantMs = Number.NEGATIVE_INFINITY;
  #trialAt: InstantMs = Number.NEGATIVE_INFINITY;
  #enforcedAt: InstantMs = Number.NEGATIVE_INFINITY;
  #beganAt: InstantMs = Number.NEGATIVE_INFINITY;
  #storeFailedAt: InstantMs = Number.NEGATIVE_INFINITY;
  #until: InstantMs = Number.NEGATIVE_INFINITY;
  #benefit: BenefitCheck | null = null;

  isActive(now: InstantMs): boolean {
    return now < this.#until;
  }

  /** OVERLOAD-6 */
  mayClear(now: InstantMs): boolean {
    return now < Math.max(this.#beganAt, this.#storeFailedAt) + refusesAfterMs;
  }

  /** OVERLOAD-6. An instance has responded with `writer-changing`. */
  storeFailed(now: InstantMs): void {
    this.#storeFailedAt = now;
  }

  get patienceMs(): SpanMs {
    return this.#patienceMs;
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
    this.#refusedShare -= this.#refusedShare / refusedShareOver;
    if (this.isActive(now)) this.#servedIn.set(region, (this.#servedIn.get(region) ?? 0) + 1);
  }

  /** A client has left, or the edge has timed out, after its request had waited in a queue. */
  gaveUp(waitedMs: SpanMs, now: InstantMs): void {
    this.#decay(now);
    const isEarly = waitedMs < gaveUpAfterMs;
    const weight = isEarly ? earlyWeight : 1;
    this.#gaveUp += weight;
    this.#left++;
    if (this.#patienceMs / 2 <= waitedMs) this.#leftAt = now;
    if (!isEarly && !isOfUsers(this.#patienceMs)) this.#patienceMs = waitedMs;
    else if (!(isEarly && this.isActive(now) && isOfUsers(this.#patienceMs)))
      this.#patienceMs += ((waitedMs - this.#patienceMs) * weight) / this.#gaveUp;
    if (!isEarly) this.#benefit?.gaveUp();
    if (this.#gaveUp < Math.max(gaveUpMin, gaveUpShareMin * (this.#stayed + this.#gaveUp))) return;
    if (!this.isActive(now)) {
      this.#beganAt = now;
      this.#benefit = new BenefitCheck(now);
    }
    this.#until = now + lastsMs;
  }

  /** OVERLOAD-5. Records a response that took `tookMs` in its instance. If the overload ends, returns the service's own latency. */
  checkBenefit(tookMs: SpanMs, hasDemandRisen: boolean, now: InstantMs): SpanMs | null {
    if (!this.isActive(now)) return null;
    const latencyMs = this.#benefit?.responded(tookMs, this.#patienceMs, now) ?? null;
    // DEMAND-1. Without refusals, the demand has fallen.
    if (latencyMs === null || hasDemandRisen || this.#refusedAt + lastsMs / 2 < now) return null;
    this.#until = now;
    this.#gaveUp = 0;
    return latencyMs;
  }

  /** The edge could hold a request no longer. During an overload the newer ones have starved it, and its client still waited. */
  holdEnded(waitedMs: SpanMs, now: InstantMs): void {
    if (!this.isActive(now)) this.gaveUp(waitedMs, now);
    // Clients that wait for longer than a hold cannot be put on trial (OVERLOAD-4).
    else if (waitedMs < trial.patienceFactor * this.#patienceMs) this.#leftAt = now;
  }

  refused(now: InstantMs): void {
    if (!this.isActive(now)) return;
    this.#decay(now);
    this.#refused++;
    this.#refusedShare += (1 - this.#refusedShare) / refusedShareOver;
    this.#refusedAt = now;
    this.#until = Math.max(this.#until, Math.min(now + lastsMs, this.#leftAt + trial.untilMs));
  }

  /** OVERLOAD-4. How long in all a request waits that would be refused now, or 0 if it is no trial. */
  beginTrial(now: InstantMs): SpanMs {
    if (now < this.#leftAt + trial.afterMs || now < this.#trialAt + trial.everyMs) return 0;
    this.#trialAt = now;
    return trial.patienceFactor * this.#patienceMs;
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

  /** OVERLOAD-3. How long a request may wait at the edge, if the instance then needs `targetMs`. */
  waitMaxMs(targetMs: SpanMs, hasDemandRisen: boolean): SpanMs {
    // A higher demand lasts, unlike a backlog, so a long wait would rarely help.
    const spareMs = this.#patienceMs - Math.max(targetMs, hasDemandRisen ? this.#patienceMs / 2 : 0);
    const quickMs = Math.min(wait.maxMs, spareMs / 2);
    const hope = Math.max(0, 1 - this.#refusedShare / hopelessShare);
    return Math.max(wait.minMs, quickMs + hope * (0.9 * spareMs - quickMs));
  }

  #decay(now: InstantMs): void {
    if (now < this.#countedAt + countedOverMs / 20) return;
    const factor = Math.exp((this.#countedAt - now) / countedOverMs);
    this.#served *= factor;
    const slowFactor =
      factor ** (countedOverMs / Math.min(lastsMs, Math.max(countedOverMs, this.#patienceMs / 2)));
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
