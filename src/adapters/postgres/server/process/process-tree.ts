/** Finds and kills every process of one PostgreSQL data directory. The agent and the fencer both use this to fence a primary. */
import { execFileSync } from "node:child_process";
import { readdirSync, readFileSync, readlinkSync, realpathSync, statSync } from "node:fs";
import { uptime } from "node:os";
import { basename, resolve } from "node:path";

/**
 * - A PostgreSQL process is identified by its working directory, which is its data directory. So a scan also finds the
 *   orphans of a dead postmaster, which have other process groups and a new parent. A busy orphan was seen to commit 836 ms
 *   later.
 * TREE-2. A process has exited only when /proc shows that it is gone or a zombie; its sockets are closed by then.
 * TREE-3. Only a postmaster forks. A scan that starts after it was suspended finds every process, and the search is over when
 *   they have exited. Any other scan is repeated until one finds no process.
 * TREE-4. A process that cannot be inspected is an error, and does not count as absent.
 * TREE-5. The postmaster is killed last. Its death wakes all its child processes, and each would log that and exit cleanly:
 *   10 ms of CPU each, just when another region takes over. If the postmaster has died by itself, its children are killed at
 *   once.
 */
export interface TreePaths {
  /** The data directory. */
  readonly dataDir: string;
  /** Usually `<dataDir>/postmaster.pid`. */
  readonly pidFile: string;
}

export interface TreeProcess {
  readonly pid: number;
  /** Clock ticks since boot, which identify the process together with the pid. On macOS, the start time that `ps` prints. */
  readonly startedAt: string;
  readonly isPostmaster: boolean;
  /** Stopped by SIGSTOP or traced: the process exists but does not respond. */
  readonly isStopped: boolean;
}

/**
 * Sends SIGKILL to all processes of the data directory. Resolves when none is left (TREE-2, TREE-3); rejects if the signal aborts
 * first. `onHalted` may be called earlier, when the processes that are left only free their memory.
 */
export async function killTree(
  paths: TreePaths,
  signal: AbortSignal,
  onHalted?: () => void,
): Promise<{ readonly killed: number }> {
  const killed = new Set<string>();
  for (;;) {
    const isSuspended = await suspendPostmaster(paths);
    const found = findTree(paths);
    for (const each of found) if (each.isPostmaster) send("SIGSTOP", each.pid, paths);
    for (const each of found.toReversed()) {
      send("SIGKILL", each.pid, paths);
      killed.add(`${each.pid}@${each.startedAt}`);
    }
    while (found.some(isAlive)) {
      if (onHalted && isSuspended && !found.some(canRun)) onHalted();
      if (signal.aborted) {
        const survivors = found.filter(isAlive).map((each) => each.pid);
        throw new Error(
          `processes ${survivors.join(", ")} of ${paths.dataDir} were sent SIGKILL and still exist; a process that is blocked in disk I/O exits only when the disk responds`,
          { cause: signal.reason },
        );
      }
      await new Promise((wake) => setTimeout(wake, 1));
    }
    if (isSuspended || found.length === 0) return { killed: killed.size };
  }
}

/** TREE-5. Kills orphans without waiting for them to exit, unlike `killTree`. Kills nothing while a postmaster is alive. */
export function killOrphans(paths: TreePaths): void {
  const found = findTree(paths);
  if (found.some((each) => each.isPostmaster)) return;
  for (const each of found) send("SIGKILL", each.pid, paths);
}

/** Sends SIGSTOP to the postmaster in postmaster.pid, and returns whether it is now suspended; false if there is no live one. */
async function suspendPostmaster(paths: TreePaths): Promise<boolean> {
  const inPidFile = findPostmasterByPidFile(paths);
  if (inPidFile === null) return false;
  send("SIGSTOP", inPidFile.pid, paths);
  // A fork in progress is completed first.
  for (let poll = 0; poll < 10; poll++) {
    if (isStopped(inPidFile.pid)) return true;
    await new Promise((wake) => setTimeout(wake, 1));
  }
  return false;
}

/** All processes of the data directory except zombies, the postmaster first. */
export function findTree(paths: TreePaths): readonly TreeProcess[] {
  return process.platform === "linux" ? findByWorkingDirectory(paths) : findWithPs(paths);
}

/**
 * The process in postmaster.pid, if it is the living postmaster of the directory. This reads three files instead of all of /proc.
 */
export function findPostmasterByPidFile(paths: TreePaths): TreeProcess | null {
  const pid = readPostmasterPid(paths.pidFile);
  if (process.platform !== "linux" || pid === null) return null;
  try {
    if (readlinkSync(`/proc/${pid}/cwd`) !== realDirectory(paths.dataDir) || !isPostgres(pid)) return null;
  } catch {
    return null;
  }
  const stat = readStat(pid);
  if (stat === null || stat.isDead) return null;
  return { pid, startedAt: stat.startedAt, isPostmaster: true, isStopped: stat.isStopped };
}

/** First line of postmaster.pid. Returns null if the file is missing or half written. */
export function readPostmasterPid(pidFile: string): number | null {
  try {
    const pid = Number.parseInt(readFileSync(pidFile, "utf8"), 10);
    // A single-user backend writes its pid as a negative number.
    return Number.isFinite(pid) && pid !== 0 ? Math.abs(pid) : null;
  } catch {
    return null;
  }
}

function findByWorkingDirectory(paths: TreePaths): readonly TreeProcess[] {
  const directory = realDirectory(paths.dataDir);
  const inPidFile = readPostmasterPid(paths.pidFile);
  const inDirectory: (ProcessStat & { readonly isPostgres: boolean })[] = [];
  for (const entry of readdirSync("/proc")) {
    const pid = Number(entry);
    if (!Number.isInteger(pid) || pid === process.pid) continue;
    let cwd: string;
    try {
      cwd = readlinkSync(`/proc/${entry}/cwd`);
    } catch (error) {
      const isDenied = (error as NodeJS.ErrnoException).code === "EACCES";
      if (isDenied && pid === inPidFile && wasStartedOn(pid, paths.dataDir))
        throwPermissionDenied(pid, paths);
      continue;
    }
    if (cwd !== directory && cwd !== `${directory} (deleted)`) continue;
    const stat = readStat(pid);
    if (stat === null || stat.isDead) continue;
    inDirectory.push({ ...stat, isPostgres: isPostgres(pid) });
  }
  // Other programs that a `postgres` process started, such as an archive or restore command, belong to the tree. An
  // operator's shell in the directory does not.
  const postgresPids = new Set(inDirectory.filter((each) => each.isPostgres).map((each) => each.pid));
  return inDirectory
    .filter((each) => each.isPostgres || postgresPids.has(each.parent) || postgresPids.has(each.session))
    .map((each) => ({
      pid: each.pid,
      startedAt: each.startedAt,
      isPostmaster:
        each.isPostgres && !postgresPids.has(each.parent) && (inPidFile === null || inPidFile === each.pid),
      isStopped: each.isStopped,
    }))
    .sort((a, b) => Number(b.isPostmaster) - Number(a.isPostmaster) || a.pid - b.pid);
}

interface ProcessStat {
  readonly pid: number;
  readonly parent: number;
  readonly session: number;
  readonly startedAt: string;
  readonly isDead: boolean;
  readonly isExiting: boolean;
  /** It runs, or waits for a CPU. */
  readonly isRunnable: boolean;
  readonly cpuMs: number;
  readonly isStopped: boolean;
}

/** proc(5): after the name in parentheses come state, ppid, pgrp, session, ... and starttime as field 22. */
function readStat(pid: number): ProcessStat | null {
  let text: string;
  try {
    text = readFileSync(`/proc/${pid}/stat`, "utf8");
  } catch {
    return null;
  }
  const fields = text.slice(text.lastIndexOf(")") + 2).split(" ");
  const state = fields[0] ?? "X";
  return {
    pid,
    parent: Number(fields[1]),
    session: Number(fields[3]),
    startedAt: fields[19] ?? "",
    isDead: state === "Z" || state === "X" || state === "x",
    // PF_EXITING in the flags.
    isExiting: (Number(fields[6]) & 4) !== 0,
    isRunnable: state === "R",
    // utime and stime, in hundredths of a second.
    cpuMs: 10 * (Number(fields[11]) + Number(fields[12])),
    isStopped: state === "T" || state === "t",
  };
}

function isPostgres(pid: number): boolean {
  const program = () => readlinkSync(`/proc/${pid}/exe`).replace(/ \(deleted\)$/, "");
  const runsPostgres = () => basename(program()).includes("postgres");
  const isLauncher = () => {
    const [name = ""] = readFileSync(`/proc/${pid}/cmdline`, "utf8").split("\0");
    // `spawn` may return before Linux has set the command line.
    return name === "" ? program() === process.execPath : name.endsWith("/postgres");
  };
  try {
    // The sandbox's launcher counts too. It may become the postmaster between the first two checks.
    return runsPostgres() || isLauncher() || runsPostgres();
  } catch {
    // The process is dying: its memory is gone, but its sockets may still be open. It counts until it is a zombie (TREE-2).
    return true;
  }
}

/**
 * Whether the command line of a process names the directory. A stale postmaster.pid may name any process, and every user can read
 * a command line.
 */
function wasStartedOn(pid: number, dataDir: string): boolean {
  try {
    return readFileSync(`/proc/${pid}/cmdline`, "utf8").split("\0").includes(dataDir);
  } catch {
    return false;
  }
}

/** Whether this process still lives, and not a later one with the same pid. */
export function isAlive(each: TreeProcess): boolean {
  if (process.platform !== "linux") {
    try {
      process.kill(each.pid, 0);
      return true;
    } catch {
      return false;
    }
  }
  const stat = readStat(each.pid);
  return stat !== null && !stat.isDead && stat.startedAt === each.startedAt;
}

/** False once the kernel has begun to remove the process. Freeing a large `shared_buffers` then takes seconds. */
export function canRun(each: TreeProcess): boolean {
  return isAlive(each) && !readStat(each.pid)?.isExiting;
}

/**
 * Whether the process `pid` lives and already ran when `path` was made. The system reuses pids, and a container gives the same
 * ones after each start. A minute of tolerance allows for corrected clocks.
 */
export function couldHaveCreated(pid: number, path: string): boolean {
  try {
    process.kill(pid, 0);
  } catch (error) {
    if ((error as NodeJS.ErrnoException).code !== "EPERM") return false;
  }
  const startedAt = process.platform === "linux" ? readStat(pid)?.startedAt : undefined;
  if (!startedAt) return true;
  // Ticks of proc(5) are hundredths of a second on every system.
  const processAgeSeconds = uptime() - Number(startedAt) / 100;
  const fileAgeSeconds = (Date.now() - statSync(path).ctimeMs) / 1000;
  return processAgeSeconds < -60 || fileAgeSeconds < processAgeSeconds + 60;
}

/**
 * Kills the shell command that a PostgreSQL process waits for. The outer shell survives and reports an ordinary failure
 * (`safe-settings.ts`), because PostgreSQL would shut down if that shell died of a signal.
 */
export function killCommandOf(pid: number, paths: TreePaths): void {
  const pids = process.platform === "linux" ? readdirSync("/proc").map(Number).filter(Number.isInteger) : [];
  for (const each of pids.map(readStat))
    if (each?.session === pid && ![each.pid, each.parent].includes(pid)) send("SIGKILL", each.pid, paths);
}

/** Without /proc, every process seems idle. */
export function cpuUseOf(pid: number): Pick<ProcessStat, "isRunnable" | "cpuMs"> {
  const { isRunnable = false, cpuMs = 0 } = readStat(pid) ?? {};
  return { isRunnable, cpuMs };
}

/** Whether the process is currently stopped by SIGSTOP or traced. */
export function isStopped(pid: number): boolean {
  if (process.platform === "linux") return readStat(pid)?.isStopped === true;
  return processTable().some((row) => row.pid === pid && row.state.startsWith("T"));
}

function send(signal: "SIGSTOP" | "SIGKILL", pid: number, paths: TreePaths): void {
  try {
    process.kill(pid, signal);
  } catch (error) {
    if ((error as NodeJS.ErrnoException).code === "EPERM") throwPermissionDenied(pid, paths);
  }
}

/** TREE-4 */
function throwPermissionDenied(pid: number, paths: TreePaths): never {
  throw new Error(
    `cannot kill process ${pid} of ${paths.dataDir}: it belongs to another user; run as that user or as root`,
  );
}

function realDirectory(dataDir: string): string {
  try {
    return realpathSync(dataDir);
  } catch {
    return resolve(dataDir);
  }
}

/**
 * Without /proc (macOS), finds the postmaster by its file or its -D option, and all processes below it. It is stopped first, so
 * that it no longer forks.
 */
function findWithPs(paths: TreePaths): readonly TreeProcess[] {
  const inPidFile = readPostmasterPid(paths.pidFile);
  const directory = realDirectory(paths.dataDir);
  const rows = processTable();
  const roots = rows.filter(
    (row) =>
      row.command.includes("postgres") &&
      // After a reboot the file may name the process of another server.
      ((row.pid === inPidFile && !row.command.includes(" -D ")) ||
        row.command.endsWith(`-D ${directory}`) ||
        row.command.endsWith(`-D ${paths.dataDir}`)),
  );
  const postgresPids = new Map(roots.map((row) => [row.pid, row]));
  for (let size = -1; size !== postgresPids.size;) {
    size = postgresPids.size;
    for (const row of rows) if (postgresPids.has(row.parent)) postgresPids.set(row.pid, row);
  }
  return [...postgresPids.values()].map((row) => ({
    pid: row.pid,
    startedAt: row.startedAt,
    isPostmaster: roots.includes(row),
    isStopped: row.state.startsWith("T"),
  }));
}

function processTable() {
  const table = execFileSync("ps", ["-axo", "pid=,ppid=,stat=,lstart=,command="], { encoding: "utf8" });
  return table.split("\n").flatMap((line) => {
    const match = /^\s*(\d+)\s+(\d+)\s+(\S+)\s+(\S+ +\S+ +\S+ +\S+ +\S+)\s+(.*)$/.exec(line);
    if (!match || (match[3] as string).startsWith("Z")) return [];
    return [
      {
        pid: Number(match[1]),
        parent: Number(match[2]),
        state: match[3] as string,
        startedAt: match[4] as string,
        command: match[5] as string,
      },
    ];
  });
}

/** The process title; empty during uninterruptible disk I/O, when the title does not indicate progress. */
export function titleOf(pid: number): string {
  try {
    const isInDiskWait = / D \d+ [^)]*$/.test(readFileSync(`/proc/${pid}/stat`, "utf8"));
    return isInDiskWait ? "" : readFileSync(`/proc/${pid}/cmdline`, "utf8");
  } catch {
    return "";
  }
}
