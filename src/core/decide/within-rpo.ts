/**
 * Allows a failover that loses writes within the RPO, when a failure exceeds what commits were configured to survive.
 *
 * SURVIVE-4. A standby takes over by the RPO position only if a lossless failover would be impossible even with the seals of
 *   all responding hosts. It first waits one more lease, so that other hosts can respond, unless the primary's whole region is
 *   silent: no heartbeat for a lease, and no response from its gates. A neighbour that returns then fails to claim the same
 *   record.
 */

import { hostOfMember } from "../model/hosts.ts";
import type { HostName, MemberName, Revision } from "../model/id.ts";
import { describeSpan } from "../model/primitives/describe.ts";
import { isSealedAt, type LeaseRecord, type MemberReport } from "../model/record.ts";
import type { DataStore, Region } from "../model/topology.ts";
import { whyNotPermitted } from "../model/topology.ts";
import { type Proof, prove, type SealedMember } from "./proof.ts";

export interface RpoFacts {
  readonly lease: LeaseRecord;
  readonly sealRevision: Revision;
  readonly dataStore: DataStore;
  readonly regions: readonly Region[];
  /** The latest reports of all members, including the local one. */
  readonly reports: ReadonlyMap<MemberName, MemberReport>;
  /** Hosts without a heartbeat for a full lease. */
  readonly overdue: ReadonlySet<HostName>;
}

/** The proof that `member` has every write, or else that it lacks no more than the RPO allows. */
export function proofFor(facts: RpoFacts, trusted: readonly SealedMember[], member: MemberName): Proof {
  const { lease, dataStore } = facts;
  const proof = prove(lease, trusted, member, dataStore.replication === "asynchronous");
  const { rpo } = lease.durable;
  const candidate = trusted.find((sealed) => sealed.member === member);
  if (proof.kind === "proven" || !rpo || !candidate || candidate.position < rpo.position) return proof;
  if (canAvoidLoss(facts, trusted)) return proof;
  const because = `no member with every acknowledged write responds, and ${member} lacks at most the RPO of ${describeSpan(rpo.maxMs)}`;
  return { kind: "proven", members: [candidate], because, lossMaxMs: rpo.maxMs };
}

function canAvoidLoss(
  { lease, sealRevision, dataStore, regions, reports, overdue }: RpoFacts,
  trusted: readonly SealedMember[],
): boolean {
  const responds = (member: MemberName) => !overdue.has(hostOfMember(dataStore, member) ?? "");
  const unsealed = [...lease.durable.standbys, ...(lease.primary ? [lease.primary] : [])].filter(
    ({ member, incarnation }) => {
      const report = reports.get(member);
      if (!report || !responds(member) || trusted.some((sealed) => sealed.member === member)) return false;
      return (
        report.state === "unknown" ||
        (report.incarnation === incarnation && !isSealedAt(report, sealRevision))
      );
    },
  );
  const members = [
    ...trusted,
    ...unsealed.map(({ member }) => ({ member, position: Number.MAX_SAFE_INTEGER })),
  ];
  return members.some(
    ({ member }) =>
      responds(member) &&
      (member === dataStore.walCopy?.name || whyNotPermitted(dataStore, regions, member) === "") &&
      prove(lease, members, member).kind === "proven",
  );
}
