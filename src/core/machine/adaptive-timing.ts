/** Supports adaptive leases (the profile `fitted`): measures this agent's delays, and adapts its timing to the shortest current lease. */
import { withDelay } from "../lease/fit.ts";
import { effectiveProfile } from "../lease/lease.ts";
import type { InstantMs, SpanMs } from "../model/time.ts";
import type { TransitionContext } from "./context.ts";
import type { AgentState } from "./state.ts";
import { fittedTiming } from "./timing.ts";

/**
 * Records how late the current timer or heartbeat is (FIT-2). Runs before the event is handled, so that a renewal in the
 * same transition already states the longer lease.
 */
export function measureLateness({ at, state }: TransitionContext): void {
  if (state.delays === undefined || !isMeasuring(state, at)) return;
  const lateMs = Math.max(0, at - state.wakeAt, at - (state.heartbeat.pending?.sentAt ?? at));
  state.delays = withDelay(state.delays, at, lateMs);
}

/**
 * Records the renewal latency, and derives the timing from the shortest lease. `before` is the state at the start of the
 * transition.
 */
export function adaptTiming(context: TransitionContext, before: AgentState): void {
  const { delays, dataStores, topology, timing } = context.state;
  if (delays === undefined) return;
  context.state.delays = withDelay(delays, context.at, delayOf(context, before));
  let { leaseMs } = topology.profile;
  for (const { lease } of Object.values(dataStores))
    leaseMs = Math.min(leaseMs, lease?.record.leaseMs ?? leaseMs);
  const { leaseMs: shortestMs, renewMs: heartbeatMs } = effectiveProfile({ leaseMs }, topology.profile);
  if (timing.heartbeatMs !== heartbeatMs) context.state.timing = fittedTiming(topology.profile, shortestMs);
}

/** FIT-2. Delays are ignored during startup, when this agent and often other processes load and compile their code. */
const startupMs: SpanMs = 10_000;

function isMeasuring({ storeLoaded, startedAt }: AgentState, at: InstantMs): boolean {
  return storeLoaded && startedAt + startupMs <= at;
}

/** FIT-1: the latency of the slowest renewal that this transition confirmed. */
function delayOf({ at, state }: TransitionContext, before: AgentState): SpanMs {
  if (!isMeasuring(before, at)) return 0;
  let delayMs = 0;
  for (const [name, previous] of Object.entries(before.dataStores)) {
    const { holderState } = previous;
    const current = state.dataStores[name];
    const renewedAt = current?.holderState?.renewedAt ?? Number.NEGATIVE_INFINITY;
    // Measured from the first attempt.
    if (holderState && holderState.renewedAt < renewedAt)
      delayMs = Math.max(delayMs, at - (holderState.unconfirmedWrites[0]?.sentAt ?? renewedAt));
  }
  return delayMs;
}
