/**
 * Supports adaptive leases (the profile `fitted`): measures this agent's delays, and adapts its timing to the shortest current lease.
 *
 * FIT-5. A write to the control store is late by what it takes beyond the usual latency, which shifts every renewal alike.
 *     That latency can hide part of a stall of the agent, so less of it is deducted if a timer is late too.
 * FIT-6. A write that is late because etcd changes its leader counts for ten minutes only. Promises cover the election itself
 *     (LEASE-6), but its cause, such as an overloaded network, may stall this host next.
 */
import { type FittedLeaseDuration, fitLeaseDuration, withDelay } from "../lease/fit.ts";
import { effectiveProfile } from "../lease/lease.ts";
import { fitShortDeadline } from "../lease/short-deadline.ts";
import type { InstantMs, SpanMs } from "../model/time.ts";
import type { TransitionContext } from "./context.ts";
import type { AgentEvent } from "./event.ts";
import type { AgentState } from "./state.ts";
import { fittedTiming } from "./timing.ts";

/** The lease that this agent would hold now, or undefined with a fixed profile. */
export function fittedLeaseOf({ at, state }: TransitionContext): FittedLeaseDuration | undefined {
  const { delays, heartbeat, storeDelayMs = 0 } = state;
  const transientMs = Math.max(storeDelayMs, electionDelayMs(state, at));
  return delays && fitLeaseDuration(withDelay(delays, at, transientMs), at, heartbeat.usualMs);
}

/** The short deadline that this agent would state now. A planned move of etcd's leader is too short to count as an election (FIT-6). */
export function fittedShortDeadlineOf({ at, state }: TransitionContext): SpanMs | undefined {
  const electionMs = electionDelayMs(state, at);
  const transientMs = plannedElectionMaxMs < electionMs ? electionMs : 0;
  return state.silences && fitShortDeadline(withDelay(state.silences, at, transientMs));
}

function electionDelayMs({ storeTerm }: AgentState, at: InstantMs): SpanMs {
  return storeTerm !== undefined && at < storeTerm.since + electionCountsMs ? storeTerm.delayMs : 0;
}

/**
 * Records how late the current timer or write is (FIT-2). Runs before the event is handled, so that a renewal in the
 * same transition already states the longer lease.
 */
export function measureLateness(context: TransitionContext, event: AgentEvent): void {
  const { at, state } = context;
  const starvedMs = event.kind === "woken" ? (event.starvedMs ?? 0) : 0;
  if (starvedMs > 0) state.starvedAt = at;
  if (state.delays === undefined || isStartingUp(context)) return;
  const stallMs = Math.max(0, at - state.wakeAt);
  state.delays = withDelay(state.delays, at, stallMs);
  const neighbours = event.kind === "neighbours-heard" ? Object.values(event.neighbours) : [];
  // SHORT-4
  const silenceMs = Math.max(stallMs - starvedMs, ...neighbours.map(({ stalledMs = 0 }) => stalledMs));
  if (state.silences) state.silences = withDelay(state.silences, at, silenceMs);
  if (at < (state.storeTerm?.since ?? Number.NEGATIVE_INFINITY) + afterElectionMs) return;
  const lateMs = at - oldestWriteAt(state, at) - Math.max(0, (state.heartbeat.usualMs ?? 0) - 2 * stallMs);
  if ((state.storeDelayMs ?? 0) < lateMs) state.storeDelayMs = lateMs;
}

/** SHORT-4. Whether this agent was just short of CPU time, which explains a late heartbeat or acknowledgement. */
export function isStarved({ at, state }: TransitionContext): boolean {
  return state.starvedAt !== undefined && at < state.starvedAt + starvedForMs;
}

/** Longer than a heartbeat's round trip between continents. */
const starvedForMs: SpanMs = 1000;

/** FIT-2. Delays are ignored during startup, when this agent and often other processes load and compile their code. */
export function isStartingUp({ at, state }: TransitionContext): boolean {
  return !state.storeLoaded || at < state.startedAt + startupMs;
}

const startupMs: SpanMs = 10_000;
/** FIT-6. After an election, the agent returns to its nearest member of etcd within 10 s, and the usual latency changes. */
const afterElectionMs: SpanMs = 15_000;
const plannedElectionMaxMs: SpanMs = 1000;
const electionCountsMs: SpanMs = 600_000;

/** When the first attempt of the oldest unconfirmed heartbeat or renewal was sent. */
function oldestWriteAt({ heartbeat, dataStores }: AgentState, at: InstantMs): InstantMs {
  let oldestAt = heartbeat.pending?.sentAt ?? at;
  for (const { holderState, write } of Object.values(dataStores))
    if (holderState) oldestAt = Math.min(oldestAt, (holderState.unconfirmedWrites[0] ?? write)?.sentAt ?? at);
  return oldestAt;
}

/** FIT-6. Attributes the store's delay to an election or to this host when a write has succeeded. `term` is undefined for a store without a leader. */
export function settleStoreDelay({ at, state }: TransitionContext, term: number | undefined): void {
  const lateMs = state.storeDelayMs ?? 0;
  if (term !== undefined && term !== state.storeTerm?.term)
    state.storeTerm = { term, since: at, delayMs: Math.max(lateMs, electionDelayMs(state, at)) };
  else if (state.delays) state.delays = withDelay(state.delays, at, lateMs);
  if (state.storeDelayMs) state.storeDelayMs = 0;
}

/** Derives the timing from the shortest lease and the store's usual latency. `before` is the state at the start of the transition. */
export function adaptTiming({ state }: TransitionContext, before: AgentState): void {
  const { delays, dataStores, topology, timing, heartbeat } = state;
  if (delays === undefined) return;
  let { leaseMs } = topology.profile;
  for (const { lease } of Object.values(dataStores))
    leaseMs = Math.min(leaseMs, lease?.record.leaseMs ?? leaseMs);
  const { leaseMs: shortestMs, renewMs: heartbeatMs } = effectiveProfile({ leaseMs }, topology.profile);
  if (timing.heartbeatMs !== heartbeatMs || heartbeat.usualMs !== before.heartbeat.usualMs)
    state.timing = fittedTiming(topology.profile, shortestMs, heartbeat.usualMs);
}
