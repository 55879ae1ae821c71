/** The degradation level of each service on this edge: the one that the table orders, or the higher one that the edge sets itself. */
import { type Automatic, nextAutomatic, unraised } from "../core/traffic/automatic.ts";
import { type Stand, standAt } from "../core/traffic/degrade.ts";
import { entitledRps } from "../core/traffic/share.ts";
import { monotonicNow } from "../host/monotonic.ts";
import type { Metrics } from "./telemetry/metrics.ts";
import type { ServicePlan } from "./upstreams/service-plan.ts";

/** Interval between load samples. Shorter: the edge mistakes bursts for load; longer: it reacts later to a lost region. */
const lookEveryMs = 1000;
/** Weight of the newest sample in the moving average of the offered load, for a half-life of two samples. */
const newest = 0.3;

/** The level of one service and the load that it is derived from. Lives as long as the service is in the table. */
export class ServiceLevel {
  readonly plan: ServicePlan;
  #route: ServicePlan["route"] | null = null;
  #stand: Stand | null = null;
  #automatic: Automatic = unraised;
  /** Counted since the last sample. */
  #requests = 0;
  #turnedAway = 0;
  /** Offered requests per second, averaged over about three seconds. */
  offeredRps = 0;

  constructor(plan: ServicePlan) {
    this.plan = plan;
  }

  get stand(): Stand {
    const { route } = this.plan;
    if (this.#stand === null || this.#route !== route) {
      this.#route = route;
      this.#stand = standAt(route, this.#automatic.level);
    }
    return this.#stand;
  }

  get automatic(): number {
    return this.#automatic.level;
  }

  /** Counts a request, but only while the service has levels. Otherwise all earlier requests would fall into the first sample. */
  came(): void {
    if (this.plan.route.levels !== undefined) this.#requests++;
  }

  foundNoRoom(): void {
    if (this.plan.route.levels !== undefined) this.#turnedAway++;
  }

  /** Samples the load, and returns whether the level changed. `beside`: requests per second offered to the other workers. */
  look(now: number, tookMs: number, beside = 0): boolean {
    const { route, picker } = this.plan;
    const rps = (this.#requests * 1000) / tookMs;
    this.offeredRps += newest * (rps - this.offeredRps);
    const sight = {
      // Use the average, because a single sample may show only a burst, or a load that has just ended.
      offeredRps: this.offeredRps + beside,
      entitledRps: entitledRps(
        route.capacity,
        new Set(picker.ordered.filter((upstream) => !upstream.isEjected).map(({ region }) => region)),
      ),
      requests: this.#requests,
      turnedAway: this.#turnedAway,
    };
    this.#requests = this.#turnedAway = 0;
    const before = this.stand.level;
    this.#automatic = nextAutomatic(this.#automatic, route.levels, sight, now);
    this.#stand = null;
    return this.stand.level !== before;
  }
}

export class EdgeLevels {
  readonly #levels = new WeakMap<ServicePlan, ServiceLevel>();
  /** The services with levels, for the metrics. */
  readonly #shown = new Map<string, ServiceLevel>();
  readonly #metrics: Metrics;
  readonly #onChanged: () => void;
  readonly #plans: () => Iterable<ServicePlan>;
  readonly #timer: NodeJS.Timeout;
  #lookedAt = monotonicNow();
  /** Service -> requests per second that the other processes of the edge are offered. */
  beside: Readonly<Record<string, number>> = {};

  /** `onChanged` is called when the edge itself has changed the level of a service. */
  constructor(plans: () => Iterable<ServicePlan>, metrics: Metrics, onChanged: () => void) {
    this.#plans = plans;
    this.#metrics = metrics;
    this.#onChanged = onChanged;
    this.#timer = setInterval(() => this.#look(), lookEveryMs);
    this.#timer.unref();
  }

  of(plan: ServicePlan): ServiceLevel {
    const known = this.#levels.get(plan);
    if (known) return known;
    const made = new ServiceLevel(plan);
    this.#levels.set(plan, made);
    return made;
  }

  /** Requests per second offered to each service with levels. */
  get offered(): Readonly<Record<string, number>> {
    return Object.fromEntries([...this.#shown].map(([service, { offeredRps }]) => [service, offeredRps]));
  }

  close(): void {
    clearInterval(this.#timer);
  }

  #look(): void {
    const now = monotonicNow();
    const tookMs = Math.max(1, now - this.#lookedAt);
    this.#lookedAt = now;
    let isAnother = false;
    for (const plan of this.#plans()) {
      if (plan.route.levels === undefined) continue;
      const level = this.of(plan);
      const { name: service } = plan;
      this.#show(service, level);
      const before = level.stand.level;
      if (!level.look(now, tookMs, this.beside[service] ?? 0)) continue;
      isAnother = true;
      const to = level.stand.level;
      this.#metrics.count("holdfast_edge_level_changes_total", { service, to: before < to ? "up" : "down" });
    }
    if (isAnother) this.#onChanged();
  }

  #show(service: string, level: ServiceLevel): void {
    const isNew = !this.#shown.has(service);
    this.#shown.set(service, level);
    if (!isNew) return;
    const shown = () => this.#shown.get(service);
    this.#metrics.gauge("holdfast_edge_level", { service }, () => shown()?.stand.level ?? 0);
    this.#metrics.gauge("holdfast_edge_level_automatic", { service }, () => shown()?.automatic ?? 0);
    this.#metrics.gauge("holdfast_edge_offered_per_second", { service }, () => shown()?.offeredRps ?? 0);
  }
}
