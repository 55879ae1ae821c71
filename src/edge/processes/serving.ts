/** The serving part of one process: HTTP and TCP listeners, and everything that a request passes through. */

import { join } from "node:path";
import type { RoutingTable, ServiceRoute } from "../../core/model/routing.ts";
import type { MoveTerms } from "../../core/model/session.ts";
import type { ServiceTraffic } from "../../core/model/traffic/traffic-failover.ts";
import { version } from "../../core/model/version.ts";
import { concurrencyRules } from "../../core/traffic/concurrency.ts";
import type { PathsView } from "../../core/traffic/distance/link-health.ts";
import type { ServiceCheck } from "../../core/traffic/distance/withdrawal.ts";
import { fullShare, shareOfLimit, type WorkerShare } from "../../core/traffic/worker-share.ts";
import { instancesFile } from "../../host/instances/discovery.ts";
import { RelayClient } from "../../host/instances/relay-client.ts";
import { monotonicNow } from "../../host/monotonic.ts";
import { SpanExporter } from "../../host/telemetry/span-exporter.ts";
import { LiveTrust } from "../../host/trust/live-trust.ts";
import { Challenges } from "../acme/account.ts";
import { managedCertificateFile } from "../acme/orders.ts";
import { cacheBytesMax, ResponseCache } from "../cache/response-cache.ts";
import { Certificates } from "../clients/certificates.ts";
import type { EdgeConfig } from "../config.ts";
import { EdgeLevels } from "../levels.ts";
import { Paths } from "../links/paths.ts";
import { AccessLog } from "../requests/access-log.ts";
import { ServingCheck } from "../requests/can-serve.ts";
import { HoldQueue } from "../requests/hold-queue.ts";
import { HttpProxy } from "../requests/http-proxy.ts";
import { WebSockets } from "../requests/websockets.ts";
import { GateDialer, type LocalGates } from "../sql/gate-dialer.ts";
import { PrimaryWatch } from "../sql/primary-watch.ts";
import { SqlTls } from "../sql/protocol/sql-tls.ts";
import type { CancelSession, CancelTarget, ExpectedPrimary } from "../sql/proxy/session-listener.ts";
import { type SqlAddresses, SqlListeners } from "../sql/proxy/sql-listeners.ts";
import { tcpSessionsMax } from "../sql/proxy/tcp-proxy.ts";
import type { LineSink } from "../telemetry/log-sink.ts";
import type { Metrics } from "../telemetry/metrics.ts";
import { RequestSpans } from "../telemetry/request-spans.ts";
import { TrafficCounters } from "../telemetry/traffic-counters.ts";
import { PrimaryOutages } from "../upstreams/primary-outages.ts";
import { type ServicePlan, ServicePlans, type TimedFault } from "../upstreams/service-plan.ts";
import { UpstreamPaths } from "../upstreams/upstream-paths.ts";
import type { Frontend, ServingAddresses } from "./frontend.ts";
import type { ServingState } from "./serving-state.ts";

export interface ServingOptions {
  readonly config: Omit<EdgeConfig, "adminToken">;
  readonly metrics: Metrics;
  /** Destination of the access log, or null if the log is off. */
  readonly lines: LineSink | null;
  /** TLS for SQL clients, or null if they connect in plain text. */
  readonly sqlTls: SqlTls | null;
  /** Certificates for connections to gates. Without them, these connections use plain text. */
  readonly trust?: LiveTrust;
  /** This process's share of the edge's limits. */
  readonly part?: WorkerShare;
  readonly localGates?: LocalGates;
  /** Looks for the session of a cancel request in the edge's other processes. */
  readonly cancelElsewhere?: CancelSession;
}

export class Serving implements Frontend {
  readonly serving = [process.pid];
  readonly levels: EdgeLevels;
  readonly cache: ResponseCache;
  readonly #config: ServingOptions["config"];
  readonly #metrics: Metrics;
  readonly #plans: ServicePlans;
  readonly #holdQueue: HoldQueue;
  readonly #primaries: PrimaryWatch;
  readonly #outages: PrimaryOutages;
  readonly #webSockets: WebSockets;
  readonly #proxy: HttpProxy;
  readonly #certificates: Certificates | null;
  readonly #spans: SpanExporter | null;
  readonly #sqlTls: SqlTls | null;
  readonly #sql: SqlListeners;
  readonly #paths: Paths;
  readonly #check: ServingCheck;
  readonly #epochs = new Map<string, number>();
  served: RoutingTable | null = null;

  constructor({
    config,
    metrics,
    lines,
    sqlTls,
    trust = new LiveTrust(null),
    part = fullShare,
    localGates,
    cancelElsewhere,
  }: ServingOptions) {
    this.#config = config;
    this.#sqlTls = sqlTls;
    this.#metrics = metrics;
    const limits = { ...concurrencyRules, ...config.concurrency };
    const paths = new Paths(new RelayClient(trust));
    this.#paths = paths;
    const gates = new GateDialer(trust, config.region, localGates, paths);
    const plans: ServicePlans = new ServicePlans(config.region, metrics, config.drainMs, limits, part, {
      trust,
      file: join(config.stateDir, instancesFile),
      paths: new UpstreamPaths(paths, () => plans.upstreams),
    });
    const holdQueue = new HoldQueue(metrics, part);
    const wakeAll = () => holdQueue.wakeAll();
    plans.onInstances = wakeAll;
    const primaries = new PrimaryWatch(
      () => this.served,
      (store, wasClosed) => {
        if (wasClosed) for (const plan of plansOn([store], plans)) plan.writes.primaryFailed();
        if (wasClosed) outages.ended(store);
        wakeAll();
      },
    );
    primaries.dialer = gates;
    const outages = new PrimaryOutages(primaries, () => this.served);
    const cache = new ResponseCache(config.name, config.cache, shareOfLimit(cacheBytesMax, part));
    const levels = new EdgeLevels(() => plans.all, metrics, wakeAll);
    const webSockets = new WebSockets(config.region, metrics, {
      quietForMs: config.limits.quietForMs,
      webSocketsMax: shareOfLimit(config.webSocketsMax, part),
      drainMs: config.drainMs,
    });
    const counters = new TrafficCounters(metrics);
    const context = {
      edge: config.name,
      holdQueue,
      primaries,
      outages,
      counters,
      cache,
      levels,
      webSockets,
      paths,
    };
    this.#check = new ServingCheck(plans, outages, config.region);
    const connectionsMax = shareOfLimit(config.connectionsMax, part);
    const proxy = new HttpProxy(plans, context, this.#check, {
      ...config,
      connectionsMax,
    });
    proxy.challenges = Challenges.of(config);
    this.#certificates = config.tls
      ? new Certificates({ ...config.tls, ordered: managedCertificateFile(config, "tls") }, metrics)
      : null;
    const { accessLog } = config;
    if (accessLog && lines)
      proxy.log = new AccessLog(config.region, accessLog.query, proxy.listener.networks, lines);
    const spans = config.tracing ? exporterOf(config, config.tracing.collector) : null;
    this.#spans = spans;
    if (spans && config.tracing) {
      proxy.spans = new RequestSpans(spans, config.tracing.share);
      metrics.gauge("holdfast_edge_spans_dropped", {}, () => spans.dropped);
    }
    metrics.gauge("holdfast_edge_stale_bytes", {}, () => cache.bytes);
    metrics.gauge("holdfast_edge_connections", {}, () => proxy.listener.connections);
    const holdMaxMs = config.tcpHoldMaxMs;
    const sessionsMax = shareOfLimit(tcpSessionsMax, part);
    const common = {
      region: config.region,
      hostName: config.host,
      holdMaxMs,
      sessionsMax,
      tls: sqlTls,
      gates,
      cancel: async (request: Buffer) => this.cancel(request) ?? (await cancelElsewhere?.(request)) ?? null,
    };
    this.#sql = new SqlListeners(config, common, metrics, (store) => outages.lostSession(store));
    this.#plans = plans;
    this.#holdQueue = holdQueue;
    this.#primaries = primaries;
    this.#outages = outages;
    this.levels = levels;
    this.cache = cache;
    this.#webSockets = webSockets;
    this.#proxy = proxy;
  }

  follow(table: RoutingTable): void {
    this.served = table;
    const { region, drainMs, graceMs } = this.#config;
    this.#paths.follow(table);
    this.#sql.follow(table);
    this.#plans.follow(table);
    this.#proxy.listener.hasHttp2Service = Object.values(table.services).some(isHttp2);
    // Clients get longer than upstreams, because a request that an upstream loses is retried elsewhere and still needs its
    // client.
    this.#proxy.listener.follow(table.regions[region], drainMs + graceMs);
    const epochs = this.#epochs;
    const changed = Object.keys(table.stores).filter(
      (name) => (epochs.get(name) ?? table.stores[name]?.epoch) !== table.stores[name]?.epoch,
    );
    for (const [name, { epoch }] of Object.entries(table.stores)) epochs.set(name, epoch);
    for (const plan of plansOn(changed, this.#plans)) plan.primaryChanged(monotonicNow());
    for (const store of changed) this.#outages.ended(store);
    this.#webSockets.follow(table, changed);
    this.#primaries.tableChanged();
    this.#holdQueue.wakeAll();
  }

  expectPrimary(store: string, expected: ExpectedPrimary | null): void {
    this.#sql.expectPrimary(store, expected);
  }

  cancel(request: Buffer): CancelTarget | null {
    return this.#sql.cancel(request);
  }

  setRoles(store: string, terms: MoveTerms): void {
    this.#sql.setRoleKeys(store, terms);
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

  inject(fault: TimedFault): void {
    this.#plans.inject(fault);
  }

  updatePaths(view: PathsView, linkKey: string): void {
    this.#paths.update(view, linkKey);
    this.#holdQueue.wakeAll();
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

  metrics(): string {
    return this.#metrics.text();
  }

  traffic(): readonly ServiceTraffic[] {
    const now = monotonicNow();
    const { failing } = this.#primaries;
    return [...this.#plans.all].flatMap((plan) => {
      const traffic = plan.trafficAt(now);
      if (traffic === null) return [];
      const unreached = failing.filter((store) => plan.route.dataStores.includes(store));
      const detoured = plan.route.dataStores.filter((store) => this.#paths.isDetoured(store));
      return {
        ...traffic,
        ...(0 < unreached.length && { unreached }),
        ...(0 < detoured.length && { detoured }),
      };
    });
  }

  state(): ServingState {
    return {
      held: this.#holdQueue.held,
      writersFailing: this.#primaries.failing,
      services: [...this.#plans.all].map((plan) => ({
        name: plan.name,
        active: plan.active,
        repeating: plan.retrying,
        level: this.levels.of(plan).current.level,
        automatic: this.levels.of(plan).automatic,
      })),
      upstreams: [...this.#plans.upstreams].map(({ url, region, isEjected, inFlight, limit }) => ({
        url,
        region,
        ejected: isEjected,
        inFlight,
        limit,
      })),
      stores: this.#sql.stores,
      sqlTrouble: this.#sql.listenError,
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
    this.levels.close();
    await this.#plans.close();
    await this.#spans?.close(spansGraceMs);
  }
}

/** Returns null if SQL clients connect in plain text. */
export function sqlTlsOf(config: ServingOptions["config"], metrics: Metrics): SqlTls | null {
  const { tcpTls } = config;
  return tcpTls
    ? new SqlTls({ ...tcpTls, ordered: managedCertificateFile(config, "tcpTls") }, metrics)
    : null;
}

function isHttp2({ grpc, targets }: ServiceRoute): boolean {
  return grpc !== undefined || targets[0]?.protocol !== undefined;
}

const spansGraceMs = 1000;

function exporterOf({ name, region }: Pick<EdgeConfig, "name" | "region">, url: string): SpanExporter {
  const resource = {
    "service.name": "holdfast-edge",
    "service.instance.id": name,
    "service.version": version,
    "holdfast.region": region,
  };
  return new SpanExporter({ url, resource });
}

/** The services whose writes go to one of these data stores. */
function plansOn(stores: readonly string[], plans: ServicePlans): ServicePlan[] {
  if (stores.length === 0) return [];
  return [...plans.all].filter(({ route }) => route.dataStores.some((name) => stores.includes(name)));
}
