/** A real process of the lab: started with its own log, ready when its output says so, and restarted after an unexpected death. */
import { type ChildProcess, spawn } from "node:child_process";
import { closeSync, lstatSync, mkdirSync, openSync, readFileSync, statSync, writeFileSync } from "node:fs";
import { setPriority, tmpdir } from "node:os";
import { join } from "node:path";
import { setTimeout as sleep } from "node:timers/promises";
import { textIn } from "../host/files/best-effort.ts";
import { signalTo } from "../host/signal.ts";
import { markedEnvironment, markedWith } from "./marked-processes.ts";
import { ownUserId } from "./net/user-namespace.ts";

export type Role = "agent" | "door" | "edge" | "etcd" | "fencer" | "service";

export interface ProcessSpec {
  /** Unique in the lab, such as `agent eu-west`. */
  readonly name: string;
  readonly role: Role;
  readonly region: string;
  /** Default: the Node that runs the lab. */
  readonly command?: string;
  readonly args: readonly string[];
  readonly env: Readonly<Record<string, string>>;
  readonly logFile: string;
  /** The output that signals readiness. If empty, the process is ready at once. */
  readonly readyText: string;
  /** Set for a user's command. All its descendants inherit this marker and receive every signal. */
  readonly mark?: string;
  readonly cwd?: string;
  /** Not started with its region, but by name. */
  readonly startsLater?: boolean;
  /** Called when it has ended by itself, or could not start. */
  readonly onEnd?: (how: string) => void;
  /** Prefix of the command, such as `["nsenter", "--net=/run/netns/west"]`. */
  readonly prefix?: readonly string[];
  /** The `nice` value, if the lab may set it. Default: that of the lab. */
  readonly priority?: number;
}

/** Pauses between restarts, growing from the first to the longest, so that a broken process does not use up the machine. */
const restartFirstMs = 100;
const restartMaxMs = 5000;
/** A dozen processes load the same files. With a shared compile cache they start in a third of the time. */
const compileCachePath = join(tmpdir(), `holdfast-compile-cache-${ownUserId()}`);
/** Ample: starting takes a second on an idle machine, and took more than a minute at a load of 30. */
const readyWithinMs = 180_000;

export class LabProcess {
  readonly spec: ProcessSpec;
  #child: ChildProcess | null = null;
  /** Whether the process should run. Only then a death leads to a restart. */
  #wanted = false;
  #restartMs = restartFirstMs;
  #logFrom = 0;
  #stops = 0;
  #isRetired = false;
  #killed: ChildProcess | null = null;
  /** The signal or exit code of each exit that the lab did not cause. */
  readonly crashes: string[] = [];

  constructor(spec: ProcessSpec) {
    this.spec = spec;
  }

  /** Null if the process is not running. */
  get pid(): number | null {
    const child = this.#child;
    return child && child.exitCode === null && child.signalCode === null ? (child.pid ?? null) : null;
  }

  /** From now on it never starts again: a fault that ends while the lab closes must not bring its region back. */
  retire(): void {
    this.#isRetired = true;
  }

  start(): void {
    if (this.#isRetired) return;
    this.#wanted = true;
    if (this.pid !== null) return;
    const { mark, cwd } = this.spec;
    this.#logFrom = sizeOf(this.spec.logFile);
    const log = openSync(this.spec.logFile, "a", 0o600);
    try {
      const [command, ...rest] = [
        ...(this.spec.prefix ?? []),
        this.spec.command ?? process.execPath,
        ...this.spec.args,
      ];
      const child = spawn(command ?? process.execPath, rest, {
        // In a session of its own, as under a service manager, because Linux divides CPU time among sessions first: in the lab's
        // session, etcd would starve the service and the clients. Ctrl-C in a terminal does not reach it: the lab stops it in order.
        detached: true,
        stdio: ["ignore", log, log],
        ...(cwd !== undefined && { cwd }),
        env:
          mark === undefined
            ? { ...process.env, ...this.spec.env, NODE_NO_WARNINGS: "1", ...compileCache() }
            : markedEnvironment({ ...process.env, ...this.spec.env }, mark),
      });
      this.#child = child;
      trySetPriority(child, this.spec.priority);
      child.on("error", (error) => {
        if (child.pid === undefined) this.spec.onEnd?.(error.message);
      });
      child.on("exit", (code, signal) => this.#onExit(child, signal ?? `exit code ${code}`));
    } finally {
      closeSync(log);
    }
  }

  /**
   * Resolves with true when the process is ready, and rejects with the end of its log if it fails. False: another fault has
   * stopped the process on purpose, and will start it again.
   */
  async ready(signal: AbortSignal): Promise<boolean> {
    const until = performance.now() + readyWithinMs;
    while (!this.#logContains(this.spec.readyText)) {
      if (signal.aborted) throw signal.reason;
      if (!this.#wanted) return false;
      if (performance.now() > until)
        throw new Error(
          `${this.spec.name} did not become ready within ${readyWithinMs / 1000} s; the end of ${this.spec.logFile}:\n${this.logTail()}`,
        );
      await sleep(20);
    }
    this.#restartMs = restartFirstMs;
    return true;
  }

  /** Sends SIGKILL or another signal. The process is restarted only with `restart`. */
  kill(signal: NodeJS.Signals = "SIGKILL", restart = false): void {
    this.#wanted = restart;
    this.#killed = this.#child;
    this.signal(signal);
  }

  /**
   * Stops the process until the returned function is called. That returns false if another fault has stopped the process since,
   * which then starts it again.
   */
  stop(): () => boolean {
    this.kill("SIGKILL");
    this.#stops++;
    const stop = this.#stops;
    return () => {
      if (this.#stops !== stop) return false;
      this.start();
      return true;
    };
  }

  signal(signal: NodeJS.Signals): void {
    for (const pid of this.pids) signalTo(pid, signal);
  }

  /** The PIDs of the process and of an edge's workers, or of everything that a user's command has started. */
  get pids(): readonly number[] {
    const { pid, spec } = this;
    if (spec.mark !== undefined) return markedWith(spec.mark);
    if (pid === null) return [];
    const workers = spec.role === "edge" ? textIn(`/proc/${pid}/task/${pid}/children`) : "";
    return [pid, ...workers.split(" ").filter(Boolean).map(Number)];
  }

  /** Stops the process gracefully, and by force after `graceMs`. Resolves when it is gone. */
  async end(graceMs = 3000): Promise<void> {
    this.#wanted = false;
    if (this.spec.mark !== undefined) return this.#endAll(graceMs);
    const child = this.#child;
    if (!child || this.pid === null) return;
    const gone = new Promise<void>((resolve) => child.once("exit", () => resolve()));
    child.kill("SIGCONT");
    child.kill("SIGTERM");
    const force = setTimeout(() => child.kill("SIGKILL"), graceMs);
    await gone;
    clearTimeout(force);
  }

  /** Waits for the exit after SIGKILL. Processes that a user's command starts meanwhile are killed too. */
  async gone(): Promise<void> {
    while (this.pid !== null) await sleep(5);
    if (this.spec.mark !== undefined) await this.#endAll(0);
  }

  async #endAll(graceMs: number): Promise<void> {
    const forceAt = performance.now() + graceMs;
    if (graceMs > 0) for (const signal of ["SIGCONT", "SIGTERM"] as const) this.signal(signal);
    while (this.pids.length > 0) {
      if (forceAt <= performance.now()) this.signal("SIGKILL");
      await sleep(20);
    }
  }

  /** The last lines of its log, for error messages. */
  logTail(lines = 15): string {
    try {
      return readFileSync(this.spec.logFile, "utf8").trimEnd().split("\n").slice(-lines).join("\n");
    } catch {
      return "(no log)";
    }
  }

  #logContains(text: string): boolean {
    try {
      return readFileSync(this.spec.logFile).subarray(this.#logFrom).includes(text);
    } catch {
      return false;
    }
  }

  #onExit(child: ChildProcess, how: string): void {
    if (this.#child !== child || !this.#wanted) return;
    if (child !== this.#killed) this.crashes.push(how);
    // Surviving descendants would interfere with the restart.
    if (this.spec.mark !== undefined) this.signal("SIGKILL");
    this.spec.onEnd?.(how);
    const inMs = this.#restartMs;
    this.#restartMs = Math.min(restartMaxMs, this.#restartMs * 2);
    setTimeout(() => {
      if (this.#wanted && this.#child === child) this.start();
    }, inMs).unref();
  }
}

/** Environment of every Node process in the lab. */
export function compileCache(): Readonly<Record<string, string>> {
  // Prefers the cache of this process, which is warm already.
  const path = [process.env.NODE_COMPILE_CACHE, compileCachePath].find(
    (each) => each && isOwnDirectory(each),
  );
  return path ? { NODE_COMPILE_CACHE: path } : {};
}

/** Creates the directory if it is missing. False if another user owns it or may write to it, because code is run from there. */
export function isOwnDirectory(path: string): boolean {
  try {
    mkdirSync(path, { mode: 0o700 });
  } catch {
    // The directory exists, or cannot be created.
  }
  const found = lstatSync(path, { throwIfNoEntry: false });
  return found?.isDirectory() === true && found.uid === process.getuid?.() && (found.mode & 0o022) === 0;
}

function trySetPriority({ pid }: ChildProcess, priority: number | undefined): void {
  try {
    if (pid === undefined || priority === undefined) return;
    setPriority(pid, priority);
    // Linux divides CPU time among sessions first, and agents and edges raise the priority of theirs.
    writeFileSync(`/proc/${pid}/autogroup`, String(priority));
  } catch {
    // Without root the process keeps the normal priority.
  }
}

function sizeOf(path: string): number {
  try {
    return statSync(path).size;
  } catch {
    return 0;
  }
}
