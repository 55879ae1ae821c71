/**
 * A worker process that serves clients. The edge's main process (`workers.ts`) starts it and sends it everything it needs. A
 * worker stores nothing on disk, and does not verify tables again.
 *
 * When the IPC channel breaks, `node:cluster` terminates the worker at once, because it would get no more tables.
 */

import { join } from "node:path";
import { version } from "../../core/model/version.ts";
import { deferred } from "../../host/deferred.ts";
import { keepNames, namesFile } from "../../host/network/dns-cache.ts";
import { connectLocally } from "../../host/network/nat.ts";
import { Credentials } from "../../host/trust/credentials.ts";
import { LiveTrust } from "../../host/trust/live-trust.ts";
import { localGateAt } from "../sql/gate/member-gates.ts";
import type { SqlTls } from "../sql/protocol/sql-tls.ts";
import { TableReading } from "../table/table-reading.ts";
import { LogForwarder } from "../telemetry/log-forwarder.ts";
import { Metrics } from "../telemetry/metrics.ts";
import { setUpLog } from "../telemetry/own-log.ts";
import { setUpCollector } from "./gc-flags.ts";
import { Serving, sqlTlsOf } from "./serving.ts";
import { WorkerGates } from "./worker-gates.ts";
import type { AboutCancel, FromWorker, OrderedTable, ToGates, Told, ToWorker } from "./worker-wire.ts";

/** Interval of the reports on load, for automatic levels, which are updated once a second too. */
const offeredEveryMs = 1000;
/** Interval of full reports. Shorter: the sums miss less if the worker is killed; longer: less work. */
const toldEveryMs = 2000;

const linesEndWithinMs = 1000;

setUpCollector();
const metrics = new Metrics();
/** Needs no keys, because the main process has verified the tables. */
const reading = new TableReading(null);
const trust = new LiveTrust(null);
const begunGates = deferred<WorkerGates>();
const searches = new Map<number, (found: unknown) => void>();
let lastSearch = 0;
let serving: Serving | null = null;
let sqlTls: SqlTls | null = null;
let courier: LogForwarder | null = null;

function say(message: FromWorker, sent?: () => void): void {
  // A process without a channel is about to exit.
  process.send?.(message, undefined, undefined, () => sent?.());
}

/** Asks all workers for the session that a cancel request names (`session-search.ts`). */
function findElsewhere<Found>(member: string | null, request: Buffer): Promise<Found | null> {
  return new Promise((resolve) => {
    const id = ++lastSearch;
    searches.set(id, (found) => {
      searches.delete(id);
      resolve(found as Found | null);
    });
    say({ kind: "find-session", id, member, request });
  });
}

async function obey(message: ToWorker): Promise<void> {
  switch (message.kind) {
    case "begin":
      return begin(message);
    case "table":
      return follow(message);
    case "tell":
      return say({ kind: "told", id: message.id, told: told() });
    case "reload":
      await Promise.all([serving?.reload(), sqlTls?.reload()]);
      return say({ kind: "reloaded", id: message.id });
    case "beside":
      if (serving) serving.levels.beside = message.offered;
      return;
    case "changed":
      return serving?.stale.forget(message.keys);
    case "expect":
      return serving?.expectWriter(message.store, message.expected);
    case "roles":
      return serving?.knowRoles(message.store, message.terms);
    case "fault":
      return serving?.inject(message.fault);
    case "paths":
      return serving?.updatePaths(message.view, message.linkKey);
    case "check-services":
      // Not awaited, because the next table must not wait for health checks.
      void serving?.checkServices().then((value) => say({ kind: "result", id: message.id, value }));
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
      return end();
    default:
      return message satisfies never;
  }
}

async function begin({ config, part, table }: ToWorker & { kind: "begin" }): Promise<void> {
  connectLocally();
  keepNames(join(config.stateDir, namesFile), config.names);
  setUpLog(config.region, config.log ?? "text");
  const { accessLog } = config;
  if (accessLog) {
    const dropped = metrics.counter("holdfast_edge_access_log_dropped_total");
    const send = (text: string, lines: number, sent: () => void) => say({ kind: "lines", text, lines }, sent);
    courier = new LogForwarder(send, accessLog.bufferMaxBytes / part.of, dropped);
  }
  try {
    sqlTls = sqlTlsOf(config, metrics);
    const gates = new WorkerGates(metrics, sqlTls, trust, say, findElsewhere);
    begunGates.resolve(gates);
    serving = new Serving({
      config,
      metrics,
      lines: courier,
      sqlTls,
      trust,
      part,
      localGates: (at) => localGateAt(gates.byMember, at),
      cancelElsewhere: (request) => findElsewhere(null, request),
    });
    serving.stale.onChange = (keys) => say({ kind: "changed", keys });
    if (table) await follow(table);
    say({ kind: "listening", addresses: await serving.listen() });
  } catch (error) {
    const { name, message } = error as Error;
    say({ kind: "failed", error: { name, message } }, () => process.exit(1));
    return;
  }
  setInterval(() => say({ kind: "told", id: null, told: told() }), toldEveryMs).unref();
  setInterval(() => {
    if (serving) say({ kind: "offered", offered: serving.levels.offered });
  }, offeredEveryMs).unref();
}

async function follow({ bytes, order }: OrderedTable): Promise<void> {
  const read = await reading.read(bytes);
  if (read.kind === "misfit") throw new Error(`the first process sent an invalid table: ${read.because}`);
  read.adopt();
  serving?.follow(read.signed.table);
  say({ kind: "goes-by", order });
}

function told(): Told {
  if (!serving) throw new Error("a message arrived before `begin`");
  return { metrics: metrics.read(), state: serving.state() };
}

async function end(): Promise<void> {
  await serving?.close();
  if (serving) await (await begunGates.promise).close();
  await courier?.end(linesEndWithinMs);
  if (serving) say({ kind: "told", id: null, told: told() }, () => process.exit(0));
  else process.exit(0);
}

function isForGates(message: ToWorker | ToGates): message is ToGates {
  return message.kind.startsWith("gate-");
}

let queue: Promise<void> = Promise.resolve();
process.on("message", (message: ToWorker | ToGates | AboutCancel) => {
  if (message.kind === "found") return searches.get(message.id)?.(message.value);
  if (message.kind === "cancel")
    return say({ kind: "result", id: message.id, value: serving?.cancel(message.request) ?? null });
  // An error crashes this process, and a new worker replaces it.
  if (isForGates(message)) void begunGates.promise.then((gates) => gates.obey(message));
  else queue = queue.then(() => obey(message));
});
// Ignore signals, which a terminal or a service manager sends to all processes. The main process stops and reloads workers.
process
  .on("SIGTERM", () => undefined)
  .on("SIGINT", () => undefined)
  .on("SIGHUP", () => undefined);
process.stdout.on("error", () => undefined);
process.stderr.on("error", () => undefined);
say({ kind: "up", version });
