/**
 * The counters of HTTP requests, looked up once: rate, errors and duration by service, region and class, and rate and errors also
 * by generation.
 *
 * - COUNTER-1. Counters never fall. Only the newest generations have series of their own; the counts of older ones move to
 *   `older`.
 * - COUNTER-2. Input from clients never becomes a label, and the number of series is limited: classes beyond the limit count as
 *   `beyond`.
 */
import type { TryEnd } from "../../core/traffic/repeat.ts";
import type { Counter, Histogram, Metrics } from "./metrics.ts";

/** The newest and the one before, which is enough to see the effect of a new table. */
const generationsKept = 2;
/** Combinations of service, region and class. At some 30 lines each they make 150,000 lines, which Prometheus still reads. */
const rowsMax = 5000;

export interface Asked {
  readonly service: string;
  /** The region that responded; `none`: the edge itself. */
  readonly region: string;
  readonly class: string;
  readonly generation: number;
}

export interface Answered {
  readonly status: number;
  /** The edge's error code; empty if a service responded. */
  readonly code: string;
  readonly seconds: number;
  /** Whether the response took longer than the latency target of its class. */
  readonly isLate: boolean;
}

interface Row {
  readonly labels: Readonly<Record<"service" | "region" | "class", string>>;
  readonly seconds: Histogram;
  /** Newest first. */
  readonly generations: Counted[];
}

/** The counters of one generation. */
interface Counted {
  readonly generation: number;
  readonly statuses: readonly Counter[];
  readonly errors: Map<string, Counter>;
}

const requests = "holdfast_edge_requests_total";
const errors = "holdfast_edge_errors_total";
const statuses = [1, 2, 3, 4, 5].map((first) => `${first}xx`);

export class TrafficCounters {
  readonly #metrics: Metrics;
  readonly #rows = new Map<string, Row>();
  /** The row that each service used last, which saves building and hashing a key for most requests. */
  readonly #lastRows = new Map<string, Row>();

  constructor(metrics: Metrics) {
    this.#metrics = metrics;
  }

  answered(asked: Asked, { status, code, seconds, isLate }: Answered): void {
    let row = this.#lastRows.get(asked.service);
    if (row?.labels.region !== asked.region || row.labels.class !== asked.class) {
      row = this.#row(asked);
      this.#lastRows.set(asked.service, row);
    }
    const counted = this.#under(row, asked.generation);
    counted.statuses[Math.floor(status / 100) - 1]?.add();
    row.seconds.observe(seconds);
    if (500 <= status) this.#error(row, counted, code === "" ? nameOf(status) : code).add();
    if (isLate) this.#metrics.count("holdfast_edge_late_total", row.labels);
  }

  #row({ service, region, class: className }: Asked): Row {
    const key = `${service} ${region} ${className}`;
    const found = this.#rows.get(key);
    if (found) return found;
    if (rowsMax <= this.#rows.size && className !== "beyond")
      return this.#row({ service, region, class: "beyond", generation: 0 });
    const labels = { service, region, class: className };
    const made = {
      labels,
      seconds: this.#metrics.histogram("holdfast_edge_request_seconds", labels),
      generations: [],
    };
    this.#rows.set(key, made);
    return made;
  }

  #under(row: Row, generation: number): Counted {
    const [newest] = row.generations;
    if (newest?.generation === generation) return newest;
    const found = row.generations.find((counted) => counted.generation === generation);
    if (found) return found;
    const labels = { ...row.labels, generation };
    const made: Counted = {
      generation,
      statuses: statuses.map((status) => this.#metrics.counter(requests, { ...labels, status })),
      errors: new Map(),
    };
    row.generations.unshift(made);
    row.generations.sort((a, b) => b.generation - a.generation);
    for (const old of row.generations.splice(generationsKept)) this.#fold(row, old);
    return made;
  }

  /** COUNTER-1. */
  #fold({ labels }: Row, old: Counted): void {
    const from = { ...labels, generation: old.generation };
    const to = { ...labels, generation: "older" };
    for (const [index, counter] of old.statuses.entries()) {
      const status = statuses[index] as string;
      this.#metrics.counter(requests, { ...to, status }).add(counter.value);
      this.#metrics.forget(requests, { ...from, status });
    }
    for (const [code, counter] of old.errors) {
      this.#metrics.counter(errors, { ...to, code }).add(counter.value);
      this.#metrics.forget(errors, { ...from, code });
    }
  }

  #error({ labels }: Row, counted: Counted, code: string): Counter {
    const found = counted.errors.get(code);
    if (found) return found;
    const made = this.#metrics.counter(errors, { ...labels, generation: counted.generation, code });
    counted.errors.set(code, made);
    return made;
  }

  /** Counts an invalid request, or one that the edge does not forward. */
  refused(status: number): void {
    this.#metrics.count("holdfast_edge_refused_total", { status });
  }

  /** Counts a try whose result did not go to the client. */
  tried(region: string, end: TryEnd): void {
    const how = end.kind === "answered" ? `status-${end.status}` : end.kind;
    this.#metrics.count("holdfast_edge_tries_total", { region, end: how });
  }

  /** Counts a try at one of two versions that share the requests of a region. `status` null: it had no response. */
  compared(
    of: Readonly<Record<"service" | "region" | "version", string>>,
    status: number | null,
    seconds: number,
  ): void {
    this.#metrics.histogram("holdfast_edge_version_seconds", of).observe(seconds);
    if (status === null || 500 <= status) this.#metrics.count("holdfast_edge_version_failures_total", of);
    else if (400 <= status) this.#metrics.count("holdfast_edge_version_rejections_total", of);
    else if (300 <= status && status !== 304)
      this.#metrics.count("holdfast_edge_version_redirects_total", of);
  }

  repeated(because: string): void {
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

  reused(): void {
    this.#metrics.count("holdfast_edge_reused_total");
  }

  holdRefused(): void {
    this.#metrics.count("holdfast_edge_hold_refused_total");
  }
}

/** COUNTER-2: a service may return any status. */
function nameOf(status: number): string {
  return status <= 504 ? `status-${status}` : "status-other";
}
