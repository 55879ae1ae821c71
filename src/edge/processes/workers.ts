/**
 * Runs the worker processes that serve clients. The main process serves none itself: it owns the routing table, the gates'
 * orders and the admin listener, and forwards everything to the workers (ADR 0016).
 * - WORKER-1. A table is confirmed when all workers use it. A worker that does not confirm within `tableConfirmTimeoutMs` is named
 *   in the response, and killed after `killLaggingAfterMs`, so that the old table is out of use. Its replacement starts with the
 *   newest table.
 * - WORKER-2. A worker joins the others when it has done the slow part of its start. Until then it has no listener and no gate, so
 *   nothing waits for it, and its only limit is `startChecksMax`. It applies the current state before it listens. At
 *   the edge's start all workers join together, so that the edge serves no client before it handles signals and gate orders.
 * - WORKER-3. A worker that exits is replaced after a backoff, which grows with each failure. While the edge starts, only a worker
 *   that was killed for being slow is replaced: a busy host is no reason to exit. Any other exit fails the start.
 * - WORKER-4. A worker without a report for `checksWithoutMessageMax` checks is killed, because its clients get no response. Checks
 *   are counted instead of time, so that a pause of the whole machine kills no worker.
 * - WORKER-5. All workers share the ports: the kernel gives each connection to a worker that is waiting for one.
 * - WORKER-6. A worker does not start if its version differs from that of the main process, which means that a package was
 *   installed since the edge started. The other workers continue until the edge is restarted. If none is left, the edge
 *   exits, and its service manager restarts it.
 * - WORKER-7. A worker that has not confirmed a gate order for `unconfirmedChecksMax` checks is killed, which closes its gates.
 */

import cluster from "node:cluster";
import type { LogSettings } from "../../core/model/primitives/log-settings.ts";
import type { RoutingTable } from "../../core/model/routing.ts";
import type { SessionMoveSettings } from "../../core/model/session.ts";
import type { Address } from "../../core/model/topology.ts";
import type { ServiceTraffic } from "../../core/model/traffic/traffic-failover.ts";
import { version } from "../../core/model/version.ts";
import { BusyInstances } from "../../core/traffic/busy-instances.ts";
import { directPaths, type PathsView } from "../../core/traffic/distance/link-health.ts";
import { mergeChecks, type ServiceCheck } from "../../core/traffic/distance/withdrawal.ts";
import { monotonicNow } from "../../host/monotonic.ts";
import { programFile } from "../../host/program-file.ts";
import { LiveTrust } from "../../host/trust/live-trust.ts";
import { Waiters } from "../../host/waiters.ts";
import type { EdgeConfig } from "../config.ts";
import { ConfigError } from "../config-error.ts";
import { ListenError } from "../listen.ts";
import type { GateConfig } from "../sql/gate/gate-control.ts";
import type { ExpectedPrimary } from "../sql/proxy/session-listener.ts";
import type { SqlAddresses } from "../sql/proxy/sql-listeners.ts";
import type { LineSink } from "../telemetry/log-sink.ts";
import type { Metrics } from "../telemetry/metrics.ts";
import { type MetricsSnapshot, MetricsSum } from "../telemetry/metrics-sum.ts";
import { logError } from "../telemetry/process-log.ts";
import type { TimedFault } from "../upstreams/service-backend.ts";
import type { Frontend, ServingAddresses } from "./frontend.ts";
import { mergeStates, type ServingState } from "./serving-state.ts";
import { findSession } from "./session-search.ts";
import { assignFreePorts, bindableAddresses } from "./shared-addresses.ts";
import { SharedGate } from "./shared-gate.ts";
import type { FromWorker, SequencedTable, ToSiblings, WorkerFailure } from "./worker-messages.ts";
import { type WorkerOwner, WorkerProcess } from "./worker-process.ts";

const program = programFile("src/edge/processes/worker.ts");
const code = "HOLDFAST_EDGE_WORKER";

/** WORKER-1. Half of the time that an agent waits for an edge. */
const tableConfirmTimeoutMs = 1000;
/**
 * How long a worker may lag before it is killed (WORKER-1). With a shorter limit, a starved machine loses workers that
 * would have recovered. With a longer one, a failover waits for a worker that will not recover.
 */
const killLaggingAfterMs = 3000;
/** Timeout for a worker to report metrics and state. After it, the worker's previous report is used. */
const reportTimeoutMs = 500;
const serviceCheckTimeoutMs = 3000;
const reloadTimeoutMs = 5000;
/** The interval between liveness checks of the workers (WORKER-4). */
const checkEveryMs = 1000;
const checksWithoutMessageMax = 10;
/** WORKER-2. Generous, because on a starved host a replacement would be as slow, and would add to the load. */
const startChecksMax = 120;
/** WORKER-7. Three to four seconds, for the same reasons as `killLaggingAfterMs`. */
const unconfirmedChecksMax = 4;
/** The backoff before a worker is replaced (WORKER-3). */
const initialBackoffMs = 100;
const backoffMaxMs = 10_000;
/** The backoff resets for a worker that ran this long, because it is not in a crash loop. */
const stableUptimeMs = 30_000;
/** Added to the grace period of the clients, for the last lines of the access log. */
const exitTimeoutMs = 2000;

export interface WorkersOptions {
  readonly config: Omit<EdgeConfig, "adminToken">;
  readonly processes: number;
  /** The metrics of the main process. */
  readonly metrics: Metrics;
  /** Writes the access log of all workers. */
  readonly logSink: LineSink | null;
  /** Certificates for connections to gates. Without them, these connections use plain text. */
  readonly trust?: LiveTrust;
}

export class Workers implements Frontend, WorkerOwner {
  readonly #processes: number;
  readonly #trust: LiveTrust;
  readonly #accessLog: LineSink | null;
  readonly #metrics: Metrics;
  readonly #sum = new MetricsSum();
  readonly #running = new Map<number, WorkerProcess>();
  /** Failures in a row, per worker index. */
  readonly #failures: number[];
  readonly #restarts = new Map<number, NodeJS.Timeout>();
  readonly #waiters = new Waiters();
  readonly #roles = new Map<string, SessionMoveSettings>();
  readonly #gates = new Map<string, SharedGate>();
  #config: WorkersOptions["config"];
  /** The addresses chosen in place of port 0, by listener. */
  readonly #ports = new Map<string, Address>();
  /** Tables that some worker may still use, by sequence number. */
  readonly #tables = new Map<number, RoutingTable>();
  #table: SequencedTable | null = null;
  #starting: PromiseWithResolvers<ServingAddresses> | null = null;
  #checkTimer: NodeJS.Timeout | null = null;
  #isClosing = false;
  #paths = { view: directPaths, linkKey: "" };
  #isRefusing = false;
  readonly #busy = new BusyInstances();
  readonly busy: Frontend["busy"] = {
    reported: (now) => this.#busy.reported(now),
    receive: (instances) => {
      for (const worker of this.#joined) worker.send({ kind: "busy", instances });
    },
  };

  constructor({ config, processes, metrics, logSink, trust = new LiveTrust(null) }: WorkersOptions) {
    this.#trust = trust;
    trust.onChange(() => {
      for (const worker of this.#joined) this.#sendCertificate(worker);
    });
    this.#busy.onReport = (instance) => this.busy.receive([instance], monotonicNow());
    this.#config = config;
    this.#processes = processes;
    this.#metrics = metrics;
    this.#accessLog = logSink;
    this.#failures = Array.from({ length: processes }, () => 0);
    metrics.gauge("holdfast_edge_processes", {}, () => this.pids.length);
    metrics.counter("holdfast_edge_process_restarts_total");
  }

  /** The workers that listen. */
  get pids(): readonly number[] {
    return [...this.#running.values()].filter(({ isListening }) => isListening).map(({ pid }) => pid);
  }

  /** The workers that were sent `listen` (WORKER-2). */
  get #joined(): readonly WorkerProcess[] {
    return [...this.#running.values()].filter(({ tableSequence }) => tableSequence !== null);
  }

  /** Makes a gate that every worker runs. */
  shareGate(config: GateConfig): SharedGate {
    const gate = new SharedGate(config, this.#metrics, () => this.#joined);
    this.#gates.set(config.member, gate);
    return gate;
  }

  /** Resolves when all workers listen. If one cannot start, the others are stopped and the promise rejects. */
  async listen(): Promise<ServingAddresses> {
    this.#config = await assignFreePorts(this.#config, this.#ports);
    // WORKER-5. With round-robin every connection would pass through the main process.
    cluster.schedulingPolicy = cluster.SCHED_NONE;
    cluster.setupPrimary({ exec: program, args: [], serialization: "advanced" });
    this.#checkTimer = setInterval(() => this.#checkWorkers(), checkEveryMs);
    this.#checkTimer.unref();
    this.#starting = Promise.withResolvers();
    for (let index = 0; index < this.#processes; index++) this.#start(index);
    try {
      return await this.#starting.promise;
    } finally {
      this.#starting = null;
    }
  }

  applyTable(table: RoutingTable, bytes: Uint8Array): void {
    const sequence = this.#newestSequence + 1;
    this.#table = { bytes, sequence };
    this.#tables.set(sequence, table);
    for (const worker of this.#joined) worker.send({ kind: "table", bytes, sequence });
    this.#killIfLagging(sequence);
  }

  /** Sent without confirmation. A worker that receives it too late follows the routing table. */
  expectPrimary(store: string, expected: ExpectedPrimary | null): void {
    for (const worker of this.#joined) worker.send({ kind: "expect-primary", store, expected });
  }

  /** A worker that starts later gets the fault with the next renewal. */
  injectFault(fault: TimedFault): void {
    for (const worker of this.#joined) worker.send({ kind: "fault", fault });
  }

  configureCache(setting: boolean | undefined): void {
    this.#config = { ...this.#config, cache: setting };
    for (const worker of this.#joined) worker.send({ kind: "cache-setting", setting });
  }

  configureLogs(settings: LogSettings | undefined): void {
    this.#config = { ...this.#config, logs: settings };
    for (const worker of this.#joined) worker.send({ kind: "log-settings", settings });
  }

  async purgeCache(service: string | null): Promise<boolean> {
    const confirmations = this.#joined.map((worker) => worker.purgeCache(service, reportTimeoutMs));
    return (await Promise.all(confirmations)).every(Boolean);
  }

  updatePaths(view: PathsView, linkKey: string): void {
    this.#paths = { view, linkKey };
    for (const worker of this.#joined) worker.send({ kind: "paths", view, linkKey });
  }

  async checkServices(): Promise<readonly ServiceCheck[]> {
    const checks = await Promise.all(
      this.#joined.map((worker) => worker.checkServices(serviceCheckTimeoutMs)),
    );
    return mergeChecks(checks.flat());
  }

  refuseClients(isRefusing: boolean): void {
    this.#isRefusing = isRefusing;
    for (const worker of this.#joined) worker.send({ kind: "refuse-clients", isRefusing });
  }

  #sendCertificate(worker: WorkerProcess): void {
    const { credentials, isRequired } = this.#trust;
    if (credentials) worker.send({ kind: "trust", texts: credentials.texts, isRequired });
  }

  setRoles(store: string, roleKeys: SessionMoveSettings): void {
    this.#roles.set(store, roleKeys);
    for (const worker of this.#joined) worker.send({ kind: "roles", store, roleKeys });
  }

  async changeSql(addresses: SqlAddresses): Promise<string> {
    const next = await assignFreePorts({ ...this.#config, ...addresses }, this.#ports);
    const { tcp, tcpReads, problems } = await bindableAddresses(this.#config, next);
    this.#config = { ...this.#config, tcp, tcpReads };
    for (const worker of this.#joined) worker.send({ kind: "sql", addresses: { tcp, tcpReads } });
    // Each worker responds only after it has applied the change.
    await this.#requestAll("get-report", reloadTimeoutMs);
    return [...problems, this.#mergedState().sqlListenError].filter((problem) => problem !== "").join("; ");
  }

  /** Waits for the workers to confirm the newest table, and names those that did not (WORKER-1). */
  async describeLag(): Promise<string> {
    await this.#waiters.until(() => this.#lagging().length === 0, tableConfirmTimeoutMs);
    const lagging = this.#lagging().map((worker) => this.#describe(worker));
    return lagging.length === 0
      ? ""
      : `${lagging.join(" and ")} did not confirm the newest routing table within ${tableConfirmTimeoutMs} ms`;
  }

  /** The oldest table that any worker uses. */
  get tableInUse(): RoutingTable | null {
    const sequences = [...this.#running.values()].map(
      ({ tableSequence }) => tableSequence ?? this.#newestSequence,
    );
    const oldest = Math.min(this.#newestSequence, ...sequences);
    for (const sequence of this.#tables.keys()) if (sequence < oldest) this.#tables.delete(sequence);
    return this.#tables.get(oldest) ?? null;
  }

  async state(): Promise<ServingState> {
    await this.#requestAll("get-report", reportTimeoutMs);
    return this.#mergedState();
  }

  async traffic(): Promise<readonly ServiceTraffic[]> {
    return (await this.state()).traffic;
  }

  #mergedState(): ServingState {
    return mergeStates(
      [...this.#running.values()].flatMap(({ lastReport }) => (lastReport ? [lastReport.state] : [])),
    );
  }

  async metrics(): Promise<MetricsSnapshot> {
    await this.#requestAll("get-report", reportTimeoutMs);
    const running = [...this.#running.values()].flatMap(({ lastReport }) =>
      lastReport ? [lastReport.metrics] : [],
    );
    return this.#sum.total(this.#metrics.read(), running);
  }

  async reload(): Promise<void> {
    await this.#requestAll("reload", reloadTimeoutMs);
  }

  async close(): Promise<void> {
    this.#isClosing = true;
    if (this.#checkTimer) clearInterval(this.#checkTimer);
    for (const timer of this.#restarts.values()) clearTimeout(timer);
    this.#restarts.clear();
    if (this.#running.size === 0) return;
    for (const worker of this.#running.values())
      if (worker.tableSequence === null) worker.kill();
      else worker.send({ kind: "close" });
    await this.#waiters.until(() => this.#running.size === 0, this.#config.graceMs + exitTimeoutMs);
    for (const worker of this.#running.values()) worker.kill();
    await this.#waiters.until(() => this.#running.size === 0, exitTimeoutMs);
  }

  // --- WorkerOwner ---

  started(worker: WorkerProcess, workerVersion: string | undefined): void {
    if (this.#isClosing) return worker.kill();
    // WORKER-6.
    if (workerVersion !== version) {
      const message = `the worker's program has a different version from this edge, which is ${version}: restart the edge`;
      worker.failure = { name: "Error", message };
      worker.kill();
      if (this.pids.length === 0) process.kill(process.pid, "SIGTERM");
      return;
    }
    const workerShare = { index: worker.index, of: this.#processes };
    this.#sendCertificate(worker);
    worker.send({ kind: "initialize", config: this.#config, workerShare, table: this.#table });
  }

  initialized(): void {
    const ready = [...this.#running.values()].filter(({ initialSequence }) => initialSequence !== null);
    if (this.#isClosing || (this.#starting && ready.length < this.#processes)) return;
    for (const worker of ready) if (worker.tableSequence === null) this.#join(worker);
  }

  /** WORKER-2. Any part of the state may have changed since `initialize`, so all of it comes before `listen`. */
  #join(worker: WorkerProcess): void {
    worker.tableSequence = this.#newestSequence;
    this.#sendCertificate(worker);
    if (this.#table && worker.initialSequence !== this.#table.sequence)
      worker.send({ kind: "table", ...this.#table });
    worker.send({ kind: "cache-setting", setting: this.#config.cache });
    worker.send({ kind: "log-settings", settings: this.#config.logs });
    worker.send({ kind: "sql", addresses: { tcp: this.#config.tcp, tcpReads: this.#config.tcpReads } });
    for (const [store, roleKeys] of this.#roles) worker.send({ kind: "roles", store, roleKeys });
    worker.send({ kind: "paths", ...this.#paths });
    worker.send({ kind: "refuse-clients", isRefusing: this.#isRefusing });
    void worker.request("reload", reloadTimeoutMs);
    worker.send({ kind: "listen" });
    for (const gate of this.#gates.values()) void gate.openIn(worker);
  }

  listening(_worker: WorkerProcess, { addresses }: FromWorker & { kind: "listening" }): void {
    if (this.pids.length === this.#processes) this.#starting?.resolve(addresses);
  }

  tableApplied(): void {
    this.#waiters.notify();
  }

  /** Responds to a worker's load report with the total load of the other workers. */
  loadReported(worker: WorkerProcess): void {
    const rpsByService: Record<string, number> = {};
    for (const other of this.#running.values())
      if (other !== worker)
        for (const [service, rps] of Object.entries(other.rpsByService))
          rpsByService[service] = (rpsByService[service] ?? 0) + rps;
    worker.send({ kind: "sibling-load", rpsByService });
  }

  cacheInvalidated(worker: WorkerProcess, keys: readonly string[]): void {
    for (const other of this.#running.values())
      if (other !== worker && other.tableSequence !== null) other.send({ kind: "cache-invalidated", keys });
  }

  relayToSiblings(worker: WorkerProcess, message: ToSiblings): void {
    if (message.kind === "busy") return this.#busy.report(message.instance, monotonicNow());
    if (message.kind === "gate-update")
      return this.#gates.get(message.member)?.broadcastUpdate(worker, message.update);
    const reply = (value: unknown) => worker.send({ kind: "reply", id: message.id, value: value ?? null });
    if (message.kind === "read-position")
      return void Promise.resolve(this.#gates.get(message.member)?.positions.read()).then(reply);
    if (message.kind === "announce-signal")
      return void Promise.resolve(this.#gates.get(message.member)?.announceSignal(message.signal)).then(
        reply,
      );
    const { member, request } = message;
    const found =
      member === null
        ? findSession(this.#joined, (other, timeoutMs) => other.cancel(request, timeoutMs))
        : this.#gates.get(member)?.resolveCancelRequest(request);
    void found?.then(reply);
  }

  writeAccessLog(text: string, lines: number): void {
    this.#accessLog?.push(text, lines);
  }

  exited(worker: WorkerProcess, exitReason: string): void {
    this.#running.delete(worker.index);
    if (worker.lastReport) this.#sum.addExited(worker.lastReport.metrics);
    this.#waiters.notify();
    const { index, failure, startedAt } = worker;
    const because = failure === null ? exitReason : `${exitReason}: ${failure.message}`;
    const error = new Error(`${this.#describe(worker)} ended ${because}`);
    const startupError = failure ? errorOf(failure) : worker.wasTooSlow ? null : error;
    this.#replace(index, monotonicNow() - startedAt, error, startupError);
  }

  /** WORKER-3. `startupError` fails the edge's start, if that is still in progress. */
  #replace(index: number, uptimeMs: number, error: Error, startupError: Error | null = error): void {
    if (this.#isClosing) return;
    if (this.#starting && startupError) {
      this.#isClosing = true;
      this.#starting.reject(startupError);
      return;
    }
    this.#metrics.count("holdfast_edge_process_restarts_total");
    const failures = uptimeMs < stableUptimeMs ? (this.#failures[index] as number) : 0;
    this.#failures[index] = failures + 1;
    const backoffMs = Math.min(backoffMaxMs, initialBackoffMs * 2 ** failures);
    logError(`${code}: ${error.message}; a new process starts in ${backoffMs} ms`);
    const start = (): void => {
      this.#restarts.delete(index);
      this.#start(index);
    };
    this.#restarts.set(index, setTimeout(start, backoffMs));
  }

  #start(index: number): void {
    try {
      this.#running.set(index, new WorkerProcess(cluster.fork(), index, monotonicNow(), this));
    } catch (error) {
      const { message } = error as Error;
      this.#replace(
        index,
        0,
        new Error(`process ${index + 1} of ${this.#processes} cannot start: ${message}`),
      );
    }
  }

  get #newestSequence(): number {
    return this.#table?.sequence ?? 0;
  }

  #lagging(): readonly WorkerProcess[] {
    return [...this.#running.values()].filter((worker) => lags(worker, this.#newestSequence));
  }

  /** WORKER-1. Kills the workers that lag now and still do after `killLaggingAfterMs`. */
  #killIfLagging(sequence: number): void {
    const lagging = [...this.#running.values()].filter((worker) => lags(worker, sequence));
    if (lagging.length === 0) return;
    setTimeout(() => {
      for (const worker of lagging) {
        if (worker.hasExited || !lags(worker, sequence)) continue;
        this.#kill(worker, `did not confirm the newest routing table within ${killLaggingAfterMs} ms`);
      }
    }, killLaggingAfterMs).unref();
  }

  /** Kills workers that do not start (WORKER-2), send no reports (WORKER-4), or do not confirm a gate order (WORKER-7). */
  #checkWorkers(): void {
    for (const worker of this.#running.values())
      if (worker.countStartCheck() === startChecksMax)
        this.#kill(worker, `did not start within ${(startChecksMax * checkEveryMs) / 1000} s`);
      else if (worker.countCheckWithoutMessage() === checksWithoutMessageMax)
        this.#kill(worker, `did not respond for ${(checksWithoutMessageMax * checkEveryMs) / 1000} s`);
      else if (worker.countUnconfirmedCheck() === unconfirmedChecksMax)
        this.#kill(worker, "did not confirm a gate state change");
  }

  #kill(worker: WorkerProcess, because: string): void {
    logError(`${code}: ${this.#describe(worker)} ${because}, so the edge replaces it`);
    worker.wasTooSlow = true;
    worker.kill();
  }

  /** Requests a report or a reload from every worker. */
  async #requestAll(kind: "get-report" | "reload", timeoutMs: number): Promise<void> {
    await Promise.all([...this.#running.values()].map((worker) => worker.request(kind, timeoutMs)));
  }

  #describe({ index, pid }: WorkerProcess): string {
    return `process ${index + 1} of ${this.#processes} (pid ${pid})`;
  }
}

/** A worker that has not joined does not lag, because it serves no clients. */
function lags({ tableSequence }: WorkerProcess, sequence: number): boolean {
  return tableSequence !== null && tableSequence < sequence;
}

function errorOf({ name, message }: WorkerFailure): Error {
  if (name === "ListenError") return new ListenError(message);
  return name === "ConfigError" ? new ConfigError(message) : new Error(message);
}
