/** Publishes the standbys of an asynchronous data store that may take over (RPO-3, RPO-4), and enforces its RPO. */

import { sameSet } from "../../act/quorum.ts";
import { hostOf } from "../../model/hosts.ts";
import type { LeaseRecord, MemberRef } from "../../model/record.ts";
import { type DataStoreDraft, isGivingUpLease, type TransitionContext } from "../context.ts";
import { sendGateMode, suspendsQuorum } from "../fencing.ts";
import { withFollowers } from "../followers.ts";
import { hasUnconfirmedWrite, writeLease } from "../lease-write.ts";
import { isOutdated, nextPublication } from "../publication.ts";
import { configure, publishedPosition, withFlushed } from "../replication-quorum.ts";
import {
  hasKeptUp,
  isCurrent,
  isLagging,
  isNeededForMove,
  isRemote,
  mayRunUnprotected,
  noteProtection,
  streamOf,
} from "../rpo/standbys.ts";
import { enforceRpo } from "../rpo-hold/rpo-hold.ts";

export function advanceAsynchronous(
  context: TransitionContext,
  draft: DataStoreDraft,
  record: LeaseRecord,
): void {
  const { holderState, local } = draft;
  if (!holderState || isGivingUpLease(holderState) || local.inspection?.state !== "primary") return;
  if (!draft.write && !suspendsQuorum(holderState)) publishStandbys(context, draft, record);
  enforceRpo(context, draft, publishedPosition(draft));
  if (record.durable.acknowledgements === 0) stopWaitingForStandbys(context, draft);
}

/** After a change from synchronous replication, PostgreSQL keeps its setting until the lease no longer promises it (QUORUM-2). */
function stopWaitingForStandbys(context: TransitionContext, draft: DataStoreDraft): void {
  const { holderState, local } = draft;
  if (!holderState || !local.inspection?.waitsFor?.acknowledgements) return;
  if (suspendsQuorum(holderState) || holderState.frozen || local.fencingOp || local.inspection.frozen) return;
  if (local.op || hasUnconfirmedWrite(draft) || context.at < local.retryAt) return;
  if (holderState.configuredAt < local.inspectionStartedAt)
    configure(context, draft, { acknowledgements: 0, standbys: [] });
}

function publishStandbys(context: TransitionContext, draft: DataStoreDraft, record: LeaseRecord): void {
  const { durable } = record;
  const standbys = wantedStandbys(context, draft, record);
  if (sameSet(durable, { acknowledgements: 0, standbys }) && !isOutdated(context, draft, record)) return;
  const hasRemote = (list: readonly MemberRef[]) => list.some(({ member }) => isRemote(draft, member));
  if (hasRemote(standbys) !== hasRemote(durable.standbys))
    noteProtection(context, draft, hasRemote(standbys));
  writeLease(context, draft, "publish", {
    ...record,
    renewal: record.renewal + 1,
    durable: withFollowers(context, draft, {
      ...durable,
      acknowledgements: 0,
      standbys: withFlushed(draft, standbys),
      position: Math.max(durable.position, publishedPosition(draft)),
      publication: nextPublication(context, draft, record),
    }),
  });
  // RPO-1
  if (durable.standbys.length === 0 && draft.holderState?.gateOpen) sendGateMode(context, draft);
}

function wantedStandbys(
  context: TransitionContext,
  draft: DataStoreDraft,
  record: LeaseRecord,
): readonly MemberRef[] {
  const published = record.durable.standbys;
  const isPublished = ({ member, incarnation }: MemberRef) =>
    published.some((one) => one.member === member && one.incarnation === incarnation);
  // While the store is down, a publication could not be withdrawn again (RPO-1).
  const mayAdd = !hasUnconfirmedWrite(draft);
  const all = candidatesOf(context, draft, record);
  const successors = all.filter(
    (one) => isNeededForMove(draft, one.member) && (isPublished(one) || (mayAdd && published.length === 0)),
  );
  if (successors.length > 0) return successors;
  const candidates = all.filter((one) => isPublished(one) || (mayAdd && isCurrent(draft, one.member)));
  const timely = candidates.filter((one) =>
    isPublished(one) ? !isLagging(draft, one.member) : hasKeptUp(draft, one.member),
  );
  if (published.length === 0 || mayRunUnprotected(context, draft)) return timely;
  // The RPO covers the loss of the region, so a standby in the same region does not replace a remote one.
  const needsRemote = published.some(({ member }) => isRemote(draft, member));
  const protects = ({ member }: MemberRef) => !needsRemote || isRemote(draft, member);
  return [timely, candidates].find((standbys) => standbys.some(protects)) ?? published;
}

/** The standbys that stream or are already published. A corrupt one counts only if no intact one streams. */
function candidatesOf(
  context: TransitionContext,
  draft: DataStoreDraft,
  record: LeaseRecord,
): readonly MemberRef[] {
  const intact: MemberRef[] = [];
  const damaged: MemberRef[] = [];
  let intactStreams = false;
  for (const member of draft.dataStore.members) {
    if (member.name === draft.member) continue;
    const isDamaged = context.state.agents[hostOf(member)]?.record.members[member.name]?.damaged;
    const standbys = isDamaged ? damaged : intact;
    const incarnation = streamOf(context, draft, member)?.report.incarnation;
    const published = record.durable.standbys.find((standby) => standby.member === member.name);
    if (incarnation) {
      standbys.push({ member: member.name, incarnation });
      intactStreams ||= !isDamaged;
    } else if (published) standbys.push(published);
  }
  return intactStreams ? intact : [...intact, ...damaged];
}
