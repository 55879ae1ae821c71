/** Which short deadline a holder states in its lease, and which one its gate gets (SHORT-1, SHORT-2). */

import { clusterRuns } from "../../model/formats.ts";
import { unloggedKey } from "../../model/member-diagnostic.ts";
import { shortDeadlineOf } from "../../model/record.ts";
import type { InstantMs, SpanMs } from "../../model/time.ts";
import { isPromiseQuorum, votersOn } from "../../model/voters.ts";
import { fittedShortDeadlineOf } from "../adaptive-timing.ts";
import { isGivingUpLease, type TransitionContext } from "../context.ts";
import { possibleRecords } from "../rpo/bound.ts";
import type { AgentState, DataStoreState } from "../state.ts";

/**
 * Whether this agent holds a lease whose failover could be early: one that is fitted, and whose commits wait for a standby. Nothing
 * here may change without the control store, because a stated deadline then stays, and promises need the heartbeats (PROMISE-3).
 */
export function sendsDirectHeartbeats(state: AgentState, current: DataStoreState): boolean {
  const { dataStore, lease, holderState } = current;
  return (
    state.silences !== undefined &&
    holderState !== null &&
    !isGivingUpLease(holderState) &&
    lease?.record.phase === "committed" &&
    lease.record.durable.acknowledgements > 0 &&
    dataStore.replication === "synchronous" &&
    !dataStore.shared &&
    // As the successor, 0.9.0 would grant locks at once (GATE-8).
    clusterRuns(state, "0.10.0")
  );
}

/** When the last heartbeat was sent that a majority has acknowledged, by the voters of every record that may be in the store (VOTER-2). */
export function majorityAcknowledgedAt({ self, topology }: AgentState, current: DataStoreState): InstantMs {
  const { acknowledgedBy = {} } = current.holderState ?? {};
  const voters = possibleRecords(current).map((record) => votersOn(record, topology));
  const hasMajority = (sentAt: InstantMs) =>
    voters.every((one) =>
      isPromiseQuorum(
        one,
        (host) => host === self || sentAt <= (acknowledgedBy[host] ?? Number.NEGATIVE_INFINITY),
      ),
    );
  return Math.max(...Object.values(acknowledgedBy).filter(hasMajority));
}

/** A failover that loses writes is not worth a few seconds: the primary may yet return. */
function allowsShortDeadline(context: TransitionContext, current: DataStoreState): boolean {
  const { early = [], remarks = [] } = current.local.inspection ?? {};
  const bypassesStandbys = early.length > 0 || remarks.some(({ key }) => key === unloggedKey);
  return !bypassesStandbys && hasHeartbeats(context, current);
}

/** Where a firewall drops the heartbeats, every election of etcd would hold the gate. */
function hasHeartbeats({ at, state }: TransitionContext, current: DataStoreState): boolean {
  return (
    sendsDirectHeartbeats(state, current) &&
    at < majorityAcknowledgedAt(state, current) + state.topology.profile.leaseMs
  );
}

/**
 * Whether the lease keeps its full length, because the short deadline decides how soon a failover begins, or because writes bypass
 * the standbys. Where a failover may lose writes within an RPO, it waits for the lease, which is therefore still fitted.
 */
export function keepsLongLease(context: TransitionContext, current: DataStoreState): boolean {
  return !current.dataStore.survive && hasHeartbeats(context, current);
}

function wantedDeadlineMs(context: TransitionContext, current: DataStoreState): SpanMs | undefined {
  return !context.state.isStopping && allowsShortDeadline(context, current)
    ? fittedShortDeadlineOf(context)
    : undefined;
}

/** SHORT-2. The short deadline for the next write, if any. */
export function shortDeadlineToWrite(
  context: TransitionContext,
  current: DataStoreState,
): SpanMs | undefined {
  const wantedMs = wantedDeadlineMs(context, current);
  return wantedMs && Math.max(wantedMs, (current.holderState?.gateFencedAt ?? context.at) - context.at);
}

/** SHORT-2. The short deadline for the next order to the gate, if any. A shorter one applies before it is stated. */
export function shortDeadlineToObey(context: TransitionContext, current: DataStoreState): SpanMs | undefined {
  const stated = possibleRecords(current).flatMap((record) => shortDeadlineOf(record) ?? []);
  const deadlines = [...stated, wantedDeadlineMs(context, current) ?? []].flat();
  return deadlines.length === 0 ? undefined : Math.min(...deadlines);
}
