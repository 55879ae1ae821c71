/**
 * Decides which standbys the writes of a primary wait for, and what the lease record publishes about them.
 *
 * `act/quorum.ts` has the order of the steps. This file decides the wanted set, and when to change it.
 */

import { nextQuorumStep, type QuorumSet, sameSet } from "../act/quorum.ts";
import { delaysCommits } from "../decide/storage.ts";
import { effectiveProfile } from "../lease/lease.ts";
import type { Lsn } from "../model/database/lsn.ts";
import { unusableAfterMs } from "../model/database/reachability.ts";
import { storagePolicyOf } from "../model/database/storage.ts";
import { delayedFromMs, isDelayed, isReadyToServe } from "../model/database/time-to-serve.ts";
import { hostOf, hostOfMember } from "../model/hosts.ts";
import type { MemberName } from "../model/id.ts";
import type { LeaseRecord, MemberRef, MemberReport } from "../model/record.ts";
import { isInAnyScope } from "../model/scope.ts";
import { standbyRole } from "../model/survival.ts";
import { NEVER, type SpanMs } from "../model/time.ts";
import { type Member, membersAndWalCopy, regionOf, whyNotPermitted } from "../model/topology.ts";
import {
  type DataStoreDraft,
  isAlive,
  isGivingUpLease,
  note,
  patchHolderState,
  runOp,
  scheduleWakeUp,
  type TransitionContext,
} from "./context.ts";
import { regionsExcludedFromQuorum, regionsInMaintenance } from "./drains.ts";
import { suspendsQuorum } from "./fencing.ts";
import { advanceRemoteRpo, withFollowers } from "./followers.ts";
import { hasUnconfirmedWrite, writeLease } from "./lease-write.ts";
import { isOutdated, nextPublication } from "./publication.ts";
import { hasFlappingLinks, recentReports } from "./reachability.ts";
import { isReseedRequested } from "./reseed.ts";
import { mayBeListed } from "./rpo/standbys.ts";

export function advanceQuorum(context: TransitionContext, draft: DataStoreDraft, record: LeaseRecord): void {
  const { local, holderState } = draft;
  const { inspection } = local;
  if (!holderState || isGivingUpLease(holderState) || inspection?.state !== "primary") return;
  advanceRemoteRpo(context, draft, record);
  if (suspendsQuorum(holderState) || holderState.frozen || draft.local.fencingOp || inspection.frozen) return;
  const actual = inspection.waitsFor;
  // If PostgreSQL refuses the agent's connection, its standbys are unknown. They may all stream, so leave them published.
  if (actual === null) return;
  // A stalled primary may stop sending, and could not apply a new set. A failover needs the standbys that are published now.
  if (local.storage?.report.waitingMs !== undefined) return;

  const wanted = wantedSet(context, draft, record);
  const published: QuorumSet = record.durable;
  const next = nextQuorumStep(published, holderState.configured, wanted);
  if (next.kind === "done") {
    // After a restart of this agent, or a manual change, PostgreSQL may wait for other standbys than the state says.
    const expected = holderState.configured.standbys.map((standby) => standby.member);
    const isApplied = local.inspectionStartedAt > holderState.configuredAt;
    const hasOthers = !actual.standbys.every((name) => expected.includes(name));
    const differs =
      isApplied &&
      (actual.acknowledgements !== holderState.configured.acknowledgements ||
        actual.standbys.length !== expected.length ||
        hasOthers);
    // PostgreSQL's setting is weaker than the published one, which violates QUORUM-1.
    if (differs && (hasOthers || actual.acknowledgements < holderState.configured.acknowledgements)) {
      if (holderState.underReplicatedUpTo !== Number.POSITIVE_INFINITY)
        note(
          context,
          "warning",
          draft.dataStore.name,
          `synchronous_standby_names was changed outside Holdfast: commits waited for ${actual.acknowledgements} standby(s)${hasOthers ? ` (${actual.standbys.join(", ")})` : ""}, and wait for ${holderState.configured.acknowledgements} again`,
        );
      patchHolderState(draft, { underReplicatedUpTo: Number.POSITIVE_INFINITY });
    } else if (isApplied && holderState.underReplicatedUpTo === Number.POSITIVE_INFINITY)
      patchHolderState(draft, { underReplicatedUpTo: inspection.inserted });
    // An unconfirmed lease write may publish a stronger set, so wait for its outcome (TRAP-8).
    if (differs && !local.op && !hasUnconfirmedWrite(draft) && context.at >= local.retryAt)
      configure(context, draft, holderState.configured);
    // Publish a later position, so that a standby without the under-replicated writes is not trusted (PROOF-3).
    const hasUnderReplicatedWrites =
      isApplied && record.durable.position < (draft.holderState?.underReplicatedUpTo ?? 0);
    if (differs || !(hasUnderReplicatedWrites || isOutdated(context, draft, record))) return;
  } else if (next.kind === "configure") {
    // TRAP-8: an unconfirmed publication may promise more than the lease that this agent has seen.
    if (local.op || hasUnconfirmedWrite(draft)) return;
    if (context.at < local.retryAt) return scheduleWakeUp(draft, local.retryAt);
    return configure(context, draft, next.set);
  }
  if (draft.write) return;
  // The set is unchanged, but a member has saved a higher publication number than the store has: publish the same set again (PUBLISH-2).
  const set = next.kind === "publish" ? next.set : wanted;
  // Writes from before the new set took effect may be only on other standbys. So the published position must be measured
  // after that moment, and a standby below it is not trusted (PROOF-3).
  const strengthened = sameSet(set, holderState.configured);
  if (strengthened && local.inspectionStartedAt <= holderState.configuredAt) return;
  const position = strengthened
    ? Math.max(record.durable.position, set.acknowledgements > 0 ? inspection.inserted : inspection.position)
    : record.durable.position;
  const isBelowRequired = set.acknowledgements < draft.dataStore.acknowledgements;
  if (isBelowRequired && set.acknowledgements < record.durable.acknowledgements)
    note(
      context,
      "alarm",
      draft.dataStore.name,
      `less redundancy: commits now wait for ${set.acknowledgements} standby(s) instead of ${draft.dataStore.acknowledgements}`,
    );
  writeLease(context, draft, "publish", {
    ...record,
    renewal: record.renewal + 1,
    durable: withFollowers(context, draft, {
      ...record.durable,
      acknowledgements: set.acknowledgements,
      standbys: withFlushed(draft, set.standbys),
      position,
      final: false,
      publication: nextPublication(context, draft, record),
    }),
  });
}

export function configure(context: TransitionContext, draft: DataStoreDraft, set: QuorumSet): void {
  const { holderState } = draft;
  if (!holderState) return;
  runOp(
    context,
    draft,
    {
      kind: "set-quorum",
      epoch: holderState.epoch,
      acknowledgements: set.acknowledgements,
      standbys: set.standbys.map((standby) => standby.member),
    },
    context.state.timing.endWithinMs,
  );
  // The new set is in force only after its confirmation. A position from before says nothing about it.
  patchHolderState(draft, { configured: set, configuredAt: NEVER });
}

/**
 * Chooses the standbys that commits should wait for.
 *
 * - A streaming standby is added immediately. One that stops streaming is removed after `redundancyWaitMs`.
 * - A *spare* is used only if too few others stream, because a failover may depend on any published standby. Spares are
 *   corrupt, in maintenance, not permitted to be primary, or without a live agent to seal them. The writes that they flush
 *   are still durable.
 * - A corrupt standby is removed when an operator requests its reseed.
 * - A standby with stalled or slow storage or flapping links is removed immediately, as is one that an operator has excluded
 *   for maintenance. A strict data store treats them as spares instead.
 *
 * QUORUM-3. The WAL copy counts only while the loss of one more member would block commits. Otherwise a failover would have
 *   to wait for its seal too.
 */
function wantedSet(context: TransitionContext, draft: DataStoreDraft, record: LeaseRecord): QuorumSet {
  const { dataStore, local, holderState } = draft;
  const { inspection } = local;
  const detachedSince: Record<string, number> = {};
  const haveStreamed = new Set(holderState?.haveStreamed);
  const intact = { standbys: [] as MemberRef[], attached: 0 };
  const spare = { standbys: [] as MemberRef[], attached: 0 };
  const wal = { standbys: [] as MemberRef[], attached: 0 };
  const fallback = { standbys: [] as MemberRef[], attached: 0 };
  const inMaintenance = regionsInMaintenance(context.state);
  const excluded = regionsExcludedFromQuorum(context.state);
  const policy = storagePolicyOf(context.state.topology);
  // Heartbeats pass through the control store, so their absence means nothing while it is down.
  const isStoreAvailable = context.at - context.state.lastStoreWriteAt <= context.state.timing.silentMs;
  const graceMs = standbyGraceMs(context, draft);
  const lost = onLostHosts(context, draft, record);
  for (const member of membersAndWalCopy(dataStore)) {
    if (member.name === draft.member || lost.includes(member.name)) continue;
    const role = standbyRole(context.state.topology, dataStore, draft.member, member.name);
    if (role === "follows") continue;
    const isWalCopy = member === dataStore.walCopy;
    const streaming =
      inspection?.replicas.some((replica) => replica.member === member.name && replica.streaming) ?? false;
    const report = context.state.agents[hostOf(member)]?.record.members[member.name];
    if (report?.damaged && isReseedRequested(context, draft, member)) continue;
    if (isInAnyScope(excluded, member) && !dataStore.strict) continue;
    const hasBadStorage =
      isAlive(context, hostOf(member)) && delaysCommits(report?.storage, local.storage?.report, policy);
    const isFlapping = policy.onSlow && hasFlappingLinks(context, draft, record.holder, member.name);
    if ((hasBadStorage || isFlapping) && !dataStore.strict) continue;
    const isAttached =
      streaming && report !== undefined && report.epoch === holderState?.epoch && report.seal === null;
    const isManaged = isAttached && (isAlive(context, hostOf(member)) || !isStoreAvailable);
    // A host in maintenance gets no grace period, because it was probably shut down.
    const since = holderState?.detachedSince[member.name] ?? context.at;
    if (streaming) haveStreamed.add(member.name);
    const waitMs = haveStreamed.has(member.name) ? graceMs : firstGraceMs(report, graceMs);
    const until = since + (isInAnyScope(inMaintenance, member) ? 0 : waitMs);
    if (!isManaged) detachedSince[member.name] = since;
    const isPastGrace = !isManaged && until <= context.at;
    const usualTier = isWalCopy ? wal : intact;
    const healthTier =
      isPastGrace || hasBadStorage || isFlapping || isSpare(context, draft, member) ? spare : usualTier;
    if (role === "fallback" && healthTier === spare) continue;
    const tier = role === "fallback" ? fallback : healthTier;
    const published = record.durable.standbys.find((standby) => standby.member === member.name);
    const incarnation = isAttached ? report.incarnation : null;
    if (incarnation && mayBeListed(draft, { member: member.name, incarnation })) {
      tier.attached++;
      tier.standbys.push({ member: member.name, incarnation });
      if (!isManaged && !isPastGrace) scheduleWakeUp(draft, until);
    } else if (published && !isPastGrace) {
      tier.standbys.push(published);
      scheduleWakeUp(draft, until);
    }
  }
  patchHolderState(draft, { detachedSince, haveStreamed: [...haveStreamed] });
  const needed = dataStore.acknowledgements;
  const tiers = needed < intact.attached ? [intact] : [intact, wal];
  if (intact.attached + wal.attached < needed) tiers.push(spare);
  const preferred = tiers.flatMap((tier) => tier.standbys);
  // Standbys that would be lost together with the primary are the last resort (SURVIVE-1).
  const standbys = preferred.length > 0 ? preferred : fallback.standbys;
  const attached = tiers.reduce((sum, tier) => sum + tier.attached, 0);
  const acknowledgements = Math.min(dataStore.acknowledgements, standbys.length);
  if (dataStore.strict && attached < dataStore.acknowledgements)
    return { acknowledgements: record.durable.acknowledgements, standbys: record.durable.standbys };
  return acknowledgements === 0 ? { acknowledgements: 0, standbys: [] } : { acknowledgements, standbys };
}

/** A standby of the first quorum streams only after its replay, whose length may not have been known at the promotion. */
function firstGraceMs(report: MemberReport | undefined, graceMs: SpanMs): SpanMs {
  if (report?.state !== "standby" || isReadyToServe(report)) return graceMs;
  return isDelayed(report) ? 0 : Math.min(graceMs, delayedFromMs);
}

/** A move is better than commits without a standby, so a short grace period is extended while the probes decide (USABLE-1). */
function standbyGraceMs({ at, state }: TransitionContext, { dataStore, member }: DataStoreDraft): SpanMs {
  const { timing, topology } = state;
  const verdictMs = unusableAfterMs(topology.profile);
  if (verdictMs <= timing.redundancyWaitMs || topology.mode !== "auto") return timing.redundancyWaitMs;
  const reports = [...recentReports(state, at, dataStore.name).values()];
  const isProbing = reports.some(({ replication }) => (replication[member ?? ""] ?? "up") !== "up");
  return isProbing ? verdictMs : timing.redundancyWaitMs;
}

/**
 * SURVIVE-5. Where commits survive a zone, a standby is removed once its agent is silent and it has flushed none of the WAL that it lacks,
 *     both for one lease. PostgreSQL takes longer to notice a lost host. A strict data store keeps waiting.
 */
function onLostHosts(
  context: TransitionContext,
  draft: DataStoreDraft,
  record: LeaseRecord,
): readonly MemberName[] {
  const { dataStore, holderState } = draft;
  const { inspection } = draft.local;
  if (!dataStore.survive || dataStore.strict || !inspection) return [];
  const behind = inspection.replicas
    .filter(({ flushed }) => flushed < inspection.position)
    .map(({ member, flushed }) => {
      const before = holderState?.behind?.[member];
      return [member, before?.flushed === flushed ? before : { flushed, since: context.at }] as const;
    });
  patchHolderState(draft, { behind: Object.fromEntries(behind) });
  const { leaseMs } = effectiveProfile(record, context.state.topology.profile);
  return behind.flatMap(([member, { since }]) => {
    const heartbeatAt = context.state.agents[hostOfMember(dataStore, member) ?? ""]?.seenAt ?? since;
    return Math.max(since, heartbeatAt) + leaseMs < draft.local.inspectionStartedAt ? [member] : [];
  });
}

/** Whether commits wait for this standby only if too few others stream. */
export function isSpare(
  { state }: TransitionContext,
  { dataStore }: DataStoreDraft,
  member: Pick<Member, "name" | "region" | "hostName">,
): boolean {
  const { name } = member;
  return (
    Boolean(state.agents[hostOf(member)]?.record.members[name]?.damaged) ||
    isInAnyScope(regionsInMaintenance(state), member) ||
    (name !== dataStore.walCopy?.name && whyNotPermitted(dataStore, state.topology.regions, name) !== "")
  );
}

/** Position up to which enough published standbys have every write. It never goes down (TRAP-5). */
export function publishedPosition(draft: DataStoreDraft): Lsn {
  const durable = draft.lease?.record.durable;
  const { inspection } = draft.local;
  if (!durable || inspection?.state !== "primary") return 0;
  const count = draft.dataStore.replication === "asynchronous" ? 1 : durable.acknowledgements;
  if (count === 0 || durable.standbys.length === 0) return inspection.position;
  // The RPO covers the loss of the region, so a standby in the same region does not advance the position.
  const primaryRegion = regionOf(draft.dataStore, draft.member ?? "");
  const remote = durable.standbys.filter(({ member }) => regionOf(draft.dataStore, member) !== primaryRegion);
  const flushed = (durable.acknowledgements === 0 && remote.length > 0 ? remote : durable.standbys)
    .map((standby) => inspection.replicas.find((replica) => replica.member === standby.member)?.flushed ?? 0)
    .sort((a, b) => b - a);
  return flushed[count - 1] ?? 0;
}

/** Adds flush positions (PROOF-7). They only rise within an epoch, so a rolled-back standby counts again only after catching up. */
export function withFlushed(
  { lease, local }: DataStoreDraft,
  standbys: readonly MemberRef[],
): readonly MemberRef[] {
  const { inspection } = local;
  return standbys.map((standby) => {
    const { member, incarnation } = standby;
    const published = lease?.record.durable.standbys.find(
      (other) => other.member === member && other.incarnation === incarnation,
    );
    const stream = inspection?.replicas.find((replica) => replica.member === member);
    const flushed = Math.max(published?.flushed ?? 0, stream?.flushed ?? 0);
    return flushed > 0 ? { ...standby, flushed } : standby;
  });
}
