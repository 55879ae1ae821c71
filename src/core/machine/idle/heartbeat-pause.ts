/**
 * Omits heartbeats that would tell other agents nothing. Each one costs a write on every member of etcd, and a read by every agent.
 *
 * IDLE-1. An agent pauses only as long as its last record announced. Readers allow for that where they expect every heartbeat, but
 *   the times after which an agent counts as silent or lost do not change.
 * IDLE-2. A pause ends at the next heartbeat interval when any agent reports a change, and at once when a renewal is late. So
 *   every fault is handled at the full rate. While only WAL positions change, heartbeats keep the interval of the longest lease.
 * IDLE-3. After a pause, the lack of writes shows that the store is down only once a heartbeat has had time to complete.
 * IDLE-4. A pause is no evidence for a failover that loses writes (SURVIVE-4). With a lease of 1.5 s, an agent that paused at 10.0 s
 *   and a primary that last renewed at 11.4 s are both overdue at 12.9 s. Counted from its heartbeat, that agent would be overdue at
 *   11.5 s, before it could know that the renewal is late.
 */
import { effectiveProfile } from "../../lease/lease.ts";
import { clusterRuns } from "../../model/formats.ts";
import type { AgentRecord, MemberReport } from "../../model/record.ts";
import type { InstantMs, SpanMs } from "../../model/time.ts";
import type { DataStore } from "../../model/topology.ts";
import { isSameJson } from "../../traffic/canonical.ts";
import { readLagMaxMs } from "../../traffic/standby-lag.ts";
import type { TransitionContext } from "../context.ts";
import type { AgentState, ObservedAgent } from "../state.ts";

/** Less than half of the shortest time after which an agent counts as lost, which is 5 s. */
const idlePauseMs: SpanMs = 2000;
/** Longer than most verdicts on a fault take. */
const alertForMs: SpanMs = 10_000;

/** IDLE-2. Notes what has changed between two records of an agent, which may be this one. */
export function noteChanges(
  { at, state }: TransitionContext,
  before: AgentRecord | undefined,
  now: AgentRecord,
): void {
  if (!before || !isRoutine(before, now)) state.heartbeat = { ...state.heartbeat, changeSeenAt: at };
  else if (hasMoved(before, now)) state.heartbeat = { ...state.heartbeat, walSeenAt: at };
}

/** IDLE-1. The longest pause that this agent may make now, or 0. */
export function allowedPauseMs({ at, state }: TransitionContext): SpanMs {
  const { topology, heartbeat, startedAt, timing } = state;
  const { changeSeenAt = startedAt, walSeenAt = startedAt } = heartbeat;
  if (at < changeSeenAt + alertForMs || renewalsDueAt(state) <= at || topology.profile.name === "fast")
    return 0;
  if (!topology.dataStores.every((dataStore) => toleratesPause(state, dataStore))) return 0;
  const pauseMs = at < walSeenAt + idlePauseMs ? topology.profile.renewMs : idlePauseMs;
  return timing.heartbeatMs < pauseMs ? pauseMs : 0;
}

/** When to consider the next heartbeat, if `record` need not be written now. */
export function pausedUntil(context: TransitionContext, record: AgentRecord): InstantMs | null {
  const { agents, self, heartbeat, timing, topology } = context.state;
  const last = agents[self]?.record;
  if (heartbeat.dirty || !last?.pauseMs || !record.pauseMs || last.beat !== heartbeat.sequence) return null;
  const pauseMs = Math.min(last.pauseMs, hasMoved(last, record) ? topology.profile.renewMs : record.pauseMs);
  const dueAt = (heartbeat.sentAt ?? Number.NEGATIVE_INFINITY) + pauseMs;
  if (dueAt <= context.at || !isRoutine(last, record)) return null;
  return Math.min(dueAt, context.at + timing.heartbeatMs, renewalsDueAt(context.state));
}

/** IDLE-4. From when an agent's silence counts, once the renewals have stopped. */
export function silentSince({ seenAt, record }: ObservedAgent, lastRenewalSeenAt: InstantMs): InstantMs {
  return Math.max(seenAt, Math.min(seenAt + (record.pauseMs ?? 0), lastRenewalSeenAt));
}

/** Whether the store has neither accepted nor reported a write for so long that it must be down (IDLE-3). */
export function isStoreLost({ heartbeat, lastStoreWriteAt, timing }: AgentState, at: InstantMs): boolean {
  const { resumedAt = Number.NEGATIVE_INFINITY, usualMs = 0 } = heartbeat;
  return timing.storeLostMs < at - lastStoreWriteAt && resumedAt + 1.5 * usualMs < at;
}

/** When the first renewal is late. Without a primary, or during a planned change, that is in the past. */
function renewalsDueAt({ dataStores, topology }: AgentState): InstantMs {
  const dueAts = Object.values(dataStores).map(({ lease, lastRenewalSeenAt }) =>
    lease?.record.phase === "committed" && !lease.record.handover
      ? lastRenewalSeenAt + 1.25 * effectiveProfile(lease.record, topology.profile).renewMs
      : Number.NEGATIVE_INFINITY,
  );
  // Without leases, only heartbeats show that the store is up.
  return dueAts.length === 0 ? Number.NEGATIVE_INFINITY : Math.min(...dueAts);
}

/** A tight bound on a standby's lag needs frequent reports (COPYLAG-2). With an RPO, 0.9.0 would take a pause for a lost host (IDLE-4). */
function toleratesPause(state: AgentState, dataStore: DataStore): boolean {
  const { replication, survive, readLagMaxMs: lagMaxMs = readLagMaxMs } = dataStore;
  const hasRpo = replication !== "synchronous" || survive !== undefined;
  return 5 * idlePauseMs <= lagMaxMs && (!hasRpo || clusterRuns(state, "0.10.0"));
}

function hasMoved(before: AgentRecord, now: AgentRecord): boolean {
  return Object.entries(now.members).some(
    ([name, { position }]) => before.members[name]?.position !== position,
  );
}

/** Whether two records differ only in measurements that change without a fault. */
function isRoutine(before: AgentRecord, now: AgentRecord): boolean {
  return isSameJson(withoutMeasurements(before), withoutMeasurements(now));
}

function withoutMeasurements(record: AgentRecord): object {
  const ofMember = ({ storage, ...report }: MemberReport) => ({
    ...report,
    position: 0,
    connections: 0,
    storage: { ...storage, syncMs: 0 },
  });
  const members = Object.entries(record.members).map(([name, report]) => [name, ofMember(report)]);
  return { ...record, beat: 0, wall: 0, pauseMs: 0, storeMs: 0, roundTripMs: 0, fit: "", members };
}
