/** One edge: starts the listeners, the routing table and the gates, and stops them in order. */

import { randomUUID } from "node:crypto";
import { availableParallelism } from "node:os";
import { join } from "node:path";
import { hasCertificates, ownVersionInfo } from "../core/model/formats.ts";
import type { RoutingTable } from "../core/model/routing.ts";
import type { Address } from "../core/model/topology.ts";
import { version } from "../core/model/version.ts";
import { fencedAt } from "../core/sql/gate.ts";
import { RelayClient } from "../host/instances/relay-client.ts";
import { monotonicNow } from "../host/monotonic.ts";
import { StallWatch } from "../host/stalls.ts";
import { failoverFields } from "../host/telemetry/failover-trace.ts";
import { logResource } from "../host/telemetry/log-resource.ts";
import { MetricsExporter } from "../host/telemetry/metrics-exporter.ts";
import { CertificateOrders } from "./acme/orders.ts";
import { AdminServer } from "./admin.ts";
import { type EdgeConfig, processesMax } from "./config.ts";
import { ConfigError } from "./config-error.ts";
import { DnsServer } from "./dns/dns.ts";
import { EdgeCertificate } from "./edge-certificate.ts";
import { LinkMonitor } from "./links/link-monitor.ts";
import { WithdrawalLoop } from "./links/withdrawal-loop.ts";
import { LiveConfig } from "./live-config.ts";
import type { Frontend, ServingAddresses } from "./processes/frontend.ts";
import { Serving, sqlTlsOf } from "./processes/serving.ts";
import { Workers } from "./processes/workers.ts";
import { Relay } from "./relay.ts";
import { MemberGate } from "./sql/gate/gate.ts";
import type { GateControl } from "./sql/gate/gate-control.ts";
import { localGateAt, MemberGates } from "./sql/gate/member-gates.ts";
import { TableHolder } from "./table/table-holder.ts";
import { Trust } from "./table/trust.ts";
import { TcpRoutes } from "./tcp-routes/tcp-routes.ts";
import { LogSink } from "./telemetry/log-sink.ts";
import { Metrics, metricsText } from "./telemetry/metrics.ts";
import { outcomesIn } from "./telemetry/outcomes.ts";
import { exportLog, logError, logEvent } from "./telemetry/process-log.ts";

export interface RunningEdge extends ServingAddresses {
  readonly admin: Address;
  readonly gates: Readonly<Record<string, Address>>;
  /** The DNS listen address, or null if the edge serves no DNS itself. It may still update other DNS servers. */
  readonly dns?: Address | null;
  /** Rereads the configuration file, reloads the certificates and reopens the access log. */
  reload(): Promise<void>;
  /** Stops accepting, lets requests in flight finish within `graceMs`, then closes everything. */
  close(): Promise<void>;
}

/** Time for the last lines of the access log, because the disk may be slow. */
const logFlushTimeoutMs = 1000;
/** This interval is short enough, because renewal tools replace a certificate days before it expires. */
const certificateCheckEveryMs = 10_000;
const metricsFlushTimeoutMs = 500;

/** Starts an edge. `file`: the configuration file to watch for changes; null keeps the initial configuration. */
export async function startEdge(initialConfig: EdgeConfig, file: string | null = null): Promise<RunningEdge> {
  const { adminToken, ...config } = initialConfig;
  const metrics = new Metrics();
  exportLog(config.logs, config, metrics);
  const trust = await Trust.open(config.stateDir, { token: adminToken, keys: config.keys });
  const certificate = await EdgeCertificate.open(config.stateDir, config.processTls ?? null);
  const tables = await TableHolder.open(config.stateDir, trust, metrics);
  const logSink = config.accessLog ? openLog(config.accessLog, metrics) : null;
  const processes =
    config.processes === "auto" ? Math.min(processesMax, availableParallelism()) : config.processes;
  // Each of several processes loads its own certificates.
  const sqlTls = processes === 1 ? sqlTlsOf(config, metrics) : null;
  const frontend: Frontend =
    processes === 1
      ? new Serving({
          config,
          metrics,
          logSink,
          sqlTls,
          trust: certificate.live,
          localGates: (at) => localGateAt(gates.byMember, at),
        })
      : new Workers({ config, processes, metrics, logSink, trust: certificate.live });
  const dnsServer = config.dns
    ? new DnsServer({ edge: config.name, config: config.dns, token: adminToken }, metrics)
    : null;
  const relayFile = join(config.stateDir, "relayed-instances.json");
  const relay = new Relay(config.region, certificate.live, relayFile, config.connectionsMax, metrics);
  const client = new RelayClient(certificate.live);
  const monitor = new LinkMonitor(config.region, client, (view) => {
    frontend.updatePaths(view, trust.linkKey);
    withdrawal.wake();
  });
  monitor.onBusy = (instances) => frontend.busy.receive(instances, monotonicNow());
  client.linkKey = trust.linkKey;
  frontend.updatePaths(monitor.view, trust.linkKey);
  trust.onKeys = (keys) => {
    tables.setKeys(keys);
    client.linkKey = trust.linkKey;
    frontend.updatePaths(monitor.view, trust.linkKey);
  };
  const withdrawal: WithdrawalLoop = new WithdrawalLoop({
    monitor,
    client,
    checkServices: () => frontend.checkServices(),
    withdraw: (services) => dnsServer?.withdraw(config.region, services),
    refuseClients: (isRefusing) => frontend.refuseClients(isRefusing),
  });
  metrics.gauge("holdfast_edge_links_up", {}, () => Object.keys(monitor.reachableRegions).length);
  metrics.gauge("holdfast_edge_second_paths", {}, () => Object.keys(monitor.view.detours).length);
  metrics.gauge("holdfast_edge_withdrawn_services", {}, () => withdrawal.current.services.length);
  const applyTableToGate = (gate: GateControl, { stores }: RoutingTable): void => {
    const store = gate.config.dataStore === null ? undefined : stores[gate.config.dataStore];
    const readers = store?.localReads && {
      region: config.region,
      hasPrimary: store.writer?.region === config.region,
    };
    if (store) gate.follow(store.epoch, store.changing, readers);
  };
  const gates = new MemberGates(config.gates, (gateConfig) => {
    const gate =
      frontend instanceof Workers
        ? frontend.shareGate(gateConfig)
        : new MemberGate(gateConfig, metrics, sqlTls, certificate.live);
    const { member, dataStore } = gateConfig;
    if (gate instanceof MemberGate && frontend instanceof Serving)
      gate.onReadOnly = (store, offer) => frontend.readOnly.update(store, offer);
    if (tables.table) applyTableToGate(gate, tables.table);
    if (dataStore !== null)
      gate.onLogin = (epoch) => {
        const at = gate.boundAddress;
        frontend.expectPrimary(dataStore, epoch !== null && at !== null ? { member, epoch, gate: at } : null);
      };
    return gate;
  });

  // EXTERNAL-7. No gate protects an external database, so a stored table may name one that was replaced while this host was off.
  const unconfirmedWriters = () =>
    tables.isConfirmed
      ? []
      : Object.values(tables.table?.stores ?? {}).flatMap(({ external, writer }) =>
          external && writer ? writer.member : [],
        );
  const routes = new TcpRoutes(config.tcpHoldMaxMs, metrics, (member) => {
    const gate = gates.byMember.get(member);
    return (
      (gate !== undefined && fencedAt(gate.state) <= monotonicNow()) || unconfirmedWriters().includes(member)
    );
  });

  const stalls = new StallWatch();
  const epochs = new Map<string, number>();
  /** Logs each change of primary, with the same ids as the agents' logs and spans. */
  const logPrimaryChanges = ({ stores }: RoutingTable): void => {
    const topology = config.processTls?.topology;
    for (const [dataStore, { epoch, writer }] of Object.entries(stores)) {
      const previousEpoch = epochs.get(dataStore) ?? epoch;
      epochs.set(dataStore, epoch);
      if (epoch <= previousEpoch) continue;
      // The ids derive from the topology's name, and the table has only its digest.
      const ids = topology === undefined ? {} : failoverFields(topology, dataStore, epoch, config.region);
      logEvent({ event: "writer-changed", dataStore, epoch, writer: writer?.member ?? null, ...ids });
    }
  };
  const applyTable = (): void => {
    const { table, bytes } = tables;
    if (!table) return;
    logPrimaryChanges(table);
    // Sessions to the old primary close before any request reaches the new one (SAFE-4).
    for (const gate of gates.byMember.values()) applyTableToGate(gate, table);
    routes.applyTable(table);
    frontend.applyTable(table, bytes);
    relay.applyTable(table);
    monitor.applyTable(table);
    dnsServer?.applyTable(table);
  };
  tables.onApplied(applyTable);
  tables.describeLag = async () => frontend.describeLag();
  applyTable();
  metrics.gauge("holdfast_edge_build_info", { version: ownVersionInfo.version }, () => 1);
  metrics.gauge("holdfast_edge_table_generation", {}, () => frontend.tableInUse?.generation ?? 0);
  metrics.gauge("holdfast_edge_table_epoch", {}, () => frontend.tableInUse?.epoch ?? 0);

  const liveConfig =
    file === null
      ? null
      : new LiveConfig(file, initialConfig, async (next) => {
          const { tcp, tcpReads, tcpRoutes, gates: gateConfigs } = next;
          frontend.configureCache(next.cache);
          exportLog(next.logs, config, metrics);
          frontend.configureLogs(next.logs);
          const problems = [
            await frontend.changeSql({ tcp, tcpReads }),
            ...(await gates.change(gateConfigs)),
            ...(await routes.change(tcpRoutes)),
          ];
          return problems.filter((problem) => problem !== "").join("; ");
        });

  const state = async (): Promise<unknown> => {
    const gateStates = [...gates.byMember].map(async ([member, gate]) => ({
      member,
      ...gate.state,
      ...(await gate.counts()),
    }));
    const { held, writersFailing, services, upstreams, stores, certificates } = await frontend.state();
    const { tableInUse } = frontend;
    return {
      edge: config.name,
      region: config.region,
      ...ownVersionInfo,
      stalledMs: gates.byMember.size > 0 ? stalls.recentMs : undefined,
      reads: ownVersionInfo.reads.filter(
        (name) => name !== hasCertificates || certificate.live.credentials !== null,
      ),
      table: tableInUse && {
        epoch: tableInUse.epoch,
        generation: tableInUse.generation,
        digest: tableInUse.digest,
        because: tableInUse.because,
      },
      ...(unconfirmedWriters().length > 0 && { isUnconfirmed: true }),
      processes: frontend.pids,
      held,
      writersFailing,
      services,
      upstreams,
      stores,
      certificates,
      gates: await Promise.all(gateStates),
      ...(monitor.sites.length > 0 && {
        paths: { ...monitor.view, reaches: monitor.reachableRegions, withdrawn: withdrawal.current.services },
      }),
      ...(liveConfig && { configuration: liveConfig.view }),
      ...(dnsServer && { dns: dnsServer.zones }),
    };
  };
  const notReadyReason = (): string => {
    if (tables.table === null) return "no routing table yet";
    return frontend.pids.length === 0 ? "none of the edge's processes serves requests" : "";
  };
  const boot = randomUUID();
  const startedAt = monotonicNow();
  const admin = new AdminServer({
    tables,
    gates: gates.byMember,
    trust,
    certificate,
    relay,
    busyInstances: () => frontend.busy.reported(monotonicNow()),
    reachableRegions: () => monitor.reachableRegions,
    servableServices: async () =>
      (await frontend.checkServices()).flatMap(({ service, canServe }) => (canServe ? service : [])),
    state,
    traffic: async () => ({ services: await frontend.traffic() }),
    setRoles: (store, roleKeys) => frontend.setRoles(store, roleKeys),
    purgeCache: async (service) => frontend.purgeCache(service),
    inject: (fault) => frontend.injectFault(fault),
    metrics: async () => metricsText(await frontend.metrics()),
    async outcomes() {
      const counters = outcomesIn(await frontend.metrics());
      return { edge: config.name, boot, uptimeMs: Math.round(monotonicNow() - startedAt), counters };
    },
    async writesInFlight() {
      // Read first, so that every request that began under an older table is in the counts.
      const generation = frontend.tableInUse?.generation ?? 0;
      const { services } = await frontend.state();
      return { generation, services: services.flatMap(({ name, writing }) => (writing === 0 ? [] : name)) };
    },
    countGateCommand: (member, outcome) =>
      metrics.count("holdfast_edge_gate_orders_total", { member, outcome }),
    notReadyReason,
  });

  const reloadCertificates = () => Promise.all([frontend.reload(), sqlTls?.reload()]);
  const acmeOrders = new CertificateOrders(config, metrics, reloadCertificates);
  const reload = async (): Promise<void> => {
    dnsServer?.reload();
    acmeOrders.retry();
    await Promise.all([reloadCertificates(), logSink?.reopen(), certificate.reload(), liveConfig?.reload()]);
  };
  const certificateTimer = setInterval(() => void certificate.reload(), certificateCheckEveryMs).unref();

  const exporter = config.metrics
    ? new MetricsExporter({
        url: config.metrics.collector,
        everyMs: config.metrics.everyMs,
        resource: logResource("edge", version, config.region, config.name),
        read: async () => metricsText(await frontend.metrics()),
      })
    : null;

  const close = async (): Promise<void> => {
    clearInterval(certificateTimer);
    monitor.close();
    withdrawal.close();
    liveConfig?.close();
    await acmeOrders.close();
    await exporter?.close(metricsFlushTimeoutMs);
    routes.close();
    stalls[Symbol.dispose]();
    await frontend.close();
    sqlTls?.close();
    await logSink?.end(logFlushTimeoutMs);
    await gates.close();
    await relay.close();
    await admin.close(500);
    await dnsServer?.close();
    await tables.close();
  };

  try {
    const addresses = {
      admin: await admin.listen(config.admin),
      ...(await frontend.listen()),
      ...(dnsServer && { dns: await dnsServer.listen() }),
      gates: await gates.listen(),
    };
    // A route whose port is in use must not keep the region's gates from starting. With a configuration file, the edge
    // retries every second.
    for (const problem of await routes.change(config.tcpRoutes)) logError(problem);
    liveConfig?.start();
    void acmeOrders.start();
    return { ...addresses, reload, close };
  } catch (error) {
    await close();
    throw error;
  }
}

function openLog(options: NonNullable<EdgeConfig["accessLog"]>, metrics: Metrics): LogSink {
  try {
    return new LogSink(options, metrics.counter("holdfast_edge_access_log_dropped_total"));
  } catch (error) {
    throw new ConfigError(`cannot open the access log: ${(error as Error).message}`, { cause: error });
  }
}
