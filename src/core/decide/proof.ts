/**
 * Proves that a failover candidate has every acknowledged write.
 *
 * A witness's WAL copy counts as a member in these rules. A member is *published* if the lease record lists it, and *sealed* once it
 * has stopped receiving WAL and recorded its position.
 *
 * PROOF-1. Each acknowledged write is on at least `acknowledgements` of the published `standbys`. So any `standbys -
 *   acknowledgements + 1` of them together have every write, and the one with the highest position has them all.
 * PROOF-2. The last committed primary also has every acknowledged write.
 * PROOF-3. A member counts by its incarnation and position, never by its name (TRAP-4 to TRAP-6): a member below the published
 *   position is not trusted, a wiped member has another incarnation, and a seal is valid only for the lease that it was made
 *   against.
 * PROOF-4. A primary that shut down cleanly publishes its final position. One trusted member at that position is sufficient,
 *   and needs no seal, because there is no more WAL to receive.
 * PROOF-5. With asynchronous replication the primary stops acknowledging before it is more than the RPO ahead of the
 *   published position. So a published member at or above that position loses at most the RPO.
 * PROOF-6. A standby follows a new primary without comparing timeline histories only if the primary certainly has all its
 *   WAL.
 * PROOF-7. The lease record holds each standby's flush position, as the primary saw it. A member that ends earlier has been
 *   rolled back, for example to a disk snapshot. It lacks writes that it confirmed, so it proves nothing about the others.
 * PROOF-8. A WAL copy cannot be promoted, so a member fetches missing WAL from it, and then has every write up to the end of
 *   that WAL. As evidence the member still counts by its position before the fetch: if it was rolled back, writes that it
 *   once confirmed may still be missing.
 * PROOF-9. The WAL that a promotion writes contains no acknowledged write. Until the primary publishes a later position or
 *   other standbys, a standby that lacks only that WAL counts in PROOF-1 and PROOF-5.
 */

import type { Lsn } from "../model/database/lsn.ts";
import type { MemberName, Revision } from "../model/id.ts";
import { sealsNeeded } from "../model/promotion.ts";
import {
  diskEpochOf,
  isSealedAt,
  type LeaseRecord,
  type MemberRef,
  type MemberReport,
} from "../model/record.ts";

/** A member that no longer receives WAL from the old primary, or has reached its final position (PROOF-4). */
export interface SealedMember {
  readonly member: MemberName;
  readonly position: Lsn;
  /** The member is trusted only for the WAL that it fetched, and is no evidence itself (PROOF-8). */
  readonly isFetchedOnly?: true;
}

/** The source and end position of the WAL that a member fetched after its seal. */
export interface FetchedWal {
  readonly from: MemberName;
  readonly position: Lsn;
}

export type Proof =
  | {
      readonly kind: "proven";
      readonly members: readonly SealedMember[];
      readonly because: string;
      readonly lossMaxMs?: number;
    }
  | { readonly kind: "unproven"; readonly because: string };

/** The members that count (PROOF-3), those with the most WAL first. */
export function trustedMembers(
  lease: LeaseRecord,
  sealRevision: Revision,
  reports: ReadonlyMap<MemberName, MemberReport>,
): SealedMember[] {
  const members: SealedMember[] = [];
  const consider = ({ member, incarnation, flushed = 0 }: MemberRef) => {
    const report = reports.get(member);
    if (report?.incarnation !== incarnation) return;
    if (hasFinalPosition(lease, report)) {
      members.push({ member, position: report.position });
      return;
    }
    if (!isSealedAt(report, sealRevision)) return;
    if (report.seal.position < flushed) return;
    if (report.seal.position < lease.durable.position && !isPublished(lease, member)) return;
    members.push({ member, position: report.seal.position });
  };
  for (const entry of lease.durable.standbys) consider(entry);
  // Followers are candidates too, although commits did not wait for them (SURVIVE-2).
  for (const { member, incarnation } of lease.durable.followers ?? []) {
    const report = reports.get(member);
    if (report?.incarnation !== incarnation || diskEpochOf(report) < (lease.primary?.epoch ?? 0)) continue;
    if (hasFinalPosition(lease, report)) members.push({ member, position: report.position });
    else if (isSealedAt(report, sealRevision)) members.push({ member, position: report.seal.position });
  }
  if (lease.primary && !isPublished(lease, lease.primary.member)) consider(lease.primary);
  return members.sort(furthestFirst);
}

/** Advances `member` to the end of the WAL that it fetched, if the source is among the trusted `members` (PROOF-8). */
export function withFetchedWal(
  members: readonly SealedMember[],
  member: MemberName,
  { from, position }: FetchedWal,
): readonly SealedMember[] {
  const source = members.find((entry) => entry.member === from);
  if (source === undefined || position < source.position) return members;
  const beforeFetch = members.find((entry) => entry.member === member) ?? {
    member,
    position,
    isFetchedOnly: true,
  };
  const others = members.filter((entry) => entry !== beforeFetch);
  return [...others, { ...beforeFetch, position: Math.max(beforeFetch.position, position) }].sort(
    furthestFirst,
  );
}

/** All sealed members, even if no commit ever waited for them, those with the most WAL first. */
export function sealedMembers(
  sealRevision: Revision,
  reports: ReadonlyMap<MemberName, MemberReport>,
): SealedMember[] {
  const members = [...reports].flatMap(([member, report]) =>
    isSealedAt(report, sealRevision) ? [{ member, position: report.seal.position }] : [],
  );
  return members.sort(furthestFirst);
}

function furthestFirst(a: SealedMember, b: SealedMember): number {
  return b.position - a.position || (a.member < b.member ? -1 : 1);
}

/**
 * Whether `candidate` holds every acknowledged write. Only members that are not ahead of it count, so that a member that is ahead but
 * cannot take over does not block a candidate that has the proof without it.
 */
export function prove(
  lease: LeaseRecord,
  members: readonly SealedMember[],
  candidate: MemberName,
  asynchronous = false,
): Proof {
  const sealedCandidate = members.find((entry) => entry.member === candidate);
  if (!sealedCandidate)
    return { kind: "unproven", because: `${candidate} cannot show that it has every acknowledged write` };
  if (sealedCandidate.position < requiredPosition(lease))
    return {
      kind: "unproven",
      because: `${candidate} lacks at least ${lease.durable.position - sealedCandidate.position} bytes of WAL that the primary recorded as replicated`,
    };
  if (lease.primary?.member === candidate && !sealedCandidate.isFetchedOnly)
    return {
      kind: "proven",
      members: [sealedCandidate],
      because: `${candidate} was the last primary and has every write`,
    };
  if (lease.durable.final)
    return {
      kind: "proven",
      members: [sealedCandidate],
      because: `${candidate} has everything that the last primary wrote before it shut down cleanly`,
    };
  const published = lease.durable.standbys;
  if (asynchronous && isPublished(lease, candidate))
    return {
      kind: "proven",
      members: [sealedCandidate],
      because: `${candidate} lacks at most the writes that the RPO allows to be lost`,
    };
  const compared = members.filter(
    (entry) =>
      entry.position <= sealedCandidate.position && isPublished(lease, entry.member) && !entry.isFetchedOnly,
  );
  const needed = sealsNeeded(lease.durable);
  if (lease.durable.acknowledgements > 0 && compared.length >= needed)
    return {
      kind: "proven",
      members: compared,
      because: `${compared.length} of ${published.length} copies were compared, ${needed} are enough, and ${candidate} has the most WAL`,
    };
  return {
    kind: "unproven",
    because:
      lease.durable.acknowledgements === 0
        ? `no standby provably holds every acknowledged write; only ${lease.primary?.member ?? "no member"} may become primary again`
        : `only ${compared.length} of ${published.length} copies could be compared with ${candidate}, but ${needed} are needed`,
  };
}

/**
 * The lowest position that a candidate may have: the published one (PROOF-3), or the start of the promotion's own WAL
 * (PROOF-9).
 */
function requiredPosition({ durable: { position, promotion, publication, final } }: LeaseRecord): Lsn {
  return promotion?.to === position && !publication && !final ? promotion.from : position;
}

/** Whether a standby has all WAL of a primary that shut down cleanly (PROOF-4). */
export function hasFinalPosition(
  lease: LeaseRecord,
  report: Pick<MemberReport, "state" | "position">,
): boolean {
  return lease.durable.final && report.state === "standby" && report.position >= lease.durable.position;
}

function isPublished(lease: LeaseRecord, member: MemberName): boolean {
  return lease.durable.standbys.some((entry) => entry.member === member);
}
