/** Stores this agent's reports on the members' ports, reads those of other agents, and tells the probes what to look at. */

import { isDoubtful, isUnreachable, majoritySees, type Reachability } from "../decide/usability.ts";
import { memberPorts, type ReachabilityReport } from "../model/database/reachability.ts";
import { hostOfMember } from "../model/hosts.ts";
import type { HostName, MemberName, StoreName } from "../model/id.ts";
import type { RankingFacts } from "../model/promotion.ts";
import type { DurableSet, LeaseRecord } from "../model/record.ts";
import { standbysAndFollowers } from "../model/survival.ts";
import { type InstantMs, NEVER, type SpanMs } from "../model/time.ts";
import { type DataStore, regionOf } from "../model/topology.ts";
import { votersOn } from "../model/voters.ts";
import type { ProbeFacts } from "../observe/reachability.ts";
import type { DataStoreDraft, TransitionContext } from "./context.ts";
import type { AgentState } from "./state.ts";

/** A verdict on the primary brings the next heartbeat forward. It stays a routine one, so that it cannot delay a vote. */
export function handleReachability(
  context: TransitionContext,
  name: StoreName,
  report: ReachabilityReport,
): void {
  const current = context.state.dataStores[name];
  if (!current) return;
  const primary = current.lease?.record.holder ?? "";
  const isVerdict = memberPorts.some((port) => {
    const state = report[port][primary];
    return (state === "down" || state === "unstable") && state !== current.reachability?.[port][primary];
  });
  context.state.dataStores = { ...context.state.dataStores, [name]: { ...current, reachability: report } };
  if (isVerdict) context.state.heartbeat = { ...context.state.heartbeat, nextWriteAt: context.at };
}

/** Whether another host has sent a heartbeat just now. An older report may predate a fault that all regions share. */
export function hasRecentHeartbeat(
  { agents, self, timing }: AgentState,
  at: InstantMs,
  host: HostName,
): boolean {
  const seenAt = agents[host]?.seenAt ?? Number.NEGATIVE_INFINITY;
  // IDLE-1. Once this agent has seen a change, it expects the others to end their pauses too.
  const pauseMs = agents[self]?.record.pauseMs ? (agents[host]?.record.pauseMs ?? 0) : 0;
  return host !== self && at - seenAt <= Math.max(pauseMs, timing.heartbeatMs) + timing.heartbeatMs + 500;
}

/** The recent reports that were made during the term of the last primary. */
export function recentReports(state: AgentState, at: InstantMs, name: StoreName): Reachability["reports"] {
  const { lease, reachability: own } = state.dataStores[name] ?? {};
  const epoch = lease?.record.primary?.epoch;
  const reports = new Map<HostName, ReachabilityReport>();
  if (own && own.epoch === epoch) reports.set(state.self, own);
  for (const host in state.agents) {
    const report = state.agents[host]?.record.reachability?.[name];
    if (report && report.epoch === epoch && hasRecentHeartbeat(state, at, host)) reports.set(host, report);
  }
  return reports;
}

/** The reports as of the latest heartbeats. */
export function reachabilityOf(state: AgentState, name: StoreName): Reachability {
  return {
    voters: votersOn(state.dataStores[name]?.lease?.record ?? {}, state.topology),
    reports: recentReports(state, state.lastStoreWriteAt, name),
  };
}

/** The members that should not become primary if another one can, because most regions might not reach them. */
export function unreachableMembers(
  state: AgentState,
  { name, members }: DataStore,
  lease: RankingFacts["lease"],
): ReadonlySet<MemberName> {
  const reachability = reachabilityOf(state, name);
  const successors =
    lease.abandoned?.epoch === lease.primary?.epoch ? lease.abandoned?.successors : undefined;
  const names = members.map((member) => member.name);
  return new Set(
    names.filter((member) => (successors ? !successors.includes(member) : isDoubtful(reachability, member))),
  );
}

/** Other agents probe a standby's gate every 5 s, and its edge may start later than its agent. */
const firstProbeWithinMs: SpanMs = 30_000;

/** Whether a standby's gate is down for a majority, or has never responded to the other hosts that reach the primary's (REACH-1). */
export function isGateOutOfReach(state: AgentState, dataStore: DataStore, member: MemberName): boolean {
  const reachability = reachabilityOf(state, dataStore.name);
  if (majoritySees(reachability, member, "gate", ["down"])) return true;
  const host = hostOfMember(dataStore, member) ?? "";
  const primary = state.dataStores[dataStore.name]?.lease?.record.holder ?? "";
  const isSettled = (name: HostName) =>
    (state.agents[name]?.aliveSince ?? NEVER) + firstProbeWithinMs < state.lastStoreWriteAt;
  const others = [...reachability.reports].filter(
    ([name, { gate }]) => name !== host && gate[primary] === "up" && isSettled(name),
  );
  return (
    !dataStore.shared &&
    isSettled(host) &&
    others.length > 0 &&
    others.every(([, { gate }]) => !(member in gate))
  );
}

/** Keeps the report of this agent's previous process, which shows the gates that have been open (REACH-1). */
export function inheritReachability({ state }: TransitionContext, draft: DataStoreDraft): void {
  const gates = state.agents[state.self]?.record.reachability?.[draft.dataStore.name]?.gate;
  // The local edge may still be starting.
  if (gates) draft.knownGates = Object.keys(gates).filter((member) => member !== draft.member);
}

/**
 * Whether a standby's links flap: it keeps losing the primary, and a majority loses the standby. If the primary is fine for a majority,
 * and no WAL backlog fills its links, it is enough that the two lose each other.
 */
export function hasFlappingLinks(
  { state, at }: TransitionContext,
  draft: DataStoreDraft,
  primary: MemberName,
  standby: MemberName,
): boolean {
  const { dataStore } = draft;
  const report = state.agents[hostOfMember(dataStore, standby) ?? ""]?.record.reachability?.[dataStore.name];
  const primaryGate = report?.gate[primary] ?? "unknown";
  if (primaryGate === "up" || primaryGate === "unknown") return false;
  const reachability = reachabilityOf(state, dataStore.name);
  if (primaryGate === "unstable" && isUnreachable(reachability, standby)) return true;
  return (
    memberPorts.some((port) => draft.reachability?.[port][standby] === "unstable") &&
    majoritySees(reachability, primary, "gate", ["up"]) &&
    !hasWalBacklog(draft, at)
  );
}

/** Interruptions are remembered for 30 s, so a backlog explains them for as long (USABLE-2). */
const backlogExplainsMs: SpanMs = 30_000;

export function hasWalBacklog({ holderState }: DataStoreDraft, at: InstantMs): boolean {
  return at < (holderState?.walBacklogAt ?? Number.NEGATIVE_INFINITY) + backlogExplainsMs;
}

/** Whether fewer published standbys stream than commits need. An asynchronous primary needs one to keep its RPO. */
export function lacksStandbys(
  { acknowledgements, standbys }: DurableSet,
  streaming: readonly MemberName[],
): boolean {
  const count = standbys.filter(({ member }) => streaming.includes(member)).length;
  return standbys.length > 0 && count < Math.max(1, acknowledgements);
}

/** The published standbys that advance the RPO position, if others do not because they share the primary's region. */
export function rpoStandbysOf(dataStore: DataStore, { holder, durable }: LeaseRecord): readonly MemberName[] {
  if (dataStore.replication === "synchronous" && !durable.rpo) return [];
  const all = standbysAndFollowers(durable).map(({ member }) => member);
  const remote = all.filter((member) => regionOf(dataStore, member) !== regionOf(dataStore, holder));
  return remote.length < all.length ? remote : [];
}

/** Returns null if this agent probes nothing of the data store. */
export function probeFacts(state: AgentState, at: InstantMs, name: StoreName): ProbeFacts | null {
  const current = state.dataStores[name];
  const lease = current?.lease?.record;
  if (!current || !lease?.primary || lease.phase === "released") return null;
  const { dataStore, member } = current;
  const { holder, durable } = lease;
  const primaryHost = hostOfMember(dataStore, holder) ?? "";
  const { streamsTo, storage } = state.agents[primaryHost]?.record.members[holder] ?? {};
  const isSettled = lease.phase === "committed" && lease.handover === null;
  const rpoStandbys = rpoStandbysOf(dataStore, lease);
  const lacksRpoStandbys = rpoStandbys.length > 0 && !rpoStandbys.some((one) => streamsTo?.includes(one));
  const isWaiting =
    storage?.commitWait?.on === "standbys" ||
    (streamsTo !== undefined && (lacksRpoStandbys || lacksStandbys(durable, streamsTo)));
  const gateStates = [...recentReports(state, at, name).values()].map(({ gate }) => gate[holder] ?? "up");
  return {
    profile: state.topology.profile,
    epoch: lease.primary.epoch,
    // An active-active part serves its own region, also while that is cut off (VOTER-4).
    members: dataStore.members.map((one) => one.name).filter((one) => !dataStore.shared || one === member),
    localMember: member,
    knownGates: current.knownGates ?? [],
    primary: isSettled ? holder : null,
    isGateSuspected: isSettled && gateStates.some((gate) => gate !== "up"),
    isReplicationSuspected: isSettled && isWaiting,
  };
}
