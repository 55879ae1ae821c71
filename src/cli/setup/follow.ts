/** Waits for the agents of a new installation, and reports their progress. */
import { setTimeout as sleep } from "node:timers/promises";
import type { StatusView } from "../../core/model/status.ts";
import { hostViews } from "../../core/model/status.ts";
import type { Topology } from "../../core/model/topology.ts";
import { statusOf } from "../fetch-status.ts";
import { progress } from "../output/print.ts";

const pollEveryMs = 300;

export interface FollowedInstallation {
  readonly view: StatusView | null;
  /** Whether `enough` was true in time. */
  readonly isEnough: boolean;
}

/** Reports each change in what is still missing, once the agent of the region `own` is up. */
export async function follow(
  topology: Topology,
  own: string,
  tokenFile: string,
  withinMs: number,
  enough: (view: StatusView) => boolean,
  report: (text: string) => void,
): Promise<FollowedInstallation> {
  const until = performance.now() + withinMs;
  const showProgress = progress(report);
  for (;;) {
    const view = await statusOf(topology, tokenFile);
    if (view !== null && enough(view)) return { view, isEnough: true };
    if (until < performance.now()) return { view, isEnough: false };
    if (view !== null && !absentAgents(view).includes(own)) showProgress(view.servedBy);
    await sleep(pollEveryMs);
  }
}

/**
 * Whether every region has a successor if it fails now. If no data store has a replica, only the agents are
 * awaited.
 */
export function isProtected(view: Pick<StatusView, "dataStores" | "regions">): boolean {
  const copied = view.dataStores.filter(({ members, partOf }) => 1 < members.length || partOf !== undefined);
  if (view.dataStores.some(({ primary }) => primary === null)) return false;
  if (copied.length === 0) return absentAgents(view).length === 0;
  return copied.some(({ takeover }) => takeover !== undefined && takeover.needs !== "repair");
}

/** Returns the hosts whose agents have not reported. */
export function absentAgents(view: Pick<StatusView, "regions">): readonly string[] {
  return hostViews(view).flatMap(({ name, agentAlive }) => (agentAlive ? [] : [name]));
}
