/** Runs the topology's plans in an exercise. Steps outside Holdfast are named, and never executed. */

import type { SharedRecord } from "../../core/machine/event.ts";
import { type OrderRecord, type TimedOrder, withOrder } from "../../core/model/order.ts";
import type { PlanStep, StepAction } from "../../core/model/plan.ts";
import { recordKeys } from "../../core/model/record.ts";
import { isAlive } from "../../core/model/shutdown-blockers.ts";
import type { StatusView } from "../../core/model/status.ts";
import { drainName } from "../../core/model/traffic/drain.ts";
import { expandPlan, inCase, planNames } from "../../features/plans/decisions/expand.ts";
import { whyNotDone } from "../../features/plans/decisions/measure.ts";
import { describeStep } from "../../features/plans/decisions/step-description.ts";
import type { Exercise } from "./exercise.ts";

export interface Operator {
  print(text: string): void;
  /** Resolves with false at the end of input. */
  confirm(question: string): Promise<boolean>;
}

const stepWithinMs = 60_000;

/** The plans that take no region, and those for `region`. */
export function plansFor({ world }: Exercise, region: string): readonly string[] {
  return planNames(world.topology).filter((name) => (name.split(" ")[1] ?? region) === region);
}

/** The steps that the plan would have now. */
export function stepsOf(
  { world: { topology } }: Exercise,
  view: StatusView,
  name: string,
): readonly PlanStep[] {
  const plan = expandPlan({ topology, view, past: {}, whyNoDrain: () => "" }, name);
  return inCase(plan?.steps ?? [], plan?.region && !isAlive(view, plan.region) ? "unplanned" : "planned");
}

export const textOf = (step: PlanStep) => describeStep(step, "tabletop").text;

/** Runs the steps in order, and stops at the first that fails. Returns the IDs of the finished ones. */
export async function runPlan(
  exercise: Exercise,
  name: string,
  operator: Operator,
): Promise<readonly string[]> {
  const view = exercise.status();
  const finished: string[] = [];
  if (!view || !exercise.canOrder()) {
    operator.print("  no plan can run, because the control store does not respond");
    return finished;
  }
  for (const step of stepsOf(exercise, view, name)) {
    const { isDone, text } = await runStep(exercise, step, operator);
    operator.print(`  ${textOf(step)}: ${text}`);
    if (!isDone) {
      exercise.note("holdfast", `the plan ${name} stopped at ${step.id}: ${text}`);
      return finished;
    }
    finished.push(step.id);
  }
  exercise.note("holdfast", `the plan ${name} finished`);
  return finished;
}

/** Whether the status can show the step's result. */
export function isSimulated({ world: { topology } }: Exercise, act: StepAction): boolean {
  const subject = act.kind === "wait" ? act.for : act;
  if ("dataStore" in subject && !topology.dataStores.some(({ name }) => name === subject.dataStore))
    return false;
  if ("service" in subject && !topology.services.some(({ name }) => name === subject.service)) return false;
  return !["command", "request", "person", "approval", "rows", "journey", "prometheus", "sound"].includes(
    subject.kind,
  );
}

async function runStep(exercise: Exercise, step: PlanStep, operator: Operator) {
  const { act, withinMs = stepWithinMs } = step;
  if (act.kind === "person" || act.kind === "approval") {
    const isDone = await operator.confirm(`  ${textOf(step)}. Could your team do this now?`);
    return { isDone, text: isDone ? "done" : "the team could not do this" };
  }
  if (!isSimulated(exercise, act)) return { isDone: true, text: "not simulated, assumed to succeed" };
  const obstacle = () => {
    const view = exercise.status();
    return view ? (whyNotDone(act, view) ?? "") : "no agent responds";
  };
  if (obstacle() === "") return { isDone: true, text: "done already" };
  const outcome = perform(exercise, act);
  if (outcome && !outcome.isDone) return outcome;
  const isDone = exercise.advance(Math.min(withinMs, 5 * stepWithinMs), () => obstacle() === "");
  return { isDone, text: isDone ? "done" : obstacle() };
}

/** Returns the outcome of a request. Other steps have none. */
function perform(exercise: Exercise, act: StepAction) {
  if (act.kind === "switchover" || act.kind === "failback") return exercise.request(act.kind, act.toRegion);
  if (act.kind === "approve") return exercise.request("approve");
  if (act.kind === "degrade")
    placeOrder(exercise, recordKeys.level(act.service), { service: act.service }, { level: act.level });
  if (act.kind === "drain" || act.kind === "undrain") {
    const { region, service = null, percent = 100, version } = act;
    const order = act.kind === "drain" ? { percent, version } : { percent: 0 };
    placeOrder(exercise, recordKeys.drain(drainName({ region, service })), { region, service }, order);
  }
  return null;
}

function placeOrder(
  { world: { store, siteList } }: Exercise,
  key: string,
  subject: object,
  fields: object,
): void {
  const before = store.records.get(key)?.record as OrderRecord<TimedOrder> | null | undefined;
  const at = Math.floor(siteList[0]?.host.wallMs() ?? 0);
  const number = (before?.order.number ?? 0) + 1;
  const order: TimedOrder = { number, by: "operator", why: "tabletop", at, forMs: 0, ended: null, ...fields };
  const record = before ? withOrder(before, order, "replaced") : { schema: 1, ...subject, order, before: [] };
  store.put(key, record as SharedRecord);
}
