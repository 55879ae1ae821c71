/** Starts a process for one archive task, and stops it with the agent. */

import { spawn } from "node:child_process";
import { createInterface } from "node:readline";
import { HoldfastError } from "../../core/model/error-code.ts";
import { noInspector } from "../../host/exec.ts";
import { jsonIfAny } from "../../host/files/json.ts";
import { programFile } from "../../host/program-file.ts";
import type { ArchiveOutcome, RunArchiveTask } from "../../ports/archive-tasks.ts";

/** One line of the process's output: its progress or, finally, its result. */
export type TaskOutput =
  | { readonly progress: string }
  | { readonly outcome: ArchiveOutcome }
  | { readonly because: string; readonly isKeyFault: boolean };

export interface TaskInput {
  readonly order: Parameters<RunArchiveTask>[0];
  readonly secretsDir: string;
  readonly pgBin: string | undefined;
  readonly pgUser: string | undefined;
}

export function archiveTasks({ secretsDir, pgBin, pgUser }: Omit<TaskInput, "order">): RunArchiveTask {
  return async (order, signal, reportProgress) => {
    const input: TaskInput = { order, secretsDir, pgBin, pgUser };
    signal.throwIfAborted();
    const child = spawn(process.execPath, [noInspector, programFile("src/agent/process/archive-main.ts")], {
      stdio: ["pipe", "pipe", "ignore"],
      env: { ...process.env, NODE_NO_WARNINGS: "1" },
      signal,
      killSignal: "SIGTERM",
    });
    // The child exits when its stdin closes, however this process terminates.
    child.stdin.on("error", () => undefined);
    child.stdin.write(`${JSON.stringify(input)}\n`);
    let last: TaskOutput | null = null;
    createInterface({ input: child.stdout }).on("line", (line) => {
      last = jsonIfAny(line) as TaskOutput | null;
      if (last && "progress" in last) reportProgress?.(last.progress);
    });
    const how = await new Promise<string>((resolve) => {
      child.once("error", ({ message }) => resolve(message));
      child.once("close", (code, by) => resolve(by ?? `exit ${code}`));
    });
    signal.throwIfAborted();
    const answer = last as TaskOutput | null;
    if (answer && "outcome" in answer) return answer.outcome;
    const failure = answer && "because" in answer ? answer : null;
    throw new HoldfastError(
      failure?.isKeyFault ? "HOLDFAST_ARCHIVE_KEY" : "HOLDFAST_ARCHIVE_PLACE",
      failure?.because ?? `the archive process exited: ${how}`,
    );
  };
}
