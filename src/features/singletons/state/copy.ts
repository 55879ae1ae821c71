/** This host's copy of one following state: a hook that gives it its role, and a loop that asks for its status. */
import type { FollowingState } from "../../../core/model/database/following-state.ts";
import type { Observation } from "../../../core/model/database/observation.ts";
import type { MemberDiagnostic } from "../../../core/model/member-diagnostic.ts";
import type { InstantMs, SpanMs } from "../../../core/model/time.ts";
import type { Runtime } from "../../../runtime/runtime.ts";
import { parseStatus, unobserved } from "../../../runtime/status-output.ts";
import { retry } from "../../../runtime/waiting.ts";
import { copyDiagnostics, newHistory, problemOf, withObservation } from "../decisions/copy-health.ts";
import {
  createHook,
  type HookOptions,
  type HookRun,
  type HookTask,
  taskKey,
  taskVariables,
} from "../hooks.ts";

export interface Copy {
  readonly spec: FollowingState;
  /** Starts the command for a new task at once. */
  wake(): void;
  /** The last finished run for the current task. */
  lastRun(): HookRun | null;
  /** Completes the current task, with a new run if that copies data once, and then asks for the status. `problem` covers both. */
  refresh(signal: AbortSignal): Promise<Observation>;
  remarks(): readonly MemberDiagnostic[];
}

const statusEveryMs: SpanMs = 2000;
const statusTimeoutMs: SpanMs = 10_000;
const hookEveryMs: SpanMs = 100;
const runPollMs: SpanMs = 10;

const roleAfter = { promote: "primary", fence: "fenced", rejoin: "replica" } as const;

interface CopyOptions extends HookOptions {
  /** Since when no member may write, or null while one may. */
  readonly primaryLostAt: () => InstantMs | null;
  /** Called when the hook has finished a run. */
  readonly onRun: () => void;
}

export function startCopy(runtime: Runtime, spec: FollowingState, options: CopyOptions): Copy {
  const { name, commands, clock } = options;
  const hook = createHook(options);
  /** While the primary changes there is no task, and the copy still has its last role. */
  let task: HookTask | null = null;
  let history = newHistory(clock.now());
  const follow = () => {
    const next = options.role() ?? task;
    // The fence of a planned change does not make the primary's copy a new one.
    if (next?.role !== task?.role || next?.epoch !== task?.epoch)
      history = newHistory(clock.now(), history.setAside);
    task = next;
  };
  const expectedRole = () => (task?.action ? roleAfter[task.action] : null);

  const observe = async (signal: AbortSignal): Promise<Observation> => {
    follow();
    const [startedAt, key, run] = [clock.now(), taskKey(task), hook.lastRun()];
    const variables = { ...options.variables, ...(task && taskVariables(task)), action: "status" };
    const {
      kind,
      because,
      output = "",
    } = await commands.run(name, variables, clock.timeout(statusTimeoutMs, signal));
    const seen = kind === "done" ? parseStatus(output) : unobserved("down", because);
    const isFirstRun = run === null && task?.action && !seen.problem;
    const found = problemOf(seen, expectedRole());
    const problem = run?.problem || (found && isFirstRun ? `its ${task?.action} has not finished` : found);
    follow();
    if (signal.aborted || key !== taskKey(task)) return { ...seen, problem };
    history = withObservation(history, seen, { problem, startedAt, now: clock.now() });
    // A server that was restarted has lost its role.
    const hasOtherRole = seen.role !== "down" && seen.role !== "unknown" && seen.role !== expectedRole();
    if (hasOtherRole && run?.problem === "") hook.repeat();
    return { ...seen, problem };
  };

  const status = runtime.every(`the status of ${name}`, statusEveryMs, () => observe(runtime.signal));
  const hooks = spec.replicatesItself
    ? null
    : runtime.every(`the hook of ${name}`, hookEveryMs, async () => {
        const before = hook.lastRun();
        await hook.reconcile();
        if (hook.lastRun() === before) return;
        options.onRun();
        if (before === null) status.wake();
      });

  return {
    spec,
    wake: () => hooks?.wake(),
    lastRun: hook.lastRun,
    async refresh(signal) {
      const isRepeated = options.role()?.repeatMs !== undefined;
      const since = isRepeated ? clock.now() : Number.NEGATIVE_INFINITY;
      if (isRepeated) hook.repeat();
      hooks?.wake();
      const run = await retry(clock, runPollMs, signal, () => {
        const last = hook.lastRun();
        return last && since <= last.startedAt ? last : undefined;
      });
      return run ? observe(signal) : unobserved("unknown", "its command has not finished");
    },
    remarks() {
      follow();
      return copyDiagnostics(spec, history, {
        isPrimary: task?.role === "primary",
        primaryLostAt: options.primaryLostAt(),
        now: clock.now(),
      });
    },
  };
}
