/**
 * Ejects an instance that fails more requests than its siblings, the other instances of its endpoint. The balancer gives them all the same
 * kind of requests, so a difference is due to the instance.
 *
 * - OUTLIER-1. An instance is ejected if it fails more than its siblings, by `excessMin` and by more than chance. At least half of the
 *   instances stay in service, even while others restart.
 * - OUTLIER-2. An ejection is undone if the remaining instances then fail about as much as all did before, as when they are overloaded.
 * - OUTLIER-3. An ejection lasts for a time and a number of requests, and both double when it is repeated.
 */
import type { InstantMs, SpanMs } from "../../model/time.ts";
import { logLikelihoodRatio, type Share, shareOf, sumShares } from "../../model/traffic/significance.ts";

const excessMin = 0.05;
/** OUTLIER-2: the part of its expected gain that an ejection must achieve. Without a margin, a small harm never becomes significant. */
const gainMin = 0.2;
/** See `logLikelihoodRatio`. One broken instance of four reaches the first after four failures. */
const evidence = { toEject: 8.5, toUndo: 3 };
/** Requests per instance after which all counts are halved. The short horizon finds a new fault, the long one a small difference. */
const horizons = [16, 400];
/** Envoy's time. A readmitted instance that is still broken fails about five requests. */
const ejection = { ms: 30_000 as SpanMs, requests: 200 };
const doublingsMax = 4;

type Counts = { total: number; bad: number };

/** The end of a wait: both the instant and the number of the service's requests must be reached. */
interface Term {
  readonly at: InstantMs;
  readonly requests: number;
}

interface Instance {
  /** One for each horizon. */
  readonly counts: readonly Counts[];
  ejections: number;
  /** Until when it is ejected or, after OUTLIER-2, not ejected again. */
  until: Term;
  /** The affinity key of its last failure. */
  failedKey: number | null;
}

interface Endpoint<T> {
  readonly instances: ReadonlyMap<T, Instance>;
  readonly counted: number[];
  /** The latest ejection, with the share of failures above which it is undone. */
  trial: { readonly who: T; readonly failedMax: number } | null;
}

/** The outliers of one service. */
export class Outliers<T> {
  readonly #onChange: (who: T, isEjected: boolean) => void;
  readonly #isOutOfService: (who: T) => boolean;
  #endpoints = new Map<T, Endpoint<T>>();
  readonly #ejected = new Map<T, Instance>();
  #requests = 0;

  constructor(
    onChange: (who: T, isEjected: boolean) => void,
    isOutOfService: (who: T) => boolean = () => false,
  ) {
    this.#isOutOfService = isOutOfService;
    this.#onChange = onChange;
  }

  /** Sets the instances of each endpoint. An instance that stays keeps its state. */
  follow(groups: readonly (readonly T[])[]): void {
    const before = this.#endpoints;
    this.#endpoints = new Map();
    for (const group of groups.filter(({ length }) => 1 < length)) {
      const instances = new Map(
        group.map((who) => [who, before.get(who)?.instances.get(who) ?? newInstance()]),
      );
      const trial = group.map((who) => before.get(who)?.trial).find(Boolean) ?? null;
      const endpoint = { instances, counted: horizons.map(() => 0), trial };
      for (const who of group) this.#endpoints.set(who, endpoint);
    }
    this.enforceLimit();
  }

  /** OUTLIER-1. To be called when an instance has left service, or with one that has just refused a connection. */
  enforceLimit(refusing?: T): void {
    for (const who of this.#ejected.keys()) {
      const endpoint = this.#endpoints.get(who);
      if (!endpoint || endpoint.instances.size < 2 * this.#unavailableIn(endpoint, refusing))
        this.#readmit(who);
    }
  }

  /** Counts the result of a request. `key`: of its affinity, which sends all failures of one client to the same instance. */
  count(who: T, isBad: boolean, key: number | null, now: InstantMs): void {
    if (this.#endpoints.size === 0) return;
    this.#requests++;
    if (0 < this.#ejected.size)
      for (const [other, { until }] of this.#ejected) if (this.#isOver(until, now)) this.#readmit(other);
    const endpoint = this.#endpoints.get(who);
    const instance = endpoint?.instances.get(who);
    if (!endpoint || !instance || this.#ejected.has(who)) return;
    if (isBad && key !== null && key === instance.failedKey) return;
    record(endpoint, instance, isBad);
    if (!isBad) return;
    instance.failedKey = key;
    this.#reviewTrial(endpoint, now);
    if (this.#isOver(instance.until, now)) this.#judge(who, instance, endpoint, now);
  }

  /** OUTLIER-1 */
  #judge(who: T, instance: Instance, endpoint: Endpoint<T>, now: InstantMs): void {
    for (const [horizon, own] of instance.counts.entries()) {
      const all = totalOf(endpoint, horizon);
      const siblings = { total: all.total - own.total, bad: Math.max(0, all.bad - own.bad) };
      if (shareOf(own) < shareOf(siblings) + excessMin) continue;
      if (logLikelihoodRatio(own, siblings) < evidence.toEject) continue;
      if (endpoint.instances.size < 2 * (this.#unavailableIn(endpoint) + 1)) return;
      const before = Math.min(shareOf(all), evenShareOf(endpoint, horizon));
      endpoint.trial = { who, failedMax: before - gainMin * (before - shareOf(siblings)) };
      this.#beginTerm(instance, 1, now);
      this.#ejected.set(who, instance);
      forget(endpoint);
      this.#onChange(who, true);
      return;
    }
  }

  /** OUTLIER-2 */
  #reviewTrial(endpoint: Endpoint<T>, now: InstantMs): void {
    const { trial } = endpoint;
    const instance = trial && this.#ejected.get(trial.who);
    if (!trial || !instance) return;
    const since = totalOf(endpoint, horizons.length - 1);
    // The limit may rest on few requests, which no number of later ones can outweigh. So it counts as exact.
    const limit = { total: since.total, bad: since.total * trial.failedMax };
    if (logLikelihoodRatio(since, limit) < evidence.toUndo) return;
    this.#beginTerm(instance, 2, now);
    this.#readmit(trial.who);
  }

  /** OUTLIER-3 */
  #beginTerm(instance: Instance, times: number, now: InstantMs): void {
    if (this.#isOver(after(instance.until, 2 ** doublingsMax), now)) instance.ejections = 0;
    const factor = times * 2 ** Math.min(doublingsMax, instance.ejections++);
    instance.until = after({ at: now, requests: this.#requests }, factor);
  }

  #readmit(who: T): void {
    const endpoint = this.#endpoints.get(who);
    if (endpoint) forget(endpoint);
    this.#ejected.delete(who);
    this.#onChange(who, false);
  }

  #isOver({ at, requests }: Term, now: InstantMs): boolean {
    return at <= now && requests <= this.#requests;
  }

  #unavailableIn({ instances }: Endpoint<T>, refusing?: T): number {
    return [...instances.keys()].filter(
      (who) => who === refusing || this.#ejected.has(who) || this.#isOutOfService(who),
    ).length;
  }
}

function newInstance(): Instance {
  const counts = horizons.map(() => ({ total: 0, bad: 0 }));
  return { counts, ejections: 0, until: { at: Number.NEGATIVE_INFINITY, requests: 0 }, failedKey: null };
}

function after({ at, requests }: Term, factor: number): Term {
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
function forget({ instances, counted }: Endpoint<unknown>): void {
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

/** The share of failures if all instances had got equally many requests. An ejection tends to come when chance gave the outlier more. */
function evenShareOf({ instances }: Endpoint<unknown>, horizon: number): number {
  const used = [...instances.values()]
    .map(({ counts }) => counts[horizon] as Counts)
    .filter(({ total }) => 0 < total);
  return used.reduce((sum, one) => sum + shareOf(one), 0) / used.length;
}
