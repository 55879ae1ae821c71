/** Runs the writers in a separate process and network. */
import { type ChildProcess, spawn } from "node:child_process";
import { once } from "node:events";
import { readFileSync, writeFileSync } from "node:fs";
import { createInterface } from "node:readline";
import { fileURLToPath } from "node:url";
import type { LiveWriters, WriterConfig, WriterRecord } from "./writer-record.ts";

const main = fileURLToPath(new URL("./writer-main.ts", import.meta.url));
/** Time to save the record, in addition to the longest write. */
const writeMs = 10_000;

export interface Writers extends AsyncDisposable {
  readonly pid: number;
  latest(): LiveWriters;
  /** Stops writing, and resolves with every acknowledgement. */
  stop(): Promise<WriterRecord>;
}

export function startWriters(config: WriterConfig, prefix: readonly string[]): Writers {
  const configFile = `${config.recordFile}.config.json`;
  // It holds connection strings, and so a password.
  writeFileSync(configFile, JSON.stringify(config), { mode: 0o600 });
  const [command, ...args] = [...prefix, process.execPath, main, "--config", configFile];
  const child = spawn(command, args, { stdio: ["pipe", "pipe", "inherit"] });
  const gone = once(child, "exit");
  // The error is reported by `stop`, not as an unhandled rejection in the meantime.
  gone.catch(() => undefined);
  child.stdin.on("error", () => undefined);
  let latest: LiveWriters = { terms: [], acknowledged: 0, failures: {} };
  createInterface(child.stdout).on("line", (line) => {
    latest = JSON.parse(line) as LiveWriters;
  });
  return {
    pid: child.pid ?? 0,
    latest: () => latest,
    async stop() {
      child.stdin.end();
      const force = setTimeout(() => child.kill("SIGKILL"), config.statementTimeoutMs + writeMs);
      await gone.finally(() => clearTimeout(force));
      if (child.exitCode !== 0)
        throw new Error(`the writers ended with ${child.exitCode ?? child.signalCode} and without a record`);
      return JSON.parse(readFileSync(config.recordFile, "utf8")) as WriterRecord;
    },
    [Symbol.asyncDispose]: () => end(child, gone),
  };
}

async function end(child: ChildProcess, gone: Promise<unknown>): Promise<void> {
  if (child.exitCode === null && child.signalCode === null) child.kill("SIGKILL");
  await gone.catch(() => undefined);
}
