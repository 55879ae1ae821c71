/** Counters, gauges and histograms of an edge, printed as Prometheus text (exposition format 0.0.4). */

import {
  labelText,
  type MetricLabels,
  metricHead,
  metricLine,
} from "../../core/model/primitives/metrics-text.ts";
import { latencyBoundsMs } from "../../core/model/review/outcomes.ts";

const bucketsS = latencyBoundsMs.map((ms) => ms / 1000);

/** A counter to which its owner keeps a reference, so that the hot path looks up no name. */
export class Counter {
  value = 0;

  add(amount = 1): void {
    this.value += amount;
  }
}

export class Histogram {
  readonly counts = new Float64Array(bucketsS.length + 1);
  sum = 0;

  observe(seconds: number): void {
    this.sum += seconds;
    let at = 0;
    while (at < bucketsS.length && (bucketsS[at] as number) < seconds) at++;
    this.counts[at] = (this.counts[at] as number) + 1;
  }
}

interface Family {
  readonly kind: FamilySnapshot["kind"];
  readonly series: Map<string, Counter | Histogram | (() => number)>;
}

export interface HistogramSnapshot {
  readonly counts: readonly number[];
  readonly sum: number;
}

export interface FamilySnapshot {
  readonly name: string;
  readonly kind: "counter" | "gauge" | "histogram";
  /** The series, keyed by the text of their labels. */
  readonly series: ReadonlyMap<string, number | HistogramSnapshot>;
}

export class Metrics {
  readonly #families = new Map<string, Family>();

  counter(name: string, labels: MetricLabels = {}): Counter {
    return this.#series(name, "counter", labels, () => new Counter()) as Counter;
  }

  histogram(name: string, labels: MetricLabels = {}): Histogram {
    return this.#series(name, "histogram", labels, () => new Histogram()) as Histogram;
  }

  /** `read` is called whenever the metrics are read. */
  gauge(name: string, labels: MetricLabels, read: () => number): void {
    this.#family(name, "gauge").series.set(labelText(labels), read);
  }

  /** Looks up the series by name; for rare events only. */
  count(name: string, labels: MetricLabels = {}): void {
    this.counter(name, labels).add();
  }

  remove(name: string, labels: MetricLabels): void {
    this.#families.get(name)?.series.delete(labelText(labels));
  }

  valueOf(name: string, labels: MetricLabels = {}): number {
    const found = this.#families.get(name)?.series.get(labelText(labels));
    if (found instanceof Counter) return found.value;
    return typeof found === "function" ? found() : 0;
  }

  read(): readonly FamilySnapshot[] {
    return [...this.#families].map(([name, { kind, series }]) => ({
      name,
      kind,
      series: new Map([...series].map(([labels, value]) => [labels, snapshotOf(value)])),
    }));
  }

  text(): string {
    return metricsText(this.read());
  }

  #series<T>(name: string, kind: Family["kind"], labels: MetricLabels, make: () => T): T {
    const { series } = this.#family(name, kind);
    const key = labelText(labels);
    const found = series.get(key);
    if (found !== undefined) return found as T;
    const created = make();
    series.set(key, created as Counter);
    return created;
  }

  #family(name: string, kind: Family["kind"]): Family {
    let family = this.#families.get(name);
    if (!family) {
      family = { kind, series: new Map() };
      this.#families.set(name, family);
    }
    return family;
  }
}

export function metricsText(families: readonly FamilySnapshot[]): string {
  const lines: string[] = [];
  for (const { name, kind, series } of families) {
    lines.push(...metricHead(name, kind, helpTexts[name]));
    for (const [labels, value] of series) {
      if (typeof value === "number") lines.push(metricLine(name, labels, value));
      else lines.push(...histogramLines(name, labels, value));
    }
  }
  return `${lines.join("\n")}\n`;
}

function snapshotOf(series: Counter | Histogram | (() => number)): number | HistogramSnapshot {
  if (series instanceof Histogram) return { counts: [...series.counts], sum: series.sum };
  return series instanceof Counter ? series.value : series();
}

const helpTexts: Readonly<Record<string, string>> = {
  holdfast_edge_requests_total:
    "Requests answered, by service, region that answered, class, generation of the table and class of status.",
  holdfast_edge_errors_total:
    "Responses with status 500 or higher, by the edge's code or the service's status.",
  holdfast_edge_abandoned_total: "Requests whose client gave up waiting for a response.",
  holdfast_edge_check_requests_total:
    "Responses to synthetic checks, which holdfast_edge_requests_total includes.",
  holdfast_edge_excused_total:
    "Responses to requests that an ordered degradation level refuses, or their service sheds, which holdfast_edge_requests_total includes.",
  holdfast_edge_one_client_errors_total: "Repeated errors of one client address, while others are served.",
  holdfast_edge_exempt_seconds:
    "The part of holdfast_edge_request_seconds that no latency objective covers: long-running classes, event streams, uploads, excused requests and synthetic checks.",
  holdfast_edge_overdue:
    "Requests that have waited 4 s, while they were held or no similar request succeeded.",
  holdfast_edge_sql_logins_total: "SQL connections by outcome: served, failed or abandoned.",
  holdfast_edge_sql_logins_overdue: "SQL connections that have waited 4 s for their login.",
  holdfast_edge_sql_stalls_total:
    "SQL statements and transactions that stalled on a dead connection to a reachable gate.",
  holdfast_edge_sql_login_seconds: "Time from a SQL client's startup packet to its login or refusal.",
  holdfast_edge_late_total: "Responses that exceeded the latency target of their class.",
  holdfast_edge_position_cookies_total:
    "Cookies set after writes, by whether the primary's WAL position was known.",
  holdfast_edge_reads_after_write_total:
    "Reads that may follow a write: served by a standby that had replayed it, or why not.",
  holdfast_edge_refused_total: "Requests refused because they were ambiguous or must not be forwarded.",
  holdfast_edge_connections: "Clients' HTTP connections open now.",
  holdfast_edge_websockets: "WebSockets open now.",
  holdfast_edge_websockets_ended_total: "WebSockets closed, by reason.",
  holdfast_edge_tls_failed_total: "Failed TLS handshakes.",
  holdfast_edge_certificate_not_after_seconds: "Expiry of the certificate in use, in seconds since 1970.",
  holdfast_edge_certificate_refused:
    "1: the certificate on disk cannot be used, and the previous one stays in use.",
  holdfast_edge_certificates_total: "Changed certificates, by outcome; alert on every refusal.",
  holdfast_edge_access_log_dropped_total:
    "Lines of the access log that were lost because the output was too slow.",
  holdfast_edge_logs_dropped_total: "Log records that did not reach a collector.",
  holdfast_edge_spans_dropped: "Spans that the collector did not accept in time.",
  holdfast_edge_request_seconds: "Time from the request headers to the end of the response.",
  holdfast_edge_tries_total: "Upstream attempts that produced no response for the client, by outcome.",
  holdfast_edge_version_requests_total:
    "Responses that users got from a declared version of a service, by outcome.",
  holdfast_edge_version_seconds:
    "Time to the response headers, for attempts at a service that has two versions in a region.",
  holdfast_edge_version_failures_total:
    "Attempts at a service version that got no response, or a status of 500 or higher.",
  holdfast_edge_version_rejections_total: "Attempts at a service version that got a 4xx status.",
  holdfast_edge_version_redirects_total:
    "Attempts at a service version that got a 3xx status other than 304.",
  holdfast_edge_repeats_total: "Requests retried, by reason.",
  holdfast_edge_hedges_total: "Hedged requests, sent because the first attempt took longer than usual.",
  holdfast_edge_held: "Requests held now.",
  holdfast_edge_held_total: "Requests that were held, by reason.",
  holdfast_edge_tcp_sessions_closed_total:
    "SQL sessions that were closed without their client asking, by reason.",
  holdfast_edge_hold_capacity: "Requests that the edge can hold for services without holdMaxCount.",
  holdfast_edge_hold_refused_total:
    "Requests refused because they could not be held, or had been held for too long.",
  holdfast_edge_level: "Degradation level of the service on this edge; 0: everything is on.",
  holdfast_edge_level_automatic: "Degradation level that this edge has set by itself.",
  holdfast_edge_level_changes_total: "Automatic changes of the degradation level by this edge.",
  holdfast_edge_offered_per_second:
    "Requests per second, including refused ones: averaged over about three seconds.",
  holdfast_edge_stale_total:
    "Stale cached responses served because the service returned no fresh one, by reason.",
  holdfast_edge_reused_total: "Cached responses served while they were fresh.",
  holdfast_edge_stale_bytes: "Memory used by cached responses.",
  holdfast_edge_breaker_open: "1: the upstream is ejected.",
  holdfast_edge_relay_tunnels: "Connections from other regions to private instances or to a third region.",
  holdfast_edge_links_up: "Other voting regions whose edges respond to probes.",
  holdfast_edge_second_paths: "Regions with a bad link that a third region's edge can reach.",
  holdfast_edge_read_only: "1 while the edge serves a data store read-only, because it has no primary.",
  holdfast_edge_withdrawn_services: "Services whose users this edge sends to other regions.",
  holdfast_edge_processes: "Processes that serve clients now; all figures here are their totals.",
  holdfast_edge_process_restarts_total:
    "Processes that exited by themselves, or were killed because they did not respond.",
  holdfast_edge_table_unsaved: "1 while the routing table in use is not on disk.",
  holdfast_edge_tables_total: "Routing tables offered; alert on every refusal.",
  holdfast_edge_build_info: "Always 1: the version is in its label.",
  holdfast_edge_table_generation: "Generation of the routing table that is served.",
  holdfast_edge_table_epoch: "Epoch of the routing table that is served.",
  holdfast_edge_dns_answers_total: "DNS queries, by outcome; `limited`: over the limit per network for UDP.",
  holdfast_edge_dns_restarts_total: "Restarts of the DNS thread.",
  holdfast_edge_tcp_sessions: "TCP sessions open now.",
  holdfast_edge_gate_sessions: "Sessions at the gate now.",
  holdfast_edge_gate_epoch: "Highest epoch that the gate has seen.",
  holdfast_edge_gate_orders_total: "Commands from the agent to the gate, by outcome.",
};

function histogramLines(name: string, labels: string, histogram: HistogramSnapshot): string[] {
  const lines: string[] = [];
  const comma = labels === "" ? "" : `${labels},`;
  let total = 0;
  for (const [at, bound] of bucketsS.entries()) {
    total += histogram.counts[at] as number;
    lines.push(`${name}_bucket{${comma}le="${bound}"} ${total}`);
  }
  total += histogram.counts[bucketsS.length] as number;
  lines.push(`${name}_bucket{${comma}le="+Inf"} ${total}`);
  lines.push(metricLine(`${name}_sum`, labels, histogram.sum), metricLine(`${name}_count`, labels, total));
  return lines;
}
