/**
 * Expands each plan into a flat list of steps. Nested plans are inlined, and an omitted region defaults to
 * the one for which the plan runs.
 */

import type {
  Condition,
  MaintenanceOptions,
  PlanCase,
  PlanStep,
  StepAction,
  UserAction,
  UserCondition,
  UserPlan,
} from "../../../core/model/plan.ts";
import type { Topology } from "../../../core/model/topology.ts";
import { allStoresOf } from "../../../core/model/topology.ts";
import { maintenanceNames, maintenanceSteps, whyNoMaintenance } from "./maintenance.ts";
import {
  drillEffects,
  drillSteps,
  homeOf,
  inSequence,
  leaveEffects,
  leaveSteps,
  type PlanFacts,
  primaryRegionOf,
  returnEffects,
  returnSteps,
  serves,
  verificationSteps,
} from "./region-plans.ts";

export interface ExpandedPlan {
  /** `leave eu-west`, `lose-region eu-west`, `freeze` */
  readonly name: string;
  /** The region for which the plan runs, or null if it takes none. */
  readonly region: string | null;
  readonly effects: readonly string[];
  /** The steps of both the planned and the unplanned case. */
  readonly steps: readonly PlanStep[];
  /**
   * Plans that must not run concurrently with it: one includes the other, or both include the same plan.
   * Omitted if there are none.
   */
  readonly excludes?: readonly string[];
  /** Why the plan must not start now. Empty or omitted if it may start. */
  readonly refusal?: string;
}

/** Returns null if there is no such plan. */
export type Expand = (name: string, maintenance?: MaintenanceOptions) => ExpandedPlan | null;

/** The plan that Holdfast starts automatically (`Topology.rehearse`). */
export const drillPlanName = "rehearse";
/**
 * The plan that only verifies. It follows a failover, unless a plan of the topology does, which ends with the
 * same steps.
 */
export const verificationPlanName = "verify";

/** Returns the names of all plans, built-in plans first. */
export function planNames(topology: Topology): readonly string[] {
  const regions = topology.regions.flatMap(({ name }) => (serves(topology, name) ? [name] : []));
  return [
    ...regions.flatMap((region) => [`leave ${region}`, `return ${region}`]),
    ...(topology.rehearse ? [drillPlanName] : []),
    ...(topology.dataStores.some(({ checks }) => checks) ? [verificationPlanName] : []),
    ...(topology.plans ?? []).flatMap((plan) =>
      takesRegion(topology, plan) ? regions.map((region) => `${plan.name} ${region}`) : [plan.name],
    ),
  ];
}

/** Returns null if no plan has this name. */
export function expandPlan(facts: PlanFacts, name: string): ExpandedPlan | null {
  if (!planNames(facts.topology).includes(name)) return null;
  const [first = "", region = null] = name.split(" ");
  if (region !== null && first === "leave")
    return { name, region, effects: leaveEffects(facts, region), steps: leaveSteps(facts, region) };
  if (region !== null && first === "return")
    return { name, region, effects: returnEffects(facts, region), steps: returnSteps(facts, region) };
  if (name === drillPlanName) return { name, region, effects: drillEffects(facts), steps: drillSteps(facts) };
  const judging = inSequence(verificationSteps(facts.topology));
  if (name === verificationPlanName) return { name, region, effects: ["it changes nothing"], steps: judging };
  const written = writtenPlan(facts.topology, first);
  if (!written) return null;
  const { steps, ends } = open(facts, written, region, "", []);
  const end = steps.slice(-judging.length);
  const isJudged =
    JSON.stringify(end.map(({ act }) => act)) === JSON.stringify(judging.map(({ act }) => act)) &&
    end.every(({ only }) => only === undefined);
  const own = judging.map((step) => ({
    ...step,
    id: step.id === "served" ? freeId(steps) : step.id,
    after: step.after.length === 0 ? ends : step.after,
  }));
  const mine = writtenIn(facts.topology, name);
  const excludes = planNames(facts.topology).filter(
    (other) => other !== name && writtenIn(facts.topology, other).some((one) => mine.includes(one)),
  );
  return {
    name,
    region,
    ...(excludes.length > 0 && { excludes }),
    effects: [...(written.about === "" ? [] : [written.about]), ...effectsOf(facts, written, region)],
    steps: isJudged ? steps : [...steps, ...own],
  };
}

/** Returns null unless `plan` is `leave REGION` or `return REGION`. */
export function expandMaintenance(
  { view }: PlanFacts,
  plan: string,
  options: MaintenanceOptions,
): ExpandedPlan | null {
  const [direction, region] = plan.split(" ");
  if (!region || (direction !== "leave" && direction !== "return")) return null;
  const request = { ...options, direction, region } as const;
  const names = maintenanceNames(region);
  const refusal = whyNoMaintenance(view, request);
  const steps = maintenanceSteps(view, request);
  return { name: names[direction], region, effects: [], steps, excludes: Object.values(names), refusal };
}

/** Returns the steps of one case, each ordered after its remaining predecessors. */
export function inCase(steps: readonly PlanStep[], now: PlanCase): readonly PlanStep[] {
  return steps
    .filter((step) => isIn(step, now))
    .map((step) => ({ ...step, after: leftOf(steps, now, step.after) }));
}

const isIn = ({ only }: PlanStep, now: PlanCase) => only === undefined || only === now;

/** Returns `ids`, with each step that the case omits replaced by its predecessors. */
function leftOf(steps: readonly PlanStep[], now: PlanCase, ids: readonly string[]): readonly string[] {
  const left = ids.flatMap((id) => {
    const step = steps.find((one) => one.id === id);
    // An ID that is not in `steps` precedes all of them.
    return step === undefined || isIn(step, now) ? [id] : leftOf(steps, now, step.after);
  });
  return [...new Set(left)];
}

function writtenPlan({ plans = [] }: Topology, name: string): UserPlan | undefined {
  return plans.find((plan) => plan.name === name);
}

/** The names under which a user-defined plan, and all that it includes, would run by themselves. */
function writtenIn(topology: Topology, name: string): readonly string[] {
  const [first = "", region] = name.split(" ");
  const plan = writtenPlan(topology, first);
  if (!plan) return [];
  const included = plan.steps.flatMap(({ do: act }) => {
    const inner = act.kind === "plan" ? writtenPlan(topology, act.name) : undefined;
    if (act.kind !== "plan" || !inner) return [];
    return writtenIn(
      topology,
      takesRegion(topology, inner) ? `${inner.name} ${act.region ?? region}` : inner.name,
    );
  });
  return [name, ...included];
}

/** Whether a step leaves out a region that it needs. Validation has rejected cycles. */
function takesRegion(topology: Topology, { steps }: UserPlan): boolean {
  const isBare = (condition?: UserCondition) =>
    condition !== undefined && "region" in condition && condition.region === null;
  return steps.some(({ do: act, until }) => {
    if (isBare(until)) return true;
    switch (act.kind) {
      case "leave":
      case "return":
      case "drain":
      case "undrain":
        return act.region === null;
      case "wait":
        return isBare(act.for);
      case "plan": {
        const inner = writtenPlan(topology, act.name);
        return act.region === null && inner !== undefined && takesRegion(topology, inner);
      }
      default:
        return false;
    }
  });
}

/** `ends` in the result lists the plan's final steps. */
function open(
  facts: PlanFacts,
  plan: UserPlan,
  region: string | null,
  prefix: string,
  before: readonly string[],
): { readonly steps: readonly PlanStep[]; readonly ends: readonly string[] } {
  const all: PlanStep[] = [];
  let [begins, ends] = [before, before];
  for (const { name, together, do: act, until, ...rest } of plan.steps) {
    if (!together) begins = ends;
    const id = `${prefix}${name}`;
    const inner = innerOf(facts, act, region, `${id}/`, begins);
    const expandedSteps = inner?.steps ?? [
      {
        ...rest,
        id,
        after: begins,
        act: actOf(facts, act as BareAct, region),
        ...(until && { until: conditionOf(until, region) }),
      },
    ];
    const { only } = rest;
    all.push(
      ...(only === undefined
        ? expandedSteps
        : inCase(expandedSteps, only).map((step) => ({ ...step, only }))),
    );
    // An omitted step never finishes, so nothing that depends on it would start.
    const last =
      only === undefined ? (inner?.ends ?? [id]) : leftOf(expandedSteps, only, inner?.ends ?? [id]);
    ends = together ? [...ends, ...last] : last;
  }
  return { steps: all, ends };
}

type BareAct = Exclude<UserAction, { readonly kind: "leave" | "return" | "plan" }>;

/** Returns null if the action is a single step. */
function innerOf(
  facts: PlanFacts,
  act: UserAction,
  region: string | null,
  prefix: string,
  begins: readonly string[],
): ReturnType<typeof open> | null {
  if (act.kind === "plan") {
    const plan = writtenPlan(facts.topology, act.name);
    if (!plan) return { steps: [], ends: begins };
    const { region: about } = act;
    const { steps, ends } = open(facts, plan, about ?? region, prefix, begins);
    return { steps: about === null ? steps : steps.map((step) => withAbout(step, about)), ends };
  }
  if (act.kind !== "leave" && act.kind !== "return") return null;
  const steps = (act.kind === "leave" ? leaveSteps : returnSteps)(facts, act.region ?? region ?? "");
  const named = steps.map((step) => ({
    ...step,
    id: `${prefix}${step.id}`,
    after: step.after.length === 0 ? begins : step.after.map((id) => `${prefix}${id}`),
  }));
  return { steps: named, ends: named.slice(-1).map(({ id }) => id) };
}

/** Commands learn the region from the innermost plan that names one. */
function withAbout(step: PlanStep, about: string): PlanStep {
  const { act, undo } = step;
  return {
    ...step,
    ...(act.kind === "command" && { act: { about, ...act } }),
    ...(undo?.kind === "command" && { undo: { about, ...undo } }),
  };
}

function actOf({ topology, view }: PlanFacts, act: BareAct, region: string | null): StepAction {
  switch (act.kind) {
    case "drain":
    case "undrain":
      return {
        kind: act.kind,
        region: act.region ?? region ?? "",
        ...(act.service !== null && { service: act.service }),
        ...(act.kind === "drain" && act.percent < 100 && { percent: act.percent }),
        ...(act.kind === "drain" && act.toVersion !== null && { version: act.toVersion }),
      };
    case "switchover":
      return {
        kind: "switchover",
        dataStore: act.dataStore,
        from: act.to === null ? (region ?? primaryRegionOf(view, act.dataStore) ?? null) : null,
        toRegion: act.to,
      };
    case "failback": {
      const store = allStoresOf(topology).find(({ name }) => name === act.dataStore);
      return {
        kind: "failback",
        dataStore: act.dataStore,
        toRegion: act.to ?? (store && homeOf(store)) ?? "",
      };
    }
    case "wait":
      return { kind: "wait", for: conditionOf(act.for, region) };
    default:
      return act;
  }
}

function conditionOf(condition: UserCondition, region: string | null): Condition {
  switch (condition.kind) {
    case "back":
      return { kind: "back", region: condition.region ?? region ?? "" };
    case "whole":
      return { kind: "whole", besides: condition.region ?? region ?? "" };
    case "sound": {
      const { during, ...rest } = condition;
      return { ...rest, region: condition.region ?? region ?? "", forMs: during };
    }
    default:
      return condition;
  }
}

function effectsOf(facts: PlanFacts, { steps }: UserPlan, region: string | null): readonly string[] {
  return steps.flatMap(({ do: act }) => {
    if (act.kind === "leave") return leaveEffects(facts, act.region ?? region ?? "");
    if (act.kind === "return") return returnEffects(facts, act.region ?? region ?? "");
    if (act.kind !== "plan") return [];
    const inner = writtenPlan(facts.topology, act.name);
    return inner ? effectsOf(facts, inner, act.region ?? region) : [];
  });
}

function freeId(steps: readonly PlanStep[]): string {
  const isFree = (id: string) => steps.every((step) => step.id !== id);
  return isFree("served") ? "served" : "customers-are-served";
}
