/** The serving part of one process: HTTP and TCP listeners, and everything that a request passes through. */

import { join } from "node:path";
import type { LogSettings } from "../../core/model/primitives/log-settings.ts";
import type { RoutingTable, ServiceRoute } from "../../core/model/routing.ts";
import type { SessionMoveSettings } from "../../core/model/session.ts";
import type { ServiceTraffic } from "../../core/model/traffic/traffic-failover.ts";
import { version } from "../../core/model/version.ts";
import { concurrencyRules } from "../../core/traffic/admission/concurrency.ts";
import type { BusyInstances } from "../../core/traffic/busy-instances.ts";
import type { PathsView } from "../../core/traffic/distance/link-health.ts";
import type { ServiceCheck } from "../../core/traffic/distance/withdrawal.ts";
import { holdCapacityOf } from "../../core/traffic/hold.ts";
import { fullShare, shareOfLimit, type WorkerShare } from "../../core/traffic/worker-share.ts";
import { instancesFile } from "../../host/instances/discovery.ts";
import { RelayClient } from "../../host/instances/relay-client.ts";
import { usableMemoryBytes } from "../../host/memory.ts";
import { monotonicNow } from "../../host/monotonic.ts";
import { LogExporter } from "../../host/telemetry/log-exporter.ts";
import { logResource } from "../../host/telemetry/log-resource.ts";
import { SpanExporter } from "../../host/telemetry/span-exporter.ts";
import { LiveTrust } from "../../host/trust/live-trust.ts";
import { Challenges } from "../acme/account.ts";
import { managedCertificateFile } from "../acme/orders.ts";
import { cacheBytesMax, ResponseCache } from "../cache/response-cache.ts";
import { Certificates } from "../clients/certificates.ts";
import type { EdgeConfig } from "../config.ts";
import { EdgeLevels } from "../levels.ts";
import { Paths } from "../links/paths.ts";
import { openFilesLimit } from "../open-files.ts";
import { AccessLog } from "../requests/access-log.ts";
import { ServingCheck } from "../requests/can-serve.ts";
import { HoldQueues } from "../requests/hold-queues.ts";
import { HttpProxy } from "../requests/http-proxy.ts";
import { PositionCookies } from "../requests/position-cookie.ts";
import { WebSockets } from "../requests/websockets.ts";
import { GateDialer, type LocalGates } from "../sql/gate-dialer.ts";
import { MemberPositions } from "../sql/member-positions.ts";
import { PrimaryWatch } from "../sql/primary-watch.ts";
import { SqlTls } from "../sql/protocol/sql-tls.ts";
import type { CancelSession, CancelTarget, ExpectedPrimary } from "../sql/proxy/session-listener.ts";
import { type SqlAddresses, SqlListeners } from "../sql/proxy/sql-listeners.ts";
import { tcpSessionsMax } from "../sql/proxy/tcp-proxy.ts";
import { ReadOnlyStores } from "../sql/read-only-stores.ts";
import type { LineSink } from "../telemetry/log-sink.ts";
import type { Metrics } from "../telemetry/metrics.ts";
import type { MetricsSnapshot } from "../telemetry/metrics-sum.ts";
import { exportLog, reportCollector } from "../telemetry/process-log.ts";
import { RequestRecords } from "../telemetry/request-records.ts";
import { RequestSpans } from "../telemetry/request-spans.ts";
import { TrafficCounters } from "../telemetry/traffic-counters.ts";
import { PrimaryOutages } from "../upstreams/primary-outages.ts";
import { type ServiceBackend, ServiceBackends, type TimedFault } from "../upstreams/service-backend.ts";
import { UpstreamPaths } from "../upstreams/upstream-paths.ts";
import type { Frontend, ServingAddresses } from "./frontend.ts";
import type { ServingState } from "./serving-state.ts";

export interface ServingOptions {
  readonly config: Omit<EdgeConfig, "adminToken">;
  readonly metrics: Metrics;
  /** Destination of the access log, or null if the log is off. */
  readonly logSink: LineSink | null;
  /** TLS for SQL clients, or null if they connect in plain text. */
  readonly sqlTls: SqlTls | null;
  /** Certificates for connections to gates. Without them, these connections use plain text. */
  readonly trust?: LiveTrust;
  /** This process's share of the edge's limits. */
  readonly workerShare?: WorkerShare;
  readonly localGates?: LocalGates;
  /** Looks for the session of a cancel request in the edge's other processes. */
  readonly cancelInOtherWorkers?: CancelSession;
}

export class Serving implements Frontend {
  readonly pids = [process.pid];
  readonly levels: EdgeLevels;
  readonly cache: ResponseCache;
  readonly readOnly: ReadOnlyStores;
  readonly busy: BusyInstances;
  readonly #config: ServingOptions["config"];
  readonly #metrics: Metrics;
  readonly #backends: ServiceBackends;
  readonly #holdQueues: HoldQueues;
  readonly #primaries: PrimaryWatch;
  readonly #positions: MemberPositions;
  readonly #positionCookies = new PositionCookies();
  readonly #outages: PrimaryOutages;
  readonly #webSockets: WebSockets;
  readonly #proxy: HttpProxy;
  readonly #certificates: Certificates | null;
  readonly #spans: SpanExporter | null;
  readonly #logSink: LineSink | null;
  /** Requests have their own queue, so that they cannot crowd out the edge's events. */
  readonly #requestExporter = new LogExporter({
    onDropped: (count) => this.#metrics.counter("holdfast_edge_logs_dropped_total").add(count),
    report: reportCollector,
  });
  readonly #sqlTls: SqlTls | null;
  readonly #sql: SqlListeners;
  readonly #paths: Paths;
  readonly #check: ServingCheck;
  readonly #epochs = new Map<string, number>();
  tableInUse: RoutingTable | null = null;

  constructor({
    config,
    metrics,
    logSink,
    sqlTls,
    trust = new LiveTrust(null),
    workerShare = fullShare,
    localGates,
    cancelInOtherWorkers,
  }: ServingOptions) {
    this.#config = config;
    this.#sqlTls = sqlTls;
    this.#metrics = metrics;
    const limits = { ...concurrencyRules, ...config.concurrency };
    const paths = new Paths(new RelayClient(trust));
    this.#paths = paths;
    const gates = new GateDialer(trust, config.region, localGates, paths);
    const backends: ServiceBackends = new ServiceBackends(
      config.region,
      metrics,
      config.drainMs,
      limits,
      workerShare,
      {
        trust,
        file: join(config.stateDir, instancesFile),
        paths: new UpstreamPaths(paths, () => backends.upstreams),
      },
    );
    const connectionsMax = shareOfLimit(config.connectionsMax, workerShare);
    const memoryBytes = usableMemoryBytes() / workerShare.of;
    const capacity = holdCapacityOf({ memoryBytes, descriptors: openFilesLimit(), connectionsMax });
    const holdQueues = new HoldQueues(metrics, capacity, workerShare);
    const wakeAll = () => holdQueues.wakeAll();
    backends.onInstancesChanged = wakeAll;
    const primaries = new PrimaryWatch(
      () => this.tableInUse,
      (store, wasClosed) => {
        this.readOnly.review();
        this.#sql.reviewFallbacks();
        if (wasClosed)
          for (const backend of backendsUsing([store], backends)) backend.primaryRecovered(monotonicNow());
        if (wasClosed) outages.ended(store);
        wakeAll();
      },
    );
    primaries.dialer = gates;
    primaries.onDown = () => this.#sql.reviewFallbacks();
    primaries.isReadOnly = (store) => this.readOnly.includesAny([store]);
    this.readOnly = new ReadOnlyStores(primaries, metrics, (store, offer) => {
      this.#sql.serveReadOnly(store, offer);
      wakeAll();
    });
    const outages = new PrimaryOutages(primaries, () => this.tableInUse);
    const cache = new ResponseCache(config.name, config.cache, shareOfLimit(cacheBytesMax, workerShare));
    const levels = new EdgeLevels(() => backends.all, metrics, wakeAll);
    const webSockets = new WebSockets(config.region, metrics, {
      idleTimeoutMs: config.limits.quietForMs,
      webSocketsMax: shareOfLimit(config.webSocketsMax, workerShare),
      drainMs: config.drainMs,
    });
    const counters = new TrafficCounters(metrics);
    this.#positions = new MemberPositions(gates);
    const context = {
      edge: config.name,
      hasConcurrencySetting: limits.least !== concurrencyRules.least || limits.most !== concurrencyRules.most,
      holdQueues,
      primaries,
      positions: this.#positions,
      positionCookies: this.#positionCookies,
      outages,
      readOnly: this.readOnly,
      counters,
      cache,
      levels,
      webSockets,
      paths,
    };
    this.#check = new ServingCheck(backends, outages, config.region);
    const proxy = new HttpProxy(backends, context, this.#check, {
      ...config,
      connectionsMax,
    });
    proxy.challenges = Challenges.of(config);
    this.#certificates = config.tls
      ? new Certificates({ ...config.tls, managedFile: managedCertificateFile(config, "tls") }, metrics)
      : null;
    this.#logSink = logSink;
    const resource = logResource("edge", version, config.region, config.name);
    const spans = config.tracing ? new SpanExporter({ url: config.tracing.collector, resource }) : null;
    this.#spans = spans;
    if (spans && config.tracing) {
      proxy.spans = new RequestSpans(spans, config.tracing.share);
      metrics.gauge("holdfast_edge_spans_dropped", {}, () => spans.dropped);
    }
    metrics.gauge("holdfast_edge_stale_bytes", {}, () => cache.bytes);
    metrics.gauge("holdfast_edge_connections", {}, () => proxy.listener.connections);
    const holdMaxMs = config.tcpHoldMaxMs;
    const sessionsMax = shareOfLimit(tcpSessionsMax, workerShare);
    const common = {
      region: config.region,
      hostName: config.host,
      holdMaxMs,
      sessionsMax,
      tls: sqlTls,
      gates,
      primaries,
      cancel: async (request: Buffer) =>
        this.cancel(request) ?? (await cancelInOtherWorkers?.(request)) ?? null,
    };
    this.#sql = new SqlListeners(config, common, metrics, (store) => outages.lostSession(store));
    this.#backends = backends;
    this.#holdQueues = holdQueues;
    this.#primaries = primaries;
    this.#outages = outages;
    this.levels = levels;
    this.cache = cache;
    this.busy = backends.busy;
    this.#webSockets = webSockets;
    this.#proxy = proxy;
    this.configureLogs(config.logs);
  }

  applyTable(table: RoutingTable): void {
    this.tableInUse = table;
    const { region, drainMs, graceMs } = this.#config;
    this.#paths.applyTable(table);
    this.#sql.follow(table);
    this.#backends.applyTable(table);
    this.#proxy.listener.hasHttp2Service = Object.values(table.services).some(isHttp2);
    // Clients get longer than upstreams, because a request that an upstream loses is retried elsewhere and still needs its
    // client.
    this.#proxy.listener.applyRegionState(table.regions[region], drainMs + graceMs);
    const epochs = this.#epochs;
    const changed = Object.keys(table.stores).filter(
      (name) => (epochs.get(name) ?? table.stores[name]?.epoch) !== table.stores[name]?.epoch,
    );
    for (const [name, { epoch }] of Object.entries(table.stores)) epochs.set(name, epoch);
    for (const backend of backendsUsing(changed, this.#backends)) backend.primaryChanged(monotonicNow());
    for (const store of changed) this.#outages.ended(store);
    this.#webSockets.applyTable(table, changed);
    this.#primaries.tableChanged();
    this.readOnly.review();
    this.#outages.applyTable(table);
    this.#holdQueues.wakeAll();
  }

  expectPrimary(store: string, expected: ExpectedPrimary | null): void {
    this.#sql.expectPrimary(store, expected);
  }

  cancel(request: Buffer): CancelTarget | null {
    return this.#sql.cancel(request);
  }

  setRoles(store: string, roleKeys: SessionMoveSettings): void {
    this.#sql.setRoleKeys(store, roleKeys);
  }

  /** Resolves with the changes that failed, or "" on success. */
  async changeSql(addresses: SqlAddresses): Promise<string> {
    await this.#sql.change(addresses);
    return this.#sql.listenError;
  }

  async listen(): Promise<ServingAddresses> {
    const { tls } = this.#config;
    const http = this.#config.http && (await this.#proxy.listener.listen(this.#config.http));
    const certificates = this.#certificates;
    const https =
      tls && certificates
        ? await this.#proxy.listener.listenTls(tls.listen, certificates, this.#metrics)
        : null;
    return { http, ...(https && { https }), ...(await this.#sql.listen()) };
  }

  injectFault(fault: TimedFault): void {
    this.#backends.injectFault(fault);
  }

  configureCache(setting: boolean | undefined): void {
    this.cache.configure(setting);
  }

  configureLogs(settings: LogSettings | undefined): void {
    const { name, region, accessLog } = this.#config;
    exportLog(settings, this.#config, this.#metrics);
    this.#requestExporter.configure(settings, logResource("edge", version, region, name));
    const records = settings ? new RequestRecords(this.#requestExporter, settings, region) : null;
    const file = accessLog && this.#logSink ? { sink: this.#logSink, query: accessLog.query } : null;
    this.#proxy.log =
      file || records ? new AccessLog(region, this.#proxy.listener.networks, file, records) : null;
  }

  purgeCache(service: string | null): boolean {
    this.cache.purge(service);
    return true;
  }

  updatePaths(view: PathsView, linkKey: string): void {
    this.#paths.update(view, linkKey);
    this.#positionCookies.setLinkKey(linkKey);
    this.#holdQueues.wakeAll();
  }

  checkServices(): Promise<readonly ServiceCheck[]> {
    return this.#check.checkAll();
  }

  refuseClients(isRefusing: boolean): void {
    this.#proxy.listener.refuseClients(isRefusing, this.#config.drainMs);
    if (isRefusing) this.#webSockets.endAll("edge withdrawn");
  }

  describeLag(): string {
    return "";
  }

  metrics(): MetricsSnapshot {
    return this.#metrics.read();
  }

  traffic(): readonly ServiceTraffic[] {
    const now = monotonicNow();
    const { failing } = this.#primaries;
    return [...this.#backends.all].flatMap((backend) => {
      const traffic = backend.trafficAt(now);
      if (traffic === null) return [];
      const unreachableStores = failing.filter((store) => backend.route.dataStores.includes(store));
      const relayedStores = backend.route.dataStores.filter((store) => this.#paths.isPrimaryRelayed(store));
      return {
        ...traffic,
        ...(0 < unreachableStores.length && { unreached: unreachableStores }),
        ...(0 < relayedStores.length && { detoured: relayedStores }),
      };
    });
  }

  state(): ServingState {
    return {
      held: this.#holdQueues.held,
      writersFailing: this.#primaries.failing,
      services: [...this.#backends.all].map((backend) => ({
        name: backend.name,
        active: backend.active,
        repeating: backend.activeRetries,
        writing: backend.activeWrites,
        level: this.levels.of(backend).current.level,
        automatic: this.levels.of(backend).automatic,
      })),
      upstreams: [...this.#backends.upstreams].map(({ url, region, isEjected, inFlight, limit }) => ({
        url,
        region,
        ejected: isEjected,
        inFlight,
        limit,
      })),
      stores: this.#sql.stores,
      sqlListenError: this.#sql.listenError,
      certificates: [...(this.#certificates?.state ?? []), ...(this.#sqlTls?.state ?? [])],
      traffic: this.traffic(),
    };
  }

  async reload(): Promise<void> {
    await this.#certificates?.reload();
  }

  async close(): Promise<void> {
    this.#webSockets.close();
    await this.#proxy.listener.close(this.#config.graceMs);
    this.#certificates?.close();
    await this.#sql.close();
    this.#primaries.close();
    this.#positions.close();
    this.levels.close();
    await this.#backends.close();
    await Promise.all([this.#spans?.close(exportGraceMs), this.#requestExporter.flush(exportGraceMs)]);
  }
}

/** Returns null if SQL clients connect in plain text. */
export function sqlTlsOf(config: ServingOptions["config"], metrics: Metrics): SqlTls | null {
  const { tcpTls } = config;
  return tcpTls
    ? new SqlTls({ ...tcpTls, managedFile: managedCertificateFile(config, "tcpTls") }, metrics)
    : null;
}

function isHttp2({ grpc, targets }: ServiceRoute): boolean {
  return grpc !== undefined || targets[0]?.protocol !== undefined;
}

const exportGraceMs = 1000;

/** The services that need one of these data stores. */
function backendsUsing(stores: readonly string[], backends: ServiceBackends): ServiceBackend[] {
  if (stores.length === 0) return [];
  return [...backends.all].filter(({ neededStores }) => neededStores.some((name) => stores.includes(name)));
}
