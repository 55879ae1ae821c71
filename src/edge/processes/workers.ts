/**
 * Runs the worker processes that serve clients. The main process serves none itself: it owns the routing table, the gates'
 * orders and the admin listener, and forwards everything to the workers (ADR 0016).
 * - WORKER-1. A table is confirmed when all workers use it. A worker that does not confirm within `goesByWithinMs` is named
 *   in the response, and killed after `endsAfterMs`, so that the old table is out of use. Its replacement starts with the
 *   newest table.
 * - WORKER-2. A worker listens only after it has applied the table that was the newest when it started.
 * - WORKER-3. A worker that exits is replaced after a backoff, which grows with each failure.
 * - WORKER-4. A worker without a report for `silentLooksMax` checks is killed, because its clients get no response. Checks
 *   are counted instead of time, so that a pause of the whole machine kills no worker.
 * - WORKER-5. All workers share the ports: the kernel gives each connection to a worker that is waiting for one.
 * - WORKER-6. A worker does not start if its version differs from that of the main process, which means that a package was
 *   installed since the edge started. The other workers continue until the edge is restarted. If none is left, the edge
 *   exits, and its service manager restarts it.
 * - WORKER-7. A worker that has not confirmed a gate order for `orderLooksMax` checks is killed, which closes its gates.
 */

import cluster from "node:cluster";
import type { RoutingTable } from "../../core/model/routing.ts";
import type { MoveTerms } from "../../core/model/session.ts";
import type { Address } from "../../core/model/topology.ts";
import type { ServiceTraffic } from "../../core/model/traffic/traffic-failover.ts";
import { version } from "../../core/model/version.ts";
import { directPaths, type PathsView } from "../../core/traffic/distance/link-health.ts";
import { mergeChecks, type ServiceCheck } from "../../core/traffic/distance/withdrawal.ts";
import { type Deferred, deferred } from "../../host/deferred.ts";
import { monotonicNow } from "../../host/monotonic.ts";
import { programFile } from "../../host/program-file.ts";
import { LiveTrust } from "../../host/trust/live-trust.ts";
import { Waiters } from "../../host/waiters.ts";
import type { EdgeConfig } from "../config.ts";
import { ConfigError } from "../config-error.ts";
import { ListenError } from "../listen.ts";
import type { GateConfig } from "../sql/gate/gate-control.ts";
import type { ExpectedWriter } from "../sql/proxy/session-host.ts";
import type { SqlAddresses } from "../sql/proxy/sql-listeners.ts";
import type { LineTaker } from "../telemetry/log-sink.ts";
import { type Metrics, metricsText } from "../telemetry/metrics.ts";
import { MetricsSum } from "../telemetry/metrics-sum.ts";
import { complain } from "../telemetry/own-log.ts";
import type { TimedFault } from "../upstreams/service-plan.ts";
import type { Front, ServingAddresses } from "./front.ts";
import { type ServingState, together } from "./serving-state.ts";
import { findSession } from "./session-search.ts";
import { openable, withPorts } from "./shared-addresses.ts";
import { SharedGate } from "./shared-gate.ts";
import { type WorkerOwner, WorkerProcess } from "./worker-process.ts";
import type { FromWorker, OrderedTable, ToSiblings, WorkerFailure } from "./worker-wire.ts";

const program = programFile("src/edge/processes/worker.ts");
const code = "HOLDFAST_EDGE_WORKER";

/** WORKER-1. Half of the time that an agent waits for an edge. */
const goesByWithinMs = 1000;
/** WORKER-1. Shorter: a starved machine loses workers that would have recovered; longer: a failover waits for one that will not. */
const endsAfterMs = 3000;
/** Timeout for a worker to report metrics and state. After it, the worker's previous report is used. */
const toldWithinMs = 500;
const checkedWithinMs = 3000;
const reloadedWithinMs = 5000;
/** WORKER-4. */
const lookEveryMs = 1000;
const silentLooksMax = 10;
/** WORKER-7. Three to four seconds, for the same reasons as `endsAfterMs`. */
const orderLooksMax = 4;
/** WORKER-3. */
const firstPauseMs = 100;
const longestPauseMs = 10_000;
/** The backoff resets for a worker that ran this long, because it is not in a crash loop. */
const livedLongMs = 30_000;
/** Added to the grace period of the clients, for the last lines of the access log. */
const endsWithinMs = 2000;

export interface WorkersOptions {
  readonly config: Omit<EdgeConfig, "adminToken">;
  readonly processes: number;
  /** The metrics of the main process. */
  readonly metrics: Metrics;
  /** Writes the access log of all workers. */
  readonly lines: LineTaker | null;
  /** Certificates for connections to gates; absent: plain text. */
  readonly trust?: LiveTrust;
}

export class Workers implements Front, WorkerOwner {
  readonly #processes: number;
  readonly #trust: LiveTrust;
  readonly #lines: LineTaker | null;
  readonly #metrics: Metrics;
  readonly #sum = new MetricsSum();
  readonly #living = new Map<number, WorkerProcess>();
  /** Failures in a row, per worker index. */
  readonly #failures: number[];
  readonly #restarts = new Map<number, NodeJS.Timeout>();
  readonly #waiters = new Waiters();
  readonly #roles = new Map<string, MoveTerms>();
  readonly #gates = new Map<string, SharedGate>();
  #config: WorkersOptions["config"];
  /** The addresses chosen in place of port 0, by listener. */
  readonly #ports = new Map<string, Address>();
  /** Tables that some worker may still use, by sequence number. */
  readonly #tables = new Map<number, RoutingTable>();
  #table: OrderedTable | null = null;
  #starting: Deferred<ServingAddresses> | null = null;
  #looking: NodeJS.Timeout | null = null;
  #isEnding = false;
  #paths = { view: directPaths, linkKey: "" };
  #isRefusing = false;

  constructor({ config, processes, metrics, lines, trust = new LiveTrust(null) }: WorkersOptions) {
    this.#trust = trust;
    trust.onChange(() => {
      for (const worker of this.#begun) this.#showCertificate(worker);
    });
    this.#config = config;
    this.#processes = processes;
    this.#metrics = metrics;
    this.#lines = lines;
    this.#failures = Array.from({ length: processes }, () => 0);
    metrics.gauge("holdfast_edge_processes", {}, () => this.serving.length);
    metrics.counter("holdfast_edge_process_restarts_total");
  }

  /** The workers that listen. */
  get serving(): readonly number[] {
    return [...this.#living.values()].filter(({ isListening }) => isListening).map(({ pid }) => pid);
  }

  /** The workers that were sent `begin`. */
  get #begun(): readonly WorkerProcess[] {
    return [...this.#living.values()].filter(({ goesBy }) => goesBy !== null);
  }

  /** Makes a gate that every worker runs. */
  shareGate(config: GateConfig): SharedGate {
    const gate = new SharedGate(config, this.#metrics, () => this.#begun);
    this.#gates.set(config.member, gate);
    return gate;
  }

  /** Resolves when all workers listen. If one cannot start, the others are stopped and the promise rejects. */
  async listen(): Promise<ServingAddresses> {
    this.#config = await withPorts(this.#config, this.#ports);
    // WORKER-5. With round-robin every connection would pass through the main process.
    cluster.schedulingPolicy = cluster.SCHED_NONE;
    cluster.setupPrimary({ exec: program, args: [], serialization: "advanced" });
    this.#looking = setInterval(() => this.#look(), lookEveryMs);
    this.#looking.unref();
    this.#starting = deferred();
    for (let index = 0; index < this.#processes; index++) this.#start(index);
    try {
      return await this.#starting.promise;
    } finally {
      this.#starting = null;
    }
  }

  follow(table: RoutingTable, bytes: Uint8Array): void {
    const order = this.#newest + 1;
    this.#table = { bytes, order };
    this.#tables.set(order, table);
    for (const worker of this.#begun) worker.say({ kind: "table", bytes, order });
    this.#endIfLagging(order);
  }

  /** Sent without confirmation. A worker that receives it too late follows the routing table. */
  expectWriter(store: string, expected: ExpectedWriter | null): void {
    for (const worker of this.#begun) worker.say({ kind: "expect", store, expected });
  }

  /** A worker that starts later gets the fault with the next renewal. */
  inject(fault: TimedFault): void {
    for (const worker of this.#begun) worker.say({ kind: "fault", fault });
  }

  updatePaths(view: PathsView, linkKey: string): void {
    this.#paths = { view, linkKey };
    for (const worker of this.#begun) worker.say({ kind: "paths", view, linkKey });
  }

  async checkServices(): Promise<readonly ServiceCheck[]> {
    const checks = await Promise.all(this.#begun.map((worker) => worker.checkServices(checkedWithinMs)));
    return mergeChecks(checks.flat());
  }

  refuseClients(isRefusing: boolean): void {
    this.#isRefusing = isRefusing;
    for (const worker of this.#begun) worker.say({ kind: "refuse-clients", isRefusing });
  }

  #showCertificate(worker: WorkerProcess): void {
    const { credentials, isRequired } = this.#trust;
    if (credentials) worker.say({ kind: "trust", texts: credentials.texts, isRequired });
  }

  knowRoles(store: string, terms: MoveTerms): void {
    this.#roles.set(store, terms);
    for (const worker of this.#begun) worker.say({ kind: "roles", store, terms });
  }

  async changeSql(addresses: SqlAddresses): Promise<string> {
    const next = await withPorts({ ...this.#config, ...addresses }, this.#ports);
    const { tcp, tcpReads, troubles } = await openable(this.#config, next);
    this.#config = { ...this.#config, tcp, tcpReads };
    for (const worker of this.#begun) worker.say({ kind: "sql", addresses: { tcp, tcpReads } });
    // Each worker responds only after it has applied the change.
    await this.#askAll("tell", reloadedWithinMs);
    return [...troubles, this.#together().sqlTrouble].filter((trouble) => trouble !== "").join("; ");
  }

  /** WORKER-1. */
  async whatLags(): Promise<string> {
    await this.#waiters.until(() => this.#lagging().length === 0, goesByWithinMs);
    const lagging = this.#lagging().map((worker) => this.#named(worker));
    return lagging.length === 0
      ? ""
      : `${lagging.join(" and ")} did not confirm the newest routing table within ${goesByWithinMs} ms`;
  }

  /** The oldest table that any worker uses. */
  get served(): RoutingTable | null {
    const orders = [...this.#living.values()].map(({ goesBy }) => goesBy ?? this.#newest);
    const oldest = Math.min(this.#newest, ...orders);
    for (const order of this.#tables.keys()) if (order < oldest) this.#tables.delete(order);
    return this.#tables.get(oldest) ?? null;
  }

  async state(): Promise<ServingState> {
    await this.#askAll("tell", toldWithinMs);
    return this.#together();
  }

  async traffic(): Promise<readonly ServiceTraffic[]> {
    return (await this.state()).traffic;
  }

  #together(): ServingState {
    return together([...this.#living.values()].flatMap(({ last }) => (last ? [last.state] : [])));
  }

  async metrics(): Promise<string> {
    await this.#askAll("tell", toldWithinMs);
    const living = [...this.#living.values()].flatMap(({ last }) => (last ? [last.metrics] : []));
    return metricsText(this.#sum.of(this.#metrics.read(), living));
  }

  async reload(): Promise<void> {
    await this.#askAll("reload", reloadedWithinMs);
  }

  async close(): Promise<void> {
    this.#isEnding = true;
    if (this.#looking) clearInterval(this.#looking);
    for (const timer of this.#restarts.values()) clearTimeout(timer);
    this.#restarts.clear();
    if (this.#living.size === 0) return;
    for (const worker of this.#living.values()) worker.say({ kind: "close" });
    await this.#waiters.until(() => this.#living.size === 0, this.#config.graceMs + endsWithinMs);
    for (const worker of this.#living.values()) worker.kill();
    await this.#waiters.until(() => this.#living.size === 0, endsWithinMs);
  }

  // --- WorkerOwner ---

  up(worker: WorkerProcess, its: string | undefined): void {
    if (this.#isEnding) return worker.kill();
    // WORKER-6.
    if (its !== version) {
      const message = `its program is of another version than this edge, which is ${version}: restart the edge`;
      worker.failure = { name: "Error", message };
      worker.kill();
      if (this.serving.length === 0) process.kill(process.pid, "SIGTERM");
      return;
    }
    worker.goesBy = 0;
    const part = { index: worker.index, of: this.#processes };
    // Its gates need the certificate as soon as they listen.
    this.#showCertificate(worker);
    // WORKER-2. Later messages arrive after this one.
    worker.say({ kind: "begin", config: this.#config, part, table: this.#table });
    for (const [store, terms] of this.#roles) worker.say({ kind: "roles", store, terms });
    worker.say({ kind: "paths", ...this.#paths });
    worker.say({ kind: "refuse-clients", isRefusing: this.#isRefusing });
    for (const gate of this.#gates.values()) void gate.openIn(worker);
    this.#endIfLagging(this.#newest);
  }

  listening(_worker: WorkerProcess, { addresses }: FromWorker & { kind: "listening" }): void {
    if (this.serving.length === this.#processes) this.#starting?.resolve(addresses);
  }

  wentOn(): void {
    this.#waiters.look();
  }

  offered(worker: WorkerProcess): void {
    const offered: Record<string, number> = {};
    for (const other of this.#living.values())
      if (other !== worker)
        for (const [service, rps] of Object.entries(other.offered))
          offered[service] = (offered[service] ?? 0) + rps;
    worker.say({ kind: "beside", offered });
  }

  changed(worker: WorkerProcess, keys: readonly string[]): void {
    for (const other of this.#living.values())
      if (other !== worker && other.goesBy !== null) other.say({ kind: "changed", keys });
  }

  toSiblings(worker: WorkerProcess, message: ToSiblings): void {
    if (message.kind === "gate-news") return this.#gates.get(message.member)?.share(worker, message.news);
    const { id, member, request } = message;
    const found =
      member === null
        ? findSession(this.#begun, (other, withinMs) => other.cancel(request, withinMs))
        : this.#gates.get(member)?.redirect(request);
    void found?.then((value) => worker.say({ kind: "found", id, value: value ?? null }));
  }

  lines(text: string, lines: number): void {
    this.#lines?.push(text, lines);
  }

  ended(worker: WorkerProcess, how: string): void {
    this.#living.delete(worker.index);
    if (worker.last) this.#sum.retire(worker.last.metrics);
    this.#waiters.look();
    const { index, failure, startedAt } = worker;
    const because = failure === null ? how : `${how}: ${failure.message}`;
    const error = new Error(`${this.#named(worker)} ended ${because}`);
    this.#replace(index, monotonicNow() - startedAt, error, failure === null ? error : errorOf(failure));
  }

  /** WORKER-3. `first`: the error to report if no worker has served yet. */
  #replace(index: number, livedMs: number, error: Error, first = error): void {
    if (this.#isEnding) return;
    if (this.#starting) {
      this.#isEnding = true;
      this.#starting.reject(first);
      return;
    }
    this.#metrics.count("holdfast_edge_process_restarts_total");
    const failures = livedMs < livedLongMs ? (this.#failures[index] as number) : 0;
    this.#failures[index] = failures + 1;
    const pauseMs = Math.min(longestPauseMs, firstPauseMs * 2 ** failures);
    complain(`${code}: ${error.message}; a new process starts in ${pauseMs} ms`);
    const start = (): void => {
      this.#restarts.delete(index);
      this.#start(index);
    };
    this.#restarts.set(index, setTimeout(start, pauseMs));
  }

  #start(index: number): void {
    try {
      this.#living.set(index, new WorkerProcess(cluster.fork(), index, monotonicNow(), this));
    } catch (error) {
      const { message } = error as Error;
      this.#replace(
        index,
        0,
        new Error(`process ${index + 1} of ${this.#processes} cannot start: ${message}`),
      );
    }
  }

  get #newest(): number {
    return this.#table?.order ?? 0;
  }

  #lagging(): readonly WorkerProcess[] {
    return [...this.#living.values()].filter((worker) => lags(worker, this.#newest));
  }

  /** WORKER-1. Kills the workers that lag now and still do after `endsAfterMs`. */
  #endIfLagging(order: number): void {
    const lagging = [...this.#living.values()].filter((worker) => lags(worker, order));
    if (lagging.length === 0) return;
    setTimeout(() => {
      for (const worker of lagging) {
        if (worker.hasEnded || !lags(worker, order)) continue;
        this.#giveUp(worker, `did not confirm the newest routing table within ${endsAfterMs} ms`);
      }
    }, endsAfterMs).unref();
  }

  /** WORKER-4, WORKER-7. */
  #look(): void {
    for (const worker of this.#living.values())
      if (worker.lookAtSilence() === silentLooksMax)
        this.#giveUp(worker, `did not respond for ${(silentLooksMax * lookEveryMs) / 1000} s`);
      else if (worker.lookAtOrders() === orderLooksMax) this.#giveUp(worker, "did not confirm a gate order");
  }

  #giveUp(worker: WorkerProcess, because: string): void {
    complain(`${code}: ${this.#named(worker)} ${because}, so the edge replaces it`);
    worker.kill();
  }

  async #askAll(kind: "tell" | "reload", withinMs: number): Promise<void> {
    await Promise.all([...this.#living.values()].map((worker) => worker.ask(kind, withinMs)));
  }

  #named({ index, pid }: WorkerProcess): string {
    return `process ${index + 1} of ${this.#processes} (pid ${pid})`;
  }
}

/** A worker without `begin` does not lag, because it serves no clients. */
function lags({ goesBy }: WorkerProcess, order: number): boolean {
  return goesBy !== null && goesBy < order;
}

function errorOf({ name, message }: WorkerFailure): Error {
  if (name === "ListenError") return new ListenError(message);
  return name === "ConfigError" ? new ConfigError(message) : new Error(message);
}
