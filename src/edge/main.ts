/** `node src/edge/main.ts --config FILE.json`: runs one edge. It prints its addresses and shuts down gracefully on SIGTERM. */
import cluster from "node:cluster";
import { join } from "node:path";
import { parseArgs } from "node:util";
import { version } from "../core/model/version.ts";
import { startHangMonitor } from "../host/hang-monitor.ts";
import { dnsCacheFile, installDnsCache } from "../host/network/dns-cache.ts";
import { connectLocally } from "../host/network/nat.ts";
import { raiseOwnPriority } from "../host/priority.ts";
import { setProcessName } from "../host/process-name.ts";
import { readConfig } from "./config.ts";
import { ConfigError } from "./config-error.ts";
import { type RunningEdge, startEdge } from "./edge.ts";
import { ListenError } from "./listen.ts";
import { openFilesWarning } from "./open-files.ts";
import { setGcFlags } from "./processes/gc-flags.ts";
import { exitAfterLog, logError, logEvent, setUpLog } from "./telemetry/process-log.ts";

/** Nice value: ahead of a local PostgreSQL, whose sessions would each delay the edge, but behind agents and fencers. */
const niceWithLocalMember = -5;

async function start(): Promise<RunningEdge> {
  const { values } = parseArgs({ options: { config: { type: "string" } } });
  if (values.config === undefined) throw new ConfigError("the option --config FILE.json is required");
  const config = readConfig(values.config);
  setUpLog(config.region, config.log ?? "text");
  connectLocally();
  installDnsCache(join(config.stateDir, dnsCacheFile), config.names);
  if (config.gates.length > 0) raiseOwnPriority(niceWithLocalMember);
  const warning = openFilesWarning(config.connectionsMax);
  if (warning !== null) logError(warning);
  const workers = () => Object.values(cluster.workers ?? {}).flatMap((worker) => worker?.process.pid ?? []);
  startHangMonitor({ name: "the edge", warn: logError, workers });
  return startEdge(config, values.config);
}

setProcessName("edge");
setGcFlags();
try {
  const edge = await start();
  const { http, https, admin, tcp, tcpReads, gates, dns } = edge;
  let isStopping = false;
  const stop = (): void => {
    if (isStopping) return;
    isStopping = true;
    edge.close().then(
      () => exitAfterLog(0),
      (error: unknown) => {
        logError(`the edge did not stop cleanly: ${String(error)}`);
        return exitAfterLog(1);
      },
    );
  };
  process.on("SIGTERM", stop).on("SIGINT", stop);
  // The process that started the edge may die and close the pipe; the edge continues (TABLE-4), and Node still warns there.
  process.stderr.on("error", () => undefined);
  process.on("SIGHUP", () => void edge.reload());
  // Printed last, because the reader may send a signal at once.
  logEvent({
    event: "edge-started",
    version,
    pid: process.pid,
    http,
    https,
    admin,
    tcp,
    tcpReads,
    gates,
    dns,
  });
} catch (error) {
  if (!(error instanceof ConfigError || error instanceof ListenError)) throw error;
  logError(`${error.code}: ${error.message}`);
  await exitAfterLog(1);
}
