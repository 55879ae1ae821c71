/** Starts the load in a separate process, receives its statistics, and reads the record of all requests at the end. */
import { spawn } from "node:child_process";
import { once } from "node:events";
import { writeFileSync } from "node:fs";
import { createInterface } from "node:readline";
import type { SpanMs } from "../../core/model/time.ts";
import { programFile } from "../../host/program-file.ts";
import { type LoadConfig, loadDefaults } from "./generator.ts";
import { type LoadHistory, readHistory } from "./record.ts";
import type { LiveStats } from "./stats.ts";

export type LoadRunConfig = LoadConfig & {
  /** File for the record of all requests, written at the end. */
  readonly recordFile: string;
};

/** The required settings. The others have defaults (`loadDefaults`). */
export type LoadRequest = Pick<LoadRunConfig, "run" | "places" | "recordFile"> & Partial<LoadConfig>;

/** Messages from the parent to the load, one JSON line each. */
export type LoadCommand =
  | { readonly kind: "stop" }
  | { readonly kind: "rates"; readonly ordersPerSecond: number; readonly readsPerSecond: number };

/** Messages from the load to the parent, one JSON line each. Statistics come every 100 ms. */
export type LoadReport =
  | LiveStats
  | {
      readonly kind: "finished";
      readonly recordFile: string;
      readonly requests: number;
      readonly problems: readonly string[];
    };

export interface Load extends AsyncDisposable {
  readonly pid: number;
  /** The newest statistics; null before the first. */
  latest(): LiveStats | null;
  setRates(rates: { readonly ordersPerSecond: number; readonly readsPerSecond: number }): void;
  /** Stops sending, waits for requests in flight, and resolves with all requests of the run. */
  stop(): Promise<LoadHistory>;
}

export interface LoadEnvironment {
  readonly onLive?: (stats: LiveStats) => void;
  /** Prefix of the command, such as `["nsenter", "--net=/run/netns/clients"]`. */
  readonly prefix?: readonly string[];
}

const main = programFile("src/lab/load/load-main.ts");
/** Time to write the record after the deadline of the last request. */
const writeMs: SpanMs = 10_000;

export function startLoad(request: LoadRequest, environment: LoadEnvironment = {}): Load {
  const config = configFrom(request);
  const configFile = `${config.recordFile}.config.json`;
  writeFileSync(configFile, JSON.stringify(config), { mode: 0o600 });

  const [command, ...rest] = [...(environment.prefix ?? []), process.execPath, main, "--config", configFile];
  const child = spawn(command ?? process.execPath, rest, {
    stdio: ["pipe", "pipe", "inherit"],
    // Linux divides CPU time among sessions, and each PostgreSQL process has its own. After a promotion, the many clients
    // of a network lab would starve in one shared session.
    detached: environment.prefix !== undefined,
  });
  // `close` and not `exit`, because the last output may arrive after the exit.
  const exited = once(child, "close");
  // `stop` reports a missing command. Without this it would first be an unhandled rejection.
  exited.catch(() => {});
  let latest: LiveStats | null = null;
  let finished = false;
  createInterface(child.stdout).on("line", (line) => {
    const report = JSON.parse(line) as LoadReport;
    if (report.kind === "finished") finished = true;
    else {
      latest = report;
      environment.onLive?.(report);
    }
  });
  // The exit of the process reports the failure of a write to it.
  child.stdin.on("error", () => {});
  const sendCommand = (command: LoadCommand) => child.stdin.write(`${JSON.stringify(command)}\n`);

  return {
    pid: Number(child.pid),
    latest: () => latest,
    setRates: (rates) => void sendCommand({ kind: "rates", ...rates }),
    async stop() {
      sendCommand({ kind: "stop" });
      const killTimer = setTimeout(() => child.kill("SIGKILL"), config.deadlineMs + writeMs);
      await exited.finally(() => clearTimeout(killTimer));
      if (!finished)
        throw new Error(
          `the load generator (process ${child.pid}) exited with ${child.exitCode ?? child.signalCode} and wrote no record`,
        );
      return readHistory(config.recordFile);
    },
    async [Symbol.asyncDispose]() {
      if (child.exitCode === null && child.signalCode === null) child.kill("SIGKILL");
      await exited.catch(() => {});
    },
  };
}

/** Adds the defaults, and refuses settings with which a run could prove nothing. */
export function configFrom(request: LoadRequest): LoadRunConfig {
  const config = { ...loadDefaults, ...request };
  const wrong = [
    /^[A-Za-z0-9-]{1,40}$/.test(config.run) ? "" : "run: 1 to 40 letters, digits and dashes",
    config.places.length > 0 && config.places.every(({ edges }) => edges.length > 0)
      ? ""
      : "places: at least one, each with at least one edge",
    0 <= config.unsafeShare && config.unsafeShare <= 1 ? "" : "unsafeShare: 0 to 1",
    config.ordersPerSecond >= 0 && config.readsPerSecond >= 0 ? "" : "rates: 0 or more a second",
    config.attemptTimeoutMs > 0 && config.deadlineMs >= config.attemptTimeoutMs
      ? ""
      : "deadlineMs: at least attemptTimeoutMs, which is above 0",
  ].filter(Boolean);
  if (wrong.length > 0) throw new RangeError(`cannot generate load: ${wrong.join("; ")}`);
  return config;
}
