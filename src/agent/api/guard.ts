/**
 * Expands a request into the actions that user scopes and guardrails check: its own, or those of a plan's
 * steps.
 */

import { checkGuardrails, type PlannedAction } from "../../core/auth/guardrails.ts";
import type { PlanStep, StepAction } from "../../core/model/plan.ts";
import type { Run, RunBody, RunResponseBody } from "../../core/model/run.ts";
import { regionOfScope } from "../../core/model/scope.ts";
import type { LevelBody, StatusView } from "../../core/model/status.ts";
import type { Topology } from "../../core/model/topology.ts";
import { applyResponse } from "../../features/plans/decisions/answers.ts";
import { type Expand, inCase } from "../../features/plans/decisions/expand.ts";
import { caseOf } from "../../features/plans/decisions/view.ts";
import type { Clock } from "../../ports/clock.ts";
import type { Guard } from "./access.ts";
import type { RequestedAction } from "./actions.ts";

interface Options {
  readonly topology: Topology;
  readonly view: () => StatusView;
  readonly clock: Pick<Clock, "wall">;
  readonly expand: Expand;
  readonly runs: () => readonly Run[];
}

/** GUARD-1 */
export function createGuard({ topology, view, clock, expand, runs }: Options): Guard {
  return {
    actionsOf(requested, body) {
      if (requested.run !== undefined) {
        const run = runs().find(({ id }) => id === requested.run);
        return run === undefined
          ? []
          : stepsStartedBy(run, body as RunResponseBody).flatMap(({ act }) => plannedActionsOf(act));
      }
      if (requested.act === "run-plan" || requested.maintenance) {
        const steps = stepsOf(body as RunBody, expand, view());
        return steps.flatMap(({ act }) => plannedActionsOf(act));
      }
      return [{ ...requested, isEnd: isEnd(requested, body) }];
    },
    checkGuardrails: (acts) =>
      topology.guardrails?.length
        ? checkGuardrails(acts, { topology, view: view(), now: new Date(clock.wall()).toISOString() })
        : null,
  };
}

/** Returns the steps that would run now. For example, a lost region gets no switchover. */
function stepsOf({ plan, now, maintenance }: RunBody, expand: Expand, view: StatusView): readonly PlanStep[] {
  const found = expand(plan, maintenance);
  return found === null ? [] : inCase(found.steps, now ?? caseOf(view, found.region));
}

/** Returns the steps that an operator's response starts: the retried step, or the rollback steps. */
function stepsStartedBy(run: Run, { answer, step }: RunResponseBody): readonly PlanStep[] {
  if (answer === "again") {
    const awaitingResponse = run.steps.filter(({ id }) => run.progress[id]?.state === "asks");
    return awaitingResponse.filter(({ id }) => step === undefined || id === step);
  }
  if (answer !== "undo") return [];
  const rolledBack = applyResponse(run, { step: "", answer, by: "", why: "", at: 0 });
  return typeof rolledBack === "string" ? [] : rolledBack.steps.slice(run.steps.length);
}

/** GUARD-2 */
function isEnd({ act }: RequestedAction, body: unknown): boolean {
  const { percent, level } = (body ?? {}) as { readonly percent?: number } & Partial<LevelBody>;
  return (act === "drain" && percent === 0) || (act === "degrade" && level === 0);
}

function plannedActionsOf(act: StepAction): readonly PlannedAction[] {
  switch (act.kind) {
    case "drain":
    case "undrain": {
      const on = { region: regionOfScope(act.region), ...(act.service && { service: act.service }) };
      return [{ act: "drain", on, isEnd: act.kind === "undrain" }];
    }
    case "switchover":
    case "failback": {
      const on = { dataStore: act.dataStore, ...(act.toRegion !== null && { region: act.toRegion }) };
      return [{ act: act.kind, on }];
    }
    case "degrade":
      return [{ act: "degrade", on: { service: act.service }, isEnd: act.level === 0 }];
    default:
      return [];
  }
}
