/**
 * Combines the observations of several regions into one verdict.
 *
 * VERDICT-1. A target is down if a majority of the trusted vantage points sees it down, and at least two of them (one if only one
 *     exists).
 * VERDICT-2. A vantage point that sees everything down is cut off itself, and is not trusted.
 * VERDICT-3. A silent vantage point does not count. If too few remain for a verdict, and not all of them see the target up, the
 *     previous verdict stays.
 */
import type { HostName } from "../model/id.ts";
import { majorityOf } from "../model/voters.ts";
import type { Observation } from "../observe/window.ts";

export interface VantagePoint {
  readonly region: HostName;
  /** True if its last heartbeat is recent enough for a live agent. */
  readonly fresh: boolean;
  /** Its observations, by target. */
  readonly sees: Readonly<Record<string, Observation>>;
  /** The observation for all targets that `sees` omits, if any. */
  readonly unlisted?: "up";
}

export interface CombinedHealth {
  readonly kind: "up" | "suspected" | "down" | "unknown";
  readonly because: string;
}

export function judge(target: string, vantages: readonly VantagePoint[]): CombinedHealth {
  return combineObservations(target, credibleVantagePoints(vantages), vantages.length);
}

/** Returns the trusted vantage points, so that a caller with many targets can filter once. */
export function credibleVantagePoints(vantages: readonly VantagePoint[]): readonly VantagePoint[] {
  return vantages.filter((vantage) => vantage.fresh && !isCutOff(vantage));
}

/** `existing` counts all vantage points, trusted or not. */
export function combineObservations(
  target: string,
  trusted: readonly VantagePoint[],
  existing: number,
): CombinedHealth {
  const credible = trusted.filter(({ sees, unlisted }) => (sees[target] ?? unlisted) !== undefined);
  const seeDown = credible.filter((vantage) => vantage.sees[target] === "down");
  const seeSuspected = credible.filter((vantage) => vantage.sees[target] === "suspected");
  const needed = Math.max(majorityOf(credible), Math.min(2, existing));
  const names = (list: readonly VantagePoint[]) => list.map((vantage) => vantage.region).join(", ");
  if (credible.length === 0) return { kind: "unknown", because: `no trusted region has checked ${target}` };
  if (seeDown.length >= needed)
    return {
      kind: "down",
      because: `${target} is down for ${names(seeDown)}: ${seeDown.length} of ${credible.length}`,
    };
  if (seeDown.length + seeSuspected.length > 0)
    return {
      kind: credible.length < needed ? "unknown" : "suspected",
      because: `${target} is suspected by ${names([...seeDown, ...seeSuspected])}; ${needed} of ${credible.length} regions must report it as down`,
    };
  return { kind: "up", because: `${target} is up for ${names(credible)}` };
}

/** VERDICT-2 needs at least two targets, so the failure of a single target is believed. */
function isCutOff({ sees, unlisted }: VantagePoint): boolean {
  if (unlisted !== undefined) return false;
  const observations = Object.values(sees);
  return observations.length > 1 && observations.every((observation) => observation === "down");
}
