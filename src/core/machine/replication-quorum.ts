/**
 * Decides which standbys the writes of a primary wait for, and what the lease record publishes about them.
 *
 * `act/quorum.ts` has the order of the steps. This file decides the wanted set, and when to change it.
 */

import { nextQuorumStep, type QuorumSet, sameSet } from "../act/quorum.ts";
import { delaysCommits } from "../decide/storage.ts";
import { inForce } from "../lease/lease.ts";
import type { Lsn } from "../model/database/lsn.ts";
import { storagePolicyOf } from "../model/database/storage.ts";
import { everyAgentReads } from "../model/formats.ts";
import { hostOf, hostOfCopy } from "../model/hosts.ts";
import type { MemberName } from "../model/id.ts";
import type { CopyRef, LeaseRecord } from "../model/record.ts";
import { isInAnyScope } from "../model/scope.ts";
import { standbyRole } from "../model/survival.ts";
import { NEVER } from "../model/time.ts";
import { copiesIn, type Member, regionOf, whyNotPermitted } from "../model/topology.ts";
import { regionsExcludedFromQuorum, regionsInMaintenance } from "./drains.ts";
import { advanceRemote, withFollowers } from "./followers.ts";
import { suspendsQuorum } from "./guards.ts";
import { hasUnconfirmedWrite, writeLease } from "./lease-write.ts";
import { isOutdated, nextPublication } from "./publication.ts";
import { isReseedRequested } from "./reseed.ts";
import { enforceRpo } from "./rpo.ts";
import { type DataStoreDraft, isAlive, note, patchTenure, runOp, type Transition, wakeBy } from "./turn.ts";

export function advanceQuorum(turn: Transition, draft: DataStoreDraft, record: LeaseRecord): void {
  const { tenure, local } = draft;
  const sight = local.sight;
  if (!tenure || tenure.over || sight?.state !== "primary") return;
  if (draft.dataStore.replication === "asynchronous") return advanceAsynchronous(turn, draft, record);
  advanceRemote(turn, draft, record);
  if (suspendsQuorum(tenure) || tenure.frozen || draft.local.guard || sight.frozen) return;
  const real = sight.waitsFor;
  // If PostgreSQL refuses the agent's connection, its standbys are unknown. They may all stream, so leave them published.
  if (real === null) return;
  // A stalled primary may stop sending, and could not apply a new set. A failover needs the standbys that are published now.
  if (local.storage?.report.waitingMs !== undefined) return;

  const wanted = wantedSet(turn, draft, record);
  const published: QuorumSet = record.durable;
  const next = nextQuorumStep(published, tenure.configured, wanted);
  if (next.kind === "done") {
    // After a restart of this agent, or a manual change, PostgreSQL may wait for other standbys than the state says.
    const believed = tenure.configured.standbys.map((copy) => copy.member);
    const isInForce = local.sightAt > tenure.configuredAt;
    const hasOthers = !real.standbys.every((name) => believed.includes(name));
    const differs =
      isInForce &&
      (real.acknowledgements !== tenure.configured.acknowledgements ||
        real.standbys.length !== believed.length ||
        hasOthers);
    // QUORUM-1
    if (differs && (hasOthers || real.acknowledgements < tenure.configured.acknowledgements)) {
      if (tenure.looseTo !== Number.POSITIVE_INFINITY)
        note(
          turn,
          "warning",
          draft.dataStore.name,
          `synchronous_standby_names was changed outside Holdfast: commits waited for ${real.acknowledgements} standby(s)${hasOthers ? ` (${real.standbys.join(", ")})` : ""}, and wait for ${tenure.configured.acknowledgements} again`,
        );
      patchTenure(draft, { looseTo: Number.POSITIVE_INFINITY });
    } else if (isInForce && tenure.looseTo === Number.POSITIVE_INFINITY)
      patchTenure(draft, { looseTo: sight.inserted });
    // TRAP-8, as below.
    if (differs && !local.op && !hasUnconfirmedWrite(draft) && turn.at >= local.retryAt)
      configure(turn, draft, tenure.configured);
    // Publish a later position, so that a standby without the under-replicated writes is not trusted (PROOF-3).
    const isLoose = isInForce && record.durable.position < (draft.tenure?.looseTo ?? 0);
    if (differs || !(isLoose || isOutdated(turn, draft, record))) return;
  } else if (next.kind === "configure") {
    // TRAP-8: an unconfirmed publication may promise more than the lease that this agent has seen.
    if (local.op || hasUnconfirmedWrite(draft)) return;
    if (turn.at < local.retryAt) return wakeBy(draft, local.retryAt);
    return configure(turn, draft, next.set);
  }
  if (draft.write) return;
  // The set is unchanged, but a member remembers a higher publication number than the store has: publish the same set again (PUBLISH-2).
  const set = next.kind === "publish" ? next.set : wanted;
  // Writes from before the new set took effect may be only on other standbys. So the published position must be measured
  // after that moment, and a standby below it is not trusted (PROOF-3).
  const strengthened = sameSet(set, tenure.configured);
  if (strengthened && local.sightAt <= tenure.configuredAt) return;
  const position = strengthened
    ? Math.max(record.durable.position, set.acknowledgements > 0 ? sight.inserted : sight.position)
    : record.durable.position;
  const lost = set.acknowledgements < draft.dataStore.acknowledgements;
  if (lost && set.acknowledgements < record.durable.acknowledgements)
    note(
      turn,
      "alarm",
      draft.dataStore.name,
      `less redundancy: commits now wait for ${set.acknowledgements} standby(s) instead of ${draft.dataStore.acknowledgements}`,
    );
  writeLease(turn, draft, "publish", {
    ...record,
    renewal: record.renewal + 1,
    durable: withFollowers(turn, draft, {
      ...record.durable,
      acknowledgements: set.acknowledgements,
      standbys: withFlushed(draft, set.standbys),
      position,
      final: false,
      publication: nextPublication(turn, draft, record),
    }),
  });
}

function configure(turn: Transition, draft: DataStoreDraft, set: QuorumSet): void {
  if (!draft.tenure) return;
  runOp(
    turn,
    draft,
    {
      kind: "set-quorum",
      epoch: draft.tenure.epoch,
      acknowledgements: set.acknowledgements,
      standbys: set.standbys.map((copy) => copy.member),
    },
    turn.state.timing.endWithinMs,
  );
  // The new set is in force only after its confirmation. A position from before says nothing about it.
  patchTenure(draft, { configured: set, configuredAt: NEVER });
}

/**
 * Chooses the standbys that commits should wait for.
 *
 * - A streaming standby is added immediately. One that stops streaming is removed after `redundancyWaitMs`.
 * - A *spare* is used only if too few others stream, because a failover may depend on any published standby. Spares are
 *   corrupt, in maintenance, not permitted to be primary, or without a live agent to seal them. The writes that they flush
 *   are still durable.
 * - A corrupt standby is removed when an operator requests its reseed.
 * - A standby with stalled or slow storage is removed immediately, as is one that an operator has excluded for maintenance. A
 *   strict data store treats both as spares instead.
 *
 * QUORUM-3. The WAL copy counts only while the loss of one more member would block commits. Otherwise a failover would have
 *   to wait for its seal too.
 */
function wantedSet(turn: Transition, draft: DataStoreDraft, record: LeaseRecord): QuorumSet {
  const { dataStore, local, tenure } = draft;
  const detachedSince: Record<string, number> = {};
  const intact = { standbys: [] as CopyRef[], attached: 0 };
  const spare = { standbys: [] as CopyRef[], attached: 0 };
  const wal = { standbys: [] as CopyRef[], attached: 0 };
  const fallback = { standbys: [] as CopyRef[], attached: 0 };
  const leaving = regionsInMaintenance(turn.state);
  const givenUp = regionsExcludedFromQuorum(turn.state);
  const policy = storagePolicyOf(turn.state.topology);
  // Heartbeats pass through the control store, so their absence means nothing while it is down.
  const isStoreHeard = turn.at - turn.state.storeSeenAt <= turn.state.timing.silentMs;
  const lost = onLostHosts(turn, draft, record);
  for (const member of copiesIn(dataStore)) {
    if (member.name === draft.member || lost.includes(member.name)) continue;
    const role = standbyRole(turn.state.topology, dataStore, draft.member, member.name);
    if (role === "follows") continue;
    const isWalCopy = member === dataStore.walCopy;
    if (isWalCopy && !everyAgentReads(turn.state, "wal-copies")) continue;
    const streaming =
      local.sight?.replicas.some((replica) => replica.member === member.name && replica.streaming) ?? false;
    const report = turn.state.agents[hostOf(member)]?.record.members[member.name];
    if (report?.damaged && isReseedRequested(turn, draft, member)) continue;
    if (isInAnyScope(givenUp, member) && !dataStore.strict) continue;
    const hasBadStorage =
      isAlive(turn, hostOf(member)) && delaysCommits(report?.storage, local.storage?.report, policy);
    if (hasBadStorage && !dataStore.strict) continue;
    const isAttached =
      streaming && report !== undefined && report.epoch === tenure?.epoch && report.seal === null;
    const isManaged = isAttached && (isAlive(turn, hostOf(member)) || !isStoreHeard);
    // A host in maintenance gets no grace period, because it was probably shut down.
    const since = tenure?.detachedSince[member.name] ?? turn.at;
    const until = since + (isInAnyScope(leaving, member) ? 0 : turn.state.timing.redundancyWaitMs);
    if (!isManaged) detachedSince[member.name] = since;
    const isGone = !isManaged && until <= turn.at;
    const usualRank = isWalCopy ? wal : intact;
    const rank = isGone || hasBadStorage || isSpare(turn, draft, member) ? spare : usualRank;
    if (role === "fallback" && rank === spare) continue;
    const side = role === "fallback" ? fallback : rank;
    const counted = record.durable.standbys.find((copy) => copy.member === member.name);
    if (isAttached && report.incarnation) {
      side.attached++;
      side.standbys.push({ member: member.name, incarnation: report.incarnation });
      if (!isManaged && !isGone) wakeBy(draft, until);
    } else if (counted && !isGone) {
      side.standbys.push(counted);
      wakeBy(draft, until);
    }
  }
  patchTenure(draft, { detachedSince });
  const needed = dataStore.acknowledgements;
  const sides = needed < intact.attached ? [intact] : [intact, wal];
  if (intact.attached + wal.attached < needed) sides.push(spare);
  const counting = sides.flatMap((side) => side.standbys);
  // SURVIVE-1
  const standbys = counting.length > 0 ? counting : fallback.standbys;
  const attached = sides.reduce((sum, side) => sum + side.attached, 0);
  const acknowledgements = Math.min(dataStore.acknowledgements, standbys.length);
  if (dataStore.strict && attached < dataStore.acknowledgements)
    return { acknowledgements: record.durable.acknowledgements, standbys: record.durable.standbys };
  return acknowledgements === 0 ? { acknowledgements: 0, standbys: [] } : { acknowledgements, standbys };
}

/**
 * SURVIVE-5. Where commits survive a zone, a standby is removed once its agent is silent and it has flushed none of the WAL that it lacks,
 *     both for one lease. PostgreSQL takes longer to notice a lost host. A strict data store keeps waiting.
 */
function onLostHosts(turn: Transition, draft: DataStoreDraft, record: LeaseRecord): readonly MemberName[] {
  const {
    dataStore,
    tenure,
    local: { sight },
  } = draft;
  if (!dataStore.survive || dataStore.strict || !sight) return [];
  const behind = sight.replicas
    .filter(({ flushed }) => flushed < sight.position)
    .map(({ member, flushed }) => {
      const before = tenure?.behind?.[member];
      return [member, before?.flushed === flushed ? before : { flushed, since: turn.at }] as const;
    });
  patchTenure(draft, { behind: Object.fromEntries(behind) });
  const { leaseMs } = inForce(record, turn.state.topology.profile);
  return behind.flatMap(([member, { since }]) => {
    const heardAt = turn.state.agents[hostOfCopy(dataStore, member) ?? ""]?.seenAt ?? since;
    return Math.max(since, heardAt) + leaseMs < draft.local.sightAt ? [member] : [];
  });
}

/** Whether commits wait for this standby only if too few others stream. */
export function isSpare(
  { state }: Transition,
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
  const sight = draft.local.sight;
  if (!durable || sight?.state !== "primary") return 0;
  const count = draft.dataStore.replication === "asynchronous" ? 1 : durable.acknowledgements;
  if (count === 0) return sight.position;
  // The RPO covers the loss of the region, so a standby in the same region does not advance the position.
  const home = regionOf(draft.dataStore, draft.member ?? "");
  const remote = durable.standbys.filter(({ member }) => regionOf(draft.dataStore, member) !== home);
  const flushed = (durable.acknowledgements === 0 && remote.length > 0 ? remote : durable.standbys)
    .map((copy) => sight.replicas.find((replica) => replica.member === copy.member)?.flushed ?? 0)
    .sort((a, b) => b - a);
  return flushed[count - 1] ?? 0;
}

/** Adds flush positions (PROOF-7). They only rise within an epoch, so a rolled-back standby counts again only after catching up. */
export function withFlushed(
  { lease, local }: DataStoreDraft,
  standbys: readonly CopyRef[],
): readonly CopyRef[] {
  return standbys.map((copy) => {
    const { member, incarnation } = copy;
    const known = lease?.record.durable.standbys.find(
      (other) => other.member === member && other.incarnation === incarnation,
    );
    const seen = local.sight?.replicas.find((replica) => replica.member === member);
    const flushed = Math.max(known?.flushed ?? 0, seen?.flushed ?? 0);
    return flushed > 0 ? { ...copy, flushed } : copy;
  });
}

/** The asynchronous standbys that stream or are already published. A corrupt one counts only if no intact one streams. */
function copiesOf(turn: Transition, draft: DataStoreDraft, record: LeaseRecord): readonly CopyRef[] {
  const { dataStore, local, tenure } = draft;
  const intact: CopyRef[] = [];
  const damaged: CopyRef[] = [];
  let intactStreams = false;
  for (const member of dataStore.members) {
    if (member.name === draft.member) continue;
    const report = turn.state.agents[hostOf(member)]?.record.members[member.name];
    const standbys = report?.damaged ? damaged : intact;
    const streaming = local.sight?.replicas.some(
      (replica) => replica.member === member.name && replica.streaming,
    );
    const counted = record.durable.standbys.find((copy) => copy.member === member.name);
    if (streaming && report?.incarnation && report.epoch === tenure?.epoch) {
      standbys.push({ member: member.name, incarnation: report.incarnation });
      intactStreams ||= !report.damaged;
    } else if (counted) standbys.push(counted);
  }
  return intactStreams ? intact : [...intact, ...damaged];
}

/** An asynchronous primary that has never had a standby enforces no RPO. */
export function tracksRpo(turn: Transition, draft: DataStoreDraft, record: LeaseRecord): boolean {
  return draft.dataStore.replication === "synchronous" || copiesOf(turn, draft, record).length > 0;
}

/** Publishes the standbys, and enforces the RPO. */
function advanceAsynchronous(turn: Transition, draft: DataStoreDraft, record: LeaseRecord): void {
  const { tenure } = draft;
  if (!tenure) return;
  const standbys = copiesOf(turn, draft, record);
  const wanted: QuorumSet = { acknowledgements: 0, standbys };
  const isNew = !sameSet(record.durable, wanted) || isOutdated(turn, draft, record);
  if (isNew && !draft.write && !suspendsQuorum(tenure))
    writeLease(turn, draft, "publish", {
      ...record,
      renewal: record.renewal + 1,
      durable: withFollowers(turn, draft, {
        ...record.durable,
        acknowledgements: 0,
        standbys: withFlushed(draft, standbys),
        publication: nextPublication(turn, draft, record),
      }),
    });
  if (standbys.length > 0) enforceRpo(turn, draft, publishedPosition(draft));
}
