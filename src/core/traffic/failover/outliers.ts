/**
 * Ejects an instance that fails more requests than its siblings, the other instances of its endpoint. The balancer gives them all the same
 * kind of requests, so a difference is due to the instance.
 *
 * - OUTLIER-1. An instance is ejected if it fails more than its siblings, significantly and by `excessMin`. At least half of the
 *   instances stay in service, even while others restart.
 * - OUTLIER-2. An ejection is undone if the remaining instances then fail about as much as all did before, as when they are overloaded.
 * - OUTLIER-3. An ejection lasts for a time and a number of requests, and both double when it is repeated.
 * - OUTLIER-4. Requests that hang in a queue count against no instance, so a sibling with a queue only seems better. Requests that hang
 *   elsewhere then eject no instance. If one that was ejected for them has responded since, an overload readmits it.
 */
import type { InstantMs, SpanMs } from "../../model/time.ts";
import { logLikelihoodRatio, type Share, shareOf, sumShares } from "../../model/traffic/significance.ts";

const excessMin = 0.05;
/** OUTLIER-2: the part of its expected gain that an ejection must achieve. Without a margin, a small harm never becomes significant. */
const gainMin = 0.2;
/** See `logLikelihoodRatio`. One broken instance of four reaches `toEject` after four failures. */
const evidence = { toEject: 8.5, toUndo: 3 };
/** Requests per instance after which all counts are halved. The short horizon finds a new fault, the long one a small difference. */
const horizons = [16, 400];
/** The duration is Envoy's default. A readmitted instance that is still broken fails about five requests. */
const ejection = { ms: 30_000 as SpanMs, requests: 200 };
const doublingsMax = 4;
/** OUTLIER-4 */
const queueLastsMs: SpanMs = 15_000;

type Counts = { total: number; bad: number };

/** Expires when both the time and the service's request count are reached. */
interface Deadline {
  readonly at: InstantMs;
  readonly requests: number;
}

interface Instance {
  /** One for each horizon. */
  readonly counts: readonly Counts[];
  ejections: number;
  /** Until when it is ejected or, after OUTLIER-2, not ejected again. */
  until: Deadline;
  /** The affinity key of its last failure. */
  failedKey: number | null;
  /** When one of its requests last hung in a queue. */
  queuedAt: InstantMs;
  /** When it was last ejected, if that was for requests that hung. */
  hungAt: InstantMs | null;
}

interface Endpoint<T> {
  readonly instances: ReadonlyMap<T, Instance>;
  readonly counted: number[];
  /** The latest ejection, with the share of failures above which it is undone, and whether a request that hung caused it. */
  trial: { readonly upstream: T; readonly failedMax: number; readonly hasHung: boolean } | null;
}

/** The outliers of one service. */
export class Outliers<T> {
  readonly #onChange: (upstream: T, isEjected: boolean) => void;
  readonly #isOutOfService: (upstream: T) => boolean;
  #endpoints = new Map<T, Endpoint<T>>();
  readonly #ejected = new Map<T, Instance>();
  #requests = 0;

  constructor(
    onChange: (upstream: T, isEjected: boolean) => void,
    isOutOfService: (upstream: T) => boolean = () => false,
  ) {
    this.#isOutOfService = isOutOfService;
    this.#onChange = onChange;
  }

  /** Sets the instances of each endpoint. An instance that stays keeps its state. */
  follow(groups: readonly (readonly T[])[]): void {
    const previous = this.#endpoints;
    this.#endpoints = new Map();
    for (const group of groups.filter(({ length }) => 1 < length)) {
      const instances = new Map(
        group.map((upstream) => [upstream, previous.get(upstream)?.instances.get(upstream) ?? newInstance()]),
      );
      const trial = group.map((upstream) => previous.get(upstream)?.trial).find(Boolean) ?? null;
      const endpoint = { instances, counted: horizons.map(() => 0), trial };
      for (const upstream of group) this.#endpoints.set(upstream, endpoint);
    }
    this.enforceLimit();
  }

  /** OUTLIER-1. To be called when an instance has left service, or with one that has just refused a connection. */
  enforceLimit(refusing?: T): void {
    for (const upstream of this.#ejected.keys()) {
      const endpoint = this.#endpoints.get(upstream);
      if (!endpoint || endpoint.instances.size < 2 * this.#unavailableIn(endpoint, refusing))
        this.#readmit(upstream);
    }
  }

  /**
   * Records a request's result. Repeated failures with the same affinity `key` count once, because affinity
   * sends all failures of one client to the same instance.
   */
  count(upstream: T, isBad: boolean, key: number | null, now: InstantMs, hasHung = false): void {
    if (this.#endpoints.size === 0) return;
    this.#requests++;
    if (0 < this.#ejected.size)
      for (const [other, { until }] of this.#ejected) if (this.#isExpired(until, now)) this.#readmit(other);
    const endpoint = this.#endpoints.get(upstream);
    const instance = endpoint?.instances.get(upstream);
    if (!endpoint || !instance || this.#ejected.has(upstream)) return;
    if (isBad && key !== null && key === instance.failedKey) return;
    record(endpoint, instance, isBad);
    if (!isBad) return;
    instance.failedKey = key;
    this.#reviewTrial(endpoint, now);
    if (this.#isExpired(instance.until, now)) this.#ejectIfOutlier(upstream, endpoint, hasHung, now);
  }

  /**
   * Records a request that hung in a queue. That is no fault of its instance, and only counts against an ejection for hanging
   * (OUTLIER-2). An instance that fails its requests would not help the others.
   */
  countQueued(upstream: T, now: InstantMs): void {
    const endpoint = this.#endpoints.get(upstream);
    const instance = endpoint?.instances.get(upstream);
    if (!endpoint || !instance || this.#ejected.has(upstream)) return;
    instance.queuedAt = now;
    if (!endpoint.trial?.hasHung || !this.#ejected.has(endpoint.trial.upstream)) return;
    record(endpoint, instance, true);
    this.#reviewTrial(endpoint, now);
  }

  /** OUTLIER-4. The service is overloaded. */
  readmitSlow(respondedAt: (upstream: T) => InstantMs): void {
    for (const [upstream, { hungAt }] of this.#ejected)
      if (hungAt !== null && hungAt <= respondedAt(upstream)) this.#readmit(upstream);
  }

  /** OUTLIER-1 */
  #ejectIfOutlier(upstream: T, endpoint: Endpoint<T>, hasHung: boolean, now: InstantMs): void {
    const instance = endpoint.instances.get(upstream) as Instance;
    const queues = (other: Instance) => other !== instance && now < other.queuedAt + queueLastsMs;
    if (hasHung && [...endpoint.instances.values()].some(queues)) return;
    for (const [horizon, own] of instance.counts.entries()) {
      const all = totalOf(endpoint, horizon);
      const siblings = { total: all.total - own.total, bad: Math.max(0, all.bad - own.bad) };
      if (shareOf(own) < shareOf(siblings) + excessMin) continue;
      if (logLikelihoodRatio(own, siblings) < evidence.toEject) continue;
      if (endpoint.instances.size < 2 * (this.#unavailableIn(endpoint) + 1)) return;
      const failureRate = Math.min(shareOf(all), evenShareOf(endpoint, horizon));
      const failedMax = failureRate - gainMin * (failureRate - shareOf(siblings));
      endpoint.trial = { upstream, failedMax, hasHung };
      instance.hungAt = hasHung ? now : null;
      this.#startBackoff(instance, 1, now);
      this.#ejected.set(upstream, instance);
      resetCounts(endpoint);
      this.#onChange(upstream, true);
      return;
    }
  }

  /** OUTLIER-2 */
  #reviewTrial(endpoint: Endpoint<T>, now: InstantMs): void {
    const { trial } = endpoint;
    const instance = trial && this.#ejected.get(trial.upstream);
    if (!trial || !instance) return;
    const sinceEjection = totalOf(endpoint, horizons.length - 1);
    // The limit is treated as exact. It may be based on so few requests that no later difference would be
    // significant.
    const limit = { total: sinceEjection.total, bad: sinceEjection.total * trial.failedMax };
    if (logLikelihoodRatio(sinceEjection, limit) < evidence.toUndo) return;
    this.#startBackoff(instance, 2, now);
    this.#readmit(trial.upstream);
  }

  /** OUTLIER-3 */
  #startBackoff(instance: Instance, multiplier: number, now: InstantMs): void {
    if (this.#isExpired(deadlineAfter(instance.until, 2 ** doublingsMax), now)) instance.ejections = 0;
    const factor = multiplier * 2 ** Math.min(doublingsMax, instance.ejections++);
    instance.until = deadlineAfter({ at: now, requests: this.#requests }, factor);
  }

  #readmit(upstream: T): void {
    const endpoint = this.#endpoints.get(upstream);
    if (endpoint) resetCounts(endpoint);
    this.#ejected.delete(upstream);
    this.#onChange(upstream, false);
  }

  #isExpired({ at, requests }: Deadline, now: InstantMs): boolean {
    return at <= now && requests <= this.#requests;
  }

  #unavailableIn({ instances }: Endpoint<T>, refusing?: T): number {
    return [...instances.keys()].filter(
      (upstream) => upstream === refusing || this.#ejected.has(upstream) || this.#isOutOfService(upstream),
    ).length;
  }
}

function newInstance(): Instance {
  const counts = horizons.map(() => ({ total: 0, bad: 0 }));
  const never = Number.NEGATIVE_INFINITY;
  const until = { at: never, requests: 0 };
  return { counts, ejections: 0, until, failedKey: null, queuedAt: never, hungAt: null };
}

function deadlineAfter({ at, requests }: Deadline, factor: number): Deadline {
  return { at: at + factor * ejection.ms, requests: requests + factor * ejection.requests };
}

function record({ instances, counted }: Endpoint<unknown>, instance: Instance, isBad: boolean): void {
  for (let horizon = 0; horizon < horizons.length; horizon++) {
    const own = instance.counts[horizon] as Counts;
    own.total++;
    if (isBad) own.bad++;
    const count = (counted[horizon] as number) + 1;
    const isFull = (horizons[horizon] as number) * instances.size <= count;
    counted[horizon] = isFull ? count / 2 : count;
    if (isFull) for (const { counts } of instances.values()) scale(counts[horizon] as Counts, 0.5);
  }
}

/** Counts are comparable only if they cover the same time. */
function resetCounts({ instances, counted }: Endpoint<unknown>): void {
  counted.fill(0);
  for (const { counts } of instances.values()) for (const one of counts) scale(one, 0);
}

function scale(counts: Counts, factor: number): void {
  counts.total *= factor;
  counts.bad *= factor;
}

function totalOf({ instances }: Endpoint<unknown>, horizon: number): Share {
  return sumShares([...instances.values()].map(({ counts }) => counts[horizon] as Counts));
}

/**
 * The failure rate with all instances weighted equally. Ejections tend to happen when the outlier happened to
 * get more requests, which biases the plain rate.
 */
function evenShareOf({ instances }: Endpoint<unknown>, horizon: number): number {
  const used = [...instances.values()]
    .map(({ counts }) => counts[horizon] as Counts)
    .filter(({ total }) => 0 < total);
  return used.reduce((sum, one) => sum + shareOf(one), 0) / used.length;
}
