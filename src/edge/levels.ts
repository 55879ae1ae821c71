/** The degradation level of each service on this edge: the one that the table orders, or the higher one that the edge sets itself. */
import {
  type AutomaticLevel,
  initialAutomaticLevel,
  nextAutomaticLevel,
} from "../core/traffic/automatic-level.ts";
import { type LevelState, levelStateAt } from "../core/traffic/degrade.ts";
import { entitledRps } from "../core/traffic/share.ts";
import { monotonicNow } from "../host/monotonic.ts";
import type { Metrics } from "./telemetry/metrics.ts";
import type { ServicePlan } from "./upstreams/service-plan.ts";

/** The interval between load samples. A shorter one mistakes bursts for load; a longer one delays the reaction to a lost region. */
const sampleEveryMs = 1000;
/** Weight of the newest sample in the moving average of the offered load, for a half-life of two samples. */
const newestSampleWeight = 0.3;

/** The level of one service and the load that it is derived from. Lives as long as the service is in the table. */
export class ServiceLevel {
  readonly plan: ServicePlan;
  #route: ServicePlan["route"] | null = null;
  #current: LevelState | null = null;
  #automatic: AutomaticLevel = initialAutomaticLevel;
  /** The requests and rejections since the last sample. */
  #requests = 0;
  #rejected = 0;
  /** Offered requests per second, averaged over about three seconds. */
  offeredRps = 0;

  constructor(plan: ServicePlan) {
    this.plan = plan;
  }

  get current(): LevelState {
    const { route } = this.plan;
    if (this.#current === null || this.#route !== route) {
      this.#route = route;
      this.#current = levelStateAt(route, this.#automatic.level);
    }
    return this.#current;
  }

  get automatic(): number {
    return this.#automatic.level;
  }

  /** Counts a request, but only while the service has levels. Otherwise all earlier requests would fall into the first sample. */
  countRequest(): void {
    if (this.plan.route.levels !== undefined) this.#requests++;
  }

  countRejection(): void {
    if (this.plan.route.levels !== undefined) this.#rejected++;
  }

  /** Samples the load, and returns whether the level changed. `otherWorkersRps`: requests per second offered to the other workers. */
  sample(now: number, tookMs: number, otherWorkersRps = 0): boolean {
    const { route, picker } = this.plan;
    const rps = (this.#requests * 1000) / tookMs;
    this.offeredRps += newestSampleWeight * (rps - this.offeredRps);
    const load = {
      // Use the average, because a single sample may show only a burst, or a load that has just ended.
      offeredRps: this.offeredRps + otherWorkersRps,
      // This edge's share of the capacity of the regions that are available.
      entitledRps: entitledRps(
        route.capacity,
        new Set(picker.ordered.filter((upstream) => !upstream.isEjected).map(({ region }) => region)),
      ),
      requests: this.#requests,
      rejected: this.#rejected,
    };
    this.#requests = this.#rejected = 0;
    const previous = this.current.level;
    this.#automatic = nextAutomaticLevel(this.#automatic, route.levels, load, now);
    this.#current = null;
    return this.current.level !== previous;
  }
}

export class EdgeLevels {
  readonly #levels = new WeakMap<ServicePlan, ServiceLevel>();
  /** The services with levels, for the metrics. */
  readonly #exported = new Map<string, ServiceLevel>();
  readonly #metrics: Metrics;
  readonly #onChanged: () => void;
  readonly #plans: () => Iterable<ServicePlan>;
  readonly #timer: NodeJS.Timeout;
  #sampledAt = monotonicNow();
  /** Service -> requests per second that the other processes of the edge are offered. */
  otherWorkersRps: Readonly<Record<string, number>> = {};

  /** `onChanged` is called when the edge itself has changed the level of a service. */
  constructor(plans: () => Iterable<ServicePlan>, metrics: Metrics, onChanged: () => void) {
    this.#plans = plans;
    this.#metrics = metrics;
    this.#onChanged = onChanged;
    this.#timer = setInterval(() => this.#sampleAll(), sampleEveryMs);
    this.#timer.unref();
  }

  of(plan: ServicePlan): ServiceLevel {
    const existing = this.#levels.get(plan);
    if (existing) return existing;
    const created = new ServiceLevel(plan);
    this.#levels.set(plan, created);
    return created;
  }

  /** Requests per second offered to each service with levels. */
  get offered(): Readonly<Record<string, number>> {
    return Object.fromEntries([...this.#exported].map(([service, { offeredRps }]) => [service, offeredRps]));
  }

  close(): void {
    clearInterval(this.#timer);
  }

  #sampleAll(): void {
    const now = monotonicNow();
    const tookMs = Math.max(1, now - this.#sampledAt);
    this.#sampledAt = now;
    let hasChanged = false;
    for (const plan of this.#plans()) {
      if (plan.route.levels === undefined) continue;
      const level = this.of(plan);
      const { name: service } = plan;
      this.#exportMetrics(service, level);
      const previous = level.current.level;
      if (!level.sample(now, tookMs, this.otherWorkersRps[service] ?? 0)) continue;
      hasChanged = true;
      const to = level.current.level;
      this.#metrics.count("holdfast_edge_level_changes_total", {
        service,
        to: previous < to ? "up" : "down",
      });
    }
    if (hasChanged) this.#onChanged();
  }

  #exportMetrics(service: string, level: ServiceLevel): void {
    const isNew = !this.#exported.has(service);
    this.#exported.set(service, level);
    if (!isNew) return;
    const exported = () => this.#exported.get(service);
    this.#metrics.gauge("holdfast_edge_level", { service }, () => exported()?.current.level ?? 0);
    this.#metrics.gauge("holdfast_edge_level_automatic", { service }, () => exported()?.automatic ?? 0);
    this.#metrics.gauge("holdfast_edge_offered_per_second", { service }, () => exported()?.offeredRps ?? 0);
  }
}
