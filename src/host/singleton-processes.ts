/**
 * Finds and kills the processes of a member's singletons. The agent and the fencer share this fence. Linux only.
 *
 * A singleton inherits a deleted file as descriptor 9, and the name of that file identifies it. So no pid file can be stale, and the
 * search reads no disk. Workers that set their process title overwrite their environment, which rules out a variable as the marker.
 * A process belongs to a singleton if it has the marker, is in the session of a leader that has it, or descends from such a process.
 *
 * A singleton of another account runs in a systemd unit, which kills it when its connection closes. Only processes with the marker hold
 * that connection, so killing them is enough. The unit's runtime directory has a file with the marker's name until its cgroup is empty.
 */
import { readdirSync, readFileSync, readlinkSync } from "node:fs";
import { crc32 } from "node:zlib";

export const markerDescriptor = 9;

/** Has the sockets and the runtime directories of the units that run commands under other accounts. */
export const commandUnitsDirectory = "/run/holdfast-commands";

export interface SingletonProcess {
  readonly pid: number;
  readonly singleton: string;
  /** It has the marker and leads a session, and its parent is no part of the singleton: the shell that the agent started. */
  readonly isLeader: boolean;
  /** Whether the process was stopped by SIGSTOP. */
  readonly isStopped: boolean;
}

/** Name of the marker file. `dataDir` identifies the member among all on this host. */
export function markerName(dataDir: string, singleton: string): string {
  return `holdfast-singleton.${crc32(dataDir)}.${singleton}`;
}

/** Living processes of all singletons of the member. Those that this user may not inspect are found only through their leader. */
export function findSingletons(dataDir: string): readonly SingletonProcess[] {
  if (process.platform !== "linux") return [];
  const pids = readdirSync("/proc").map(Number).filter(Number.isInteger);
  const marker = new RegExp(`/${markerName(dataDir, "([a-z0-9-]+)")} \\(deleted\\)$`);
  const marked = new Map<number, string>();
  for (const pid of pids) {
    const name = marker.exec(markerOf(pid))?.[1];
    if (name !== undefined) marked.set(pid, name);
  }
  if (marked.size === 0) return [];
  const living = pids.flatMap((pid) => readStat(pid) ?? []);
  const names = new Map(marked);
  for (let size = 0; size !== names.size;) {
    size = names.size;
    for (const { pid, parent, session } of living) {
      const name = names.get(pid) ?? names.get(session) ?? names.get(parent);
      if (name !== undefined) names.set(pid, name);
    }
  }
  return living.flatMap(({ pid, parent, session, isStopped }) => {
    const singleton = names.get(pid);
    const isLeader = marked.has(pid) && pid === session && !names.has(parent);
    return singleton === undefined ? [] : [{ pid, singleton, isLeader, isStopped }];
  });
}

/** Names of the member's singletons that still have processes in a unit. Throws if that cannot be known. */
export function findSingletonUnits(dataDir: string, directory = commandUnitsDirectory): readonly string[] {
  const prefix = markerName(dataDir, "");
  return namesIn(directory)
    .flatMap((unit) => namesIn(`${directory}/${unit}`))
    .flatMap((file) => (file.startsWith(prefix) ? [file.slice(prefix.length)] : []));
}

/** A socket, a unit that has just stopped, and a directory that its account has closed all count as empty. */
function namesIn(directory: string): readonly string[] {
  try {
    return readdirSync(directory);
  } catch (error) {
    if (["ENOENT", "ENOTDIR", "EACCES"].includes((error as NodeJS.ErrnoException).code ?? "")) return [];
    throw error;
  }
}

/**
 * Kills all singletons of the member, or the one named `only`. Resolves with the number of killed processes when none is left. Rejects if
 * a process cannot be signalled, or if the signal aborts first.
 */
export async function killSingletons(dataDir: string, signal: AbortSignal, only?: string): Promise<number> {
  const found = new Map<number, SingletonProcess>();
  // Stops all before it kills any: a child that is forked meanwhile could not be traced after its parent has died.
  for (let size = -1; size !== found.size;) {
    size = found.size;
    for (const one of findSingletons(dataDir)) {
      if (found.has(one.pid) || (only !== undefined && one.singleton !== only)) continue;
      found.set(one.pid, one);
      signalProcess(one.pid, "SIGSTOP");
    }
    if (scannedMax < found.size) break;
  }
  // Leaders go last, so that another attempt still finds what is left of their sessions.
  for (const isLeader of [false, true]) {
    const pids = [...found.values()].filter((one) => one.isLeader === isLeader).map(({ pid }) => pid);
    const refused = pids.filter((pid) => !signalProcess(pid, "SIGKILL"));
    if (refused.length > 0)
      throw new Error(`cannot kill processes ${refused.join(", ")} of a singleton: another user owns them`);
    while (pids.some((pid) => readStat(pid) !== null)) {
      if (signal.aborted) throw new Error("processes of a singleton were sent SIGKILL and still exist");
      await new Promise((wake) => setTimeout(wake, 1));
    }
  }
  while (findSingletonUnits(dataDir).some((name) => only === undefined || name === only)) {
    if (signal.aborted)
      throw new Error(`the unit of a singleton has not stopped: see systemctl status "holdfast-command-*"`);
    await new Promise((wake) => setTimeout(wake, 1));
  }
  return found.size;
}

/** Bounds the search if a process that cannot be stopped keeps forking. */
const scannedMax = 10_000;

/** Returns false if permission is denied. A process that is gone counts as signalled. */
export function signalProcess(pid: number, signal: NodeJS.Signals): boolean {
  try {
    return process.kill(pid, signal);
  } catch (error) {
    return (error as NodeJS.ErrnoException).code !== "EPERM";
  }
}

function markerOf(pid: number): string {
  try {
    return readlinkSync(`/proc/${pid}/fd/${markerDescriptor}`);
  } catch {
    return "";
  }
}

/**
 * Returns null if the process is gone or a zombie. proc(5): after the name in parentheses come state, ppid,
 * pgrp and session.
 */
function readStat(pid: number) {
  try {
    const text = readFileSync(`/proc/${pid}/stat`, "utf8");
    const [state = "X", parent, , session] = text.slice(text.lastIndexOf(")") + 2).split(" ", 4);
    if ("ZXx".includes(state)) return null;
    return { pid, parent: Number(parent), session: Number(session), isStopped: state === "T" };
  } catch {
    return null;
  }
}
