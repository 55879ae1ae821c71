/** Starts and finds a postmaster, which outlives its agent. Also reads its log and runs PostgreSQL's other programs. */

import { type ChildProcess, spawn } from "node:child_process";
import { closeSync, fchownSync, fstatSync, openSync, readSync, rmSync } from "node:fs";
import { dirname, join } from "node:path";
import { noInspector } from "../../../../host/exec.ts";
import { rotateLogIfLarge } from "../../../../host/files/log-rotation.ts";
import { resetPriority } from "../../../../host/priority.ts";
import { programFile } from "../../../../host/program-file.ts";
import { signalTo } from "../../../../host/signal.ts";
import { DatabaseError } from "../../database-error.ts";
import type { OsUser } from "../os-user.ts";
import type { Binaries } from "./binaries.ts";
import { hasSandbox, type Sandbox } from "./landlock.ts";
import {
  findPostmasterByPidFile,
  findTree,
  isAlive,
  type TreePaths,
  type TreeProcess,
} from "./process-tree.ts";
import { type Access, hostSandbox } from "./sandbox.ts";

interface Confinement {
  readonly binaries: Binaries;
  readonly account: OsUser;
  readonly access?: Access;
  /** Replaces the host's sandbox. */
  readonly sandbox?: Sandbox;
}

/** The arguments of `spawn` that run a program under its account and in its sandbox. */
function commandFor(program: string, args: readonly string[], request: Confinement) {
  const { account, binaries, access, sandbox = hostSandbox(binaries.binDir, access) } = request;
  if (sandbox === null || !hasSandbox())
    return { file: program, args, options: account.switches ? { uid: account.uid, gid: account.gid } : {} };
  const launcher = programFile("src/adapters/postgres/server/process/sandbox-main.ts");
  return {
    file: process.execPath,
    // The launcher switches the account itself: PostgreSQL's account may be unable to read Node or Holdfast.
    args: [noInspector, launcher, JSON.stringify({ sandbox, account }), program, ...args],
    // Fencing finds a starting server by this name.
    options: { argv0: program },
  };
}

export interface LaunchOptions extends Confinement {
  readonly dataDir: string;
  readonly logFile: string;
  /** A private directory for the socket on `port`. */
  readonly socketDir: string;
  readonly port: number;
  /** Command-line settings, which override the configuration files while this server runs. */
  readonly settings?: Readonly<Record<string, string>> | undefined;
  /** Added to `cleanEnvironment`. */
  readonly environment?: NodeJS.ProcessEnv;
}

export function treePathsOf(dataDir: string): TreePaths {
  return { dataDir, pidFile: join(dataDir, "postmaster.pid") };
}

/** The environment of PostgreSQL's programs. The agent's environment may contain secrets, and PG* variables that mislead them. */
export function cleanEnvironment(binaries: Binaries): NodeJS.ProcessEnv {
  return {
    PATH: `${binaries.binDir}:/usr/bin:/bin`,
    LC_ALL: "C",
    LANG: "C",
    TZ: process.env.TZ ?? "UTC",
    // A PostgreSQL or an extension that was built by hand may need this path.
    ...(process.env.LD_LIBRARY_PATH && { LD_LIBRARY_PATH: process.env.LD_LIBRARY_PATH }),
    // Only the postmaster inherits the agent's OOM protection, so the kernel first kills a backend that exhausts memory.
    PG_OOM_ADJUST_FILE: "/proc/self/oom_score_adj",
    PG_OOM_ADJUST_VALUE: "0",
  };
}

export interface Launched {
  readonly child: ChildProcess;
  /** Size of the log before the start. */
  readonly logFrom: number;
}

/**
 * Starts the server in its own process session, so that it survives the agent and the agent's terminal. No process of the
 * data directory may be running.
 */
export function launch(request: LaunchOptions): Launched {
  const { account, dataDir } = request;
  // The caller has checked that no process of the data directory runs. A pid in these files therefore belongs to an unrelated
  // process, for example after a power failure, and PostgreSQL would refuse to start while that process exists.
  for (const file of [
    join(dataDir, "postmaster.pid"),
    join(request.socketDir, `.s.PGSQL.${request.port}.lock`),
  ])
    rmSync(file, { force: true });
  const log = openLog(request.logFile, account);
  try {
    const logFrom = fstatSync(log).size;
    const settings = Object.entries(request.settings ?? {}).flatMap(([name, value]) => [
      "-c",
      `${name}=${value}`,
    ]);
    const access = {
      ...request.access,
      writable: [dataDir, request.socketDir, ...(request.access?.writable ?? [])],
      links: [join(dataDir, "pg_tblspc")],
    };
    const command = commandFor(request.binaries.postgres, ["-D", dataDir, ...settings], {
      ...request,
      access,
    });
    const child = spawn(command.file, command.args, {
      cwd: dataDir,
      detached: true,
      stdio: ["ignore", log, log],
      env: { ...cleanEnvironment(request.binaries), ...request.environment },
      ...command.options,
    });
    child.on("error", () => undefined);
    resetPriority(child);
    child.unref();
    return { child, logFrom };
  } finally {
    closeSync(log);
  }
}

function openLog(path: string, account: OsUser): number {
  rotateLogIfLarge(path);
  const log = openSync(path, "a", 0o600);
  if (account.switches) fchownSync(log, account.uid, account.gid);
  return log;
}

/** The last lines of the log, from byte `from` on, that explain a failure. */
export function readLogTail(path: string, from: number): string {
  const lines = readLog(path, (size) => Math.max(from, size - 4096))
    .split("\n")
    .filter((line) => /(FATAL|PANIC|ERROR|could not|HINT|DETAIL):?/.test(line));
  return lines
    .slice(-3)
    .map((line) => line.replace(/^.*?(?=(FATAL|PANIC|ERROR|WARNING|LOG|HINT|DETAIL): )/, "").trim())
    .join("; ");
}

/** Reads the log from the offset that `from` computes from the file size; empty if there is no log. */
export function readLog(path: string, from: (size: number) => number): string {
  let log: number | undefined;
  try {
    log = openSync(path, "r");
    const { size } = fstatSync(log);
    const begin = Math.min(from(size), size);
    const buffer = Buffer.alloc(size - begin);
    readSync(log, buffer, 0, buffer.length, begin);
    return buffer.toString("utf8");
  } catch {
    return "";
  } finally {
    if (log !== undefined) closeSync(log);
  }
}

/** The running postmaster of the directory, or null if there is none. */
export function findPostmaster(dataDir: string): TreeProcess | null {
  return (
    findPostmasterByPidFile(treePathsOf(dataDir)) ??
    findTree(treePathsOf(dataDir)).find((each) => each.isPostmaster) ??
    null
  );
}

/** Runs a PostgreSQL program to completion; rejects with its output if it fails. */
export async function runTool(
  request: Confinement & {
    readonly program: string;
    readonly args: readonly string[];
    readonly cwd: string;
    readonly environment?: NodeJS.ProcessEnv;
    readonly onSpawned?: (pid: number | undefined) => void;
    readonly onLine?: (line: string) => void;
    readonly signal: AbortSignal;
  },
): Promise<string> {
  request.signal.throwIfAborted();
  const command = commandFor(request.program, request.args, request);
  const child = spawn(command.file, command.args, {
    cwd: request.cwd,
    // The program leaves the agent's session, which has a higher priority than all others.
    detached: true,
    stdio: ["ignore", "pipe", "pipe"],
    env: { ...cleanEnvironment(request.binaries), ...request.environment },
    signal: request.signal,
    killSignal: "SIGKILL",
    ...command.options,
  });
  resetPriority(child);
  request.onSpawned?.(child.pid);
  let output = "";
  for (const stream of [child.stdout, child.stderr]) {
    stream.setEncoding("utf8");
    stream.on("data", (text: string) => {
      output = (output + text).slice(-64 * 1024);
      for (const line of text.split("\n")) if (line !== "") request.onLine?.(line);
    });
  }
  const { code, error } = await new Promise<{ code: number | null; error: unknown }>((resolve) => {
    child.once("error", (cause) => resolve({ code: null, error: cause }));
    child.once("close", (status) => resolve({ code: status, error: null }));
  });
  request.signal.throwIfAborted();
  if (code === 0) return output;
  const name = request.program.slice(dirname(request.program).length + 1);
  const tail = output.trim().split("\n").slice(-4).join("; ");
  throw new DatabaseError(
    "HOLDFAST_PG_TOOL",
    `${name} failed (${error instanceof Error ? error.message : `exit ${code}`}): ${tail}`,
  );
}

/** Signals one server process to reload its settings. */
export function signalReload(pid: number): void {
  // A WAL receiver may have exited in the meantime, and then needs no settings.
  signalTo(pid, "SIGHUP");
}

/**
 * Inspections per full scan of /proc, which takes 10 to 20 ms of CPU on a slow host. Once a second is enough, since
 * postmaster.pid names a running postmaster. A scan in every inspection would slow failovers down.
 */
const inspectionsPerScan = 10;

/** Finds a member's postmaster at each inspection, without scanning all of /proc each time. */
export class PostmasterWatch {
  readonly #dataDir: string;
  #last: TreeProcess | null = null;
  /** The last scan found no process. A process that appears later is a postmaster, and postmaster.pid names it. */
  #wasEmpty = false;
  #inspections = 0;

  constructor(dataDir: string) {
    this.#dataDir = dataDir;
  }

  /** Returns the postmaster, or the reason why there is none. An empty string means that the server is stopped. */
  find(): TreeProcess | string {
    this.#inspections += 1;
    const paths = treePathsOf(this.#dataDir);
    if (this.#last !== null && !isAlive(this.#last)) {
      this.#last = findPostmasterByPidFile(paths);
      // While the processes of a dead server exit, scanning /proc takes up to 40 ms. Leave that to the next inspection.
      if (this.#last === null) return "PostgreSQL has just exited";
    }
    if (this.#last === null && this.#wasEmpty && this.#inspections % inspectionsPerScan !== 0) {
      this.#last = findPostmasterByPidFile(paths);
      if (this.#last === null) return "";
    }
    if (this.#last === null) {
      const tree = findTree(paths);
      this.#wasEmpty = tree.length === 0 && process.platform === "linux";
      this.#last = tree.find((each) => each.isPostmaster) ?? null;
      if (tree.length === 0) return "";
      // The server cannot recover from this. The primary is lost, and the agent first kills the remaining processes.
      if (this.#last === null)
        return `PostgreSQL's main process has died; ${tree.length} of its processes are left`;
    }
    return this.#last;
  }
}
