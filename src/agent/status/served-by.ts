/** The first line of `holdfast status`: which region serves, and what happens if that region fails now. */

import { isStoreLost } from "../../core/machine/idle/heartbeat-pause.ts";
import { isGateOutOfReach } from "../../core/machine/reachability.ts";
import { rankingFacts } from "../../core/machine/reports.ts";
import type { AgentState, DataStoreState, ObservedAgent } from "../../core/machine/state.ts";
import { isKnownAlive } from "../../core/machine/state.ts";
import type { Timing } from "../../core/machine/timing.ts";
import { writersOf } from "../../core/model/database/active-active.ts";
import { describeBacklog, isDelayed, timeToServeOf } from "../../core/model/database/time-to-serve.ts";
import { hostOf, hostOfMember } from "../../core/model/hosts.ts";
import type { HostName, MemberName } from "../../core/model/id.ts";
import {
  hasUnresponsiveGate,
  unloggedKey,
  unresponsiveGateText,
} from "../../core/model/member-diagnostic.ts";
import { describeNames, describeSpan } from "../../core/model/primitives/describe.ts";
import { rankSuccessors, sealsNeeded } from "../../core/model/promotion.ts";
import type { MemberReport } from "../../core/model/record.ts";
import {
  type DataStoreView,
  isBlocked,
  type MemberView,
  memberAndWalCopyViews,
  type TakeoverView,
} from "../../core/model/status.ts";
import { hasMultiHostRegion, unreplicatedText } from "../../core/model/survival.ts";
import type { InstantMs, SpanMs } from "../../core/model/time.ts";
import { whyNotPermitted } from "../../core/model/topology.ts";
import { countVotes, majorityOf, votersOn } from "../../core/model/voters.ts";
import { reportOf } from "./streaming.ts";

export function servedBy(state: AgentState, store: DataStoreView, now: InstantMs): string {
  if (!store.primary || !store.takeover) return unserved(state, store, now);
  const { region, member } = store.primary;
  if (isBlocked(store))
    return `writes to ${store.name} are NOT served by ${region} (${member}, epoch ${store.epoch}): ${store.holding || store.stalled}`;
  const flow = store.stalled ? "may wait in" : store.frozen ? "are held by" : "are served by";
  const why = store.stalled ? `: ${store.stalled}` : "";
  return `writes to ${store.name} ${flow} ${region} (${member}, epoch ${store.epoch})${why}; if ${store.survival ? "the region" : "it"} fails now, ${store.takeover.text}`;
}

/**
 * Returns how long this agent has seen no control store quorum, or null if it sees one. A partitioned member
 * still responds.
 */
export function storeLostFor(state: AgentState, now: InstantMs): SpanMs | null {
  return isStoreLost(state, now) ? now - state.lastStoreWriteAt : null;
}

const otherAgentHint = "ask another agent (holdfast status --agent REGION)";

function unserved(state: AgentState, store: DataStoreView, now: InstantMs): string {
  const { lease, dataStore } = state.dataStores[store.name] as DataStoreState;
  if (dataStore.shared && state.storeLoaded && store.phase !== "none")
    return `${store.members[0]?.region} accepts no writes to ${dataStore.shared.of}, and its clients write in another region${store.holding && `: ${store.holding}`}`;
  if (!state.storeLoaded)
    return `this agent does not know whether writes to ${store.name} are served: it has not read the control store since it started; ${otherAgentHint}`;
  if (store.isPausePlanned)
    return `writes to ${store.name} wait for a planned change of its PostgreSQL version`;
  // ADOPT-5
  const copies = store.members.flatMap(({ name }) => {
    const report = reportOf(state, dataStore, name);
    return report?.follows ? [{ name, adoptable: report.adoptable, address: report.follows.address }] : [];
  });
  const successor = copies.find(({ adoptable }) => adoptable);
  const [copy] = copies;
  if (successor && store.phase !== "committed")
    return `writes to ${store.name} are being handed over from ${successor.address} to ${successor.name}${store.holding && `: ${store.holding}`}`;
  if (copy && store.phase !== "committed")
    return `writes to ${store.name} are served by ${copy.address}, which Holdfast does not run; "holdfast adopt ${store.name} --finish" hands them over`;
  // ADOPT-2
  const found = store.members.find(({ name }) => reportOf(state, dataStore, name)?.adoptable === true);
  if (found && store.phase !== "committed" && store.phase !== "claimed")
    return `writes to ${store.name} are served by the cluster of ${found.name}, which Holdfast does not run yet${store.holding && `; ${store.holding}`}`;
  if (lease?.record.phase === "released")
    return `writes to ${store.name} are served by the old service, which Holdfast does not run: ${lease.record.because}; "holdfast adopt ${store.name}" protects them again`;
  if (store.phase !== "committed" || lease === null) {
    const why = store.holding || "there is no primary";
    return `writes to ${store.name} are NOT served: ${why}`;
  }
  const silentMs = storeLostFor(state, now);
  if (silentMs !== null)
    return `this agent does not know whether writes to ${store.name} are served: it has had no response from the control store for ${describeSpan(silentMs)}; ${otherAgentHint}`;
  const leader = state.agents[hostOfMember(dataStore, lease.record.holder) ?? ""];
  const silent = `${store.holder} (epoch ${store.epoch}) has been silent for ${atLeast(leader)}${describeSpan(now - lease.seenAt)}`;
  return `writes to ${store.name} are NOT served: ${silent}; ${store.holding || "its lease has expired, and another member may take over"}`;
}

/**
 * What happens if the hosts `lost`, which include that of the primary, fail now. `gone` lists the hosts that
 * are already unavailable.
 */
export function takeoverOf(
  state: AgentState,
  store: DataStoreView,
  now: InstantMs,
  gone: readonly HostName[],
  lost: readonly HostName[],
): TakeoverView {
  const { shared } = state.topology.dataStores.find(({ name }) => name === store.name) ?? {};
  if (!shared) return standbyTakeoverOf(state, store, now, gone, lost);
  const ofStandby = 1 < store.members.length ? standbyTakeoverOf(state, store, now, gone, lost) : null;
  if (ofStandby?.needs === "nothing") return ofStandby;
  const regions = writersOf(shared.members)
    .filter((one) => wasSeenAlive(state, hostOf(one)) && !gone.includes(hostOf(one)))
    .map(({ region }) => region)
    .filter((region) => region !== store.members[0]?.region && region !== store.primary?.region);
  if (regions[0] === undefined) return ofStandby ?? none(`no other region accepts writes to ${shared.of}`);
  const text = `${describeNames(regions)} ${regions.length === 1 ? "goes" : "go"} on taking writes to ${shared.of}`;
  return { region: regions[0], needs: "nothing", text: ofStandby ? `${text}; ${ofStandby.text}` : text };
}

const none = (text: string): TakeoverView => ({ region: null, needs: "repair", text });

function standbyTakeoverOf(
  state: AgentState,
  store: DataStoreView,
  now: InstantMs,
  gone: readonly HostName[],
  lost: readonly HostName[],
): TakeoverView {
  const silentMs = storeLostFor(state, now);
  if (silentMs !== null)
    return none(
      `no member can take over until the control store answers: ${state.self} has had no response from it for ${describeSpan(silentMs)}`,
    );
  const { mode, regions } = state.topology;
  const { dataStore, lease } = state.dataStores[store.name] as DataStoreState;
  const voters = votersOn(lease?.record ?? {}, state.topology);
  const isReporting = (name: HostName) =>
    name === state.self || (wasSeenAlive(state, name) && !gone.includes(name));
  const votes = countVotes(voters, (name) => !lost.includes(name) && isReporting(name));
  const quorum = majorityOf(voters);
  const awaited = voters
    .flat()
    .filter((name) => !isReporting(name) && !gone.includes(name) && isAwaited(state, name, now));
  if (awaited.length > 0)
    return none(
      `it is not known yet which member takes over: the agent of ${state.self} has just started, and has no report from ${describeNames(awaited)}`,
    );
  const { acknowledgements } = store.durable;
  const { rpo, followers = [] } = lease?.record.durable ?? {};
  const isLeft = (name: MemberName) => !lost.includes(hostOfMember(dataStore, name) ?? "");
  const following = store.members.filter(
    (one) =>
      one.streaming &&
      isLeft(one.name) &&
      isReporting(hostOf(one)) &&
      followers.some(({ member }) => member === one.name),
  );
  const isProvable =
    0 < acknowledgements && sealsNeeded(store.durable) <= store.durable.standbys.filter(isLeft).length;
  if (store.rpo?.state === "off" && !(dataStore.survive ? isProvable : store.durable.standbys.some(isLeft))) {
    // A silent standby that has streamed from this primary may only be cut off.
    const hasStandby =
      store.rpo.lagBytes !== undefined ||
      store.members.some((one) => isLeft(one.name) && isReporting(hostOf(one)));
    return none(
      hasStandby
        ? `no member can take over without an operator: remote protection is off, and a forced failover would lose ${unreplicatedText(store.rpo)}`
        : "no member can take over: remote protection is off, and no other member is reachable",
    );
  }
  if (dataStore.survive && !isProvable && !rpo)
    return none(
      "no member can take over without an operator: no standby in another region is within the RPO",
    );
  // SURVIVE-4
  const isByRpo = rpo !== undefined && !isProvable;
  const isAsynchronous = dataStore.replication === "asynchronous" || isByRpo;
  const standbys = [...store.durable.standbys, ...(isByRpo ? followers.map(({ member }) => member) : [])];
  if (0 < acknowledgements && !isProvable && !isAsynchronous)
    return none(
      `no member can take over without an operator: commits wait for ${describeNames(standbys.filter((name) => !isLeft(name)))}, which would be lost too`,
    );
  const { walCopy } = store;
  const streaming = memberAndWalCopyViews(store).filter(
    (one) =>
      isLeft(one.name) &&
      standbys.includes(one.name) &&
      // While commits wait for the standbys, they miss no acknowledged commit. A standby that reports
      // streaming but does not stream may be dead.
      (one.streaming ||
        (store.stalled !== undefined &&
          one.state === "standby" &&
          one.epoch === store.epoch &&
          reportOf(state, dataStore, one.name)?.streaming === false)),
  );
  // A standby keeps streaming while its agent is stopped, but is neither sealed nor promoted.
  const withLiveAgent = streaming.filter((one) => isReporting(hostOf(one)));
  const needed = isAsynchronous ? 1 : sealsNeeded(store.durable);
  const isFull = ({ name }: MemberView) => reportOf(state, dataStore, name)?.full === true;
  const isOutOfReach = ({ name }: MemberView) =>
    name !== walCopy?.name && isGateOutOfReach(state, dataStore, name);
  const whole = [...withLiveAgent, ...following].filter(
    (one) => !one.damaged && !isFull(one) && !hasUnresponsiveGate(one) && !isOutOfReach(one),
  );
  // An operator cannot order a failover without enough votes, or to the WAL copy.
  const isAlone =
    walCopy !== undefined &&
    store.members.every((one) => !isLeft(one.name) || !isReporting(hostOf(one)) || one.state === "stopped");
  const noSuccessorText =
    votes < quorum || isAlone ? "no member can take over" : "no member can take over without an operator";
  if (standbys.length === 0 && isAsynchronous)
    return none(`${noSuccessorText}: no standby of the new primary streams yet`);
  if (acknowledgements === 0 && !isAsynchronous)
    return none(`${noSuccessorText}: no standby provably holds every acknowledged write`);
  if (isByRpo && streaming.length === 0)
    return none(`${noSuccessorText}: no standby in another region is streaming`);
  if (streaming.length < needed)
    return none(
      `${noSuccessorText}: ${streaming.length} of ${standbys.length} ${walCopy ? "copies" : "standbys"} that commits may wait for are streaming, but ${needed} must stream to prove that no write is lost`,
    );
  if (withLiveAgent.length < needed) {
    const silent = streaming.filter((one) => !withLiveAgent.includes(one)).map(hostOf);
    return none(
      `${noSuccessorText}: ${describeNames(silent)} ${silent.length === 1 ? "has a standby, but its agent is silent" : "have standbys, but their agents are silent"}`,
    );
  }
  const reports = whole.flatMap(({ name }) => {
    const report = reportOf(state, dataStore, name);
    return report ? [[name, report] as const] : [];
  });
  const refused = whole.map(({ name }) => whyNotPermitted(dataStore, regions, name));
  const permitted = whole.filter((_, at) => refused[at] === "");
  const [successor] = rankSuccessors(rankingFacts(state, dataStore, store, new Map(reports)), permitted);
  const shutOff = withLiveAgent.find(hasUnresponsiveGate);
  if (!successor && shutOff)
    return none(`no member can serve clients: ${unresponsiveGateText(shutOff.name)}`);
  const hidden = [...withLiveAgent, ...following].find(isOutOfReach);
  if (!successor && hidden)
    return none(`no member can serve clients: the other hosts cannot reach the gate of ${hidden.name}`);
  const away = store.members.filter(({ name }) => isLeft(name) && !standbys.includes(name));
  if (!successor && away.length > 0 && whole.some(({ name }) => name === walCopy?.name)) {
    const returns = away.map((one) =>
      isReporting(hostOf(one)) ? `${one.name} has caught up` : `${hostOf(one)} is back`,
    );
    return none(
      `no member can take over until ${returns.join(" or ")}; ${walCopy?.name} in ${walCopy?.region} gets each commit before it is acknowledged`,
    );
  }
  if (!successor)
    return none(
      `${noSuccessorText}: ${refused[0] ?? "the standbys with every acknowledged write are damaged, or their disks are full"}`,
    );
  const { region } = successor;
  // VOTER-6
  if (votes === 0 && regions.some((one) => one.name === region && one.votes === false)) {
    const lossMaxMs = isAsynchronous ? dataStore.rpoMs : 0;
    const loss = isAsynchronous
      ? `, and loses at most the writes of the last ${describeSpan(lossMaxMs)}`
      : "";
    const text = `${region} takes over once an operator runs "holdfast server store recover" there${loss}`;
    return { region, member: successor.name, lossMaxMs, needs: "recovery", text };
  }
  if (votes < quorum)
    return none(`no member can take over: only ${votes} of the other regions can vote, ${quorum} are needed`);
  // The decision compares positions, so a published standby competes whether or not it was last reported as streaming.
  const rivals = store.members
    .filter(
      ({ name, damaged }) =>
        standbys.includes(name) && !damaged && !isDelayed(reportOf(state, dataStore, name)),
    )
    .filter(({ name }) => whyNotPermitted(dataStore, regions, name) === "")
    .filter((one) => one.region !== region && isLeft(one.name) && isReporting(hostOf(one)));
  const alternatives = [...new Set(rivals.map((one) => one.region))];
  const who = region === store.primary?.region ? successor.name : region;
  const report = reportOf(state, dataStore, successor.name);
  const outcome = {
    region,
    alternatives,
    ...(isDelayed(report) && { replayMs: Math.round(timeToServeOf(report).ms) }),
    ...(hasMultiHostRegion(dataStore) && { member: successor.name }),
  };
  const rival = alternatives.length === 1 ? alternatives[0] : "another region";
  const other = alternatives.length === 0 ? "" : `; ${rival} instead, if it is ahead`;
  if (mode !== "auto") {
    const text = `${who} takes over once an operator approves it (mode ${mode}${other}): holdfast approve ${store.name}`;
    return { ...outcome, needs: "approval", text };
  }
  const { early = [], remarks = [] } = reportOf(state, dataStore, store.primary?.member ?? "") ?? {};
  const since = store.losses?.length ? " since the failover that may have lost some" : "";
  const loss = isAsynchronous
    ? `, and loses at most the writes of the last ${describeSpan(dataStore.rpoMs)}`
    : early.length > 0
      ? `, and loses the latest commits of ${describeNames(early.map(({ who }) => who))}, which wait for no standby`
      : ` (${streaming.map(({ name }) => name).join(" and ")} ${streaming.length === 1 ? "holds" : "together hold"} every acknowledged write${since}${remarks.some(({ key }) => key === unloggedKey) ? " except those to unlogged tables" : ""})`;
  const text = `${who} takes over${loss}${replayText(successor, report)}${other}`;
  const isKnown = outcome.member && early.length === 0 && !remarks.some(({ key }) => key === unloggedKey);
  return {
    ...outcome,
    ...(isKnown && { lossMaxMs: isAsynchronous ? dataStore.rpoMs : 0 }),
    needs: "nothing",
    text,
  };
}

/** What delays the promotion; empty if that takes only milliseconds. */
function replayText(successor: MemberView, report: MemberReport | undefined): string {
  const left = isDelayed(report) ? ` after it has replayed ${describeBacklog(report)}` : "";
  return successor.replayHeldBy === undefined
    ? left
    : `${left}; only then does Holdfast terminate what blocks its replay`;
}

/** Heartbeats of a busy machine are late by less. */
const lateMinMs: SpanMs = 1000;

/**
 * Describes when another host's agent last reported, if it is overdue. Returns an empty string if its report
 * is current. `isFollowed` says whether standbys still stream from its primary.
 */
export function lastSeen(
  { agents, self, timing: { heartbeatMs } }: AgentState,
  host: HostName,
  now: InstantMs,
  isFollowed = true,
): string {
  const silentMs = host === self ? 0 : now - (agents[host]?.seenAt ?? now);
  if (silentMs <= (isFollowed ? Math.max(lateMinMs, 2 * heartbeatMs) : 1.5 * heartbeatMs)) return "";
  // Whole seconds: the status is sent again whenever a sentence changes.
  return `last heard ${atLeast(agents[host])}${describeSpan(Math.ceil(silentMs / 1000) * 1000)} ago`;
}

/** A newly started agent does not know the age of another agent's last report. */
function atLeast(seen: ObservedAgent | undefined): string {
  return seen && !isKnownAlive(seen) ? "at least " : "";
}

/** Whether the host's agent was alive when the control store last responded. */
export function wasSeenAlive({ agents, lastStoreWriteAt, timing }: AgentState, host: HostName): boolean {
  const seen = agents[host];
  return seen !== undefined && lastStoreWriteAt - seen.seenAt <= silentAfterMs(seen, timing);
}

/** Whether this agent started too recently to consider the host's agent silent. */
function isAwaited({ agents, startedAt, timing }: AgentState, host: HostName, now: InstantMs): boolean {
  const seen = agents[host];
  return seen !== undefined && !isKnownAlive(seen) && now - startedAt < timing.silentMs;
}

/**
 * A newly started agent also reads the last records of dead agents. A live agent writes another within one
 * heartbeat.
 */
export function silentAfterMs(seen: ObservedAgent, { silentMs, heartbeatMs }: Timing): SpanMs {
  return isKnownAlive(seen) ? silentMs : 2 * heartbeatMs;
}

export function externalServedBy(state: AgentState, store: DataStoreView, now: InstantMs): string {
  const { name, primary, epoch, holding, stalled, takeover } = store;
  if (!state.storeLoaded || storeLostFor(state, now) !== null)
    return `this agent does not know whether writes to ${name} are served: it does not reach the control store; ${otherAgentHint}`;
  if (primary === null) return `writes to ${name} are not served: ${holding}`;
  if (stalled || holding) return `writes to ${name} may wait: ${stalled || holding}`;
  return `writes to ${name} are served by ${primary.region} (external, epoch ${epoch}); if it fails now, ${takeover?.text}`;
}
