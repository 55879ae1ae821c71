/** Computes what applies to a service at its level: mode, features, and the treatment of each class. */

import type { ServiceMode, ServiceRoute } from "../model/routing.ts";
import type { ClassName, DegradationAction, Level } from "../model/traffic/degradation.ts";
import { admitByMode } from "./mode.ts";

/** The current level of a service, and its effects. */
export interface LevelState {
  readonly level: number;
  /** Name of the level in the topology, or an empty string for level 0. */
  readonly name: string;
  readonly mode: ServiceMode;
  readonly classes: Readonly<Record<ClassName, DegradationAction>>;
  /**
   * A structured field (RFC 9651), such as `recommendations=?0, search=?1`. Empty if the topology names no
   * features.
   */
  readonly flags: string;
}

/**
 * `automatic` is the level that the edge chose. It never lowers an operator's level, nor exceeds the allowed
 * one.
 */
export function levelStateAt(route: ServiceRoute, automatic: number): LevelState {
  const { levels } = route;
  if (levels === undefined) return { level: 0, name: "", mode: route.mode, classes: {}, flags: "" };
  const requested = route.level ?? 0;
  const level = Math.min(levels.steps.length, Math.max(requested, Math.min(automatic, levels.automatic)));
  const step = levels.steps[level - 1];
  return {
    level,
    name: step?.name ?? "",
    mode: step ? stricter(route.mode, step.mode) : route.mode,
    classes: step?.classes ?? {},
    flags: formatFlags(step?.flags ?? levels.flags),
  };
}

export function degradationActionOf({ classes }: LevelState, name: ClassName): DegradationAction {
  return Object.hasOwn(classes, name) ? (classes[name] as DegradationAction) : "serve";
}

/** Whether an operator's order refuses the request, as opposed to a fault or a level that the edge chose. */
export function isRefusedByOrder(
  { levels, level = 0 }: ServiceRoute,
  name: ClassName,
  safe: boolean,
): boolean {
  const step = level === 0 ? undefined : levels?.steps[level - 1];
  if (step === undefined) return false;
  return step.classes[name] === "refuse" || admitByMode(step.mode, safe).kind === "refuse";
}

const strictness: Readonly<Record<ServiceMode, number>> = { rw: 0, ro: 1, static: 2, off: 3 };

export function stricter(a: ServiceMode, b: ServiceMode): ServiceMode {
  return strictness[a] < strictness[b] ? b : a;
}

/** Clamps a requested level, because the topology may have lost levels since it was set. */
export function orderedStep(steps: readonly Level[], requested: number): number {
  return Math.max(0, Math.min(steps.length, Math.trunc(requested)));
}

function formatFlags(flags: Readonly<Record<string, boolean>>): string {
  return Object.entries(flags)
    .sort(([a], [b]) => (a < b ? -1 : 1))
    .map(([name, isOn]) => `${name}=?${isOn ? 1 : 0}`)
    .join(", ");
}
