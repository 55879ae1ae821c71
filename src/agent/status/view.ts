/** The status of an agent, for operators and scripts. */

import { effectiveProfile, expiresAt, isExpired } from "../../core/lease/lease.ts";
import { isInPlannedPause } from "../../core/machine/cutover.ts";
import { localReport } from "../../core/machine/reports.ts";
import type { AgentState, DataStoreState } from "../../core/machine/state.ts";
import { isKnownAlive } from "../../core/machine/state.ts";
import type { Lsn } from "../../core/model/database/lsn.ts";
import { describeBacklog, isReadyToServe, timeToServeOf } from "../../core/model/database/time-to-serve.ts";
import { hostLocationOf, hostOf, hostOfMember, regionOfHost } from "../../core/model/hosts.ts";
import type { HostName, MemberName } from "../../core/model/id.ts";
import {
  fieldsOf,
  hasUnresponsiveGate,
  type MemberDiagnostic,
  unresponsiveGateText,
} from "../../core/model/member-diagnostic.ts";
import { type LeaseRecord, type MemberReport, shortDeadlineOf } from "../../core/model/record.ts";
import { shutdownBlockers } from "../../core/model/shutdown-blockers.ts";
import {
  type DataStoreView,
  diskFullText,
  hostViews,
  type MemberView,
  type StatusView,
} from "../../core/model/status.ts";
import type { InstantMs, SpanMs } from "../../core/model/time.ts";
import { type DataStore, type Member, membersAndWalCopy, type WalCopy } from "../../core/model/topology.ts";
import { version } from "../../core/model/version.ts";
import { votersOf } from "../../core/model/voters.ts";
import { failsEverywhere } from "../../core/review/conditions/services.ts";
import type { AgentParts } from "../parts.ts";
import { withBeacons } from "./beacons-view.ts";
import { regionsAwaitingTable } from "./drains-view.ts";
import { asyncCommitsText, lossesOf } from "./loss-view.ts";
import { diagnoseMember } from "./member-diagnostics.ts";
import { viewRegion } from "./region-view.ts";
import { externalServedBy, lastSeen, servedBy, storeLostFor, wasSeenAlive } from "./served-by.ts";
import { viewServices } from "./service-view.ts";
import { storageDiagnostics, storageHoldReason, waitingCommits } from "./storage-view.ts";
import { viewStoreGroups } from "./store-groups-view.ts";
import { spareMembers } from "./store-majority.ts";
import { isStreaming, reportOf } from "./streaming.ts";
import { viewSurvival } from "./survival-view.ts";

/** Returns the status including the links between regions, which the machine does not track. */
export function shownStatus(
  stored: AgentState,
  {
    clock,
    links,
    inForce,
    silence,
    store,
  }: Pick<AgentParts, "links" | "inForce" | "silence"> & {
    readonly clock: Pick<AgentParts["clock"], "now">;
    readonly store: Pick<AgentParts["store"], "silentMembers">;
  },
  isSettled?: (loss: string) => boolean,
  external?: readonly DataStoreView[],
): StatusView {
  const seen = links?.() ?? [];
  const now = clock.now();
  const state = withBeacons(stored, now, silence);
  const goneMs = goneAfterMs(state);
  const isSilentHost = (name: HostName) =>
    name !== state.self &&
    storeLostFor(state, now) === null &&
    goneMs < now - (state.agents[name]?.seenAt ?? now) &&
    goneMs < (silence?.(name) ?? Number.POSITIVE_INFINITY);
  const silentVoters = votersOf(state.topology).filter(isSilentHost);
  // An agent that stops cleanly may be back soon, so it triggers no page yet. But no predicted takeover
  // relies on it.
  const vanished = silentVoters.filter((name) => typeof silence?.(name) === "number");
  const silentStoreMembers = store.silentMembers?.() ?? [];
  const view = viewStatus(state, now, silentVoters, silentStoreMembers, isSettled, vanished, external);
  const clientCertificates = Object.entries(state.localProcesses ?? {}).flatMap(
    ([name, { certificates = {} }]) =>
      Object.entries(certificates).map(([file, endsAt]) => ({
        edge: name.replace(/^edge /, ""),
        file,
        endsAt,
      })),
  );
  return {
    ...view,
    ...(clientCertificates.length > 0 && { clientCertificates }),
    ...(silentStoreMembers.length > 0 && {
      silentStoreMembers,
      spareStoreMembers: spareMembers(state.topology, silentStoreMembers),
    }),
    ...(seen.length > 0 && { links: seen }),
    ...(inForce && { inForce: inForce() }),
  };
}

/**
 * Operators are notified of a lost region after two missed heartbeats and four missed beacons. The lease
 * waits longer, because a wrong verdict there costs a failover. A shorter time would page for each short
 * pause of a machine.
 */
function goneAfterMs({ timing: { heartbeatMs } }: AgentState): SpanMs {
  return Math.max(2500, 2.5 * heartbeatMs);
}

/** `silentVoters`: hosts on which no takeover counts, although the lease still waits for them. `vanished`: those that did not shut down cleanly. */
export function viewStatus(
  state: AgentState,
  now: InstantMs,
  silentVoters: readonly HostName[] = [],
  silentStoreMembers: readonly string[] = [],
  isSettled: (loss: string) => boolean = () => false,
  vanished: readonly HostName[] = [],
  external: readonly DataStoreView[] = [],
): StatusView {
  const { topology, routing, self, storeRefusal } = state;
  const managed = topology.dataStores.map(({ name }): DataStoreView => {
    const seen = viewStore(state, state.dataStores[name] as DataStoreState, now);
    const store = seen.losses ? { ...seen, losses: seen.losses.filter(({ id }) => !isSettled(id)) } : seen;
    return { ...store, ...viewSurvival(state, store, now, silentVoters, silentStoreMembers) };
  });
  const dataStores = [...managed, ...external];
  const seen = topology.regions.map((region) => viewRegion(state, region, now, vanished));
  const regions = seen.map((region) => ({
    ...region,
    needed: shutdownBlockers({ dataStores, regions: seen }, region.name).map(({ because }) => because),
  }));
  const services = viewServices(state, regions, dataStores);
  const down = services.filter(({ isDown }) => isDown);
  return {
    version,
    topology: topology.name,
    mode: topology.mode,
    profile: topology.profile.name,
    ...hostLocationOf({ region: regionOfHost(topology, self), hostName: self }),
    ...(storeLostFor(state, now) !== null && { isStoreLost: true, ...(storeRefusal && { storeRefusal }) }),
    storeSeenMsAgo: Number.isFinite(state.lastStoreWriteAt)
      ? Math.max(0, now - state.lastStoreWriteAt)
      : null,
    servedBy: [
      ...(down.length > 0 ? [`${listed(down.map(({ name }) => name))} ${failsEverywhere(down)}`] : []),
      ...(dataStores.length > 0
        ? dataStores.map((store) => (store.external ? externalServedBy : servedBy)(state, store, now))
        : ["the topology has no data store"]),
    ].join("; "),
    dataStores,
    regions,
    services,
    ...viewStoreGroups(state, dataStores),
    routing: routing.signed
      ? {
          generation: routing.signed.table.generation,
          epoch: routing.signed.table.epoch,
          because: routing.signed.table.because,
          ...(routing.signed.table.drains && { drains: routing.signed.table.drains }),
          waitsFor: regionsAwaitingTable(
            state,
            hostViews({ regions })
              .filter(({ agentAlive }) => agentAlive)
              .map(({ name }) => name),
          ),
        }
      : null,
    ...(routing.problem !== undefined && { unpublished: routing.problem }),
    requests: Object.values(state.requests)
      .map((seen) => seen.record)
      .filter((request) => request.status === "pending" || request.status === "running"),
  };
}

function fittedText(
  { agents, topology: { profile } }: AgentState,
  { survive }: DataStore,
  record: LeaseRecord,
  host = "",
): Pick<DataStoreView, "fitted"> {
  if (profile.name !== "fitted") return {};
  const leaseMs = Math.round(effectiveProfile(record, profile).leaseMs);
  const shortDeadlineMs = shortDeadlineOf(record);
  const because =
    shortDeadlineMs && !survive
      ? "stalled processes get the whole lease"
      : (agents[host]?.record.fit ?? `the agent of ${host} has not reported a reason`);
  return { fitted: { leaseMs, because, ...(shortDeadlineMs && { shortDeadlineMs }) } };
}

/** Lists the first names, and the number of the others. */
function listed(names: readonly string[]): string {
  const more = names.length - namedMax;
  return more > 0 ? `${names.slice(0, namedMax).join(", ")} and ${more} more services` : names.join(", ");
}

const namedMax = 3;

/**
 * Returns the member's report from its agent's record. Without the store, an agent writes no record but still
 * knows its own member's state.
 */
function reportFrom(
  state: AgentState,
  known: DataStoreState,
  { name, ...place }: Member | WalCopy,
  now: InstantMs,
): MemberReport | undefined {
  const isOwn = name === known.member && storeLostFor(state, now) !== null;
  return (isOwn && localReport({ ...known })) || state.agents[hostOf(place)]?.record.members[name];
}

function viewStore(state: AgentState, known: DataStoreState, now: InstantMs): DataStoreView {
  const { dataStore, lease, holderState } = known;
  const record = lease?.record;
  const reports = new Map<MemberName, MemberReport | undefined>(
    dataStore.members.map((member) => [member.name, reportFrom(state, known, member, now)]),
  );
  const head = Math.max(0, ...[...reports.values()].map((report) => report?.position ?? 0));
  // The last report of a lost primary stays until its agent is back.
  const [leader] = [...reports.values()]
    .filter((report) => report?.state === "primary")
    .sort((a, b) => (b?.epoch ?? 0) - (a?.epoch ?? 0));
  const leaseHolder = record?.phase === "committed" && isHeld(state, known, now) ? record.holder : null;
  // Without the store, the report of another host may be long outdated.
  const isReportCurrent = leaseHolder === known.member || storeLostFor(state, now) === null;
  const rpo = isReportCurrent ? reports.get(leaseHolder ?? "")?.rpo : undefined;
  return {
    name: dataStore.name,
    ...(dataStore.shared && { partOf: dataStore.shared.of }),
    epoch: record?.epoch ?? 0,
    phase: record?.phase ?? "none",
    primary:
      leaseHolder === null
        ? null
        : {
            member: leaseHolder,
            ...hostLocationOf(dataStore.members.find(({ name }) => name === leaseHolder) ?? { region: "" }),
          },
    holder: record && record.phase !== "vacant" ? record.holder : null,
    leaseLeftMs:
      lease && lease.record.phase !== "vacant"
        ? Math.max(0, expiresAt(lease, state.topology.profile) - now)
        : null,
    ...(record &&
      leaseHolder !== null &&
      fittedText(state, dataStore, record, hostOfMember(dataStore, leaseHolder))),
    ...(lease && leaseHolder === null && { unledMs: now - lease.seenAt }),
    ...(storeLostFor(state, now) === null && isInPlannedPause(known, now) && { isPausePlanned: true }),
    ...(rpo && { rpo }),
    frozen: holderState ? holderState.frozen !== "" : rpo?.state === "held",
    ...(record && leaseHolder !== null && stalledText(state, dataStore, record, reports, now)),
    ...(dataStore.replication === "synchronous" && dataStore.rpoMs === 0 && { isRpoZero: true }),
    ...(dataStore.strict && { isStrict: true }),
    durable: {
      acknowledgements: record?.durable.acknowledgements ?? 0,
      standbys: record?.durable.standbys.map((copy) => copy.member) ?? [],
    },
    members: dataStore.members.map((member): MemberView => {
      const report = reports.get(member.name);
      const agent = state.agents[hostOf(member)]?.record;
      const isReporting = agent !== undefined && !agent.isExcluded;
      const isSilent = hostOf(member) !== state.self && !wasSeenAlive(state, hostOf(member));
      const facts = {
        dataStore,
        member,
        report,
        isReporting,
        isSilent,
        reports,
        leader,
        head,
        lease: record,
      };
      const remarks = [
        ...silentAgentRemark(state, hostOf(member), now),
        ...storageDiagnostics(member.name, reports, record),
        ...diagnoseMember(facts),
      ];
      return {
        name: member.name,
        ...hostLocationOf(member),
        state: report?.state ?? "unknown",
        role: report?.state === "primary" ? "primary" : report?.state === "standby" ? "standby" : "none",
        lagBytes: report?.follows
          ? report.follows.behindBytes
          : report
            ? Math.max(0, head - report.position)
            : null,
        position: report?.position ?? 0,
        epoch: report?.epoch ?? 0,
        streaming: isStreaming(state, dataStore, record?.holder, member.name),
        sealed: report?.seal !== null && report?.seal !== undefined,
        freePercent: report?.freePercent ?? null,
        ...(report?.storage && { syncMs: report.storage.syncMs }),
        ...(report?.connections && {
          connectionsTaken: report.connections.taken,
          connectionsMax: report.connections.max,
        }),
        ...(report?.replay && {
          replayLagBytes: report.replay.behindBytes,
          ...(report.replay.behindMs !== null && { replayLagMs: report.replay.behindMs }),
        }),
        ...(!isReadyToServe(report) && { timeToServeMs: Math.round(timeToServeOf(report).ms) }),
        ...(report?.shared && { shared: report.shared }),
        ...fieldsOf(remarks),
        remarks,
      };
    }),
    ...(dataStore.walCopy && {
      walCopy: viewWalCopy(state, known, dataStore.walCopy, record?.holder, head, now),
    }),
    ...lossesOf(state, dataStore, reports, record),
    ...(dataStore.replication === "synchronous" && asyncCommitsText(leader)),
    ...passwordsText(state, dataStore, reports),
    ...heldBy(state, known, leaseHolder !== null, now),
    ...(leaseHolder !== null && storageHoldReason(state, dataStore, leaseHolder, reports)),
  };
}

function silentAgentRemark(state: AgentState, host: HostName, now: InstantMs): readonly MemberDiagnostic[] {
  const text = lastSeen(state, host, now);
  return text === "" ? [] : [{ key: "unheard", urgency: null, text }];
}

function viewWalCopy(
  state: AgentState,
  known: DataStoreState,
  { name, ...place }: WalCopy,
  holder: MemberName | undefined,
  head: Lsn,
  now: InstantMs,
): MemberView {
  const { dataStore } = known;
  const host = hostOf(place);
  const report = reportFrom(state, known, { name, ...place }, now);
  // The primary may have seen it flush more than its agent said last.
  const { flushed = 0 } =
    state.dataStores[dataStore.name]?.lease?.record.durable.standbys.find(({ member }) => member === name) ??
    {};
  return {
    name,
    ...hostLocationOf(place),
    state: report?.state ?? "unknown",
    role: "none",
    remarks: silentAgentRemark(state, host, now),
    position: report?.position ?? 0,
    epoch: report?.epoch ?? 0,
    sealed: report?.seal != null,
    lagBytes: report ? Math.max(0, head - Math.max(report.position, flushed)) : null,
    streaming: isStreaming(state, dataStore, holder, name) && wasSeenAlive(state, host),
    freePercent: report?.freePercent ?? null,
    ...(report?.because && { because: report.because }),
    ...(report?.isFailing && { isFailing: true }),
  };
}

/**
 * A failed primary stays in the lease for a while. Its standbys show sooner that they receive nothing from
 * it.
 */
function stalledText(
  state: AgentState,
  dataStore: DataStore,
  lease: LeaseRecord,
  reports: ReadonlyMap<MemberName, MemberReport | undefined>,
  now: InstantMs,
): Pick<DataStoreView, "stalled" | "commitWait"> {
  const {
    holder,
    durable: { acknowledgements, standbys },
  } = lease;
  const { replication, members } = dataStore;
  const leader = members.find(({ name }) => name === holder);
  if (reportOf(state, dataStore, holder)?.full) return { stalled: diskFullText(holder) };
  if (hasUnresponsiveGate(reportOf(state, dataStore, holder)))
    return { stalled: unresponsiveGateText(holder) };
  const seen = state.agents[leader ? hostOf(leader) : state.self];
  if (seen && seen.record.region !== state.self && !isKnownAlive(seen))
    return { stalled: `the agent of ${state.self} has just started, and has no report from ${holder} yet` };
  // Without the store no reports arrive, and the primary continues on the other agents' promises (LEASE-6).
  const isStoreLost = storeLostFor(state, now) !== null;
  const isFollowed = members.some(
    (member) => member !== leader && reportOf(state, dataStore, member.name)?.streaming,
  );
  const lastSeenText = leader && !isStoreLost ? lastSeen(state, hostOf(leader), now, isFollowed) : "";
  if (lastSeenText) return { stalled: `${holder} was ${lastSeenText}` };
  // Without the store the last report of another region may be long outdated.
  const measured =
    isStoreLost && hostOfMember(dataStore, holder) !== state.self ? null : waitingCommits(lease, reports);
  if (measured && measured.commitWait.on !== "standbys") return measured;
  if (replication === "asynchronous") return {};
  const isThere = (host: HostName) =>
    host === state.self || (wasSeenAlive(state, host) && (isStoreLost || !lastSeen(state, host, now)));
  const names = standbys.map(({ member }) => member);
  const there = membersAndWalCopy(dataStore).filter(
    ({ name, ...place }) =>
      names.includes(name) && isThere(hostOf(place)) && isStreaming(state, dataStore, holder, name),
  ).length;
  if (acknowledgements <= there) return measured ?? {};
  return {
    stalled: `each commit waits for ${acknowledgements} of ${names.join(", ")}, and ${there === 0 ? "none" : `only ${there}`} of them is known to stream`,
  };
}

/**
 * While there is no primary, an agent without a running member makes no decisions, so it shows why the agents
 * that have one are waiting.
 */
function heldBy(
  state: AgentState,
  { dataStore, lease, waitReason, local, pendingDecision, member }: DataStoreState,
  hasPrimary: boolean,
  now: InstantMs,
): Pick<DataStoreView, "holding" | "asks"> {
  const { record } = lease ?? {};
  const claimant = reportOf(state, dataStore, record?.holder ?? "");
  const replay = isReadyToServe(claimant) ? "" : `, and has ${describeBacklog(claimant)} left to replay`;
  const claim =
    record?.phase === "claimed" ? `${record.holder} is taking over with epoch ${record.epoch}${replay}` : "";
  // A failed operation is remembered until the next one runs, but a member that recovered without it needs none.
  const isHealthy = local.inspection?.state === "primary" || local.inspection?.streaming === true;
  const problem = isHealthy && local.retryAt + state.timing.retryMaxMs < now ? "" : local.problem;
  // While another member takes over, it does not matter why this one cannot.
  const own = (record?.holder !== member && claim) || waitReason || problem || claim;
  const hasMember = member !== null && member !== dataStore.walCopy?.name;
  const mine = {
    holding: own,
    ...(pendingDecision && pendingDecision.because === own && { asks: pendingDecision.decision }),
  };
  if (hasPrimary || claim !== "" || mine.asks || (hasMember && local.inspection?.state === "standby"))
    return mine;
  const others = dataStore.members.map(hostOf).flatMap((host) => {
    const record = host !== state.self && wasSeenAlive(state, host) ? state.agents[host]?.record : undefined;
    const why = record?.holding[dataStore.name];
    const asks = record?.asks?.[dataStore.name];
    return why ? [{ holding: why, ...(asks && { asks }) }] : [];
  });
  return others.find(({ asks }) => asks) ?? (own !== "" || hasMember ? mine : (others[0] ?? mine));
}

/** Whether the lease is in force as far as this agent knows. Its own promise extends the lease while the store is down (LEASE-6). */
function isHeld(
  { topology }: AgentState,
  { holderState, lease, promisedUntil }: DataStoreState,
  now: InstantMs,
): boolean {
  if (holderState !== null) return holderState.giveUpReason === "";
  return now < promisedUntil || (lease !== null && !isExpired(lease, topology.profile, now));
}

function passwordsText(
  state: AgentState,
  { members, walCopy }: DataStore,
  reports: ReadonlyMap<MemberName, MemberReport | undefined>,
): Pick<DataStoreView, "passwords"> {
  const groups = new Map<string, HostName[]>();
  for (const { name, ...place } of walCopy && wasSeenAlive(state, hostOf(walCopy))
    ? [...members, walCopy]
    : members) {
    const host = hostOf(place);
    const given = (reports.get(name) ?? state.agents[host]?.record.members[name])?.passwords;
    if (given !== undefined) groups.set(given, [...(groups.get(given) ?? []), host]);
  }
  if (groups.size < 2) return {};
  const each = [...groups.values()].map((regions) => regions.join(" and ")).join(", another in ");
  const passwords = `postgres.json differs between regions (one version in ${each}): the old passwords stay valid until all regions have the same file`;
  return { passwords };
}
