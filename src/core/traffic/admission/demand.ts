/**
 * Notices at one edge that the instances of a service get more requests than before, as they do when a region is lost.
 *
 * - DEMAND-1. If responses are late after the demand has risen, the likely cause is a queue. So fewer clients must give up to prove it,
 *   and no experiment of one edge ends the limit: other edges and abandoned work fill the room that it makes.
 * - DEMAND-2. A request that has failed may return as a retry, so it is no new demand.
 * - DEMAND-3. The service may have become slower too. So a rise counts only for a while, and beyond that for as long as an overloaded
 *   service serves about as many clients as before.
 * - DEMAND-4. Until it has served fewer than that, its usual latency probably still holds, and the target stays close to it.
 */
import { mean } from "../../model/primitives/sum.ts";
import type { InstantMs, SpanMs } from "../../model/time.ts";

const keptSeconds = 120;
/** Each of these latest spans is compared with the time before it. */
const spansSeconds = [32, 16, 8, 4, 2] as const;
const earlierSecondsMin = 8;
const riseMin = { factor: 1.25, deviations: 3 };
/** DEMAND-3 */
const countsForMs: SpanMs = 30_000;
const served = { overSeconds: 5, shareMin: 0.75 };

class Second {
  arrived = 0;
  served = 0;
  failed = 0;
  /** The healthy instances at its end. */
  instances = 0;
}

interface Rise {
  /** The requests a second that the remaining instances got before it. */
  readonly earlierRate: number;
  /** How long it has lasted. */
  seconds: number;
  /** DEMAND-4 */
  mayBeSlower: boolean;
}

export class Demand {
  /** The complete seconds, oldest first. */
  readonly #seconds: Second[] = [];
  #current = new Second();
  #currentEndsAt: InstantMs | null = null;
  #rise: Rise | null = null;
  #countsUntil: InstantMs = Number.NEGATIVE_INFINITY;
  #isServedAsBefore = false;

  hasRisen(now: InstantMs): boolean {
    return now < this.#countsUntil;
  }

  /** DEMAND-4 */
  explainsLatency(now: InstantMs): boolean {
    return this.#isServedAsBefore && !this.#rise?.mayBeSlower && this.hasRisen(now);
  }

  /** Returns true about once a second, when `review` is due. */
  arrived(now: InstantMs): boolean {
    this.#current.arrived++;
    this.#currentEndsAt ??= now + 1000;
    return this.#currentEndsAt <= now;
  }

  /** A request has failed if its client has left, or has got a server error. */
  ended(outcome: "served" | "failed"): void {
    this.#current[outcome]++;
  }

  review(instances: number, isOverloaded: boolean, now: InstantMs): void {
    this.#endSeconds(instances, now);
    const found = this.#findRise();
    if (!this.hasRisen(now)) this.#rise = found;
    const rise = this.#rise;
    if (rise === null) return;
    const isServed = served.shareMin * rise.earlierRate <= this.#rate("served", served.overSeconds);
    if (this.#isServedAsBefore && !isServed && isOverloaded) rise.mayBeSlower = true;
    this.#isServedAsBefore = isServed;
    // A burst may pass for a rise. Retries only add to the requests, so too few of those disprove it.
    const rate = this.#rate("arrived", Math.min(spansSeconds[0], rise.seconds++));
    if (rate < riseMin.factor * rise.earlierRate) this.#countsUntil = now;
    else if (found !== null || (isOverloaded && isServed)) this.#countsUntil = now + countsForMs;
  }

  #endSeconds(instances: number, now: InstantMs): void {
    const endedAt = this.#currentEndsAt ?? now;
    const count = Math.floor((now - endedAt) / 1000) + 1;
    this.#currentEndsAt = endedAt + 1000 * count;
    for (let left = Math.min(count, keptSeconds); 0 < left; left--) {
      this.#current.instances = instances;
      if (keptSeconds < this.#seconds.push(this.#current)) this.#seconds.shift();
      this.#current = new Second();
    }
  }

  /** Returns null unless the latest seconds have clearly more new requests for each instance than the earlier ones. */
  #findRise(): Rise | null {
    for (const seconds of spansSeconds) {
      if (this.#seconds.length < seconds + earlierSecondsMin) continue;
      const remaining = Math.max(...this.#seconds.slice(-seconds).map(({ instances }) => instances));
      const earlier = this.#seconds
        .slice(0, -seconds)
        .map(({ arrived, instances }) => arrived * (remaining < instances ? remaining / instances : 1));
      const earlierRate = mean(earlier);
      // DEMAND-2
      const rate = this.#rate("arrived", seconds) - this.#rate("failed", seconds);
      if (earlierRate === 0 || rate <= riseMin.factor * earlierRate) continue;
      // Requests come in bursts, such as a page with its files, so their counts may vary more than by chance.
      const dispersion = Math.max(1, mean(earlier.map((count) => (count - earlierRate) ** 2)) / earlierRate);
      // The square root of a random count has a standard deviation of one half, also if the count is small.
      const error = Math.sqrt(dispersion * (1 / seconds + 1 / earlier.length)) / 2;
      if (riseMin.deviations * error < Math.sqrt(rate) - Math.sqrt(earlierRate))
        return { earlierRate, seconds, mayBeSlower: false };
    }
    return null;
  }

  #rate(name: "arrived" | "served" | "failed", seconds: number): number {
    return mean(this.#seconds.slice(-seconds).map((second) => second[name]));
  }
}
