/**
 * Runs the processes of a host where no service manager does it, and restarts each that exits.
 *
 * At shutdown the agent stops first, then PostgreSQL, and the fencer after both: no primary is ever left
 * without its guards.
 */
import { type ChildProcess, spawn } from "node:child_process";
import { setTimeout as sleep } from "node:timers/promises";
import { terminateServer } from "../../adapters/adapters.ts";
import { handoverMaxMs } from "../../features/shutdown/handover.ts";
import type { ServiceUser } from "./host.ts";
import type { HostProcess } from "./processes.ts";

/** Pauses between restarts, so that a process that cannot start does not use up the host. */
const restartMs = { first: 100, longest: 5000 };
export const reconcileEveryMs = 1000;
/** A process that ran for so long had started well. */
const stableAfterMs = 10_000;
/** How long a process may take to exit after SIGTERM. */
const endWithinMs = 5000;

export interface Supervised {
  readonly processes: readonly HostProcess[];
  /** Data directories of the PostgreSQL members that the agent starts. */
  readonly dataDirs: readonly string[];
  /** The user that they run as, or null for that of this process. */
  readonly runner: ServiceUser | null;
  readonly report: (text: string) => void;
  /** If set, the agent hands over its primaries before it stops, until `interrupt` aborts. */
  readonly handover?: { readonly interrupt: AbortSignal };
}

/** Resolves when the signal has aborted and everything has ended. */
export async function supervise(
  { processes, dataDirs, runner, report, handover }: Supervised,
  signal: AbortSignal,
): Promise<void> {
  const stops = new Map(processes.map(({ name }) => [name, new AbortController()]));
  const runs = new Map(
    processes.map((one) => [
      one.name,
      keepRunning(
        one,
        runner,
        report,
        stops.get(one.name)?.signal as AbortSignal,
        one.name === "agent" ? handover : undefined,
      ),
    ]),
  );
  if (!signal.aborted)
    await new Promise((resolve) => signal.addEventListener("abort", resolve, { once: true }));
  const end = async (names: readonly HostProcess["name"][]) => {
    for (const name of names) stops.get(name)?.abort();
    await Promise.all(names.map(async (name) => runs.get(name)));
  };
  await end(["agent"]);
  await Promise.all(dataDirs.map(terminateServer));
  await end(["edge", "fencer", "etcd"]);
}

async function keepRunning(
  one: HostProcess,
  runner: Supervised["runner"],
  report: (text: string) => void,
  signal: AbortSignal,
  handover: Supervised["handover"],
): Promise<void> {
  let pauseMs = restartMs.first;
  while (!signal.aborted) {
    if (one.isWanted?.() === false) {
      await sleep(reconcileEveryMs, undefined, { signal }).catch(() => undefined);
      continue;
    }
    const startedAt = performance.now();
    const unwanted = new AbortController();
    const timer = one.isWanted && setInterval(() => one.isWanted?.() || unwanted.abort(), reconcileEveryMs);
    const stop = AbortSignal.any([signal, unwanted.signal]);
    const how = await runOnce(one, runner, stop, handover).catch((error: Error) => error.message);
    clearInterval(timer);
    if (stop.aborted) continue;
    if (stableAfterMs < performance.now() - startedAt) pauseMs = restartMs.first;
    report(`${one.name} ended (${how}); it is started again`);
    await sleep(pauseMs, undefined, { signal }).catch(() => undefined);
    pauseMs = Math.min(restartMs.longest, 2 * pauseMs);
  }
}

export async function runOnce(
  { command, args, env, account, prepare }: HostProcess,
  runner: Supervised["runner"],
  signal: AbortSignal,
  handover?: Supervised["handover"],
): Promise<string> {
  if (prepare) await runOnce(prepare, runner, signal);
  // In a session of its own, so that Ctrl-C reaches only the supervisor, which stops all processes in order.
  const child = spawn(command, args, {
    detached: true,
    stdio: ["ignore", "inherit", "inherit"],
    env: { ...process.env, ...env() },
    ...(account ?? runner),
  });
  return await endOf(child, signal, handover?.interrupt);
}

/** Resolves when the process has ended, which the signal asks it to do. With `interrupt`, it may hand over first. */
async function endOf(child: ChildProcess, signal: AbortSignal, interrupt?: AbortSignal): Promise<string> {
  let force: NodeJS.Timeout | undefined;
  const requestStop = () => {
    const handsOver = interrupt?.aborted === false;
    child.kill(handsOver ? "SIGUSR2" : "SIGTERM");
    clearTimeout(force);
    force = setTimeout(() => child.kill("SIGKILL"), endWithinMs + (handsOver ? handoverMaxMs : 0));
    if (handsOver) interrupt.addEventListener("abort", requestStop);
  };
  signal.addEventListener("abort", requestStop, { once: true });
  if (signal.aborted) requestStop();
  try {
    return await new Promise<string>((resolve) => {
      child.once("exit", (code, by) => resolve(by ?? `exit code ${code}`));
      child.once("error", (error) => resolve(error.message));
    });
  } finally {
    signal.removeEventListener("abort", requestStop);
    interrupt?.removeEventListener("abort", requestStop);
    clearTimeout(force);
  }
}
