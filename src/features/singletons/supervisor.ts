/** Starts, restarts and stops the singletons of one member as `singletonAction` says. The rules are SINGLETON-1 and SINGLETON-2. */
import type { SingletonAction } from "../../core/machine/singletons/singletons.ts";
import type { Epoch } from "../../core/model/id.ts";
import type { MemberDiagnostic } from "../../core/model/member-diagnostic.ts";
import type { InstantMs } from "../../core/model/time.ts";
import type { Singleton } from "../../core/model/topology.ts";
import type { Clock } from "../../ports/clock.ts";
import type { Singletons } from "../../ports/singletons.ts";
import type { Log } from "../../runtime/log.ts";
import { backoffMs } from "./backoff.ts";

export interface SupervisorOptions {
  readonly singletons: readonly Singleton[];
  readonly processes: Singletons;
  readonly order: () => SingletonAction;
  /** Returns why the fencer would not kill the process in time, or an empty string. */
  readonly whyUnguarded: (name: string, epoch: Epoch) => Promise<string>;
  readonly variables: Readonly<Record<string, string>>;
  readonly clock: Clock;
  readonly log: Log;
  readonly signal: AbortSignal;
}

export interface Supervisor {
  /** Reconciles the processes with the desired action. Does not wait for a stop. */
  reconcile(): Promise<void>;
  /** Stops all with their timeouts, and rejects if one is left. `keepsServices` leaves those that serve requests. */
  stop(keepsServices?: boolean): Promise<void>;
  /** Kills all at once, and rejects if one is left. */
  kill(signal: AbortSignal): Promise<void>;
  remarks(): readonly MemberDiagnostic[];
}

interface Failure {
  readonly count: number;
  readonly at: InstantMs;
  readonly because: string;
}

/** For a singleton that the topology no longer lists. */
const removedStopTimeoutMs = 10_000;
/** After this time without an exit, a singleton counts as healthy again. */
const stableMs = 60_000;
const allowListEveryMs = 5000;

export function createSupervisor(options: SupervisorOptions): Supervisor {
  const { singletons, processes, clock, log } = options;
  const failures = new Map<string, Failure>();
  /** One SIGTERM for each stop: many workers abandon their jobs at the second. */
  const stopping = new Map<string, Promise<void>>();
  let found: ReturnType<Singletons["list"]> | null = null;
  let notAllowed = new Map<string, string>();
  let allowListAt = Number.NEGATIVE_INFINITY;

  /** Spares members without singletons a search of /proc, also during a failover. */
  const isUnused = () => singletons.length === 0 && found?.size === 0;

  const stopOne = (name: string, isExited = false): Promise<void> => {
    const timeoutMs = singletons.find((one) => one.name === name)?.stopTimeoutMs ?? removedStopTimeoutMs;
    const work =
      stopping.get(name) ??
      processes
        .stop(name, timeoutMs)
        .then(() => (isExited ? undefined : log("info", `stopped the singleton ${name}`)))
        .finally(() => stopping.delete(name));
    stopping.set(name, work);
    return work;
  };

  const fail = (name: string, because: string) => {
    const before = failures.get(name);
    failures.set(name, { count: (before?.count ?? 0) + 1, at: clock.now(), because });
    log("warning", `the singleton ${name} ${because}`);
  };

  const isOrdered = (epoch: Epoch) => {
    const order = options.order();
    return !options.signal.aborted && order.kind === "run" && order.epoch === epoch;
  };

  const start = async (name: string, epoch: Epoch) => {
    const failure = failures.get(name);
    if (failure && clock.now() < failure.at + backoffMs(failure.count)) return;
    const because = await processes.start(name, { ...options.variables, epoch: String(epoch) }, async () => {
      const unguarded = await options.whyUnguarded(name, epoch);
      return isOrdered(epoch) ? unguarded : "the primary is changing";
    });
    if (because === "") log("info", `started the singleton ${name}`, { epoch });
    else if (isOrdered(epoch)) fail(name, `could not start: ${because}`);
  };

  const reconcile = async () => {
    const order = options.order();
    if (allowListAt + allowListEveryMs <= clock.now()) {
      allowListAt = clock.now();
      notAllowed = new Map(singletons.map(({ name }) => [name, processes.whyNotAllowed(name)]));
    }
    if (isUnused() || (order.kind === "stop" && found?.size === 0)) return failures.clear();
    found = processes.list();
    for (const [name, state] of found) {
      if (stopping.has(name)) continue;
      const isWanted = order.kind !== "stop" && singletons.some((one) => one.name === name);
      if (isWanted && state === "running") {
        if ((failures.get(name)?.at ?? 0) + stableMs < clock.now()) failures.delete(name);
        await processes.rotateLog(name);
        continue;
      }
      if (isWanted) fail(name, `exited: see ${processes.logFile(name)}`);
      stopOne(name, isWanted).catch((error: Error) => fail(name, `could not be stopped: ${error.message}`));
    }
    if (order.kind !== "run") return;
    const missing = singletons.filter(({ name }) => !found?.has(name) && !stopping.has(name));
    for (const { name } of missing) await start(name, order.epoch);
    if (missing.length > 0) found = processes.list();
  };

  const remarkOn = ({ name }: Singleton): readonly MemberDiagnostic[] => {
    const remark = (code: string, urgency: MemberDiagnostic["urgency"], text: string) => [
      { key: `singleton-${name}`, code, urgency, text: `singleton ${name} ${text}` },
    ];
    const [failure, refusal] = [failures.get(name), notAllowed.get(name)];
    const isRunning = found?.get(name) === "running";
    if (failure && (!isRunning || 1 < failure.count)) return remark("failing", "look", failure.because);
    if (refusal) return remark("not-allowed", "look", `cannot start on this host: ${refusal}`);
    return isRunning ? remark("healthy", null, "runs here") : [];
  };

  return {
    reconcile,
    async stop(keepsServices) {
      if (isUnused()) return;
      const isKept = (name: string) =>
        keepsServices && singletons.some((one) => one.name === name && one.serves);
      await Promise.all(
        [...processes.list().keys(), ...stopping.keys()].flatMap((name) =>
          isKept(name) ? [] : stopOne(name),
        ),
      );
    },
    async kill(signal) {
      if (!isUnused()) await processes.kill(signal);
    },
    remarks: () => singletons.flatMap(remarkOn),
  };
}
