/**
 * Decides whether a primary with bad storage or lossy links is replaced, and whether commits stop waiting for a standby with bad storage.
 *
 * STORAGE-4. The primary moves only on evidence that the target is better: a standby that may take over reports a recent sync, and for slow
 *     storage a much faster one. A stalled primary is only given up if the others have the votes and the standbys to replace it.
 * STORAGE-5. Moves keep the hold-down and the daily limit, and need mode `auto`. An operator's approval overrides all three for a stall.
 */

import type { Lsn } from "../model/database/lsn.ts";
import type { StoragePolicy, StorageReport } from "../model/database/storage.ts";
import { hostOf } from "../model/hosts.ts";
import type { MemberName, RegionName } from "../model/id.ts";
import { hasUnresponsiveGate } from "../model/member-diagnostic.ts";
import { describeSpan } from "../model/primitives/describe.ts";
import { type LeaseRecord, type MemberReport, replayLeftMaxBytes } from "../model/record.ts";
import { isInAnyScope } from "../model/scope.ts";
import type { LossyLinks } from "../model/status.ts";
import { standbysAndFollowers, targetName } from "../model/survival.ts";
import type { SpanMs } from "../model/time.ts";
import {
  type DataStore,
  type Member,
  membersAndWalCopy,
  type PolicyMode,
  type Region,
  regionOf,
  whyNotPermitted,
} from "../model/topology.ts";

export interface StorageFacts {
  readonly policy: StoragePolicy;
  readonly mode: PolicyMode;
  readonly lease: LeaseRecord;
  readonly dataStore: DataStore;
  readonly regions: readonly Region[];
  /** Storage and flushed position of the primary. */
  readonly primaryStorage: StorageReport;
  readonly position: Lsn;
  /** The reports of the other members and the WAL copy, if their agents have sent a recent heartbeat. */
  readonly reports: ReadonlyMap<MemberName, MemberReport>;
  /** Whether the other hosts alone have enough votes. */
  readonly hasVotes: boolean;
  readonly drained: ReadonlySet<RegionName>;
  /** Ages of the moves of the last 24 hours. */
  readonly moveAgesMs: readonly SpanMs[];
  readonly isApproved: boolean;
  readonly lossyLinks?: LossyLinks | undefined;
}

export type StorageDecision =
  | { readonly kind: "fail-over"; readonly because: string }
  | {
      readonly kind: "switch-over";
      readonly to: RegionName;
      readonly member: MemberName;
      readonly because: string;
    }
  | { readonly kind: "hold"; readonly code: StorageMoveBlocker; readonly because: string };

export type StorageMoveBlocker =
  | "off"
  | "no-better-target"
  | "no-takeover"
  | "mode"
  | "hold-down"
  | "daily-limit";

/** Returns null if the primary's storage is neither stalled nor slow, and its links are not lossy. */
export function decideStorage(facts: StorageFacts): StorageDecision | null {
  if (facts.primaryStorage.condition === "stalled") return decideStalled(facts);
  if (facts.primaryStorage.condition === "slow") return decideSlow(facts);
  return facts.lossyLinks ? decideLossy(facts, facts.lossyLinks) : null;
}

function decideStalled(facts: StorageFacts): StorageDecision {
  const { policy, lease, dataStore, primaryStorage } = facts;
  const { acknowledgements, standbys } = lease.durable;
  const finding = `the storage of ${lease.holder} has not completed a sync for ${describeSpan(wholeSeconds(primaryStorage.waitingMs ?? 0))}`;
  const isAsynchronous = dataStore.replication === "asynchronous";
  // An asynchronous standby must have all that the primary has flushed: a voluntary move loses nothing.
  const requiredPosition = (report: MemberReport) => {
    if (isAsynchronous) return facts.position;
    return report.streaming ? 0 : lease.durable.position;
  };
  const [target] = targetsOf(facts).filter(({ report }) => requiredPosition(report) <= report.position);
  if (!target)
    return hold("no-better-target", finding, "no standby that could take over reports working storage");
  const comparison = `${finding}, while ${target.member.name} syncs in ${target.syncMs} ms`;
  // Enough standbys must be able to seal for a lossless failover (PROOF-1).
  const sealable = standbys.filter(({ member }) => isSealable(facts, member)).length;
  const isProvable =
    isAsynchronous || (0 < acknowledgements && standbys.length - acknowledgements < sealable);
  if (!isProvable)
    return hold("no-takeover", comparison, "too few standbys respond to prove that no write would be lost");
  if (!facts.hasVotes)
    return hold("no-takeover", comparison, "too few other regions can vote for a failover");
  if (facts.isApproved) return { kind: "fail-over", because: comparison };
  const command = `to fail over, run: holdfast approve ${dataStore.name}`;
  if (!policy.onStall) return hold("off", comparison, `storageFailover.onStall is off; ${command}`);
  return blockByPolicy(facts, comparison, command) ?? { kind: "fail-over", because: comparison };
}

function decideSlow(facts: StorageFacts): StorageDecision {
  const { policy, lease, primaryStorage } = facts;
  const finding = `the storage of ${lease.holder} takes ${primaryStorage.syncMs} ms to sync`;
  const target = targetsOf(facts).find(
    ({ member, report, syncMs }) =>
      report.storage?.condition === "ok" &&
      isMuchFaster(syncMs, primaryStorage.syncMs, policy) &&
      !isInAnyScope(facts.drained, member),
  );
  if (!target)
    return hold(
      "no-better-target",
      finding,
      `no standby that could take over is ${policy.slowFactor} times faster`,
    );
  return switchOver(facts, target, `${finding}, and that of ${target.member.name} ${target.syncMs} ms`);
}

function decideLossy(facts: StorageFacts, { lostPercent, clean: healthyLinks }: LossyLinks): StorageDecision {
  const { lease, dataStore } = facts;
  const finding = `the links of ${lease.holder} to all other regions lose about ${lostPercent} % of their packets`;
  const needed =
    dataStore.replication === "synchronous" && !dataStore.survive ? dataStore.acknowledgements : 0;
  const target = targetsOf(facts).find(({ member, report }) => {
    const reached = healthyLinks.filter(({ from }) => from === hostOf(member)).map(({ to }) => to);
    // The move gains nothing if commits would have to wait for the old primary's region.
    const standbys = membersAndWalCopy(dataStore).filter(
      (standby) => reached.includes(hostOf(standby)) && isSealable(facts, standby.name),
    );
    const isUsable = report.storage?.condition === "ok" && !isInAnyScope(facts.drained, member);
    return isUsable && reached.length > 0 && needed <= standbys.length;
  });
  if (!target)
    return hold(
      "no-better-target",
      finding,
      "no standby that could take over has enough links without packet loss",
    );
  return switchOver(facts, target, `${finding}, while ${target.member.name} has good links`);
}

function switchOver(facts: StorageFacts, target: Target, comparison: string): StorageDecision {
  const { policy, dataStore } = facts;
  const { name, region } = target.member;
  const command = `to switch over, run: holdfast switchover ${dataStore.name} --to ${targetName(dataStore, target.member)}`;
  if (!policy.onSlow) return hold("off", comparison, `storageFailover.onSlow is off; ${command}`);
  return (
    blockByPolicy(facts, comparison, command) ?? {
      kind: "switch-over",
      to: region,
      member: name,
      because: comparison,
    }
  );
}

/** Returns a hold if the mode, the daily limit or the hold-down forbids an automatic move (STORAGE-5). */
function blockByPolicy(
  { mode, policy, moveAgesMs }: StorageFacts,
  finding: string,
  command: string,
): StorageDecision | null {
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

function hold(code: StorageMoveBlocker, finding: string, why: string): StorageDecision {
  return { kind: "hold", code, because: `${finding}; the primary stays: ${why}` };
}

interface Target {
  readonly member: Member;
  readonly report: MemberReport;
  readonly syncMs: SpanMs;
}

/**
 * The standbys that could take over (STORAGE-4): those in the primary's region first, then in topology order. Agents before
 * 0.4.0 report no storage health, so their standbys are omitted.
 */
function targetsOf(facts: StorageFacts): readonly Target[] {
  const { dataStore, regions, reports } = facts;
  const isRemote = ({ region }: Member) => Number(region !== regionOf(dataStore, facts.lease.holder));
  return dataStore.members
    .toSorted((a, b) => isRemote(a) - isRemote(b))
    .flatMap((member) => {
      const report = reports.get(member.name);
      if (!report?.storage || !isSealable(facts, member.name)) return [];
      // A stall that all regions share does not end everywhere at the same moment.
      if (report.storage.isRecovering) return [];
      const canServe =
        !report.damaged &&
        !hasUnresponsiveGate(report) &&
        (report.replay?.behindBytes ?? 0) <= replayLeftMaxBytes;
      const isPermitted = whyNotPermitted(dataStore, regions, member.name) === "";
      return canServe && isPermitted ? [{ member, report, syncMs: report.storage.syncMs }] : [];
    });
}

/** Whether a published standby can write a seal now. It need not stream: a stalled primary may have stopped sending. */
function isSealable({ lease, reports }: StorageFacts, name: MemberName): boolean {
  const standby = standbysAndFollowers(lease.durable).find(({ member }) => member === name);
  const report = reports.get(name);
  if (!standby || report?.incarnation !== standby.incarnation) return false;
  return report.state === "standby" && !report.full && report.storage?.waitingMs === undefined;
}

/** Whether the storage of a standby is so much worse than that of its primary that commits should not wait for it. */
export function delaysCommits(
  standby: StorageReport | undefined,
  primary: StorageReport | undefined,
  policy: StoragePolicy,
): boolean {
  if (!standby || primary?.condition !== "ok") return false;
  if (standby.condition === "stalled") return policy.onStall;
  return (
    standby.condition === "slow" && policy.onSlow && isMuchFaster(primary.syncMs, standby.syncMs, policy)
  );
}

function isMuchFaster(fastMs: SpanMs, slowMs: SpanMs, { slowAboveMs, slowFactor }: StoragePolicy): boolean {
  return slowAboveMs <= slowMs && fastMs * slowFactor <= slowMs;
}

function wholeSeconds(ms: SpanMs): SpanMs {
  return Math.floor(ms / 1000) * 1000;
}
