/**
 * Has this process killed when it hangs, so that systemd, `holdfast server run` or a pod's sidecar restarts it. The event loop
 * sends heartbeats to a child, `bin/hang-monitor.bash`, which inspects the main thread while they are missing.
 *
 * HANG-1. A process hangs if it stays stopped or asleep without using the CPU, or uses much CPU time without a heartbeat. One
 *   that waits for a CPU, a disk or a debugger does not: its replacement would wait too.
 *
 * The monitor counts checks instead of time, so a pause of the whole host kills nothing. It sends only SIGKILL, which makes a
 * hang an ordinary crash: a fencer keeps its deadline on disk, and leaves the host's watchdog device armed.
 */
import { type ChildProcess, spawn } from "node:child_process";
import type { Socket } from "node:net";
import { join } from "node:path";
import { packageDirectory } from "./program-file.ts";

const defaultLimits = { heartbeatMs: 1000, idleMs: 10_000, busyMs: 20_000 };
/** The unit of CPU time in /proc. */
const tickMs = 10;

interface HangMonitorOptions {
  readonly name: string;
  readonly warn: (text: string) => void;
  /** Children that are killed with this process. If they hung too, they would keep its ports. */
  readonly workers?: () => readonly number[];
  readonly limits?: typeof defaultLimits;
}

/** Does nothing unless the service manager, which restarts this process, has set `HOLDFAST_RESTART_HUNG=true`. */
export function startHangMonitor({ name, warn, workers, limits = defaultLimits }: HangMonitorOptions): void {
  if (process.env.HOLDFAST_RESTART_HUNG !== "true" || process.platform !== "linux") return;
  const { heartbeatMs, idleMs, busyMs } = limits;
  const checkMs = 2 * heartbeatMs;
  const script = join(packageDirectory, "bin", "hang-monitor.bash");
  const args = [
    script,
    process.pid,
    name,
    checkMs / 1000,
    Math.ceil(idleMs / checkMs),
    Math.ceil(busyMs / tickMs),
  ];
  let monitor: ChildProcess | null = null;
  let hasWarned = false;
  const reportFailure = ({ message }: Error) => {
    if (!hasWarned)
      warn(`the hang monitor cannot start, so ${name} is not restarted if it hangs: ${message}`);
    hasWarned = true;
  };
  const sendHeartbeat = () => {
    try {
      if (!monitor?.stdin?.writable) monitor = spawnMonitor(args.map(String)).on("error", reportFailure);
      monitor.stdin?.write(`${workers?.().join(" ") ?? ""}\n`);
    } catch (error) {
      reportFailure(error as Error);
    }
  };
  sendHeartbeat();
  setInterval(sendHeartbeat, heartbeatMs).unref();
}

/** The monitor has its own session, so that a signal to the process group does not stop it too. */
function spawnMonitor(args: readonly string[]): ChildProcess {
  const child = spawn("bash", args, {
    cwd: "/",
    detached: true,
    env: { PATH: process.env.PATH },
    stdio: ["pipe", "ignore", "inherit"],
  });
  child.unref();
  // The next heartbeat replaces a monitor that has exited.
  (child.stdin as Socket | null)?.on("error", () => undefined).unref();
  return child;
}
