/** The workload as a separate process, for clients that run elsewhere, such as in a network namespace. */
import { spawn } from "node:child_process";
import { once } from "node:events";
import { writeFileSync } from "node:fs";
import { text } from "node:stream/consumers";
import { programFile } from "../../host/program-file.ts";
import { readHistoryFile } from "./history-file.ts";
import type { WorkloadOptions, WorkloadResult } from "./workload.ts";

export type WorkloadConfig = Pick<WorkloadOptions, "run" | "places"> &
  Partial<Omit<WorkloadOptions, "signal">> & { readonly historyFile: string };

const main = programFile("src/lab/history/workload-main.ts");

export interface RunningWorkload {
  readonly pid: number;
  /** Stops new operations. After a last read of every object, `result` resolves. */
  stop(): void;
  /** Rejects with the error output if the process fails. An end before `stop` is one of the problems. */
  readonly result: Promise<WorkloadResult>;
}

/** `prefix`: of the command, such as `["nsenter", "--net=/run/netns/clients"]`. */
export function startWorkload(config: WorkloadConfig, prefix: readonly string[] = []): RunningWorkload {
  const configFile = `${config.historyFile}.config.json`;
  // Readable only by the owner, because connection strings contain a password.
  writeFileSync(configFile, JSON.stringify(config), { mode: 0o600 });
  const [command, ...rest] = [...prefix, process.execPath, main, "--config", configFile];
  // The end of its stdin stops the process, so that it does not outlive its parent.
  const child = spawn(command, rest, { stdio: ["pipe", "pipe", "pipe"] });
  child.stdin.on("error", () => {});
  let isStopRequested = false;
  const result = (async (): Promise<WorkloadResult> => {
    const [stderr, stdout, [code]] = await Promise.all([
      text(child.stderr),
      text(child.stdout),
      once(child, "close") as Promise<[number | null]>,
    ]);
    if (code !== 0)
      throw new Error(`the clients of ${config.run} stopped with exit code ${code}: ${stderr.slice(-2000)}`);
    const { problems } = JSON.parse(stdout) as Pick<WorkloadResult, "problems">;
    const unseen = isStopRequested ? [] : ["the clients that record the history stopped too early"];
    return { history: readHistoryFile(config.historyFile), problems: [...problems, ...unseen] };
  })();
  // `result` reports an early death. Without this it would first be an unhandled rejection.
  result.catch(() => {});
  return {
    pid: child.pid ?? 0,
    stop() {
      isStopRequested = true;
      child.stdin.end();
    },
    result,
  };
}
