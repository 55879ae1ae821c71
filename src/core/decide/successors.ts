/** Which standbys could take over from a running primary, as far as its own agent can tell (MOVE-1, MOVE-2). */

import { isDelayed } from "../model/database/time-to-serve.ts";
import type { MemberName } from "../model/id.ts";
import { hasUnresponsiveGate } from "../model/member-diagnostic.ts";
import { type RankingFacts, rankSuccessors } from "../model/promotion.ts";
import type { LeaseRecord, MemberReport } from "../model/record.ts";
import { standbysAndFollowers } from "../model/survival.ts";
import { type Member, type Region, whyNotPermitted } from "../model/topology.ts";

/** A WAL copy certainly still has this much, which is one segment. */
const fetchableBytes = 16 * 1024 * 1024;

/** `reports` has the other members and the WAL copy, if their agents have sent a recent heartbeat. */
export interface SuccessorFacts extends RankingFacts {
  readonly lease: LeaseRecord;
  readonly regions: readonly Region[];
}

export interface Successor {
  readonly member: Member;
  readonly report: MemberReport;
}

/** The standbys that could take over, best first. */
export function successorsOf(facts: SuccessorFacts): readonly Successor[] {
  const { dataStore, regions, reports } = facts;
  return rankSuccessors(facts, dataStore.members).flatMap((member) => {
    const report = reports.get(member.name);
    if (!report || !canHaveAllWrites(facts, member.name, report)) return [];
    // A stall that all regions share does not end everywhere at the same moment.
    if (report.storage?.isRecovering) return [];
    const canServe = !report.damaged && !hasUnresponsiveGate(report) && !isDelayed(report);
    const isPermitted = whyNotPermitted(dataStore, regions, member.name) === "";
    return canServe && isPermitted ? [{ member, report }] : [];
  });
}

/** Whether enough standbys can seal for a failover (PROOF-1). With asynchronous replication, the successor's seal is enough. */
export function hasProof(facts: SuccessorFacts): boolean {
  if (facts.dataStore.replication === "asynchronous") return true;
  const { acknowledgements, standbys } = facts.lease.durable;
  const sealable = standbys.filter(({ member }) => isSealable(facts, member)).length;
  return 0 < acknowledgements && standbys.length - acknowledgements < sealable;
}

/** Whether a published standby can write a seal now. It need not stream: the primary may have stopped sending. */
export function isSealable({ lease, reports }: SuccessorFacts, name: MemberName): boolean {
  const standby = standbysAndFollowers(lease.durable).find(({ member }) => member === name);
  const report = reports.get(name);
  return standby !== undefined && report?.incarnation === standby.incarnation && canWrite(report);
}

function canWrite(report: MemberReport): boolean {
  return report.state === "standby" && !report.full && report.storage?.waitingMs === undefined;
}

/** Whether the member keeps up with the primary, or can fetch what it lacks from the WAL copy (PROOF-8). */
function canHaveAllWrites(facts: SuccessorFacts, name: MemberName, report: MemberReport): boolean {
  const { lease, dataStore } = facts;
  if (!canWrite(report)) return false;
  const behindBytes = lease.durable.position - report.position;
  if (isSealable(facts, name) && (report.streaming || behindBytes <= 0)) return true;
  const hasWalCopy = dataStore.walCopy !== undefined && isSealable(facts, dataStore.walCopy.name);
  return hasWalCopy && Math.max(report.epoch, report.floor) === lease.epoch && behindBytes <= fetchableBytes;
}
