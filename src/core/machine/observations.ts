/**
 * Stores and reports this agent's observations of service health, and reads those of other agents.
 *
 * Nearly all targets are up, so an agent that has probed all of them reports only the exceptions. A routine heartbeat
 * therefore has the same size for one service as for thousands.
 */
import type { VantagePoint } from "../judge/judge.ts";
import type { HostName } from "../model/id.ts";
import type { AgentRecord } from "../model/record.ts";
import type { Topology } from "../model/topology.ts";
import { votersOf } from "../model/voters.ts";
import type { Observation } from "../observe/window.ts";
import { countTargets, isLargeTopology } from "../traffic/size.ts";
import { isAlive, type TransitionContext } from "./context.ts";
import type { AgentState } from "./state.ts";

interface Observations {
  readonly sees: AgentRecord["sees"];
  readonly unlisted?: "up";
}

/** Stores new observations. Returns whether any target's health changed. */
export function recordObservations(
  context: TransitionContext,
  updates: Readonly<Record<string, Observation>>,
  unlisted?: "up",
): boolean {
  const { state } = context;
  const before = state.healthByTarget;
  const defaultHealth = unlisted ?? state.unlisted;
  const hasChanged = Object.entries(updates).some(
    ([target, health]) => (before[target] ?? state.unlisted) !== health,
  );
  if (!hasChanged && defaultHealth === state.unlisted) return false;
  const healthByTarget = Object.entries({ ...before, ...updates });
  state.healthByTarget = Object.fromEntries(
    defaultHealth === undefined
      ? healthByTarget
      : healthByTarget.filter(([, health]) => health !== defaultHealth),
  );
  if (defaultHealth !== undefined) state.unlisted = defaultHealth;
  // With thousands of services, changes wait for the next heartbeat. Otherwise each would cost a write that all agents read.
  if (hasChanged && !isLargeTopology(state.topology)) state.heartbeat = { ...state.heartbeat, dirty: true };
  return hasChanged;
}

/**
 * The observations for this agent's record. It lists every target as long as some agent runs another topology,
 * because such an agent treats an unlisted target as unobserved.
 */
export function reportedObservations(context: TransitionContext): Observations {
  const { topology, agents } = context.state;
  const local = localObservations(context);
  const omitsHealthy =
    isLargeTopology(topology) ||
    votersOf(topology).every((name) => agents[name]?.record.topology === topology.digest);
  return omitsHealthy ? local : { sees: allObservations(topology, local) };
}

/** VERDICT-2 needs to know whether a vantage point sees everything down. It then lists every target, and omits `unlisted`. */
function localObservations({ state }: TransitionContext): Observations {
  const { topology, healthByTarget, unlisted } = state;
  const hasUnlisted = unlisted !== undefined && Object.keys(healthByTarget).length < countTargets(topology);
  return hasUnlisted ? { sees: healthByTarget, unlisted } : { sees: healthByTarget };
}

/** Expands `unlisted` into an entry for every target. */
function allObservations(
  topology: Topology,
  { sees: healthByTarget, unlisted }: Pick<AgentRecord, "sees" | "unlisted">,
): AgentRecord["sees"] {
  if (unlisted === undefined) return healthByTarget;
  const targets = topology.services.flatMap(({ name, endpoints }) =>
    endpoints.map(({ region }) => `${name}/${region}`),
  );
  return Object.fromEntries(targets.map((target) => [target, healthByTarget[target] ?? unlisted]));
}

/** The observations for the status: every target by name, unless there are thousands. */
export function statusObservations(
  { topology, self, agents, healthByTarget, unlisted }: AgentState,
  host: HostName,
) {
  const reported =
    host === self ? { sees: healthByTarget, unlisted, topology: topology.digest } : agents[host]?.record;
  if (reported === undefined) return {};
  const omitsHealthy = isLargeTopology(topology) || reported.topology !== topology.digest;
  return omitsHealthy ? reported.sees : allObservations(topology, reported);
}

export function observationsDiffer(before: AgentRecord, now: AgentRecord): boolean {
  const targets = Object.keys(now.sees);
  return (
    before.unlisted !== now.unlisted ||
    targets.length !== Object.keys(before.sees).length ||
    targets.some((target) => before.sees[target] !== now.sees[target])
  );
}

/**
 * Another agent's observations count only after two consecutive heartbeats, because the first record may be from an agent
 * that died long ago. This agent's own observations are always fresh.
 */
export function vantagePointOf(context: TransitionContext, host: HostName): VantagePoint {
  const { self, topology, agents } = context.state;
  if (host === self) return { region: host, fresh: true, ...localObservations(context) };
  const agent = agents[host];
  const fresh = agent !== undefined && agent.aliveSince < agent.seenAt && isAlive(context, host);
  const { sees: healthByTarget = {}, unlisted, topology: digest } = agent?.record ?? {};
  // `unlisted` has a meaning only if that agent has the same topology.
  return {
    region: host,
    fresh,
    sees: healthByTarget,
    ...(unlisted && digest === topology.digest && { unlisted }),
  };
}
