/**
 * The counters of HTTP requests, looked up once: rate, errors and duration by service, region and class, and rate and errors also
 * by generation.
 *
 * - COUNTER-1. Counters never fall. Only the newest generations have series of their own; the counts of older ones move to
 *   `older`.
 * - COUNTER-2. Input from clients never becomes a label, and the number of series is limited: classes beyond the limit count as
 *   `beyond`.
 */

import type { TryOutcome } from "../../core/traffic/retry.ts";
import { monotonicNow } from "../../host/monotonic.ts";
import { ClientErrors } from "./client-errors.ts";
import type { Counter, Histogram, Metrics } from "./metrics.ts";
import { PendingRequests } from "./pending-requests.ts";

/** Two routing table generations are enough to see the effect of a new table. */
const generationsKept = 2;
/** Combinations of service, region and class. At some 30 lines each they make 150,000 lines, which Prometheus still reads. */
const groupsMax = 5000;

export interface RequestLabels {
  readonly service: string;
  /** The region that responded; `none`: the edge itself. */
  readonly region: string;
  readonly class: string;
  readonly generation: number;
}

export interface ResponseSummary {
  readonly status: number;
  /** The edge's error code; empty if a service responded. */
  readonly code: string;
  readonly seconds: number;
  /** Whether the response took longer than the latency target of its class. */
  readonly isLate: boolean;
}

interface SeriesGroup {
  readonly labels: Readonly<Record<"service" | "region" | "class", string>>;
  readonly seconds: Histogram;
  /** Newest first. */
  readonly generations: GenerationCounters[];
}

/** The counters of one generation. */
interface GenerationCounters {
  readonly generation: number;
  readonly statuses: readonly Counter[];
  readonly errors: Map<string, Counter>;
}

const requests = "holdfast_edge_requests_total";
const errors = "holdfast_edge_errors_total";
const statuses = [1, 2, 3, 4, 5].map((first) => `${first}xx`);

export class TrafficCounters {
  readonly #metrics: Metrics;
  readonly #groups = new Map<string, SeriesGroup>();
  /** The group that each service used last, which saves building and hashing a key for most requests. */
  readonly #lastGroups = new Map<string, SeriesGroup>();
  readonly #pending = new Map<string, PendingRequests>();
  readonly #clientErrors = new Map<string, ClientErrors>();
  /** Service -> version -> its counters. */
  readonly #versions = new Map<string, Map<string, Readonly<Record<"served" | "failed", Counter>>>>();

  constructor(metrics: Metrics) {
    this.#metrics = metrics;
  }

  pendingOf(service: string): PendingRequests {
    const found = this.#pending.get(service);
    if (found) return found;
    const created = new PendingRequests(this.#metrics.counter("holdfast_edge_abandoned_total", { service }));
    this.#metrics.gauge("holdfast_edge_overdue", { service }, () => created.overdue(monotonicNow()));
    this.#pending.set(service, created);
    return created;
  }

  clientErrorsOf(service: string): ClientErrors {
    const found = this.#clientErrors.get(service);
    if (found) return found;
    const created = new ClientErrors(
      this.#metrics.counter("holdfast_edge_one_client_errors_total", { service }),
    );
    this.#clientErrors.set(service, created);
    return created;
  }

  responded(request: RequestLabels, { status, code, seconds, isLate }: ResponseSummary): void {
    let group = this.#lastGroups.get(request.service);
    if (group?.labels.region !== request.region || group.labels.class !== request.class) {
      group = this.#groupOf(request);
      this.#lastGroups.set(request.service, group);
    }
    const counters = this.#countersOf(group, request.generation);
    counters.statuses[Math.floor(status / 100) - 1]?.add();
    group.seconds.observe(seconds);
    if (500 <= status) this.#error(group, counters, code === "" ? nameOf(status) : code).add();
    if (isLate) this.#metrics.count("holdfast_edge_late_total", group.labels);
  }

  #groupOf({ service, region, class: className }: RequestLabels): SeriesGroup {
    const key = `${service} ${region} ${className}`;
    const found = this.#groups.get(key);
    if (found) return found;
    if (groupsMax <= this.#groups.size && className !== "beyond")
      return this.#groupOf({ service, region, class: "beyond", generation: 0 });
    const labels = { service, region, class: className };
    const created = {
      labels,
      seconds: this.#metrics.histogram("holdfast_edge_request_seconds", labels),
      generations: [],
    };
    this.#groups.set(key, created);
    return created;
  }

  #countersOf(group: SeriesGroup, generation: number): GenerationCounters {
    const [newest] = group.generations;
    if (newest?.generation === generation) return newest;
    const found = group.generations.find((counters) => counters.generation === generation);
    if (found) return found;
    const labels = { ...group.labels, generation };
    const created: GenerationCounters = {
      generation,
      statuses: statuses.map((status) => this.#metrics.counter(requests, { ...labels, status })),
      errors: new Map(),
    };
    group.generations.unshift(created);
    group.generations.sort((a, b) => b.generation - a.generation);
    for (const old of group.generations.splice(generationsKept)) this.#mergeIntoOlder(group, old);
    return created;
  }

  /** Moves a generation's counts to the series `older` (COUNTER-1). */
  #mergeIntoOlder({ labels }: SeriesGroup, old: GenerationCounters): void {
    const from = { ...labels, generation: old.generation };
    const to = { ...labels, generation: "older" };
    for (const [index, counter] of old.statuses.entries()) {
      const status = statuses[index] as string;
      this.#metrics.counter(requests, { ...to, status }).add(counter.value);
      this.#metrics.remove(requests, { ...from, status });
    }
    for (const [code, counter] of old.errors) {
      this.#metrics.counter(errors, { ...to, code }).add(counter.value);
      this.#metrics.remove(errors, { ...from, code });
    }
  }

  #error({ labels }: SeriesGroup, counters: GenerationCounters, code: string): Counter {
    const found = counters.errors.get(code);
    if (found) return found;
    const created = this.#metrics.counter(errors, { ...labels, generation: counters.generation, code });
    counters.errors.set(code, created);
    return created;
  }

  /** Counts a response that a user got from a declared version. */
  versionResponded(service: string, version: string, status: number): void {
    let counters = this.#versions.get(service)?.get(version);
    if (counters === undefined) {
      const counter = (outcome: string) =>
        this.#metrics.counter("holdfast_edge_version_requests_total", { service, version, outcome });
      counters = { served: counter("served"), failed: counter("failed") };
      this.#versions.set(service, new Map(this.#versions.get(service)).set(version, counters));
    }
    counters[outcomeOf(status)].add();
  }

  checkResponded(service: string, status: number): void {
    this.#metrics.count("holdfast_edge_check_requests_total", { service, outcome: outcomeOf(status) });
  }

  excused(service: string, status: number): void {
    this.#metrics.count("holdfast_edge_excused_total", { service, outcome: outcomeOf(status) });
  }

  exemptFromLatency(service: string, seconds: number): void {
    this.#metrics.histogram("holdfast_edge_exempt_seconds", { service }).observe(seconds);
  }

  /** Counts an invalid request, or one that the edge does not forward. */
  refused(status: number): void {
    this.#metrics.count("holdfast_edge_refused_total", { status });
  }

  /** Counts a try whose result did not go to the client. */
  attemptFailed(region: string, end: TryOutcome): void {
    const outcome = end.kind === "answered" ? `status-${end.status}` : end.kind;
    this.#metrics.count("holdfast_edge_tries_total", { region, end: outcome });
  }

  /** Counts a try at one of two versions that share the requests of a region. `status` is null if the try had no response. */
  canaryAttempt(
    labels: Readonly<Record<"service" | "region" | "version", string>>,
    status: number | null,
    seconds: number,
  ): void {
    this.#metrics.histogram("holdfast_edge_version_seconds", labels).observe(seconds);
    if (status === null || 500 <= status) this.#metrics.count("holdfast_edge_version_failures_total", labels);
    else if (400 <= status) this.#metrics.count("holdfast_edge_version_rejections_total", labels);
    else if (300 <= status && status !== 304)
      this.#metrics.count("holdfast_edge_version_redirects_total", labels);
  }

  retried(because: string): void {
    this.#metrics.count("holdfast_edge_repeats_total", { because });
  }

  hedged(): void {
    this.#metrics.count("holdfast_edge_hedges_total");
  }

  held(because: string): void {
    this.#metrics.count("holdfast_edge_held_total", { because });
  }

  servedStale(because: string): void {
    this.#metrics.count("holdfast_edge_stale_total", { because });
  }

  servedFresh(): void {
    this.#metrics.count("holdfast_edge_reused_total");
  }

  positionCookie(service: string, isKnown: boolean): void {
    this.#metrics.count("holdfast_edge_position_cookies_total", {
      service,
      position: isKnown ? "known" : "unknown",
    });
  }

  readAfterWrite(service: string, outcome: string): void {
    this.#metrics.count("holdfast_edge_reads_after_write_total", { service, outcome });
  }

  holdRefused(): void {
    this.#metrics.count("holdfast_edge_hold_refused_total");
  }
}

const outcomeOf = (status: number) => (status < 500 ? "served" : "failed");

/** COUNTER-2: a service may return any status. */
function nameOf(status: number): string {
  return status <= 504 ? `status-${status}` : "status-other";
}
