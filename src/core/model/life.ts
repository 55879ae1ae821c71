/** What can be known of a region's agent now: one answer for all who speak of it. */
import type { RegionName } from "./id.ts";
import type { RegionView } from "./status.ts";

/**
 * - `heard`: what it says is of now.
 * - `late`: its next word is overdue, so that what it said last may be over.
 * - `silent`: people hear of it. A failover waits until its lease has ended.
 * - `hidden`: the control store is silent, through which agents hear of one another.
 * - `new`: it was never heard.
 * - `none`: the region serves without an agent.
 */
export type Life = "heard" | "late" | "silent" | "hidden" | "new" | "none";

/** Regions whose agent counts as running. `agentAlive` alone lasts until the lease ends, long after people hear of the silence. */
export function livingOf(regions: readonly RegionView[]): readonly RegionName[] {
  return regions.flatMap((one) => (one.agentAlive && lifeOf(one) !== "silent" ? [one.name] : []));
}

export function heardOf(regions: readonly RegionView[]): readonly RegionName[] {
  return regions.flatMap((one) => (lifeOf(one) === "heard" ? [one.name] : []));
}

export function lifeOf({
  agentAlive,
  hasAgent,
  isHidden,
  isGone,
  isLate,
  beatMsAgo,
}: Pick<RegionView, "agentAlive" | "hasAgent" | "isHidden" | "isGone" | "isLate" | "beatMsAgo">): Life {
  if (hasAgent === false) return "none";
  if (isHidden) return "hidden";
  if (beatMsAgo === null) return "new";
  if (!agentAlive || isGone) return "silent";
  return isLate ? "late" : "heard";
}
