/**
 * Samples one service's requests at an edge. While a region is suspected, some requests are randomly assigned
 * to it or to the next region, and their outcomes are kept for the agent to compare.
 *
 * - SAMPLE-1. Without a suspicion no request changes its region.
 * - SAMPLE-2. At most half of `comparedPerSecond` requests a second are diverted, and no route uses the quota
 *   of the others.
 * - SAMPLE-3. If the region is already chosen at random, as during a gradual return, requests are only
 *   recorded.
 * - SAMPLE-4. If a region is slow but fails nothing, requests are diverted only while the other region is not
 *   full, and may be faster: far from the primary, a page can take longer than in a short stall beside it.
 */
import type { RegionName, ServiceName } from "../../model/id.ts";
import type { InstantMs, SpanMs } from "../../model/time.ts";
import { sumShares } from "../../model/traffic/significance.ts";
import {
  type RequestSample,
  type ServiceTraffic,
  type TrafficFailoverRules,
  totalsOverMs,
} from "../../model/traffic/traffic-failover.ts";
import { shareOfLimit, type WorkerShare } from "../worker-share.ts";
import {
  compareRegion,
  evacuationStrictness,
  failsAsMuchElsewhere,
  isWorseElsewhere,
  samplesKeptMs,
} from "./compare.ts";
import { RecentResponses } from "./recent.ts";
import { type CompletedTry, type RequestOrigin, Suspicion } from "./suspicion.ts";
import { mayBeFasterElsewhere } from "./trials.ts";

/** About 150 requests distinguish a region with a failure rate of 20 % from a healthy one. */
const comparedPerSecond = 60;
/** Requests that are not compared show whether one client or one route causes the errors. */
const observedPerSecond = 20;
const samplesMax = 1500;
/** A quiet service keeps this many samples beyond `samplesKeptMs`, until it has taken none for `quietKeptMs`. */
const quietSamples = 400;
const quietKeptMs: SpanMs = 900_000;
/** The edge ends a comparison that has found no difference in this time and this many samples, or that does harm (SUSPECT-3). */
const review = { ms: 20_000 as SpanMs, samples: 150 };
/**
 * Services that record samples at the same time. Beyond `servicesAtFullRate` they share the limits of that many, which bounds memory and
 * reports when a region fails thousands of services.
 */
const servicesMax = 200;
const servicesAtFullRate = 20;

/** A sample whose request may still be in flight. */
export interface OpenSample extends RequestOrigin {
  readonly at: InstantMs;
  readonly region: RegionName;
  readonly isRandomized: boolean;
  outcome: RequestSample["outcome"];
  /** Null while the request is in flight. */
  tookMs: SpanMs | null;
}

/** What the samplers of one process share. */
export interface SamplingContext {
  readonly ownRegion: RegionName;
  readonly part: WorkerShare;
  /** Returns a random number in [0, 1). */
  readonly chance: () => number;
  /** Maps each sampler that has samples to the time of its last one. */
  readonly sampling: Map<TrafficSampler, InstantMs>;
}

export interface Placement {
  /** Where the request would go. */
  readonly region: RegionName;
  /** The region to which the request may go instead, or null if there is none. */
  readonly alternative: RegionName | null;
  /** SAMPLE-4 */
  readonly isAlternativeFull?: boolean;
  /** SAMPLE-3 */
  readonly isRandomized: boolean;
}

export class TrafficSampler {
  rules: TrafficFailoverRules;
  readonly #context: SamplingContext;
  readonly #regions = new Map<RegionName, Suspicion>();
  readonly #clients = new RecentResponses();
  #respondedAt: InstantMs = Number.NEGATIVE_INFINITY;
  #succeededAt: InstantMs | null = null;
  #samples: OpenSample[] = [];
  /** When the comparisons were last reviewed, and the samples taken since. */
  #reviewed = { at: Number.NEGATIVE_INFINITY, samples: 0 };
  /** The number of samples taken in the current second, by quota key. */
  readonly #quotaUsed = new Map<string | number, number>();
  #second = 0;
  /** False from when no region is suspected until the next bad response. */
  #maySuspect = false;
  /** Responses since the last sample. */
  #unsampled = 0;

  constructor(rules: TrafficFailoverRules, context: SamplingContext) {
    this.rules = rules;
    this.#context = context;
  }

  get ownRegion(): RegionName {
    return this.#context.ownRegion;
  }

  isSuspicious(now: InstantMs): boolean {
    if (!this.#maySuspect) return false;
    for (const suspicion of this.#regions.values()) if (suspicion.isActive(now)) return true;
    this.#maySuspect = false;
    return false;
  }

  /** Starts a sample, whose `region` the request must be sent to. Returns null if the request is not sampled. */
  place(origin: RequestOrigin, placement: Placement, now: InstantMs): OpenSample | null {
    const { region, alternative, isAlternativeFull, isRandomized } = placement;
    if (!this.rules.enabled) return null;
    if (Math.floor(now / 1000) !== this.#second) this.#beginSecond(now);
    if (isRandomized)
      return this.#tryConsumeQuota([[region, comparedPerSecond / 2]], now)
        ? this.#startSample(origin, region, true, now)
        : null;
    const suspicion = this.#regions.get(region);
    // SAMPLE-1
    if (!suspicion?.isActive(now)) return null;
    const routes = suspicion.routesWith(origin, now);
    if (alternative === null) return null;
    if (routes === 0)
      return this.#tryConsumeQuota([[" observed", observedPerSecond]], now)
        ? this.#startSample(origin, region, false, now)
        : null;
    // SAMPLE-2
    const limits = [
      [" compared", comparedPerSecond],
      [origin.route, Math.ceil(comparedPerSecond / routes)],
    ] as const;
    if (!this.#tryConsumeQuota(limits, now)) return null;
    this.#reviewed.samples++;
    // SAMPLE-4
    if (
      suspicion.isOnlySlow(now) &&
      (isAlternativeFull || !mayBeFasterElsewhere(this.#samples, region, this.rules.slowdown, now))
    )
      return this.#startSample(origin, region, false, now);
    return this.#startSample(
      origin,
      this.#context.chance() < 1 - suspicion.divertedShare ? region : alternative,
      true,
      now,
    );
  }

  /** Records a completed first try. `origin` is called only if it failed or was slow. */
  tried(region: RegionName, completedTry: CompletedTry, origin: () => RequestOrigin, now: InstantMs): void {
    const { tookMs, isFailed } = completedTry;
    const suspicion = this.#suspicionOf(region);
    const isSlow = region === this.#context.ownRegion && suspicion.isSlow(tookMs, this.rules, now);
    suspicion.add(completedTry, isSlow, now);
    if (isFailed || isSlow) this.#noteBad(suspicion, origin(), now);
  }

  /** Records a pending first try as slow if it exceeds the threshold, and returns whether it did. */
  overdue(region: RegionName, waitedMs: SpanMs, origin: () => RequestOrigin, now: InstantMs): boolean {
    const suspicion = this.#suspicionOf(region);
    if (region !== this.#context.ownRegion || !suspicion.isSlow(waitedMs, this.rules, now)) return false;
    suspicion.addOverdue(now);
    this.#noteBad(suspicion, origin(), now);
    return true;
  }

  /** Records the final response to a client. */
  responded(isFailed: boolean, tookMs: SpanMs, now: InstantMs): void {
    this.#clients.add(now, tookMs, isFailed, false);
    this.#respondedAt = now;
    this.#unsampled++;
    if (!isFailed) this.#succeededAt = now;
  }

  /** Resets the latency baselines, because a region's latency depends on its distance to the primary. */
  primaryChanged(now: InstantMs): void {
    for (const suspicion of this.#regions.values()) suspicion.relearn(now);
  }

  /** An instance was ejected, so the failures so far say nothing about its region. */
  instanceEjected(): void {
    this.#samples = [];
    for (const suspicion of this.#regions.values()) suspicion.suspend();
  }

  /** Returns null if the service had no requests in the last minute. */
  report(service: ServiceName, now: InstantMs): ServiceTraffic | null {
    const samples = this.#samplesAt(now);
    if (this.#respondedAt + samplesKeptMs < now && samples.length === 0) return null;
    return { ...this.totals(service, now), samples };
  }

  /** The report without its samples. */
  totals(service: ServiceName, now: InstantMs): ServiceTraffic {
    const totalsOf = (recent: RecentResponses) => {
      const { responses, failed, unserved, sumMs } = recent.over(totalsOverMs, now);
      return { responses, failed, unserved, sumMs: Math.round(sumMs) };
    };
    return {
      service,
      clients: totalsOf(this.#clients),
      succeededMsAgo: this.#succeededAt === null ? null : Math.round(now - this.#succeededAt),
      regions: [...this.#regions].map(([region, { recent }]) => ({ region, ...totalsOf(recent) })),
      slowed: this.#regions.get(this.ownRegion)?.hasSlowed(now) ? [this.ownRegion] : [],
      usual: sumShares([...this.#regions.values()].map(({ usualFailures }) => usualFailures)),
      samples: [],
    };
  }

  #suspicionOf(region: RegionName): Suspicion {
    const existing = this.#regions.get(region);
    if (existing) return existing;
    const suspicion = new Suspicion();
    this.#regions.set(region, suspicion);
    return suspicion;
  }

  #noteBad(suspicion: Suspicion, origin: RequestOrigin, now: InstantMs): void {
    suspicion.noteBad(origin, this.rules, now);
    this.#maySuspect = true;
  }

  #beginSecond(now: InstantMs): void {
    this.#second = Math.floor(now / 1000);
    this.#quotaUsed.clear();
    if (
      now < this.#reviewed.at + review.ms / 8 ||
      this.#reviewed.samples < shareOfLimit(review.samples / 10, this.#context.part)
    )
      return;
    this.#reviewed = { at: now, samples: 0 };
    for (const [region, suspicion] of this.#regions) {
      if (!suspicion.isActive(now)) continue;
      const samples = this.#samplesAt(now).filter(({ ageMs }) => ageMs < now - suspicion.acceptedAt);
      suspicion.failsElsewhereToo = failsAsMuchElsewhere(samples, region);
      if (!this.#isInVain(region, samples, now)) continue;
      suspicion.accept(
        now,
        samples.some((one) => one.region !== region && one.outcome !== "ok"),
      );
    }
  }

  /**
   * Whether the comparison is futile (SUSPECT-3): it has found no difference, or it harms the diverted
   * requests.
   */
  #isInVain(region: RegionName, all: readonly RequestSample[], now: InstantMs): boolean {
    const suspicion = this.#suspicionOf(region);
    const lastedMs = now - suspicion.since;
    // A suspicion near the threshold flaps, so the check for harm includes earlier samples.
    if (isWorseElsewhere(all, region)) return true;
    const samples = all.filter(({ ageMs }) => ageMs <= lastedMs);
    if (!samples.some((sample) => sample.region === region)) return false;
    const comparesLatency = suspicion.hasSlowed(now);
    if (lastedMs < review.ms || samples.length < this.#limitOf(review.samples)) return false;
    const { kind } = compareRegion({
      samples,
      region,
      rules: this.rules,
      strictness: evacuationStrictness,
      comparesLatency,
    });
    if (kind !== "unclear") return kind === "same";
    // Failures in the other region may be an overload, which also harms its own users.
    const elsewhere = samples.filter((one) => one.region !== region);
    const failed = elsewhere.filter(({ outcome }) => outcome === "failed").length;
    return (
      shareOfLimit(quietSamples, this.#context.part) <= samples.length &&
      this.rules.errorRate * elsewhere.length < failed
    );
  }

  /** The part of a limit that this process has for this service. */
  #limitOf(limit: number): number {
    const { sampling, part } = this.#context;
    return shareOfLimit(Math.ceil(limit / Math.max(1, sampling.size / servicesAtFullRate)), part);
  }

  /** Consumes one sample from every quota, or from none if any is exhausted. */
  #tryConsumeQuota(
    limits: readonly (readonly [key: string | number, perSecond: number])[],
    now: InstantMs,
  ): boolean {
    const { sampling } = this.#context;
    if (limits.some(([key, limit]) => this.#limitOf(limit) <= (this.#quotaUsed.get(key) ?? 0))) return false;
    if (!sampling.has(this) && servicesMax <= sampling.size) {
      const [idle] = [...sampling].find(([, at]) => at + totalsOverMs / 2 < now) ?? [];
      if (idle === undefined) return false;
      sampling.delete(idle);
      idle.#samples = [];
    }
    sampling.set(this, now);
    for (const [key] of limits) this.#quotaUsed.set(key, (this.#quotaUsed.get(key) ?? 0) + 1);
    return true;
  }

  #startSample(
    { route, client }: RequestOrigin,
    region: RegionName,
    isRandomized: boolean,
    at: InstantMs,
  ): OpenSample {
    const sample: OpenSample = { route, client, at, region, isRandomized, outcome: "open", tookMs: null };
    while (this.#limitOf(samplesMax) <= this.#samples.length) this.#samples.shift();

    this.#unsampled = 0;
    this.#samples.push(sample);
    return sample;
  }

  #samplesAt(now: InstantMs): readonly RequestSample[] {
    const newest = this.#samples.at(-1);
    if (newest === undefined) {
      this.#context.sampling.delete(this);
      return [];
    }
    // Requests that were no longer sampled show that the comparison is over.
    const isOver = newest.at + quietKeptMs <= now || review.samples <= this.#unsampled;
    const keptFrom = this.#samples.length - (isOver ? 0 : shareOfLimit(quietSamples, this.#context.part));
    const first = this.#samples.findIndex(({ at }, index) => keptFrom <= index || now < at + samplesKeptMs);
    this.#samples.splice(0, first === -1 ? this.#samples.length : first);
    return this.#samples.map(({ at, tookMs, region, route, client, isRandomized, outcome }) => ({
      region,
      route,
      client,
      isRandomized,
      outcome,
      ageMs: Math.round(now - at),
      tookMs: Math.round(tookMs ?? now - at),
    }));
  }
}
