/**
 * Decides whether a primary with bad storage is replaced, and whether commits stop waiting for a standby with bad storage.
 *
 * STORAGE-4. The primary moves only on evidence that the target is better: a standby that may take over reports a recent sync, and for slow
 *     storage a much faster one. A stalled primary is only given up if the others have the votes and the standbys to replace it.
 * STORAGE-5. Moves keep the hold-down and the daily limit, and need mode `auto`. An operator's approval overrides all three for a stall.
 */

import type { StoragePolicy, StorageReport } from "../model/database/storage.ts";
import { describeSpan } from "../model/primitives/describe.ts";
import type { MemberReport } from "../model/record.ts";
import { isInAnyScope } from "../model/scope.ts";
import type { SpanMs } from "../model/time.ts";
import {
  blockByPolicy,
  blockWithoutProof,
  hold,
  type MoveDecision,
  type MoveFacts,
  type Successor,
  successorsOf,
  switchOver,
} from "./voluntary-move.ts";

export interface StorageFacts extends MoveFacts {
  readonly primaryStorage: StorageReport;
}

/** Returns null if the primary's storage is neither stalled nor slow. */
export function decideStorage(facts: StorageFacts): MoveDecision | null {
  if (facts.primaryStorage.condition === "stalled") return decideStalled(facts);
  return facts.primaryStorage.condition === "slow" ? decideSlow(facts) : null;
}

function decideStalled(facts: StorageFacts): MoveDecision {
  const { policy, lease, dataStore, primaryStorage } = facts;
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
  const unproven = blockWithoutProof(facts, comparison);
  if (unproven) return unproven;
  if (!facts.hasVotes)
    return hold("no-takeover", comparison, "too few other regions can vote for a failover");
  if (facts.isApproved) return { kind: "fail-over", because: comparison };
  const command = `to fail over, run: holdfast approve ${dataStore.name}`;
  if (!policy.onStall) return hold("off", comparison, `storageFailover.onStall is off; ${command}`);
  return blockByPolicy(facts, comparison, command) ?? { kind: "fail-over", because: comparison };
}

function decideSlow(facts: StorageFacts): MoveDecision {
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
  return switchOver(
    facts,
    target.member,
    `${finding}, and that of ${target.member.name} ${target.syncMs} ms`,
  );
}

/** The standbys that could take over (STORAGE-4). Agents before 0.4.0 report no storage health, so their standbys are omitted. */
function targetsOf(facts: StorageFacts): readonly (Successor & { readonly syncMs: SpanMs })[] {
  return successorsOf(facts).flatMap(({ member, report }) =>
    report.storage ? [{ member, report, syncMs: report.storage.syncMs }] : [],
  );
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
