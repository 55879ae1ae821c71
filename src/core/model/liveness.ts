/** Classifies the liveness of a region's agent, in the same way for the status, alerts and the console. */
import type { RegionView } from "./status.ts";

/**
 * - `heard`: its reports are current.
 * - `late`: its next heartbeat is overdue, so its last report may be stale.
 * - `silent`: it is reported as down. A failover still waits for its lease to expire.
 * - `hidden`: its state is unknown, because the control store, which carries heartbeats, is unreachable.
 * - `new`: it has never sent a heartbeat.
 * - `none`: the region serves without an agent.
 */
export type Liveness = "heard" | "late" | "silent" | "hidden" | "new" | "none";

/**
 * Regions whose agent counts as running. `agentAlive` alone stays true until the lease expires, long after the agent is
 * reported down.
 */
export function liveRegions(regions: readonly RegionView[]): readonly string[] {
  return regions.flatMap((one) => (one.agentAlive && livenessOf(one) !== "silent" ? [one.name] : []));
}

export function reportingRegions(regions: readonly RegionView[]): readonly string[] {
  return regions.flatMap((one) => (livenessOf(one) === "heard" ? [one.name] : []));
}

export function livenessOf({
  agentAlive,
  hasAgent,
  isHidden,
  isGone,
  isLate,
  beatMsAgo,
}: Pick<RegionView, "agentAlive" | "hasAgent" | "isHidden" | "isGone" | "isLate" | "beatMsAgo">): Liveness {
  if (hasAgent === false) return "none";
  if (isHidden) return "hidden";
  if (beatMsAgo === null) return "new";
  if (!agentAlive || isGone) return "silent";
  return isLate ? "late" : "heard";
}
