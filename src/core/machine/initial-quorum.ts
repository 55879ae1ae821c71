/** Chooses the synchronous standbys for a new primary's first commits. */

import type { QuorumSet } from "../act/quorum.ts";
import { sealRevisionOfLease } from "../lease/lease.ts";
import { isDelayed } from "../model/database/time-to-serve.ts";
import { hostOfMember } from "../model/hosts.ts";
import { sealRevisionOf } from "../model/inspection.ts";
import { diskEpochOf, isSealedAt, type LeaseRecord, type MemberRef } from "../model/record.ts";
import { standbyRole, standbysAndFollowers } from "../model/survival.ts";
import { type DataStoreDraft, isAlive, type TransitionContext } from "./context.ts";
import { caughtUpBytes } from "./followers.ts";
import { reportOf } from "./reports.ts";
import { isRestoring } from "./restore.ts";

/** A second on a link of 1 Gbit/s. */
const missingMaxBytes = 128 * 2 ** 20;

/**
 * Chooses among the other published standbys, and the old primary if it shut down cleanly. They need not be trusted: a write
 * is acknowledged only after they flush it, and a standby below the position of the promotion proves nothing (PROOF-3).
 */
export function initialQuorum(
  context: TransitionContext,
  draft: DataStoreDraft,
  before: LeaseRecord | null,
): QuorumSet {
  const standbys = initialStandbys(context, draft, before);
  return { acknowledgements: Math.min(draft.dataStore.acknowledgements, standbys.length), standbys };
}

/**
 * Lists the standbys whose WAL is certainly a prefix of the local member's, because positions on diverged timelines are not
 * comparable. They must be sealed against the same lease revision (unless the old primary shut down cleanly), not be ahead, and not
 * have been promoted since. Corrupt standbys count only if too few are intact. `before` is the lease that the claim replaced;
 * its holder may have been promoted without a commit.
 */
function initialStandbys(
  context: TransitionContext,
  draft: DataStoreDraft,
  before: LeaseRecord | null,
): MemberRef[] {
  const { lease, member, dataStore, local } = draft;
  const { inspection } = local;
  if (!lease?.record.primary || isRestoring(lease.record)) return [];
  const { durable, primary } = lease.record;
  const sealRevision = sealRevisionOfLease(lease.record, lease.revision);
  const sealedPosition = inspection && sealRevisionOf(inspection) !== 0 ? inspection.position : 0;
  const walEnd = durable.final ? durable.position : sealedPosition;
  const intact: MemberRef[] = [];
  const damaged: MemberRef[] = [];
  for (const { member: name, incarnation } of [
    ...standbysAndFollowers(durable),
    ...(durable.final ? [primary] : []),
  ]) {
    const host = hostOfMember(dataStore, name);
    const isListed = [...intact, ...damaged].some((standby) => standby.member === name);
    if (name === member || !host || !isAlive(context, host) || isListed) continue;
    const report = reportOf(context, host, name);
    if (report?.incarnation !== incarnation || diskEpochOf(report) > primary.epoch) continue;
    const isFollower = durable.followers?.some((standby) => standby.member === name);
    if (isFollower && (diskEpochOf(report) < primary.epoch || report.position + caughtUpBytes < walEnd))
      continue;
    const isStoppedPrimary = durable.final && name === primary.member;
    if (!isStoppedPrimary && (report.state !== "standby" || name === before?.holder)) continue;
    // A standby streams only when it has replayed its own WAL, and then receives what it lacks. Commits would wait for both.
    const isFarBehind = isDelayed(report) || report.position + missingMaxBytes < walEnd;
    if (!isStoppedPrimary && !dataStore.strict && isFarBehind) continue;
    // The member may have fetched WAL after its seal (PROOF-8).
    const isSealed = isSealedAt(report, sealRevision) && report.seal.position <= walEnd;
    const isPrefix = report.position <= walEnd && (durable.final || isSealed);
    if (isPrefix) (report.damaged ? damaged : intact).push({ member: name, incarnation });
  }
  if (dataStore.replication === "asynchronous") return intact;
  // Prefer standbys outside the failure domain whose loss commits must survive (SURVIVE-1).
  const withRole = (role: string, candidates: readonly MemberRef[]) =>
    candidates.filter(
      (standby) => standbyRole(context.state.topology, dataStore, member, standby.member) === role,
    );
  const preferred = withRole("counts", intact);
  if (preferred.length < dataStore.acknowledgements) preferred.push(...withRole("counts", damaged));
  return preferred.length > 0 ? preferred : withRole("fallback", intact);
}
