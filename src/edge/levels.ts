/** The degradation level of each service on this edge: the one that the routing table sets, or the higher one that the edge sets itself. */
import {
  type AutomaticLevel,
  initialAutomaticLevel,
  nextAutomaticLevel,
} from "../core/traffic/automatic-level.ts";
import { type LevelState, levelStateAt } from "../core/traffic/degrade.ts";
import { capacityShareRps } from "../core/traffic/share.ts";
import { monotonicNow } from "../host/monotonic.ts";
import type { Metrics } from "./telemetry/metrics.ts";
import type { ServiceBackend } from "./upstreams/service-backend.ts";

/** The interval between load samples. A shorter one mistakes bursts for load; a longer one delays the reaction to a lost region. */
const sampleEveryMs = 1000;
/** Weight of the newest sample in the moving average of the request rate, for a half-life of two samples. */
const newestSampleWeight = 0.3;

/** The level of one service and the load that it is derived from. Lives as long as the service is in the table. */
export class ServiceLevel {
  readonly backend: ServiceBackend;
  #route: ServiceBackend["route"] | null = null;
  #current: LevelState | null = null;
  #automatic: AutomaticLevel = initialAutomaticLevel;
  /** The requests and rejections since the last sample. */
  #requests = 0;
  #rejected = 0;
  /** Requests per second, including rejected ones, averaged over about three seconds. */
  incomingRps = 0;

  constructor(backend: ServiceBackend) {
    this.backend = backend;
  }

  get current(): LevelState {
    const { route } = this.backend;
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
    if (this.backend.route.levels !== undefined) this.#requests++;
  }

  countRejection(): void {
    if (this.backend.route.levels !== undefined) this.#rejected++;
  }

  /** Samples the load, and returns whether the level changed. `otherWorkersRps`: requests per second at the other workers. */
  sample(now: number, tookMs: number, otherWorkersRps = 0): boolean {
    const { route, picker } = this.backend;
    const rps = (this.#requests * 1000) / tookMs;
    this.incomingRps += newestSampleWeight * (rps - this.incomingRps);
    const load = {
      // Use the average, because a single sample may show only a burst, or a load that has just ended.
      offeredRps: this.incomingRps + otherWorkersRps,
      // This edge's share of the capacity of the regions that are available.
      capacityShareRps: capacityShareRps(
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
  readonly #levels = new WeakMap<ServiceBackend, ServiceLevel>();
  /** The services with levels, for the metrics. */
  readonly #exported = new Map<string, ServiceLevel>();
  readonly #metrics: Metrics;
  readonly #onChanged: () => void;
  readonly #backends: () => Iterable<ServiceBackend>;
  readonly #timer: NodeJS.Timeout;
  #sampledAt = monotonicNow();
  /** Service -> requests per second at the other workers of the edge. */
  otherWorkersRps: Readonly<Record<string, number>> = {};

  /** `onChanged` is called when the edge itself has changed the level of a service. */
  constructor(backends: () => Iterable<ServiceBackend>, metrics: Metrics, onChanged: () => void) {
    this.#backends = backends;
    this.#metrics = metrics;
    this.#onChanged = onChanged;
    this.#timer = setInterval(() => this.#sampleAll(), sampleEveryMs);
    this.#timer.unref();
  }

  of(backend: ServiceBackend): ServiceLevel {
    const existing = this.#levels.get(backend);
    if (existing) return existing;
    const created = new ServiceLevel(backend);
    this.#levels.set(backend, created);
    return created;
  }

  /** Requests per second for each service with levels. */
  get incomingRpsByService(): Readonly<Record<string, number>> {
    return Object.fromEntries(
      [...this.#exported].map(([service, { incomingRps }]) => [service, incomingRps]),
    );
  }

  close(): void {
    clearInterval(this.#timer);
  }

  #sampleAll(): void {
    const now = monotonicNow();
    const tookMs = Math.max(1, now - this.#sampledAt);
    this.#sampledAt = now;
    let hasChanged = false;
    for (const backend of this.#backends()) {
      if (backend.route.levels === undefined) continue;
      const level = this.of(backend);
      const { name: service } = backend;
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
    this.#metrics.gauge("holdfast_edge_offered_per_second", { service }, () => exported()?.incomingRps ?? 0);
  }
}
