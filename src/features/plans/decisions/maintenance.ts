/** The two plans of `holdfast maintenance`. A failed step stops the run instead of asking an operator, who runs the command again. */

import { describeOperation } from "../../../core/model/operations/operation.ts";
import type { DrainAction, MaintenanceOptions, PlanStep, StepAction } from "../../../core/model/plan.ts";
import { regionOfScope, type Scope, scopeOf } from "../../../core/model/scope.ts";
import {
  isAlive,
  maintenanceOf,
  notReadyReason,
  primariesIn,
  scopesInMaintenance,
  shutdownBlockers,
  whyNoSwitchoverTarget,
} from "../../../core/model/shutdown-blockers.ts";
import { type DrainBody, fullDrain, type StatusView } from "../../../core/model/status.ts";
import { inSequence } from "./region-plans.ts";

export interface MaintenanceRequest extends MaintenanceOptions {
  readonly direction: "leave" | "return";
  readonly region: Scope;
}

type MaintenanceAction = DrainAction | Extract<StepAction, { readonly kind: "switchover" | "failback" }>;
export type MaintenanceStep = PlanStep & { readonly act: MaintenanceAction };

/** A table is published and applied in milliseconds; a control store that elects a leader takes a second or two. */
export const routedWithinMs = 15_000;
/** Only a last resort: the agent of the primary ends a switchover that makes no progress (TIMELIMIT-1). */
export const movedWithinMs = 24 * 3_600_000;

/** No plan of the topology can have these names. */
export function maintenanceNames(region: string) {
  return { leave: `leave ${region} for maintenance`, return: `return ${region} from maintenance` };
}

/** The drain comes first in both: commits wait for no standby in a region in maintenance, so it can be primary only afterwards. */
export function maintenanceSteps(view: StatusView, request: MaintenanceRequest): readonly MaintenanceStep[] {
  const { direction, region, alone = false, keepPrimaries } = request;
  const here = primariesIn(view, region).map(({ name }) => name);
  const before = keepPrimaries ? [] : (maintenanceOf(view, region)?.maintenance?.led ?? []);
  const away = before.filter(
    (name) => !here.includes(name) && view.dataStores.some((one) => one.name === name && !one.partOf),
  );
  const drain: DrainAction = {
    kind: direction === "leave" ? "drain" : "undrain",
    region,
    maintenance: { alone },
  };
  const moves =
    direction === "leave"
      ? here.map((dataStore) => ({ kind: "switchover", dataStore, from: region, toRegion: null }) as const)
      : away.map((dataStore) => failbackTo(view, region, dataStore));
  const steps = [
    { id: "requests", act: drain, withinMs: routedWithinMs },
    ...moves.map((act) => ({ id: `primary/${act.dataStore}`, act })),
  ];
  return inSequence(steps.map((step) => ({ ...step, otherwise: "stop" as const })));
}

function failbackTo({ dataStores }: StatusView, scope: Scope, dataStore: string) {
  const { members = [] } = dataStores.find(({ name }) => name === dataStore) ?? {};
  const member = members.find((one) => scopeOf(one) === scope);
  return {
    kind: "failback",
    dataStore,
    toRegion: regionOfScope(scope),
    ...(member && { toMember: member.name }),
  } as const;
}

/** Returns why the plan must not start, or an empty string if it may. */
export function whyNoMaintenance(view: StatusView, { direction, region }: MaintenanceRequest): string {
  if (direction === "leave") {
    const nowhere = whyNoSwitchoverTarget(view, region) || whyNotBeside(view, region);
    return nowhere && `${nowhere}. Nothing was changed`;
  }
  if (!maintenanceOf(view, region)) return `${region} is not in maintenance`;
  const missing = notReadyReason(view, region);
  return missing && `${missing}; ${region} stays in maintenance`;
}

/**
 * Refuses a maintenance that fails only because of another one. It would stay in force, and make the other one fail
 * too. A region whose agent is down changes nothing by entering maintenance.
 */
function whyNotBeside(view: StatusView, region: Scope): string {
  const others = scopesInMaintenance(view);
  if (others.length === 0 || others.includes(region) || !isAlive(view, region)) return "";
  const unmaintained = <T extends object>(place: T) => ({ ...place, drains: [] });
  const regions = view.regions.map((one) =>
    unmaintained({ ...one, ...(one.hosts && { hosts: one.hosts.map(unmaintained) }) }),
  );
  const firm = (from: StatusView) =>
    shutdownBlockers(from, region).filter(({ isWaivable, primaryOf }) => !isWaivable && !primaryOf);
  const added = firm(view).slice(firm({ ...view, regions }).length);
  if (added.length === 0) return "";
  const holders = (view.operations ?? [])
    .filter(({ kind }) => kind === "maintenance")
    .map((one) => `; ${describeOperation(one, view.saidAt ?? one.at)}`);
  return `without the hosts of ${region}, ${added.map(({ because }) => because).join("; ")}${holders.join("")}`;
}

/** The order that performs a step. */
export function drainOrder(act: DrainAction, by: string, why: string): DrainBody {
  const { kind, percent = 100, service = null, version, maintenance } = act;
  const order = { ...fullDrain, percent: 0, service, by, why, maintenance: maintenance !== undefined };
  if (kind === "undrain") return order;
  return { ...order, percent, ...(version && { version }), ...(maintenance?.alone && { alone: true }) };
}
