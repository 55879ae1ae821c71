/**
 * Executes a plan: computes an agent's next move from the run's record and the agent's state.
 *
 * RUN-1. Every agent may write the next step, by compare-and-swap. So a run continues when the agent that
 *     started it, or its region, fails.
 * RUN-2. A step is recorded as begun before its effect. If its agent is lost before reporting the outcome,
 *     the step is measured. An idempotent step is retried with the same key; for any other, an operator is
 *     asked.
 * RUN-3. A failed step is neither retried nor skipped automatically: the run waits for an operator, and
 *     parallel steps continue.
 * RUN-4. A run has succeeded only when clients are served.
 * RUN-5. A record counts only if it is not older than what this host has seen of the run. Otherwise signed
 *     records could be replayed, and their steps would start again.
 * RUN-6. A plan has one open run. Each run's ID is derived from the previous one, so one of two concurrent
 *     starts finds its record taken.
 * RUN-7. While a version's trial is paused (TRIAL-1), its bake neither passes nor times out, and the version
 *     gets no larger share. The bake restarts afterwards.
 * RUN-8. A run's verdict names every step that was skipped or failed, and what a rollback has not undone.
 */
import type { Condition, ExternalAction, PlanStep, StepAction } from "../../../core/model/plan.ts";
import type { Run, RunEnd, StepProgress } from "../../../core/model/run.ts";
import { regionOfScope } from "../../../core/model/scope.ts";
import type { StatusView } from "../../../core/model/status.ts";
import type { SpanMs, WallMs } from "../../../core/model/time.ts";
import { whyNotDone, whyPaused } from "./measure.ts";
import { describeOmissions, failureCodeOf, isUndoStep, nameOf, notNeeded } from "./omissions.ts";

export interface RunFacts {
  /** `REGION/BOOT` of this agent. */
  readonly self: string;
  readonly wall: WallMs;
  readonly view: StatusView;
  /** Whether the agent of this name has stopped, or is silent. */
  readonly isGone: (by: string) => boolean;
  /** Whether this agent is doing the step at this moment. */
  readonly isRunningHere: (step: string) => boolean;
  /** Returns why this agent cannot perform the action, or an empty string if it can. */
  readonly whyNotHere: (act: StepAction) => string;
  /**
   * Returns an empty string if the condition holds, or null if it was not measured in the last `withinMs`.
   */
  readonly whyNot: (condition: Condition, withinMs: SpanMs) => string | null;
  /** Whether it became certain in the last `withinMs` that the condition will not be met. */
  readonly isUnattainable: (condition: Condition, withinMs: SpanMs) => boolean;
  /** Returns the time since this agent first saw the step in its current state. */
  readonly seenForMs: (step: string) => SpanMs;
  /** Like `seenForMs`, but counted from the last progress of a standby. */
  readonly stalledForMs?: (step: string) => SpanMs;
}

export type RunDecision =
  | { readonly kind: "rest" }
  | { readonly kind: "write"; readonly run: Run }
  /** The run is written first. The step is performed only if that write succeeds. */
  | { readonly kind: "perform"; readonly run: Run; readonly step: PlanStep };

export type Effect =
  | { readonly kind: "done" | "failed"; readonly because: string; readonly code?: string }
  /** The step has certainly not started, and may be started. */
  | { readonly kind: "not-begun"; readonly because: string }
  /** The step may have happened, and must not happen twice. */
  | { readonly kind: "unknown"; readonly because: string };

const withinMs: SpanMs = 600_000;
/** Another agent may be able to do it or to measure it, or is just starting. */
const unclaimedAfterMs: SpanMs = 15_000;
/** A command's effect may take this long to show. */
const showsWithinMs: SpanMs = 30_000;

/**
 * How often a step reports to operators what it is waiting for. Each report is a write to the control store.
 */
const reportEveryMs: SpanMs = 10_000;

/** The text is part of the stored format: runs stored before 0.4.0 have it without the code. */
export const alreadyDone = { code: "already-done", because: "the condition was already met" } as const;

export function wasAlreadyDone({ code, because }: StepProgress): boolean {
  return code === undefined ? because === alreadyDone.because : code === alreadyDone.code;
}

const beingMeasured = "the condition is being checked";

const rest = { kind: "rest" } as const;

export function nextRunDecision(run: Run, facts: RunFacts): RunDecision {
  if (run.ended !== null) return rest;
  for (const step of run.steps) {
    const move = moveOf(run, step, facts);
    if (move !== null) return move;
  }
  if (!run.steps.every(({ id }) => isStepFinished(run.progress[id]))) return rest;
  return { kind: "write", run: { ...run, ended: endOf(run, facts.wall) } };
}

/** RUN-4, RUN-8 */
function endOf(run: Run, at: WallMs): RunEnd {
  const { steps, progress, isBack } = run;
  const judge = steps.findLast(({ act }) => act.kind === "wait" && act.for.kind === "served");
  const isServed = judge !== undefined && progress[judge.id]?.state === "done";
  const served = isServed ? "customers are served" : "it was not measured whether customers are served";
  const omissions = describeOmissions(run);
  if (!isBack)
    return {
      how: omissions.length === 0 ? "done" : "with-exceptions",
      at,
      because: [served, ...omissions].join("; "),
    };
  const kept = steps
    .filter((step) => !isUndoStep(step) && hasLastingEffect(step, run) && undoOf(step, run) === null)
    .map((step) => `${nameOf(step, run)} has no undo`);
  const isWhole =
    kept.length === 0 && steps.every((step) => !isUndoStep(step) || progress[step.id]?.state === "done");
  const summary = `${isWhole ? "its steps were rolled back" : "the rollback is incomplete"}, and ${served}`;
  return { how: "taken-back", at, because: [summary, ...omissions, ...kept].join("; ") };
}

/** Whether the run has completed a step that changes something. */
function hasLastingEffect({ id, act }: PlanStep, run: Run): boolean {
  const progress = run.progress[id];
  if (progress?.state !== "done" || wasAlreadyDone(progress)) return false;
  return act.kind !== "wait" && act.kind !== "approval";
}

/** RUN-8. `because` says who or what has stopped the run. */
export function stopped(run: Run, because: string, at: WallMs): Run {
  const rollback = run.isBack ? ["the rollback is incomplete"] : [];
  return {
    ...run,
    ended: { how: "stopped", at, because: [because, ...rollback, ...describeOmissions(run)].join("; ") },
  };
}

export function isStepFinished(progress: StepProgress | undefined): boolean {
  return progress?.state === "done" || progress?.state === "skipped";
}

function moveOf(run: Run, step: PlanStep, facts: RunFacts): RunDecision | null {
  const now = run.progress[step.id];
  switch (now?.state) {
    case undefined:
    case "ready":
      return step.after.every((id) => isStepFinished(run.progress[id])) ? beginning(run, step, facts) : null;
    case "begun":
      if (now.by === facts.self ? facts.isRunningHere(step.id) : !facts.isGone(now.by)) return null;
      return settling(run, step, now, facts);
    case "ordered":
      return measuring(run, step, facts);
    default:
      return null;
  }
}

function measuring(run: Run, step: PlanStep, facts: RunFacts): RunDecision | null {
  const { id, act } = step;
  const why = pendingReason(step, facts);
  const isMeasured = why !== null && why !== beingMeasured;
  const isLost = act.kind === "wait" && facts.isUnattainable(act.for, facts.seenForMs(id));
  // RUN-7
  const paused = act.kind === "wait" && !isLost ? whyPaused(act, facts.view) : "";
  if (paused !== "") return write(run, step, { state: "ready", because: paused }, facts);
  if (why === "") return write(run, step, { state: "done", because: "" }, facts);
  // The agent that measures it knows the reason, so it goes first.
  const limitMs = (step.withinMs ?? withinMs) + (isMeasured ? 0 : unclaimedAfterMs);
  const waitedMs = (awaitsStandbys(step) ? facts.stalledForMs?.(id) : undefined) ?? facts.seenForMs(id);
  if (isLost || limitMs <= waitedMs)
    return promptOperator(
      run,
      step,
      "failed",
      isMeasured ? why : "no agent could check the condition",
      facts,
    );
  const now = run.progress[id] as StepProgress;
  const quietMs = now.waitsFor ? Math.abs(facts.wall - now.waitsFor.at) : facts.seenForMs(id);
  if (!isMeasured || why === now.waitsFor?.because || quietMs < reportEveryMs) return null;
  const update = { ...now, waitsFor: { because: why, at: facts.wall } };
  return { kind: "write", run: { ...run, progress: { ...run.progress, [id]: update } } };
}

/** TIMELIMIT-1. A limit that the plan states stays fixed. */
function awaitsStandbys({ act, withinMs }: PlanStep): boolean {
  return (
    withinMs === undefined &&
    act.kind === "wait" &&
    ["back", "whole", "copies", "led-elsewhere"].includes(act.for.kind)
  );
}

function beginning(run: Run, step: PlanStep, facts: RunFacts): RunDecision | null {
  const { act } = step;
  const isWanted = run.progress[step.id]?.state === "ready";
  if (act.kind === "person") return promptOperator(run, step, "person", act.text, facts);
  if (act.kind === "approval") return promptOperator(run, step, "approval", act.text, facts);
  // RUN-7
  const paused = run.isBack ? "" : whyPaused(act, facts.view);
  if (paused !== "") return isWanted ? null : write(run, step, { state: "ready", because: paused }, facts);
  if (act.kind === "wait") return write(run, step, { state: "ordered", because: "" }, facts);
  // Maintenance is ordered again, for a new reason or flag, and to remember primaries that have arrived since.
  if (!("maintenance" in act) && whyNotDone(act, facts.view) === "")
    return write(run, step, { state: "ordered", ...alreadyDone }, facts);
  if (act.kind === "approve" && !isWanted)
    return promptOperator(run, step, "approval", `the failover of ${act.dataStore}`, facts);
  return performing(run, step, facts);
}

function performing(run: Run, step: PlanStep, facts: RunFacts): RunDecision | null {
  // An abandoned attempt may still be running here.
  if (facts.isRunningHere(step.id)) return null;
  const why = facts.whyNotHere(step.act);
  if (why === "")
    return { kind: "perform", run: withProgress(run, step.id, { state: "begun", because: "" }, facts), step };
  return unclaimedAfterMs <= facts.seenForMs(step.id)
    ? promptOperator(run, step, "failed", why, facts)
    : null;
}

/** RUN-2 */
function settling(run: Run, step: PlanStep, now: StepProgress, facts: RunFacts): RunDecision | null {
  // This agent's write succeeded but was not confirmed in time, so the step has not started. An earlier drain
  // does not prove that maintenance was ordered.
  if (now.by === facts.self || "maintenance" in step.act) return performing(run, step, facts);
  const why = pendingReason(step, facts);
  if (why === "")
    return write(run, step, { state: "done", because: "a check found the step complete" }, facts);
  if (isIdempotent(step.act)) return performing(run, step, facts);
  if (step.until !== undefined && facts.seenForMs(step.id) < showsWithinMs) return null;
  const [region] = now.by.split("/");
  const because = `the agent of ${region} stopped during this step, so its outcome is unknown`;
  return promptOperator(run, step, "unknown", because, facts);
}

/** Returns an empty string if the step is done, or null if that cannot be determined. */
function pendingReason({ id, act, until }: PlanStep, facts: RunFacts): string | null {
  // Measurements from before the step do not count.
  const sinceMs = facts.seenForMs(id);
  const why = act.kind === "wait" ? facts.whyNot(act.for, sinceMs) : whyNotDone(act, facts.view);
  if (until === undefined || (why !== null && why !== "")) return why;
  return facts.whyNot(until, sinceMs) ?? beingMeasured;
}

/** Holdfast's own orders are idempotent: each names what it changes, and is refused once that has changed. */
export function isIdempotent(act: StepAction): boolean {
  if (act.kind === "command") return act.repeatable;
  if (act.kind === "request") return act.repeatable || ["GET", "HEAD", "PUT", "DELETE"].includes(act.method);
  return true;
}

/** Records the outcome of a step that `by` performed. Returns null if the run has moved on without it. */
export function withEffect(run: Run, step: PlanStep, by: string, effect: Effect, wall: WallMs): Run | null {
  const now = run.progress[step.id];
  // An agent that was presumed lost may still report the outcome.
  const isAwaited = now?.state === "begun" || (now?.state === "asks" && now.question === "unknown");
  if (run.ended !== null || !isAwaited || now.by !== by) return null;
  const facts = { self: by, wall };
  switch (effect.kind) {
    case "done": {
      const isMeasured = step.until !== undefined || !["command", "request"].includes(step.act.kind);
      const { kind: _, ...outcome } = effect;
      return withProgress(run, step.id, { state: isMeasured ? "ordered" : "done", ...outcome }, facts);
    }
    case "failed":
      return failed(run, step, effect.because, facts);
    case "not-begun":
      return withProgress(run, step.id, { state: "ready", because: effect.because }, facts);
    case "unknown":
      return withProgress(
        run,
        step.id,
        { state: "asks", question: "unknown", because: effect.because },
        facts,
      );
    default:
      return effect satisfies never;
  }
}

/** RUN-3, unless its author wants the run rolled back or stopped. */
function failed(run: Run, step: PlanStep, because: string, facts: Pick<RunFacts, "self" | "wall">): Run {
  const awaitingOperator = withProgress(run, step.id, { state: "asks", question: "failed", because }, facts);
  if (step.otherwise === "stop" && !run.isBack) return stopped(awaitingOperator, because, facts.wall);
  return step.otherwise === "undo" && !run.isBack
    ? rolledBack(
        awaitingOperator,
        `the plan's failure policy, since ${step.id} failed: ${because}`,
        facts.wall,
      )
    : awaitingOperator;
}

/** RUN-3 */
function promptOperator(
  run: Run,
  step: PlanStep,
  question: NonNullable<StepProgress["question"]>,
  because: string,
  facts: RunFacts,
): RunDecision {
  if (question === "failed") return { kind: "write", run: failed(run, step, because, facts) };
  return write(run, step, { state: "asks", question, because }, facts);
}

type ProgressUpdate = Pick<StepProgress, "state" | "because" | "code" | "question">;

function write(run: Run, step: PlanStep, update: ProgressUpdate, facts: RunFacts): RunDecision {
  return { kind: "write", run: withProgress(run, step.id, update, facts) };
}

export function withProgress(
  run: Run,
  id: string,
  update: ProgressUpdate,
  { self, wall }: Pick<RunFacts, "self" | "wall">,
): Run {
  const before = run.progress[id];
  const next: StepProgress = {
    by: self,
    tries: before?.tries ?? 1,
    at: before?.at ?? wall,
    // Any agent may measure the result, so keep the name of the one that performed the step.
    ...(before && update.state !== "begun" && { by: before.by }),
    ...update,
    ...(update.because === "" &&
      before &&
      update.state === "done" && { because: before.because, ...(before.code && { code: before.code }) }),
    ...((update.state === "done" || update.state === "skipped") && { endedAt: wall }),
  };
  return { ...run, progress: { ...run.progress, [id]: next } };
}

/** Adds steps that roll back the started steps in reverse order. */
export function rolledBack(run: Run, message: string, wall: WallMs): Run {
  const isDoing = ({ id }: PlanStep) => run.progress[id]?.state === "begun";
  const back: PlanStep[] = [];
  let before = run.steps.filter(isDoing).map(({ id }) => id);
  for (const step of run.steps.toReversed()) {
    const progress = run.progress[step.id];
    const state = progress?.state;
    const act = undoOf(step, run);
    // A drain that was skipped may have been ordered, and it does no harm to end one that was not.
    const isSkipped = state === "skipped" && step.act.kind !== "drain";
    if (state === undefined || isSkipped || state === "ready" || act === null) continue;
    // This run did not make the change.
    if (progress && wasAlreadyDone(progress)) continue;
    const id = `undo/${step.id}`;
    back.push({ id, act, after: before });
    before = [id];
  }
  back.push({ id: "undo/served", act: { kind: "wait", for: { kind: "served" } }, after: before });
  const skipped = run.steps
    .filter((step) => !isStepFinished(run.progress[step.id]) && !isDoing(step))
    .reduce(
      (next, { id }) =>
        withProgress(
          next,
          id,
          {
            state: "skipped",
            because: `the run was rolled back by ${message}`,
            code: failureCodeOf(run.progress[id]) ?? notNeeded,
          },
          { self: "", wall },
        ),
      run,
    );
  return { ...skipped, isBack: true, steps: [...run.steps, ...back] };
}

/** Returns null if there is nothing to roll back, or no known way to do so. */
export function undoOf(
  step: PlanStep,
  run: Pick<Run, "steps" | "progress">,
): StepAction | ExternalAction | null {
  const { act, undo } = step;
  if (undo) return undo;
  switch (act.kind) {
    case "drain":
    case "undrain": {
      const { region, service, version, maintenance } = act;
      // A rejected version gets no more requests, whatever its previous share.
      if (version !== undefined) return { kind: "undrain", region, ...(service && { service }) };
      const before = run.steps
        .slice(0, run.steps.indexOf(step))
        .findLast(
          (one) =>
            (one.act.kind === "drain" || one.act.kind === "undrain") &&
            one.act.region === region &&
            one.act.service === service &&
            run.progress[one.id]?.state === "done",
        );
      const kind = act.kind === "drain" ? "undrain" : "drain";
      return (
        before?.act ?? { kind, region, ...(service && { service }), ...(maintenance && { maintenance }) }
      );
    }
    case "switchover":
      return act.from === null
        ? null
        : { kind: "failback", dataStore: act.dataStore, toRegion: regionOfScope(act.from) };
    case "failback":
      return { kind: "switchover", dataStore: act.dataStore, from: act.toRegion, toRegion: null };
    case "degrade":
      return act.level === 0 ? null : { ...act, level: 0 };
    default:
      return null;
  }
}
