/** The next decision of one agent about one run: it stores the outcome of a finished step first, and then makes the next move. */
import type { Decision, ObservedRecord, Task } from "../../../core/model/decision.ts";
import type { PlanStep } from "../../../core/model/plan.ts";
import { recordKeys } from "../../../core/model/record.ts";
import type { Run } from "../../../core/model/run.ts";
import type { InstantMs, SpanMs } from "../../../core/model/time.ts";
import { type Effect, nextRunDecision, type RunFacts, withEffect } from "./run.ts";

export interface StoredRun {
  readonly run: Run;
  /** False if a newer version wrote values that this one would lose by writing the run. */
  readonly isKnown: boolean;
  /** Set if the store now has an older record of this run (RUN-5). */
  readonly isReplaced?: true;
}

export interface StepTask {
  readonly run: Run;
  readonly step: PlanStep;
  readonly decidedAt: InstantMs;
}

export interface ControllerFacts extends Omit<RunFacts, "isRunningHere" | "view"> {
  /** Lazy: a run may wait for an operator for days, and needs no status meanwhile. */
  readonly view: () => RunFacts["view"];
  readonly id: string;
  /** Undefined if the run is no longer in the store. */
  readonly seen: ObservedRecord<StoredRun> | undefined;
  readonly tasks: ReadonlyMap<string, Task<StepTask, Effect>>;
  readonly region: string;
  readonly now: InstantMs;
  /** Another agent is taking this one's place in the process, and would not learn the outcome of a step. */
  readonly isPaused: boolean;
}

/** For so long the agent of the region that is being left lets others go first: it may be gone before it has stored an outcome. */
const yieldMs: SpanMs = 1500;

export function decideRun(facts: ControllerFacts): Decision<StoredRun, StepTask> {
  const { id, seen, tasks, now } = facts;
  const write = (run: Run) => ({
    write: { key: recordKeys.run(id), expect: seen?.revision ?? 0, record: { run, isKnown: true } },
  });
  for (const [stop, { effect, isRunning, report }] of tasks) {
    if (isRunning || effect.run.id !== id) continue;
    const outcome = report ?? { kind: "unknown", because: `the step failed in the agent of ${facts.region}` };
    const next =
      seen?.record.isKnown && withEffect(seen.record.run, effect.step, facts.self, outcome, facts.wall);
    return { ...(next && write(next)), stop };
  }
  if (!seen?.record.isKnown) return {};
  const { run, isReplaced } = seen.record;
  if (isReplaced) return write(run);
  const move = nextRunDecision(run, {
    ...facts,
    isRunningHere: (step) => tasks.has(`${id}/${step}`),
    get view() {
      return facts.view();
    },
  });
  if (move.kind !== "perform") return move.kind === "write" ? write(move.run) : {};
  if (facts.isPaused || (run.region === facts.region && now - seen.seenAt < yieldMs)) return {};
  const effect = { run: move.run, step: move.step, decidedAt: now };
  return { ...write(move.run), start: { id: `${id}/${move.step.id}`, effect } };
}
