/** Handles an expired or vacant lease: seals the local member, and claims the next epoch if that member should take over. */

import { decideClaim } from "../decide/claim.ts";
import type { FetchedWal } from "../decide/proof.ts";
import {
  hasFinalPosition,
  prove,
  type SealedMember,
  sealedMembers,
  trustedMembers,
} from "../decide/proof.ts";
import { effectiveProfile, type ObservedLease, sealRevisionOfLease } from "../lease/lease.ts";
import { withoutPromotion } from "../lease/promotion-wal.ts";
import { unusableAfterMs } from "../model/database/reachability.ts";
import {
  describeBacklog,
  isDelayed,
  isReadyToServe,
  withoutBacklog,
} from "../model/database/time-to-serve.ts";
import { hostOf, hostOfMember } from "../model/hosts.ts";
import type { HostName, MemberName, Revision } from "../model/id.ts";
import { type MemberInspection, sealRevisionOf } from "../model/inspection.ts";
import { hostRank, sealsNeeded } from "../model/promotion.ts";
import { abandonedPrimaryOf, awaitsPromotion, diskEpochOf, type LeaseRecord } from "../model/record.ts";
import type { InstantMs, SpanMs } from "../model/time.ts";
import { membersAndWalCopy, regionOf, whyNotPermitted } from "../model/topology.ts";
import { votersOf, votersOn } from "../model/voters.ts";
import { replayArchive, replayingCandidateDelayMs } from "./archive-replay.ts";
import {
  type DataStoreDraft,
  isAlive,
  note,
  patchLocal,
  runOp,
  scheduleWakeUp,
  type TransitionContext,
} from "./context.ts";
import { disarm } from "./fencing.ts";
import { killIfHung } from "./follow-primary.ts";
import { caughtUpBytes } from "./followers.ts";
import { silentSince } from "./idle/heartbeat-pause.ts";
import { writeLease } from "./lease-write.ts";
import { isReplayStalled, isReplayUnmeasured } from "./progress/progress.ts";
import { localReport, rankingFacts, reportsOf } from "./reports.ts";
import { approvalFor } from "./requests.ts";
import { isRestoring } from "./restore.ts";
import { previousLeaseAt, previousPrimaryStoppedAt } from "./short-deadline/early-failover.ts";
import { currentSealRevision } from "./short-deadline/provisional-seals.ts";
import { awaitsWarmStart } from "./startup/cold-start.ts";
import type { LocalMemberState } from "./state.ts";

export function sealLocalMember(
  context: TransitionContext,
  draft: DataStoreDraft,
  lease: ObservedLease,
  inspection: MemberInspection,
  sealRevision = currentSealRevision(context, lease),
): void {
  const { local } = draft;
  // The pause after a planned stop or a failed rejoin would add to a long outage.
  const isUrgent =
    inspection.state === "stopped" &&
    !local.hasStartFailed &&
    [...reportsOf(context, draft).values()].some(isDelayed) &&
    isNeeded(context, draft, lease.record);
  if (context.at < local.retryAt && !isUrgent) return scheduleWakeUp(draft, local.retryAt);
  if (local.fencingOp || inspection.adoptable) return;
  if (inspection.state === "hung") return killIfHung(context, draft, context.state.timing.hungMs);
  // The timer restarts when there is a primary to stream from.
  if (local.notStreamingSince !== null) patchLocal(draft, { notStreamingSince: null });
  if (inspection.state === "standby") {
    if (sealRevisionOf(inspection) === sealRevision) return;
    // A seal preempts a running `follow`, which may be waiting for the dead primary.
    if (local.op && local.op.op.kind !== "follow") return;
    // A delayed standby is sealed even then, so that others can fetch its WAL.
    if (!local.op && hasFinalPosition(lease.record, inspection) && !isDelayed(localReport(draft))) return;
    // After a clean shutdown (`final`), wait briefly for a new inspection: a standby that has all WAL needs no seal.
    const inspectionDeadline = lease.seenAt + context.state.timing.candidateWaitMs;
    if (
      !local.op &&
      lease.record.durable.final &&
      local.inspectionStartedAt < lease.seenAt &&
      context.at < inspectionDeadline
    )
      return scheduleWakeUp(draft, inspectionDeadline);
    disarm(context, draft, lease.record.epoch);
    return runOp(context, draft, { kind: "seal", basis: sealRevision }, context.state.timing.endWithinMs);
  }
  if (inspection.state !== "stopped" || local.op) return;
  const at = (draft.leaseEndedAt ?? context.at) + startDelayMs(context, draft, lease.record);
  if (context.at < at) return scheduleWakeUp(draft, at);
  disarm(context, draft, lease.record.epoch);
  runOp(
    context,
    draft,
    { kind: "start-sealed", basis: sealRevision },
    context.state.timing.stopWithinMs * 10,
  );
}

/**
 * A stopped member with data may complete the proof, but its startup competes with the candidates for CPU and disk. It
 * therefore starts after a delay, unless they need it. An unusable primary waits longest, because it could win again.
 */
function startDelayMs(context: TransitionContext, draft: DataStoreDraft, record: LeaseRecord): SpanMs {
  const { timing, topology } = context.state;
  if (abandonedPrimaryOf(record) && record.primary?.member === draft.member)
    return unusableAfterMs(topology.profile);
  return isNeeded(context, draft, record) ? 0 : timing.startStoppedAfterMs;
}

/** Whether an automatic failover is impossible without this stopped member, or would wait for replay (CLAIM-2). */
function isNeeded(
  context: TransitionContext,
  draft: DataStoreDraft,
  { durable, primary }: LeaseRecord,
): boolean {
  const wasPrimary = primary?.member === draft.member;
  if (durable.acknowledgements === 0 || context.state.topology.mode !== "auto") return wasPrimary;
  const reports = reportsOf(context, draft);
  const standbys = draft.dataStore.members
    .map(({ name }) => reports.get(name))
    .filter((report) => report?.state === "standby");
  if (wasPrimary && standbys.length > 0 && standbys.every(isDelayed)) return true;
  const others = durable.standbys.filter(({ member }) => member !== draft.member);
  const sealable = others.filter(({ member }) => reports.get(member)?.state === "standby").length;
  const isPublished = others.length < durable.standbys.length;
  // One standby is enough after a clean shutdown (PROOF-4). Otherwise the proof needs a quorum (PROOF-1).
  const requiredSeals = durable.final ? 1 : sealsNeeded(durable);
  return (wasPrimary || isPublished) && sealable < requiredSeals;
}

/**
 * Starts fetching missing WAL if the local member has no proof without it (PROOF-8), or would lose writes that a delayed
 * standby has (SERVE-1). Returns whether the claim must wait. The member and the source must both be sealed against this lease.
 */
function fetchMissingWal(
  context: TransitionContext,
  draft: DataStoreDraft,
  { record }: ObservedLease,
  sealRevision: Revision,
): boolean {
  const { dataStore, member, local } = draft;
  const { inspection } = local;
  const { walCopy } = dataStore;
  if (!member || !inspection || sealRevisionOf(inspection) !== sealRevision) return false;
  // A fetch lasts until its WAL is replayed, and the member could not be sealed again meanwhile.
  if (!isReadyToServe(localReport(draft)) && !isReplayStalled(local)) return false;
  if (whyNotPermitted(dataStore, context.state.topology.regions, member) !== "") return false;
  const trusted = trustedMembers(record, sealRevision, reportsOf(context, draft));
  const delayed = delayedWithMissingWal(context, draft, record, sealRevision);
  if (fetchedWalOf(local, sealRevision) && !delayed) return false;
  const survivor = survivorWithMissingWal(context, draft, record, sealRevision);
  const usual =
    survivor ??
    standbyWithMissingWal(context, draft, record, trusted) ??
    trusted.find((sealed) => sealed.member === walCopy?.name);
  // After a failure the sources take turns, because either may be out of reach.
  const source = local.failures % 2 === 0 ? (delayed ?? usual) : (usual ?? delayed);
  if (!source || prove(record, trusted, member).kind === "proven") return false;
  if (context.at < local.retryAt) {
    scheduleWakeUp(draft, local.retryAt);
    return survivor !== undefined;
  }
  const region = hostOfMember(dataStore, source.member) ?? "";
  const op = {
    kind: "take-wal",
    basis: sealRevision,
    from: source.member,
    region,
    position: source.position,
  } as const;
  if (local.failures === 0) {
    draft.waitReason = `${member} is fetching the newest WAL from ${source.member}`;
    note(context, "info", dataStore.name, draft.waitReason);
  }
  runOp(context, draft, op, context.state.timing.takeWalWithinMs);
  return true;
}

/** Finds the standby with the most WAL, if the local member lacks some of it and could serve much sooner (CLAIM-2). */
function delayedWithMissingWal(
  context: TransitionContext,
  draft: DataStoreDraft,
  record: LeaseRecord,
  sealRevision: Revision,
): SealedMember | undefined {
  const { dataStore, local } = draft;
  const reports = reportsOf(context, draft);
  const ownPosition = fetchedWalOf(local, sealRevision)?.position ?? local.inspection?.sealedPosition ?? 0;
  const sources =
    approvalFor(context, draft, record)?.kind === "allow-data-loss"
      ? sealedMembers(sealRevision, reports)
      : trustedMembers(record, sealRevision, reports);
  return sources.find(
    ({ member, position }) =>
      ownPosition < position &&
      member !== draft.member &&
      isDelayed(reports.get(member)) &&
      reports.get(member)?.state === "standby" &&
      isAlive(context, hostOfMember(dataStore, member) ?? ""),
  );
}

/** A forced failover must finish even if the survivor's WAL does not continue the member's. */
const forcedFetchAttempts = 3;

/** For a forced failover, finds the copy with the most WAL among those that cannot take over themselves (RECOVERY-5). */
function survivorWithMissingWal(
  context: TransitionContext,
  draft: DataStoreDraft,
  record: LeaseRecord,
  sealRevision: Revision,
): SealedMember | undefined {
  const { inspection } = draft.local;
  if (!inspection || forcedFetchAttempts <= draft.local.failures) return undefined;
  // A member fetches only once, and the request comes after the last seal.
  if (approvalFor(context, draft, record)?.kind !== "allow-data-loss") return undefined;
  const reports = reportsOf(context, draft);
  return sealedMembers(sealRevision, reports).find(
    ({ member, position }) =>
      inspection.position < position &&
      diskEpochOf(inspection) <= diskEpochOf(reports.get(member)) &&
      whyNotPermitted(draft.dataStore, context.state.topology.regions, member) !== "",
  );
}

/** Finds a less preferred standby that has the few commits this member missed (CLAIM-3, CLAIM-4). The fetch is tried only once. */
function standbyWithMissingWal(
  context: TransitionContext,
  draft: DataStoreDraft,
  record: LeaseRecord,
  trusted: readonly SealedMember[],
): SealedMember | undefined {
  const { dataStore, member, local } = draft;
  const localMember = trusted.find((sealed) => sealed.member === member);
  if (!localMember || local.failures > 0 || record.durable.final) return undefined;
  const ranking = rankingFacts(context.state, dataStore, record, reportsOf(context, draft));
  const rank = (sealed: SealedMember) => hostRank(ranking, sealed.member);
  return trusted.find(
    (sealed) =>
      rank(localMember) < rank(sealed) &&
      sealed.position <= localMember.position + caughtUpBytes &&
      record.durable.standbys.some((standby) => standby.member === sealed.member) &&
      prove(record, trusted, sealed.member).kind === "proven",
  );
}

export function claimIfEligible(
  context: TransitionContext,
  draft: DataStoreDraft,
  lease: ObservedLease,
): void {
  const { member, local } = draft;
  const { inspection } = local;
  if (local.op && !isReadyToServe(localReport(draft)))
    draft.waitReason = `${member} must replay ${describeBacklog(localReport(draft))} before it can take over`;
  if (!member || draft.write || local.op || local.fencingOp || member === draft.dataStore.walCopy?.name)
    return;
  if (inspection?.state !== "standby") {
    draft.waitReason = `${member} cannot take over: its state is ${inspection?.state ?? "unknown"}`;
    return;
  }
  if (awaitsWarmStart(context, draft)) return;
  if (isReplayUnmeasured(local)) return;
  const votes = votesFor(context, draft, lease);
  const approval = approvalFor(context, draft, lease.record);
  const reports = reportsOf(context, draft);
  const sealRevision = currentSealRevision(context, lease);
  const basis = sealRevisionOfLease(lease.record, lease.revision);
  const isProvisional = sealRevision !== basis;
  const stoppedAt = previousPrimaryStoppedAt(context, draft, lease);
  const isEarly = context.at <= stoppedAt;
  const awaitExpiry = () => {
    draft.waitReason = `${member} has no proof yet that it has every write, so it waits until the last primary's lease has expired`;
    scheduleWakeUp(draft, stoppedAt + 0.001);
  };
  if (isEarly && approval?.kind === "allow-data-loss") return awaitExpiry();
  if (fetchMissingWal(context, draft, lease, sealRevision)) return;
  const usesArchive = approval?.kind === "allow-data-loss" && draft.dataStore.archive !== undefined;
  if (usesArchive && replayArchive(context, draft, sealRevision)) return;
  // A candidate that still replays keeps its lead.
  const replayed = usesArchive
    ? sealedMembers(sealRevision, reports).reduce(
        (sum, { member }) => sum + (reports.get(member)?.position ?? 0),
        0,
      )
    : 0;
  // `evidence` records when the last new vote, seal or permission for this lease revision arrived (CLAIM-5).
  const permissions = [
    context.state.topology.mode === "auto",
    approval,
    approval?.kind === "allow-data-loss",
  ];
  const count =
    votes.size +
    trustedMembers(lease.record, sealRevision, reports).length +
    permissions.filter(Boolean).length +
    replayed;
  const { evidence } = draft;
  // Provisional seals are made again when the lease expires.
  const revision = isProvisional ? sealRevision : lease.revision;
  const isNew = evidence?.revision !== revision || evidence.count < count;
  draft.evidence = { revision, count, since: isNew ? context.at : evidence.since };
  // The waits of a claim that may lose writes count from the expiry, not from an early vote.
  const leaseEndedAt = Math.max(
    draft.leaseEndedAt ?? context.at,
    isEarly ? Number.NEGATIVE_INFINITY : stoppedAt,
  );
  const decision = decideClaim({
    ...rankingFacts(context.state, draft.dataStore, lease.record, reports),
    revision: lease.revision,
    sealRevision,
    regions: context.state.topology.regions,
    mode: context.state.topology.mode,
    member,
    fetchedWal: fetchedWalOf(local, sealRevision),
    isReplayStalled: isReplayStalled(local),
    votes,
    voters: votersOn(lease.record, context.state.topology),
    silent: new Set(votersOf(context.state.topology).filter((region) => !isAlive(context, region))),
    ...overdueHosts(context, draft, lease, leaseEndedAt),
    leaseEndedAt,
    evidenceAt: draft.evidence.since,
    now: context.at,
    candidateDelayMs: Math.max(
      context.state.timing.candidateWaitMs,
      usesArchive ? replayingCandidateDelayMs : 0,
    ),
    approval: approval ? { request: approval.id, allowDataLoss: approval.kind === "allow-data-loss" } : null,
  });
  const mayLoseWrites =
    decision.kind === "claim" ? decision.dataLoss !== null : decision.pendingDecision?.kind === "loss";
  // EARLY-2
  if (isEarly && mayLoseWrites) return awaitExpiry();
  if (decision.kind === "hold") {
    if (withoutBacklog(decision.because) !== withoutBacklog(draft.waitReason))
      note(context, "info", draft.dataStore.name, `not taking over yet: ${decision.because}`);
    draft.waitReason = decision.because;
    draft.pendingDecision = decision.pendingDecision && {
      because: decision.because,
      decision: decision.pendingDecision,
    };
    if (decision.until !== null) scheduleWakeUp(draft, decision.until);
    return;
  }
  draft.waitReason = "";
  const archiveSummary = usesArchive ? local.archiveReplay?.summary : undefined;
  // After a recovery, the missing proof is no news.
  const reasons = [!(archiveSummary && awaitsPromotion(lease.record)) && decision.because, archiveSummary];
  const because = reasons.filter(Boolean).join("; ");
  note(
    context,
    "alarm",
    draft.dataStore.name,
    `${member} tries to take over with epoch ${decision.epoch}: ${because}`,
  );
  draft.proof = {
    epoch: decision.epoch,
    position: inspection.position,
    approval: approval?.id ?? "",
    ...(isProvisional && { isProvisional }),
  };
  writeLease(context, draft, "claim", {
    ...lease.record,
    epoch: decision.epoch,
    phase: "claimed",
    holder: member,
    renewal: 0,
    basis,
    previousLease: previousLeaseAt(context.at, { epoch: decision.epoch, until: stoppedAt }),
    ...(decision.dataLoss && { lossAt: decision.epoch, lossMaxMs: decision.dataLoss.maxMs }),
    ...withoutPromotion(lease.record, inspection.position, decision.epoch),
    ...(isRestoring(lease.record) && { restored: undefined }),
    because,
  });
}

/** SURVIVE-4. Missing heartbeats count only for periods in which this agent could write to the control store itself. */
function overdueHosts(
  { state }: TransitionContext,
  draft: DataStoreDraft,
  { record }: ObservedLease,
  leaseEndedAt: InstantMs,
) {
  const { agents, self, topology, heartbeat } = state;
  // Heartbeats are rarer during a planned change.
  const { leaseMs } = record.handover ? topology.profile : effectiveProfile(record, topology.profile);
  const lastHeartbeatAt = agents[self]?.seenAt ?? Number.NEGATIVE_INFINITY;
  // After an etcd leader election, this agent's heartbeat may be the first to get through.
  const othersDueAt = (heartbeat.unknownOutcomeAt ?? state.startedAt) + 2 * state.timing.heartbeatMs;
  const isOverdue = (host: HostName) => {
    const agent = agents[host];
    const since = agent ? silentSince(agent, draft.lastRenewalSeenAt) : state.startedAt;
    return Math.max(since + leaseMs, othersDueAt) < lastHeartbeatAt;
  };
  const { dataStore, reachability } = draft;
  const home = regionOf(dataStore, record.primary?.member ?? "");
  const gates = reachability?.epoch === record.primary?.epoch ? reachability?.gate : undefined;
  // A gate that responds reveals a host whose agent is only late, or cannot reach the store.
  const isSilent = (name: MemberName) =>
    name === dataStore.walCopy?.name || gates?.[name] === "failing" || gates?.[name] === "down";
  const atHome = membersAndWalCopy(dataStore).filter(({ region }) => region === home);
  return {
    overdue: new Set(votersOf(topology).filter(isOverdue)),
    isRegionLost: atHome.length > 0 && atHome.every((one) => isOverdue(hostOf(one)) && isSilent(one.name)),
    lossAllowedAt: Math.max(leaseEndedAt, heartbeat.unknownOutcomeAt ?? state.startedAt) + leaseMs,
  };
}

/**
 * Hosts that vote on the lease (VOTER-2) and saw it expire at exactly this revision. The vote of this agent counts before the store
 * returns it.
 */
export function votesFor(
  context: TransitionContext,
  draft: DataStoreDraft,
  lease: ObservedLease,
): Set<HostName> {
  const { agents, self, topology } = context.state;
  const hasVoted = (host: HostName) =>
    (host === self && draft.voted === lease.revision) ||
    agents[host]?.record.expired[draft.dataStore.name] === lease.revision;
  return new Set(votersOn(lease.record, topology).flat().filter(hasVoted));
}

/** Fetched WAL counts only for the seal after which it was fetched (PROOF-8). */
function fetchedWalOf({ fetchedWal }: LocalMemberState, sealRevision: Revision): FetchedWal | null {
  return fetchedWal?.basis === sealRevision ? fetchedWal : null;
}
