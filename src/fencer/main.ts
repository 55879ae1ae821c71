/**
 * The fencer: a small process beside the PostgreSQL members of a region. It kills a member with all its processes and singletons (user
 * processes that run only beside the primary) if the agent's keepalives stop, and works while the agent is stopped, frozen or dead.
 *
 *     node src/fencer/main.ts --config FILE.json
 *
 * Each member has its own socket, state file and deadline, even if one process guards several. At SIGTERM the fencer kills members that
 * are armed before it exits, so that no primary is left unguarded.
 */
import { readFileSync, writeFileSync } from "node:fs";
import { parseArgs } from "node:util";
import { killTree } from "../adapters/postgres/server/process/process-tree.ts";
import { HoldfastError } from "../core/model/error-code.ts";
import { version } from "../core/model/version.ts";
import { startHangMonitor } from "../host/hang-monitor.ts";
import { monotonicNow } from "../host/monotonic.ts";
import { raiseOwnPriority } from "../host/priority.ts";
import { setProcessName } from "../host/process-name.ts";
import { findSingletons, findSingletonUnits, killSingletons } from "../host/singleton-processes.ts";
import { type FencerConfig, readFencerFile } from "./config.ts";
import { createLog, flushLogs } from "./log.ts";
import { MemberFencer } from "./member-fencer.ts";
import { assertNotRunning, openSocket } from "./socket.ts";
import { FencerStateFile } from "./state-file.ts";
import { startWatchdog } from "./watchdog.ts";

try {
  await main();
} catch (error) {
  const code = error instanceof HoldfastError ? `${error.code}: ` : "";
  writeFileSync(2, `fencer: ${code}${(error as Error).message}\n`);
  process.exit(1);
}

async function main(): Promise<void> {
  const { values } = parseArgs({ options: { config: { type: "string" } } });
  if (values.config === undefined) {
    throw new HoldfastError("HOLDFAST_FENCER_CONFIG_INVALID", "the option --config FILE.json is required");
  }
  const { members, watchdog: device } = readFencerFile(values.config);
  for (const { socket } of members) await assertNotRunning(socket);
  setProcessName("fencer");
  raisePriority();
  const boot = bootId();
  const guarded: GuardedMember[] = [];
  for (const member of members) guarded.push(await guardMember(member, boot));
  const fencers = guarded.map(({ fencer }) => fencer);
  const allMembers = { ...(members[0] as FencerConfig), member: "all" };
  const watchdog =
    device === null ? null : startWatchdog(device, 500, combineFencers(fencers), createLog(allMembers));
  startHangMonitor({ name: "the fencer", warn: createLog(allMembers) });

  let stopping = false;
  const stop = async (reason: string, exitCode: number) => {
    if (stopping) return;
    stopping = true;
    await Promise.all(fencers.map((fencer) => fencer.close(reason)));
    await watchdog?.close();
    await Promise.all(guarded.map(({ socket }) => socket.close()));
    await flushLogs(100);
    process.exit(exitCode);
  };
  process.on("SIGTERM", () => void stop("the fencer received a signal to stop", 0));
  process.on("SIGINT", () => void stop("the fencer received a signal to stop", 0));
  process.on("SIGHUP", () => {}); // Closing the terminal does not stop the fencer.
  process.on("SIGPIPE", () => {});
  process.stdout.on("error", () => {}); // The parent process may be gone.
  const onBug = (error: unknown) => {
    createLog(allMembers)(`a bug: ${error instanceof Error ? error.stack : String(error)}`);
    void stop("the fencer has a bug", 70);
  };
  process.on("uncaughtException", onBug);
  process.on("unhandledRejection", onBug);
  const names = members.map(({ member }) => member);
  process.stdout.write(
    `${JSON.stringify({ ready: true, version, pid: process.pid, member: names[0], members: names })}\n`,
  );
}

interface GuardedMember {
  readonly fencer: MemberFencer;
  readonly socket: { close(): Promise<void> };
}

async function guardMember(config: FencerConfig, boot: string): Promise<GuardedMember> {
  const { stateFile, saved } = await FencerStateFile.open(config.stateFile);
  // A singleton either predates this process, or starts after a call of `canSeeSingleton` (SINGLETON-1). If there is none,
  // fencing can skip the search.
  let hasSingletons = findSingletons(config.dataDir).length + findSingletonUnits(config.dataDir).length > 0;
  const fencer = new MemberFencer(
    {
      now: monotonicNow,
      async kill(signal) {
        // Singletons are stopped first: they have no gate, and the search for PostgreSQL reads a disk that may hang.
        const [singletons, tree] = await Promise.all([
          hasSingletons ? killSingletons(config.dataDir, signal) : 0,
          killTree(config, signal),
        ]);
        return tree.killed + singletons;
      },
      stateFile,
      log: createLog(config),
      boot,
      aheadMaxMs: config.aheadMaxMs,
    },
    saved,
    config.graceMs,
  );
  const canSeeSingleton = (name: string) => {
    hasSingletons = true;
    return findSingletons(config.dataDir).some(({ singleton }) => singleton === name);
  };
  return { fencer, socket: await openSocket(config.socket, fencer, canSeeSingleton) };
}

/** Combines the members for the watchdog, which restarts the host if one of them cannot be killed. */
function combineFencers(fencers: readonly MemberFencer[]): Pick<MemberFencer, "isArmed" | "isHealthy"> {
  return {
    isArmed: () => fencers.some((fencer) => fencer.isArmed()),
    isHealthy: () => fencers.every((fencer) => fencer.isHealthy()),
  };
}

/** Raises the fencer's scheduling priority and exempts it from the OOM killer, if permitted. */
function raisePriority(): void {
  raiseOwnPriority(-20);
  try {
    writeFileSync("/proc/self/oom_score_adj", "-1000");
  } catch {
    // The fencer does not run as root, or the system is not Linux.
  }
}

/** Identifies the boot of the host: CLOCK_MONOTONIC restarts with each. */
function bootId(): string {
  try {
    return readFileSync("/proc/sys/kernel/random/boot_id", "utf8").trim();
  } catch {
    return "";
  }
}
