/** The responses that an operator may give to a run, and their effects (RUN-3). */
import type { OperatorResponse, Run, RunResponse, StepProgress } from "../../../core/model/run.ts";
import { failureCodeOf } from "./omissions.ts";
import { rolledBack, stopped, withProgress } from "./run.ts";

/**
 * Whether no agent is performing the step and it asks no question. An operator may skip it before its
 * timeout, because what it measures may have been lost with a region.
 */
export function isWaiting(progress: { readonly state: string } | undefined): boolean {
  return progress?.state === "ordered" || progress?.state === "ready";
}

/** Returns the valid responses to a step's question. `undo` and `stop` apply to the whole run. */
export function allowedResponses(run: Run, id: string): readonly RunResponse[] {
  const now = run.progress[id];
  if (run.ended !== null || now?.state !== "asks") return [];
  const own: Readonly<Record<NonNullable<StepProgress["question"]>, readonly RunResponse[]>> = {
    person: ["done"],
    approval: ["approve"],
    failed: ["again"],
    unknown: ["done", "again"],
  };
  return [...own[now.question ?? "failed"], "skip", ...(run.isBack ? [] : ["undo" as const]), "stop"];
}

/** Returns the run after an operator's response, or the reason for rejecting the response. */
export function applyResponse(run: Run, given: OperatorResponse): Run | string {
  const { step: id, answer, by, why, at } = given;
  if (run.ended !== null) return `the run has finished: ${run.ended.because}`;
  const updated = { ...run, answers: [...run.answers, given].slice(-responsesMax) };
  const attribution = `${by}${why && `: ${why}`}`;
  if (answer === "stop") return stopped(updated, `stopped by ${attribution}`, at);
  if (answer === "undo")
    return run.isBack ? "its steps are being rolled back already" : rolledBack(updated, attribution, at);
  const may = isWaiting(run.progress[id]) ? ["skip"] : allowedResponses(run, id);
  if (may.length === 0) return `the step ${id} is not waiting for an operator`;
  if (!may.includes(answer)) return `the step ${id} accepts ${may.join(", ")}`;
  const before = run.progress[id] as StepProgress;
  const facts = { self: before.by, wall: at };
  const isOrder = run.steps.some((step) => step.id === id && step.act.kind === "approve");
  if (answer === "skip") {
    const code = failureCodeOf(before);
    const because = `${code ? `${before.because}; ` : ""}skipped by ${attribution}`;
    return withProgress(updated, id, { state: "skipped", because, ...(code && { code }) }, facts);
  }
  if (answer === "done" || (answer === "approve" && !isOrder)) {
    const step = run.steps.find((one) => one.id === id);
    const state = step?.until === undefined ? "done" : "ordered";
    return withProgress(
      updated,
      id,
      { state, because: `${answer === "done" ? "done" : "approved"}, says ${attribution}` },
      facts,
    );
  }
  const isOther = before.question === "failed";
  const next = withProgress(updated, id, { state: "ready", because: `requested by ${attribution}` }, facts);
  return isOther
    ? {
        ...next,
        progress: {
          ...next.progress,
          [id]: { ...(next.progress[id] as StepProgress), tries: before.tries + 1 },
        },
      }
    : next;
}

const responsesMax = 200;
