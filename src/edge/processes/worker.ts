/**
 * A worker process that serves clients. The edge's main process (`workers.ts`) starts it and sends it everything it needs. A
 * worker stores nothing on disk, and does not verify tables again.
 *
 * When the IPC channel breaks, `node:cluster` terminates the worker at once, because it would get no more tables.
 */

import { join } from "node:path";
import { version } from "../../core/model/version.ts";
import { monotonicNow } from "../../host/monotonic.ts";
import { dnsCacheFile, installDnsCache } from "../../host/network/dns-cache.ts";
import { connectLocally } from "../../host/network/nat.ts";
import { setProcessName } from "../../host/process-name.ts";
import { Credentials } from "../../host/trust/credentials.ts";
import { LiveTrust } from "../../host/trust/live-trust.ts";
import { localGateAt } from "../sql/gate/member-gates.ts";
import type { SqlTls } from "../sql/protocol/sql-tls.ts";
import { TableLoader } from "../table/table-loader.ts";
import { LogForwarder } from "../telemetry/log-forwarder.ts";
import { Metrics } from "../telemetry/metrics.ts";
import { flushLog, setUpLog } from "../telemetry/process-log.ts";
import { setGcFlags } from "./gc-flags.ts";
import { Serving, sqlTlsOf } from "./serving.ts";
import { WorkerGates } from "./worker-gates.ts";
import type {
  CancelMessage,
  FromWorker,
  SequencedTable,
  ToGates,
  ToWorker,
  WorkerReport,
} from "./worker-messages.ts";

/** Interval of the reports on load, for automatic levels, which are updated once a second too. */
const loadReportEveryMs = 1000;
/** The interval between full reports. A shorter interval loses fewer counts if the worker is killed, but costs more work. */
const reportEveryMs = 2000;

const logFlushTimeoutMs = 1000;

setProcessName("worker");
setGcFlags();
const metrics = new Metrics();
/** Needs no keys, because the main process has verified the tables. */
const tableLoader = new TableLoader(null);
const trust = new LiveTrust(null);
const gatesReady = Promise.withResolvers<WorkerGates>();
const awaitedReplies = new Map<number, (reply: unknown) => void>();
let lastRequestId = 0;
let serving: Serving | null = null;
let sqlTls: SqlTls | null = null;
let logForwarder: LogForwarder | null = null;

function send(message: FromWorker, sent?: () => void): void {
  // A process without a channel is about to exit.
  process.send?.(message, undefined, undefined, () => sent?.());
}

function askMainProcess<Reply>(message: (id: number) => FromWorker): Promise<Reply | null> {
  return new Promise((resolve) => {
    const id = ++lastRequestId;
    awaitedReplies.set(id, (reply) => {
      awaitedReplies.delete(id);
      resolve(reply as Reply | null);
    });
    send(message(id));
  });
}

/** Asks all workers for the session that a cancel request names (`session-search.ts`). */
function findInOtherWorkers<Found>(member: string | null, request: Buffer): Promise<Found | null> {
  return askMainProcess((id) => ({ kind: "find-session", id, member, request }));
}

async function handleMessage(message: ToWorker): Promise<void> {
  switch (message.kind) {
    case "initialize":
      return initialize(message).catch(failStart);
    case "listen":
      return listen().catch(failStart);
    case "table":
      await applyTable(message);
      return send({ kind: "table-applied", sequence: message.sequence });
    case "get-report":
      return send({ kind: "report", id: message.id, report: createReport() });
    case "reload":
      await Promise.all([serving?.reload(), sqlTls?.reload()]);
      return send({ kind: "reloaded", id: message.id });
    case "sibling-load":
      if (serving) serving.levels.otherWorkersRps = message.rpsByService;
      return;
    case "busy":
      return serving?.busy.receive(message.instances, monotonicNow());
    case "cache-invalidated":
      return serving?.cache.evict(message.keys);
    case "cache-setting":
      return serving?.configureCache(message.setting);
    case "log-settings":
      return serving?.configureLogs(message.settings);
    case "cache-purge":
      serving?.purgeCache(message.service);
      return send({ kind: "result", id: message.id, value: true });
    case "expect-primary":
      return serving?.expectPrimary(message.store, message.expected);
    case "roles":
      return serving?.setRoles(message.store, message.roleKeys);
    case "fault":
      return serving?.injectFault(message.fault);
    case "paths":
      return serving?.updatePaths(message.view, message.linkKey);
    case "check-services":
      // Not awaited, because the next table must not wait for health checks.
      void serving?.checkServices().then((value) => send({ kind: "result", id: message.id, value }));
      return;
    case "refuse-clients":
      return serving?.refuseClients(message.isRefusing);
    case "sql":
      await serving?.changeSql(message.addresses);
      return;
    case "trust":
      trust.isRequired = message.isRequired;
      return trust.replace(new Credentials(message.texts));
    case "close":
      return shutDown();
    default:
      return message satisfies never;
  }
}

async function initialize({ config, workerShare, table }: ToWorker & { kind: "initialize" }): Promise<void> {
  connectLocally();
  installDnsCache(join(config.stateDir, dnsCacheFile), config.names);
  setUpLog(config.region, config.log ?? "text");
  const { accessLog } = config;
  if (accessLog) {
    const dropped = metrics.counter("holdfast_edge_access_log_dropped_total");
    const sendLines = (text: string, lines: number, sent: () => void) =>
      send({ kind: "access-log", text, lines }, sent);
    logForwarder = new LogForwarder(sendLines, accessLog.bufferMaxBytes / workerShare.of, dropped);
  }
  sqlTls = sqlTlsOf(config, metrics);
  const gates = new WorkerGates(metrics, sqlTls, trust, send, askMainProcess);
  gates.onReadOnly = (store, offer) => serving?.readOnly.update(store, offer);
  gatesReady.resolve(gates);
  serving = new Serving({
    config,
    metrics,
    logSink: logForwarder,
    sqlTls,
    trust,
    workerShare,
    localGates: (at) => localGateAt(gates.byMember, at),
    cancelInOtherWorkers: (request) => findInOtherWorkers(null, request),
  });
  serving.busy.onReport = (instance) => send({ kind: "busy", instance });
  serving.cache.onInvalidated = (keys) => send({ kind: "cache-invalidated", keys });
  if (table) await applyTable(table);
  send({ kind: "initialized", sequence: table?.sequence ?? 0 });
}

/** Never resolves, so that no later message is handled. */
function failStart({ name, message }: Error): Promise<never> {
  return new Promise(() => send({ kind: "failed", error: { name, message } }, () => process.exit(1)));
}

async function listen(): Promise<void> {
  if (!serving) throw new Error("`listen` arrived before `initialize`");
  send({ kind: "listening", addresses: await serving.listen() });
  setInterval(() => send({ kind: "report", id: null, report: createReport() }), reportEveryMs).unref();
  setInterval(() => {
    if (serving) send({ kind: "load-report", rpsByService: serving.levels.incomingRpsByService });
  }, loadReportEveryMs).unref();
}

async function applyTable({ bytes }: SequencedTable): Promise<void> {
  const loaded = await tableLoader.read(bytes);
  if (loaded.kind === "malformed")
    throw new Error(`the first process sent an invalid table: ${loaded.because}`);
  loaded.setAsBaseline();
  serving?.applyTable(loaded.signed.table);
}

function createReport(): WorkerReport {
  if (!serving) throw new Error("a message arrived before `initialize`");
  return { metrics: metrics.read(), state: serving.state() };
}

async function shutDown(): Promise<void> {
  await serving?.close();
  if (serving) await (await gatesReady.promise).close();
  await Promise.all([logForwarder?.end(logFlushTimeoutMs), flushLog()]);
  if (serving) send({ kind: "report", id: null, report: createReport() }, () => process.exit(0));
  else process.exit(0);
}

function isForGates(message: ToWorker | ToGates): message is ToGates {
  return message.kind.startsWith("gate-");
}

let queue: Promise<void> = Promise.resolve();
process.on("message", (message: ToWorker | ToGates | CancelMessage) => {
  if (message.kind === "reply") return awaitedReplies.get(message.id)?.(message.value);
  if (message.kind === "cancel")
    return send({ kind: "result", id: message.id, value: serving?.cancel(message.request) ?? null });
  // An error crashes this process, and a new worker replaces it.
  if (isForGates(message)) void gatesReady.promise.then((gates) => gates.handleMessage(message));
  else queue = queue.then(() => handleMessage(message));
});
// Ignore signals, which a terminal or a service manager sends to all processes. The main process stops and reloads workers.
process
  .on("SIGTERM", () => undefined)
  .on("SIGINT", () => undefined)
  .on("SIGHUP", () => undefined);
process.stdout.on("error", () => undefined);
process.stderr.on("error", () => undefined);
send({ kind: "up", version });
