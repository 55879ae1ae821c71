/** Port to the singleton processes of one member. They outlive the agent, so every call inspects the host. */
import type { SpanMs } from "../core/model/time.ts";

export interface Singletons {
  /** Returns the reason why this host refuses the command as a singleton, or "" if it is allowed. */
  whyNotAllowed(name: string): string;
  /** `exited`: the command has exited, and `stop` must remove what it left behind. */
  list(): ReadonlyMap<string, "running" | "exited">;
  /**
   * Creates the process, calls `checkStart`, and runs the command only if that resolves with "". Resolves
   * with "" if the command started, and otherwise with the reason. `variables` are added to its environment:
   * `key` becomes HOLDFAST_KEY.
   */
  start(
    name: string,
    variables: Readonly<Record<string, string>>,
    checkStart: () => Promise<string>,
  ): Promise<string>;
  /** Sends SIGTERM, and SIGKILL after `timeoutMs`. Resolves when no process is left, and rejects if one cannot be killed. */
  stop(name: string, timeoutMs: SpanMs): Promise<void>;
  /** Sends SIGKILL to all. Resolves when no process is left, and rejects if the signal aborts first. */
  kill(signal: AbortSignal): Promise<void>;
  /** The file with the command's output, or the command that shows it. */
  logFile(name: string): string;
  /** Rotates that file if it has grown too large. Never rejects. */
  rotateLog(name: string): Promise<void>;
}
