/** The conditions that all moves away from a running primary share: a successor, a proof, and the limits of the policy. */

import type { Lsn } from "../model/database/lsn.ts";
import type { StoragePolicy } from "../model/database/storage.ts";
import type { MemberName, RegionName } from "../model/id.ts";
import { hasUnresponsiveGate } from "../model/member-diagnostic.ts";
import { describeSpan } from "../model/primitives/describe.ts";
import { hasLargeReplayBacklog, type RankingFacts, rankSuccessors } from "../model/promotion.ts";
import type { LeaseRecord, MemberReport } from "../model/record.ts";
import { standbysAndFollowers, targetName } from "../model/survival.ts";
import type { SpanMs } from "../model/time.ts";
import { type Member, type PolicyMode, type Region, whyNotPermitted } from "../model/topology.ts";

/** `reports` has the other members and the WAL copy, if their agents have sent a recent heartbeat. */
export interface MoveFacts extends RankingFacts {
  readonly policy: StoragePolicy;
  readonly mode: PolicyMode;
  readonly lease: LeaseRecord;
  readonly regions: readonly Region[];
  /** The primary's WAL position that covers all acknowledged writes. */
  readonly position: Lsn;
  /** Whether the other hosts alone have enough votes. */
  readonly hasVotes: boolean;
  /** Ages of the moves of the last 24 hours that count towards the policy's limits. */
  readonly moveAgesMs: readonly SpanMs[];
  readonly isApproved: boolean;
}

export type MoveDecision =
  /** `successors` are the members that justify the failover, if not all do. */
  | { readonly kind: "fail-over"; readonly because: string; readonly successors?: readonly MemberName[] }
  | {
      readonly kind: "switch-over";
      readonly to: RegionName;
      readonly member: MemberName;
      readonly because: string;
    }
  | Hold;

interface Hold {
  readonly kind: "hold";
  readonly code: MoveBlocker;
  readonly because: string;
  /** Set if an operator's approval would start a failover. */
  readonly awaitsApproval?: true;
}

export type MoveBlocker =
  | "off"
  | "no-better-target"
  | "no-takeover"
  | "would-lose-writes"
  | "did-not-help"
  | "mode"
  | "hold-down"
  | "daily-limit";

export function hold(code: MoveBlocker, finding: string, why: string): Hold {
  return { kind: "hold", code, because: `${finding}; the primary stays: ${why}` };
}

export interface Successor {
  readonly member: Member;
  readonly report: MemberReport;
}

/** The standbys that could take over, best first. */
export function successorsOf(facts: MoveFacts, canHaveProof = isSealable): readonly Successor[] {
  const { dataStore, regions, reports } = facts;
  return rankSuccessors(facts, dataStore.members).flatMap((member) => {
    const report = reports.get(member.name);
    if (!report || !canHaveProof(facts, member.name)) return [];
    // A stall that all regions share does not end everywhere at the same moment.
    if (report.storage?.isRecovering) return [];
    const canServe =
      !report.damaged && !hasUnresponsiveGate(report) && !hasLargeReplayBacklog(report.replay?.behindBytes);
    const isPermitted = whyNotPermitted(dataStore, regions, member.name) === "";
    return canServe && isPermitted ? [{ member, report }] : [];
  });
}

/** Whether a published standby can write a seal now. It need not stream: the primary may have stopped sending. */
export function isSealable({ lease, reports }: MoveFacts, name: MemberName): boolean {
  const standby = standbysAndFollowers(lease.durable).find(({ member }) => member === name);
  const report = reports.get(name);
  if (!standby || report?.incarnation !== standby.incarnation) return false;
  return report.state === "standby" && !report.full && report.storage?.waitingMs === undefined;
}

/** Returns a hold if too few standbys can seal for a lossless failover (PROOF-1). */
export function blockWithoutProof(facts: MoveFacts, finding: string): MoveDecision | null {
  if (facts.dataStore.replication === "asynchronous") return null;
  const { acknowledgements, standbys } = facts.lease.durable;
  const sealable = standbys.filter(({ member }) => isSealable(facts, member)).length;
  if (0 < acknowledgements && standbys.length - acknowledgements < sealable) return null;
  return hold("no-takeover", finding, "too few standbys respond to prove that no write would be lost");
}

/** Decides on a switchover to `target`, unless the policy forbids it. */
export function switchOver(facts: MoveFacts, target: Member, because: string): MoveDecision {
  const { policy, dataStore } = facts;
  const command = `to switch over, run: holdfast switchover ${dataStore.name} --to ${targetName(dataStore, target)}`;
  if (!policy.onSlow) return hold("off", because, `storageFailover.onSlow is off; ${command}`);
  return (
    blockByPolicy(facts, because, command) ?? {
      kind: "switch-over",
      to: target.region,
      member: target.name,
      because,
    }
  );
}

/** Returns a hold if the mode, the daily limit or the hold-down forbids an automatic move (STORAGE-5). */
export function blockByPolicy(
  { mode, policy, moveAgesMs }: MoveFacts,
  finding: string,
  command: string,
): MoveDecision | null {
  if (mode !== "auto") return hold("mode", finding, `the mode is ${mode}; ${command}`);
  if (policy.perDayMax <= moveAgesMs.length)
    return hold(
      "daily-limit",
      finding,
      `the limit of ${policy.perDayMax} such moves in 24 hours is reached; ${command}`,
    );
  if (moveAgesMs.some((ageMs) => ageMs < policy.holdDownMs))
    return hold(
      "hold-down",
      finding,
      `the last such move was less than ${describeSpan(policy.holdDownMs)} ago; ${command}`,
    );
  return null;
}
