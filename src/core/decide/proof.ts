/**
 * Finds out which copy provably holds every acknowledged write.
 *
 * PROOF-1. Each acknowledged write is on at least `acknowledgements` of the published `standbys`. So any
 *     `standbys - acknowledgements + 1` of them together have every write, and the one with the highest position has them all.
 * PROOF-2. The copy of the last committed primary has every acknowledged write, too.
 * PROOF-3. A copy counts by its incarnation and position, never by its name (TRAP-4 to TRAP-6): a copy below the published position
 *     is not trusted, a wiped member has another incarnation, and a seal is valid only for the lease that it was made against.
 * PROOF-5. With asynchronous replication the primary stops acknowledging before it is ahead of the published position by more than
 *     the RPO. So a published copy at or above that position loses at most the RPO.
 * PROOF-4. A holder that stopped in order published its final position. One trusted copy with that position is proof enough, and
 *     needs no seal, because there is nothing else to receive.
 * PROOF-6. A standby follows a new primary without a comparison of their histories only if all its WAL is certainly the primary's too.
 * PROOF-7. The lease record says up to where the primary saw each standby flush. A copy that ends before that was put back since, with its
 *     host or its disk. It lacks writes that it has confirmed, so it proves nothing about the others.
 * PROOF-8. The copy of the WAL cannot lead, so a member takes over what it lacks from there. It then has every write up to that end. As a
 *     copy of its own it still counts by what it had before: if it was put back, its own writes are missing in between.
 * PROOF-9. The WAL of a promotion contains no acknowledged write. Until the primary publishes a later position or other standbys, a
 *     standby that lacks only that WAL counts in PROOF-1 and PROOF-5.
 */

import type { Lsn } from "../model/database/lsn.ts";
import type { MemberName, Revision } from "../model/id.ts";
import { copiesNeeded } from "../model/promotion.ts";
import type { CopyRef, LeaseRecord, MemberReport } from "../model/record.ts";

/** A copy that no longer receives from the dead primary, or that has its final position (PROOF-4), as its agent reported. */
export interface SealedCopy {
  readonly member: MemberName;
  readonly position: Lsn;
  /** It counts only for the WAL that it took over (PROOF-8). */
  readonly isBorrowed?: true;
}

/** The copy of the WAL that a member has taken over what it lacked from, up to `position`. */
export interface TakenWal {
  readonly from: MemberName;
  readonly position: Lsn;
}

export type Proof =
  | {
      readonly kind: "proven";
      readonly copies: readonly SealedCopy[];
      readonly because: string;
      readonly lossMaxMs?: number;
    }
  | { readonly kind: "unproven"; readonly because: string };

/** The copies that count (PROOF-3), those with the most WAL first. */
export function trustedCopies(
  lease: LeaseRecord,
  basis: Revision,
  reports: ReadonlyMap<MemberName, MemberReport>,
): SealedCopy[] {
  const copies: SealedCopy[] = [];
  const consider = ({ member, incarnation, flushed = 0 }: CopyRef) => {
    const report = reports.get(member);
    if (report?.incarnation !== incarnation) return;
    if (hasLastPosition(lease, report)) {
      copies.push({ member, position: report.position });
      return;
    }
    if (report.seal?.basis !== basis) return;
    if (report.seal.position < flushed) return;
    if (report.seal.position < lease.durable.position && !isPublished(lease, member)) return;
    copies.push({ member, position: report.seal.position });
  };
  for (const copy of lease.durable.standbys) consider(copy);
  // SURVIVE-2
  for (const { member, incarnation } of lease.durable.followers ?? []) {
    const report = reports.get(member);
    if (report?.incarnation !== incarnation || report.floor < (lease.primary?.epoch ?? 0)) continue;
    if (hasLastPosition(lease, report)) copies.push({ member, position: report.position });
    else if (report.seal?.basis === basis) copies.push({ member, position: report.seal.position });
  }
  if (lease.primary && !isPublished(lease, lease.primary.member)) consider(lease.primary);
  return copies.sort(furthestFirst);
}

/** PROOF-8. `copies`: those that count by themselves. */
export function withTaken(
  copies: readonly SealedCopy[],
  member: MemberName,
  { from, position }: TakenWal,
): readonly SealedCopy[] {
  const source = copies.find((copy) => copy.member === from);
  if (source === undefined || position < source.position) return copies;
  const own = copies.find((copy) => copy.member === member) ?? { member, position, isBorrowed: true };
  const others = copies.filter((copy) => copy !== own);
  return [...others, { ...own, position: Math.max(own.position, position) }].sort(furthestFirst);
}

/** All sealed copies, even if no commit ever waited for them, those with the most WAL first. */
export function sealedCopies(basis: Revision, reports: ReadonlyMap<MemberName, MemberReport>): SealedCopy[] {
  const copies = [...reports].flatMap(([member, { seal }]) =>
    seal?.basis === basis ? [{ member, position: seal.position }] : [],
  );
  return copies.sort(furthestFirst);
}

function furthestFirst(a: SealedCopy, b: SealedCopy): number {
  return b.position - a.position || (a.member < b.member ? -1 : 1);
}

/**
 * Whether `candidate` holds every acknowledged write. Only copies that are not ahead of it count, so that a copy that is ahead but
 * cannot take over does not block a candidate that has the proof without it.
 */
export function prove(
  lease: LeaseRecord,
  copies: readonly SealedCopy[],
  candidate: MemberName,
  asynchronous = false,
): Proof {
  const own = copies.find((copy) => copy.member === candidate);
  if (!own)
    return { kind: "unproven", because: `${candidate} cannot show that it has every acknowledged write` };
  if (own.position < requiredPosition(lease))
    return {
      kind: "unproven",
      because: `${candidate} lacks at least ${lease.durable.position - own.position} bytes of published writes`,
    };
  if (lease.primary?.member === candidate && !own.isBorrowed)
    return {
      kind: "proven",
      copies: [own],
      because: `${candidate} was the last primary and has every write`,
    };
  if (lease.durable.final)
    return {
      kind: "proven",
      copies: [own],
      because: `${candidate} has everything that the last primary wrote before it stopped in order`,
    };
  const published = lease.durable.standbys;
  if (asynchronous && isPublished(lease, candidate))
    return {
      kind: "proven",
      copies: [own],
      because: `${candidate} lacks at most the writes that the RPO allows to lose`,
    };
  const judged = copies.filter(
    (copy) => copy.position <= own.position && isPublished(lease, copy.member) && !copy.isBorrowed,
  );
  const needed = copiesNeeded(lease.durable);
  if (lease.durable.acknowledgements > 0 && judged.length >= needed)
    return {
      kind: "proven",
      copies: judged,
      because: `${judged.length} of ${published.length} copies were compared, ${needed} are enough, and ${candidate} has the most`,
    };
  return {
    kind: "unproven",
    because:
      lease.durable.acknowledgements === 0
        ? `no standby provably holds every acknowledged write; only ${lease.primary?.member ?? "no member"} may become primary again`
        : `only ${judged.length} of ${published.length} copies could be compared with ${candidate}, ${needed} are needed`,
  };
}

/** PROOF-3, PROOF-9 */
function requiredPosition({ durable: { position, promotion, publication, final } }: LeaseRecord): Lsn {
  return promotion?.to === position && !publication && !final ? promotion.from : position;
}

/** PROOF-4. */
export function hasLastPosition(
  lease: LeaseRecord,
  report: Pick<MemberReport, "state" | "position">,
): boolean {
  return lease.durable.final && report.state === "standby" && report.position >= lease.durable.position;
}

function isPublished(lease: LeaseRecord, member: MemberName): boolean {
  return lease.durable.standbys.some((copy) => copy.member === member);
}
