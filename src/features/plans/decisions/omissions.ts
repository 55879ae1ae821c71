/** Names the steps that a run has not completed, for its verdict (RUN-8). */
import type { PlanStep } from "../../../core/model/plan.ts";
import type { Run, StepProgress } from "../../../core/model/run.ts";
import { describeStep } from "./step-description.ts";

/** Returns the code that keeps a step's failure in the record once the step is skipped, or undefined without a failure. */
export function failureCodeOf(progress: StepProgress | undefined): "failed" | "outcome-unknown" | undefined {
  if (progress?.state !== "asks") return undefined;
  if (progress.question === "unknown") return "outcome-unknown";
  return progress.question === "failed" ? "failed" : undefined;
}

/** The code of a step that a rollback has skipped, because it no longer had to run. */
export const notNeeded = "not-needed";

/** Returns one phrase for each step, such as `the step "Run the command start-import on a host" failed, and was skipped`. */
export function describeOmissions(run: Run): readonly string[] {
  return run.steps.flatMap((step) => {
    const omission = omissionOf(run.progress[step.id]);
    return omission === "" ? [] : [`${nameOf(step, run)} ${omission}`];
  });
}

function omissionOf(progress: StepProgress | undefined): string {
  const isSkipped = progress?.state === "skipped";
  const code = isSkipped ? progress.code : failureCodeOf(progress);
  const skipped = isSkipped ? ", and was skipped" : "";
  if (code === "failed") return `failed${skipped}`;
  if (code === "outcome-unknown") return `has an unknown outcome${skipped}`;
  return isSkipped && code !== notNeeded ? "was skipped" : "";
}

export function isUndoStep({ id }: PlanStep): boolean {
  return id.startsWith("undo/");
}

export function nameOf(step: PlanStep, { plan }: Pick<Run, "plan">): string {
  return `${isUndoStep(step) ? "the rollback step" : "the step"} "${describeStep(step, plan).text}"`;
}
