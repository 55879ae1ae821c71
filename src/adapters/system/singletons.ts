/** Runs the singletons of a member as processes of this host, from the same allow list as the commands of plans. */
import { type ChildProcess, spawn } from "node:child_process";
import { once } from "node:events";
import { copyFile, mkdir, open, rm, stat, truncate, writeFile } from "node:fs/promises";
import { getPriority, setPriority } from "node:os";
import { basename, dirname, join } from "node:path";
import { setTimeout as sleep } from "node:timers/promises";
import {
  findSingletons,
  findSingletonUnits,
  killSingletons,
  markerDescriptor,
  markerName,
  signalProcess,
} from "../../host/singleton-processes.ts";
import type { Singletons } from "../../ports/singletons.ts";
import { connectToUnit, relayArguments, unitLog } from "./command-unit.ts";
import { type AllowedCommand, findCommand, spawnOptions } from "./host-commands.ts";

/**
 * The session leader. It runs the command only after a line on its input, and exits if the agent dies before that (SINGLETON-1). After
 * the command it stops itself instead of exiting, so that leftover processes can still be found by their session.
 */
const leaderScript = `read -r _ || exit
trap : TERM
"$@" </dev/null
echo "holdfast: the command exited with status $?"
while :; do kill -STOP $$; done`;

const relayOptions = { cwd: "/", detached: true, env: {} };

const logBytesMax = 16 * 2 ** 20;
const killWithinMs = 2000;
const pollMs = 50;

export interface SingletonContext {
  readonly commandsFile: string;
  /** For the log files. */
  readonly directory: string;
  /** The member's data directory. */
  readonly dataDir: string;
}

export function openSingletons({ commandsFile, directory, dataDir }: SingletonContext): Singletons {
  const logFile = (name: string) => join(directory, `${name}.log`);
  const workersOf = (name: string) =>
    findSingletons(dataDir).filter(({ singleton, isLeader }) => singleton === name && !isLeader);
  return {
    logFile(name) {
      const command = findCommand(commandsFile, name);
      return typeof command === "string" || command.socket === undefined ? logFile(name) : unitLog(name);
    },
    whyNotAllowed: (name) => singletonRefusal(commandsFile, name),
    list() {
      const states = new Map<string, "running" | "exited">();
      for (const { singleton, isLeader, isStopped } of findSingletons(dataDir))
        if (isLeader && !isStopped) states.set(singleton, "running");
        else if (!states.has(singleton)) states.set(singleton, "exited");
      for (const name of findSingletonUnits(dataDir)) if (!states.has(name)) states.set(name, "exited");
      return states;
    },
    async start(name, variables, checkStart) {
      const command = findSingleton(commandsFile, name);
      if (typeof command === "string") return command;
      let leader: ChildProcess | undefined;
      try {
        const marker = join(directory, markerName(dataDir, name));
        leader = await spawnLeader(command, variables, logFile(name), marker);
        const because = await checkStart();
        if (because === "") leader.stdin?.write("\n");
        return because;
      } catch (error) {
        return (error as Error).message;
      } finally {
        leader?.stdin?.end();
      }
    },
    async stop(name, timeoutMs) {
      const killAt = performance.now() + timeoutMs;
      for (const { pid } of workersOf(name)) signalProcess(pid, "SIGTERM");
      while (performance.now() < killAt && workersOf(name).length > 0) await sleep(pollMs);
      await killSingletons(dataDir, AbortSignal.timeout(killWithinMs), name);
    },
    async kill(signal) {
      await killSingletons(dataDir, signal);
    },
    async rotateLog(name) {
      const file = logFile(name);
      try {
        if ((await stat(file)).size <= logBytesMax) return;
        // The command keeps the file open, so it cannot be renamed.
        await copyFile(file, `${file}.1`).catch(() => undefined);
        await truncate(file);
      } catch {
        // There is no log yet.
      }
    },
  };
}

/** Returns why this host refuses the command as a singleton, or "" if it is allowed. */
export function singletonRefusal(commandsFile: string, name: string, agentUid?: number): string {
  const found = findSingleton(commandsFile, name, agentUid);
  return typeof found === "string" ? found : "";
}

/** A singleton is often application code, so it never gets the agent's account, with its secrets and the database, by default. */
function findSingleton(commandsFile: string, name: string, agentUid?: number): AllowedCommand | string {
  if (process.platform !== "linux") return "singletons need Linux";
  const command = findCommand(commandsFile, name, agentUid);
  if (typeof command === "string" || command.namesUser) return command;
  return `${name} in ${commandsFile} would run as the agent's user, which can read Holdfast's secrets and the database's files: name its account with "as:"`;
}

async function spawnLeader(
  command: AllowedCommand,
  variables: Readonly<Record<string, string>>,
  logFile: string,
  markerFile: string,
): Promise<ChildProcess> {
  await mkdir(dirname(logFile), { recursive: true, mode: 0o700 });
  await using log = await open(logFile, "a", 0o600);
  await writeFile(markerFile, "", { mode: 0o600 });
  // The fencer must not take the agent for a singleton, so this process never has the marker under the marker's number.
  await using first = await open(markerFile, "r");
  await using second = await open(markerFile, "r");
  const marker = first.fd === markerDescriptor ? second : first;
  await (marker === first ? second : first).close();
  await rm(markerFile);
  const unused = Array<"ignore">(markerDescriptor - 3).fill("ignore");
  const connection = command.socket === undefined ? null : await connectToUnit(command.socket);
  let leader: ChildProcess;
  try {
    // Node makes only the descriptors 0 to 2 blocking, so the connection is passed as 1, and moved to 3.
    const [script, run, options] = connection
      ? [`exec 3>&1 >&2\n${leaderScript}`, relayArguments(basename(markerFile), variables), relayOptions]
      : [leaderScript, [command.program, ...command.args], spawnOptions(command, variables)];
    leader = spawn("/bin/sh", ["-c", script, "holdfast-singleton", ...run], {
      ...options,
      stdio: ["pipe", connection ?? log.fd, log.fd, ...unused, marker.fd],
    });
  } finally {
    // The fencer could not close a connection that a frozen agent holds.
    connection?.destroy();
  }
  await once(leader, "spawn");
  leader.stdin?.on("error", () => undefined); // The fencer may kill it at any time.
  leader.unref();
  // A relay keeps the agent's priority, because its unit is killed only when the relay has had a CPU to exit.
  if (connection === null) await dropPrivileges(leader.pid ?? 0);
  return leader;
}

/** The command must not inherit the agent's CPU priority, or its protection from the OOM killer. */
async function dropPrivileges(pid: number): Promise<void> {
  try {
    await writeFile(`/proc/${pid}/oom_score_adj`, "0").finally(() =>
      setPriority(pid, Math.max(0, getPriority())),
    );
  } catch {
    // The agent has no privileges to pass on.
  }
}
