/** A plan as it stands now: which steps are done, which would fail, and how long each took before. */

import type { PlanCase, PlanStep, PlanView, StepAction } from "../../../core/model/plan.ts";
import { isAlive } from "../../../core/model/shutdown-blockers.ts";
import type { StatusView } from "../../../core/model/status.ts";
import { drainName } from "../../../core/model/traffic/drain.ts";
import type { ExpandedPlan } from "./expand.ts";
import { unmetReason, whyNotDone } from "./measure.ts";
import type { PlanFacts } from "./region-plans.ts";
import { describeStep } from "./step-description.ts";

export function viewPlan(facts: PlanFacts, { name, region, effects, steps }: ExpandedPlan): PlanView {
  const { view, past } = facts;
  const now = caseOf(view, region);
  /** That customers are served before the other steps says nothing of the plan. */
  const isEarly = ({ id, act }: PlanStep) =>
    act.kind === "wait" &&
    act.for.kind === "served" &&
    steps
      .slice(
        0,
        steps.findIndex((step) => step.id === id),
      )
      .some((step) => (step.only ?? now) === now && whyNotDone(step.act, view));
  return {
    name,
    now,
    effects,
    steps: steps.map((step) => {
      const { id, after, only, act } = step;
      const isDone = isStepDone(step, view) && !isEarly(step);
      return {
        id,
        after,
        ...(only && { only }),
        ...describeStep(step, name),
        took: past[durationKeyOf(act)] ?? null,
        problem: isDone ? "" : whyImpossible(facts, act),
        isDone,
      };
    }),
  };
}

export function caseOf(view: StatusView, region: string | null): PlanCase {
  return region === null || isAlive(view, region) ? "planned" : "unplanned";
}

/**
 * `majority` counts voting agents. Returns an empty string if orders are accepted and a region could take
 * over.
 */
export function whyStuck(view: StatusView, majority: number): string {
  if (view.isStoreLost)
    return `the agent of ${view.region} does not reach the control store, so any step may fail`;
  const alive = view.regions.filter(({ agentAlive }) => agentAlive).length;
  return alive < majority ? `only ${alive} of the agents respond, so no region may take over` : "";
}

/** Judges by the status alone. */
function isStepDone({ act, until }: PlanStep, view: StatusView): boolean {
  const done = whyNotDone(act, view);
  const isTrue = until === undefined || unmetReason(until, view) === "";
  return isTrue && (done === "" || (done === null && until !== undefined));
}

/** Returns why Holdfast would refuse the action now, or an empty string if no refusal is foreseeable. */
export function whyImpossible({ view, whyNoDrain }: PlanFacts, act: StepAction): string {
  if (act.kind === "drain" && act.service === undefined) return whyNoDrain(act.region);
  if (act.kind === "wait" && act.for.kind === "back" && !isAlive(view, act.for.region))
    return unmetReason(act.for, view) ?? "";
  const moved =
    act.kind === "switchover"
      ? act
      : act.kind === "wait" && act.for.kind === "led-elsewhere"
        ? act.for
        : null;
  if (moved === null || whyNotDone(act, view) === "") return "";
  const store = view.dataStores.find((one) => one.name === moved.dataStore);
  return store?.takeover?.region === null ? store.takeover.text : "";
}

/** Returns the key under which a step's durations are stored. */
export function durationKeyOf(act: StepAction): string {
  switch (act.kind) {
    case "drain":
    case "undrain":
      return `${act.kind}/${drainName({ region: act.region, service: act.service ?? null })}`;
    case "wait":
      return act.for.kind === "led-elsewhere" ? `failover/${act.for.dataStore}` : `wait/${act.for.kind}`;
    case "approve":
      return `failover/${act.dataStore}`;
    case "switchover":
    case "failback":
      return `${act.kind}/${act.dataStore}`;
    case "degrade":
      return `degrade/${act.service}`;
    case "command":
      return `command/${act.run}`;
    case "request":
      return `request/${act.method} ${act.url}`;
    case "person":
    case "approval":
      return `${act.kind}/${act.text}`;
    default:
      return act satisfies never;
  }
}
