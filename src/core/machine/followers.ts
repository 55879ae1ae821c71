/**
 * Publishes the *followers* of a synchronous data store: the standbys that commits do not wait for.
 *
 * SURVIVE-2. A member that has streamed in this epoch is published as a follower. Its WAL is a prefix of the primary's, so it
 *   may take over if it is at least as far as enough synchronous standbys (PROOF-1). It never counts as one of them.
 * SURVIVE-3. With `survive: zone`, followers in other regions advance an RPO position, which the primary enforces as in PROOF-5.
 *   To withdraw the last of them (RPO-3), it removes that position.
 */

import type { Lsn } from "../model/database/lsn.ts";
import { hostOf } from "../model/hosts.ts";
import type { DurableSet, LeaseRecord, RpoBound } from "../model/record.ts";
import { hasMultiHostRegion, standbysAndFollowers } from "../model/survival.ts";
import { type Member, whyNotPermitted } from "../model/topology.ts";
import type { DataStoreDraft, TransitionContext } from "./context.ts";
import { sendGateMode, suspendsQuorum } from "./fencing.ts";
import { hasUnconfirmedWrite, writeLease } from "./lease-write.ts";
import { nextPublication } from "./publication.ts";
import {
  hasKeptUp,
  isCurrent,
  isLagging,
  isRemote,
  mayBeListed,
  mayRunUnprotected,
  noteProtection,
  streamOf,
} from "./rpo/standbys.ts";
import { enforceRpo } from "./rpo-hold/rpo-hold.ts";

/** A standby within this many bytes counts as caught up. One that is further behind, such as a new one, must not hold up writes yet. */
export const caughtUpBytes = 16 * 1024 * 1024;

/** `durable` with the current followers and RPO position, for the next write of the lease. */
export function withFollowers(
  context: TransitionContext,
  draft: DataStoreDraft,
  durable: DurableSet,
): DurableSet {
  const { dataStore, lease } = draft;
  if (lease?.record.phase !== "committed") return durable;
  const { followers: _, rpo, ...withoutFollowers } = durable;
  if (dataStore.replication === "asynchronous" || !hasMultiHostRegion(dataStore)) return withoutFollowers;
  // A lost follower would hold writes during an outage of the store (RPO-2).
  const dropsLost = rpo !== undefined && hasTimelyRemote(context, draft);
  const followers = dataStore.members.flatMap((one) => {
    if (durable.standbys.some(({ member }) => member === one.name)) return [];
    const published = standbysAndFollowers(lease.record.durable).find(({ member }) => member === one.name);
    const incarnation = streamOf(context, draft, one)?.report.incarnation;
    if (incarnation && mayBeListed(draft, { member: one.name, incarnation }))
      return [{ member: one.name, incarnation }];
    const isLost = dropsLost && isLagging(draft, one.name);
    return published && !isLost ? [{ member: one.name, incarnation: published.incarnation }] : [];
  });
  return {
    ...withoutFollowers,
    followers,
    ...(rpo && { rpo: { ...rpo, position: Math.max(rpo.position, remotePosition(context, draft)) } }),
  };
}

/** SURVIVE-3: publishes, enforces and withdraws the RPO position. */
export function advanceRemoteRpo(
  context: TransitionContext,
  draft: DataStoreDraft,
  record: LeaseRecord,
): void {
  const { dataStore, local, holderState } = draft;
  const { inspection } = local;
  const { rpo } = record.durable;
  if (!holderState || !inspection || (!dataStore.survive && !rpo && holderState.frozen !== "rpo")) return;
  if (!draft.write && !suspendsQuorum(holderState)) {
    const remote = remoteMembers(context, draft);
    if (!rpo) {
      const isReady = (one: Member) =>
        intactPositionOf(context, draft, one) > 0 && hasKeptUp(draft, one.name);
      // While the store is down, a publication could not be withdrawn again (RPO-1).
      if (dataStore.survive && !hasUnconfirmedWrite(draft) && remote.some(isReady))
        publishRpo(context, draft, record, { position: inspection.position, maxMs: dataStore.rpoMs });
    } else if (
      rpo.maxMs !== dataStore.rpoMs ||
      remote.length === 0 ||
      (!hasTimelyRemote(context, draft) && mayRunUnprotected(context, draft))
    )
      publishRpo(context, draft, record, undefined);
  }
  enforceRpo(context, draft, rpo ? remotePosition(context, draft) : 0);
}

function publishRpo(
  context: TransitionContext,
  draft: DataStoreDraft,
  record: LeaseRecord,
  rpo: RpoBound | undefined,
): void {
  if (rpo || !hasTimelyRemote(context, draft)) noteProtection(context, draft, rpo !== undefined);
  const durable = { ...record.durable, rpo, publication: nextPublication(context, draft, record) };
  writeLease(context, draft, "publish", {
    ...record,
    renewal: record.renewal + 1,
    durable: withFollowers(context, draft, durable),
  });
  // RPO-1
  if (rpo && draft.holderState?.gateOpen) sendGateMode(context, draft);
}

/** The members that may take over after the loss of the primary's region. */
function remoteMembers({ state: { topology } }: TransitionContext, draft: DataStoreDraft): readonly Member[] {
  const { dataStore } = draft;
  return dataStore.members.filter(
    ({ name }) => isRemote(draft, name) && whyNotPermitted(dataStore, topology.regions, name) === "",
  );
}

/** Whether one of those members is published or about to be, is intact, and does not lag (RPO-3). */
function hasTimelyRemote(context: TransitionContext, draft: DataStoreDraft): boolean {
  const followers = draft.lease?.record.durable.followers ?? [];
  return remoteMembers(context, draft).some(
    (one) =>
      !isLagging(draft, one.name) &&
      !context.state.agents[hostOf(one)]?.record.members[one.name]?.damaged &&
      (followers.some(({ member }) => member === one.name) ||
        (streamOf(context, draft, one) !== undefined && isCurrent(draft, one.name))),
  );
}

/** The highest flush position of those members, or 0 if none streams. */
function remotePosition(context: TransitionContext, draft: DataStoreDraft): Lsn {
  return Math.max(0, ...remoteMembers(context, draft).map((one) => intactPositionOf(context, draft, one)));
}

function intactPositionOf(context: TransitionContext, draft: DataStoreDraft, member: Member): Lsn {
  const stream = streamOf(context, draft, member);
  return stream && !stream.report.damaged ? stream.flushed : 0;
}
