/** Runs plans together with the agents of all other regions, by the rules of `decisions/run.ts`. */

import type { HostName } from "../../core/model/id.ts";
import type { Run } from "../../core/model/run.ts";
import type { StatusView } from "../../core/model/status.ts";
import type { InstantMs, SpanMs } from "../../core/model/time.ts";
import { startController } from "../../runtime/controller.ts";
import type { Runtime } from "../../runtime/runtime.ts";
import { createDueStarts, type DuePlan } from "./after-failover.ts";
import { type ControllerFacts, decideRun, type StepTask, type StoredRun } from "./decisions/controller.ts";
import type { Effect } from "./decisions/run.ts";
import { trackStandbys } from "./decisions/standby-progress.ts";
import { type EffectParts, localRefusal, performTask } from "./effects.ts";
import type { Measurements } from "./measurements.ts";
import { type RecordParts, watchRuns } from "./record.ts";
import { createRunRequests, type RequestParts, type RunRequests } from "./requests.ts";

export interface RunsOptions extends RecordParts, Omit<EffectParts, "clock" | "hasEnded">, RequestParts {
  readonly region: HostName;
  readonly boot: string;
  readonly measurements: Pick<Measurements, "whyNot" | "isUnattainable">;
  /** Returns the plans that are due to start automatically. */
  readonly due: () => readonly DuePlan[];
}

export interface Runs extends RunRequests {
  /** Lists the runs, newest first. */
  all(): readonly Run[];
  /** Names the steps that this agent is performing, or returns an empty string. */
  runningSteps(): string;
  /** While paused, this agent starts no step. */
  pause(isPaused: boolean): void;
}

/** RUN-2: more than twice the time within which a step starts, and never between two heartbeats. */
const goneAfterMs: SpanMs = 6000;

export function startRuns(runtime: Runtime, options: RunsOptions): Runs {
  const { region, boot, state, view, measurements } = options;
  const { clock, log } = runtime;
  const records = watchRuns(runtime, options);
  const requests = createRunRequests(runtime, records, options);
  const startDue = createDueStarts(runtime, { due: options.due, all: records.all, start: requests.start });
  const hasEnded = ({ id }: Run) => Boolean(records.get(id)?.record.run.ended);
  const effects = { ...options, clock, hasEnded };
  /** `RUN/STEP` -> its state, and when this agent first saw that. */
  const steps = new Map<
    string,
    { readonly as: string; readonly since: InstantMs; readonly progressAt: ReturnType<typeof trackStandbys> }
  >();
  /** Before this time, this agent could not have received other agents' heartbeats. */
  let disconnectedUntil = clock.now();
  let isPaused = false;

  const isGone = (by: string, isStoreLost = false) => {
    if (isStoreLost) disconnectedUntil = clock.now();
    const [where = "", life] = by.split("/");
    if (where === region) return life !== boot;
    const { agents, timing } = state();
    const agent = agents[where];
    if (agent !== undefined && agent.record.boot !== life) return true;
    const lastSeenAt = Math.max(disconnectedUntil, agent?.seenAt ?? disconnectedUntil);
    return Math.max(goneAfterMs, timing.silentMs) < clock.now() - lastSeenAt;
  };

  const seenFor = ({ id, progress }: Run, step: string): SpanMs => {
    const key = `${id}/${step}`;
    const { state: at = "open", by = "", tries = 0 } = progress[step] ?? {};
    const as = `${at} ${by} ${tries}`;
    if (steps.get(key)?.as !== as)
      steps.set(key, { as, since: clock.now(), progressAt: trackStandbys(clock.now()) });
    return clock.now() - (steps.get(key)?.since ?? 0);
  };

  const tasks = startController<ControllerFacts, StoredRun, StepTask, Effect>(runtime, {
    name: "running plans",
    everyMs: 250,
    decide: decideRun,
    async write(_key, expect, { run }) {
      const outcome = await records.write(run, expect);
      if (outcome.kind === "succeeded" && run.ended)
        log("info", `the plan ${run.plan} has finished: ${run.ended.because}`, { run: run.id });
      return outcome;
    },
    async *observe(tasks) {
      records.forgetGone();
      for (const key of steps.keys()) if (!records.get(key.split("/", 1)[0] ?? "")) steps.delete(key);
      // Other agents still see this region's previous agent, which has stopped, so they would consider this
      // one's steps abandoned.
      if (state().agents[region]?.record.boot !== boot) return;
      await records.saveMarks();
      await startDue();
      const open = records.each().filter(({ record }) => record.isReplaced || record.run.ended === null);
      const runs = [
        ...open.map(({ record }) => record.run),
        ...[...tasks.values()].map(({ effect }) => effect.run),
      ];
      for (const id of new Set(runs.map((run) => run.id))) {
        const seen = records.get(id);
        const run = seen?.record.run;
        // A step's timer restarts after the step has waited.
        if (run) for (const step of Object.keys(run.progress)) seenFor(run, step);
        let status: StatusView | undefined;
        const lazyView = () => (status ??= view());
        yield {
          id,
          seen,
          tasks,
          region,
          isPaused,
          self: `${region}/${boot}`,
          view: lazyView,
          ...measurements,
          now: clock.now(),
          wall: clock.wall(),
          isGone: (by) => isGone(by, lazyView().isStoreLost),
          whyNotHere: (act) => (run ? localRefusal(effects, run, act) : ""),
          seenForMs: (step) => (run ? seenFor(run, step) : 0),
          stalledForMs(step) {
            const now = clock.now();
            return now - (steps.get(`${id}/${step}`)?.progressAt(lazyView(), now) ?? now);
          },
        };
      }
    },
    perform: (task, signal, report) => performTask(effects, task, isPaused, signal).then(report),
  });

  return {
    ...requests,
    all: records.all,
    runningSteps: () =>
      [...tasks.values()].map(({ effect }) => `${effect.step.id} of the plan ${effect.run.plan}`).join(", "),
    pause(isSo) {
      isPaused = isSo;
    },
  };
}
