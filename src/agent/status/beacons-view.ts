/** While an agent pauses its heartbeats (IDLE-1), its beacons show the status that it is alive. */
import type { AgentState } from "../../core/machine/state.ts";
import { isKnownAlive } from "../../core/machine/state.ts";
import type { InstantMs } from "../../core/model/time.ts";
import type { AgentParts } from "../parts.ts";

/** Counts each paused agent as seen at its last beacon, or now if it sends none, but no later than the end of its pause. */
export function withBeacons(state: AgentState, now: InstantMs, silence: AgentParts["silence"]): AgentState {
  const agents = Object.entries(state.agents).map(([host, agent]) => {
    const pauseEndsAt = agent.seenAt + (isKnownAlive(agent) ? (agent.record.pauseMs ?? 0) : 0);
    const seenAt = Math.max(agent.seenAt, Math.min(pauseEndsAt, now - (silence?.(host) ?? 0)));
    return [host, { ...agent, seenAt }] as const;
  });
  return { ...state, agents: Object.fromEntries(agents) };
}
