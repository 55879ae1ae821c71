/** Runs one role-change hook of a member until it has succeeded for the current role. Roles that pass meanwhile are skipped. */
import type { HookRole } from "../../core/machine/singletons/singletons.ts";
import type { MemberDiagnostic } from "../../core/model/member-diagnostic.ts";
import type { InstantMs, SpanMs } from "../../core/model/time.ts";
import type { Clock } from "../../ports/clock.ts";
import type { HostCommands } from "../../ports/host-commands.ts";
import type { Log } from "../../runtime/log.ts";
import { backoffMs } from "./backoff.ts";

/** The role for which a hook must run. */
export interface HookTask extends HookRole {
  /** Set for following state. */
  readonly action?: "promote" | "fence" | "rejoin";
  readonly variables?: Readonly<Record<string, string>>;
  /** The command copies data once. It has no time limit, is killed when the task changes, and runs again after this pause. */
  readonly repeatMs?: SpanMs | undefined;
}

export interface HookOptions {
  readonly name: string;
  readonly commands: HostCommands;
  readonly role: () => HookTask | null;
  readonly variables: Readonly<Record<string, string>>;
  readonly clock: Clock;
  readonly log: Log;
  readonly signal: AbortSignal;
}

export interface HookRun {
  readonly startedAt: InstantMs;
  /** Empty if the command has succeeded. */
  readonly problem: string;
}

export interface Hook {
  /** Runs the command if it is due, and resolves when it has exited. */
  reconcile(): Promise<void>;
  /** Makes the command due, also if it is running now. */
  repeat(): void;
  /** The last finished run, or null if the task has changed since. */
  lastRun(): HookRun | null;
  remarks(): readonly MemberDiagnostic[];
}

const hookTimeoutMs = 30_000;
const taskCheckEveryMs = 100;

export const taskKey = (task: HookTask | null) => (task ? `${task.role} ${task.epoch} ${task.action}` : "");

export function taskVariables({
  role,
  epoch,
  primary,
  variables,
}: HookTask): Readonly<Record<string, string>> {
  return {
    role,
    epoch: String(epoch),
    primary_region: primary?.region ?? "",
    primary_host: primary?.address.host ?? "",
    ...variables,
  };
}

export function createHook(options: HookOptions): Hook {
  const { name, commands, clock, log, signal } = options;
  let last = { key: "", failures: 0, dueAt: 0, startedAt: 0, problem: "" };
  let isRepeatWanted = false;

  const run = async (task: HookTask) => {
    const variables = {
      ...options.variables,
      ...taskVariables(task),
      ...(task.action && { action: task.action }),
    };
    if (task.repeatMs === undefined)
      return commands.run(name, variables, clock.timeout(hookTimeoutMs, signal));
    // A copy from a lost primary hangs, and would delay this host's promotion.
    const outdated = new AbortController();
    const check = () => {
      if (taskKey(options.role()) !== taskKey(task)) outdated.abort();
      else cancel = clock.after(taskCheckEveryMs, check);
    };
    let cancel = clock.after(taskCheckEveryMs, check);
    const outcome = await commands
      .run(name, variables, AbortSignal.any([signal, outdated.signal]))
      .finally(() => cancel());
    return outdated.signal.aborted ? null : outcome;
  };

  return {
    async reconcile() {
      const task = options.role();
      const [key, startedAt] = [taskKey(task), clock.now()];
      if (task === null || (key === last.key && startedAt < last.dueAt && !isRepeatWanted)) return;
      isRepeatWanted = false;
      // The task may change back while this run undoes its last result.
      if (key !== last.key) last = { ...last, key: "" };
      const outcome = await run(task);
      if (signal.aborted || outcome === null) return;
      const { role, epoch, action, repeatMs = Number.POSITIVE_INFINITY } = task;
      const [before, endedAt] = [key === last.key ? last : null, clock.now()];
      const purpose = action ? `to ${action}` : `for the role ${role}`;
      if (outcome.kind === "done") {
        last = { key, failures: 0, dueAt: endedAt + repeatMs, startedAt, problem: "" };
        if (before?.problem !== "")
          log("info", `the hook ${name} succeeded for ${action ?? `the role ${role}`}`, { epoch });
        return;
      }
      const failures = (before?.failures ?? 0) + 1;
      const problem = `hook ${name} failed ${purpose}, and is retried: ${outcome.because}`;
      last = { key, failures, dueAt: endedAt + Math.min(repeatMs, backoffMs(failures)), startedAt, problem };
      if (before?.problem !== problem) log("warning", `the ${problem}`, { epoch });
    },
    repeat() {
      isRepeatWanted = true;
    },
    lastRun: () => (last.key !== "" && last.key === taskKey(options.role()) ? last : null),
    remarks: () =>
      last.problem ? [{ key: `hook-${name}`, code: "failing", urgency: "look", text: last.problem }] : [],
  };
}
