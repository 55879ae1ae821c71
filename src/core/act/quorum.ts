/**
 * Two durable sets in, the next step out: how what PostgreSQL waits for, and what is published of it, are changed.
 *
 * QUORUM-1. Commits always wait for at least the standbys that the lease record promises: for as many of them or more, and for no others.
 * QUORUM-2. So a change has three steps: the lease record promises only what is true before and after it, PostgreSQL gets the new setting,
 *     and the record promises the new set. A step that would change nothing is left out.
 */
import type { MemberRef } from "../model/record.ts";

export interface QuorumSet {
  readonly acknowledgements: number;
  readonly standbys: readonly MemberRef[];
}

export type QuorumStep =
  | { readonly kind: "done" }
  | { readonly kind: "publish"; readonly set: QuorumSet }
  | { readonly kind: "configure"; readonly set: QuorumSet };

/** The next step from what is published and configured to what is wanted. */
export function nextQuorumStep(published: QuorumSet, configured: QuorumSet, wanted: QuorumSet): QuorumStep {
  if (!sameSet(configured, wanted)) {
    const weaker = weakest(published, configured, wanted);
    return sameSet(published, weaker) ? { kind: "configure", set: wanted } : { kind: "publish", set: weaker };
  }
  return sameSet(published, wanted) ? { kind: "done" } : { kind: "publish", set: wanted };
}

export function sameSet(a: QuorumSet, b: QuorumSet): boolean {
  return (
    a.acknowledgements === b.acknowledgements &&
    a.standbys.length === b.standbys.length &&
    a.standbys.every((copy) => has(b, copy))
  );
}

/** A set that every one of `sets` is at least as strong as. */
function weakest(...sets: readonly QuorumSet[]): QuorumSet {
  const acknowledgements = Math.min(...sets.map((set) => set.acknowledgements));
  if (acknowledgements === 0) return { acknowledgements: 0, standbys: [] };
  const standbys: MemberRef[] = [];
  for (const set of sets)
    for (const copy of set.standbys)
      if (!standbys.some((known) => known.member === copy.member && known.incarnation === copy.incarnation))
        standbys.push(copy);
  return { acknowledgements, standbys };
}

function has(set: QuorumSet, copy: MemberRef): boolean {
  return set.standbys.some((known) => known.member === copy.member && known.incarnation === copy.incarnation);
}
