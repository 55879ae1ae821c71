/** Keeps the local member streaming from the committed primary, by repointing, rewinding or reseeding it. */

import { minimumSettingsFor } from "../decide/hot-standby-settings.ts";
import type { ObservedLease } from "../lease/lease.ts";
import type { Lsn } from "../model/database/lsn.ts";
import { isDelayed } from "../model/database/time-to-serve.ts";
import { hostOf } from "../model/hosts.ts";
import type { MemberName } from "../model/id.ts";
import { type MemberInspection, sealRevisionOf } from "../model/inspection.ts";
import { diskEpochOf, type LeaseRecord } from "../model/record.ts";
import { hasMultiHostRegion } from "../model/survival.ts";
import type { SpanMs } from "../model/time.ts";
import { regionOf } from "../model/topology.ts";
import { replayAdvancedAt } from "../observe/replay.ts";
import type { Upstream } from "./command.ts";
import {
  type DataStoreDraft,
  isAlive,
  note,
  patchLocal,
  runOp,
  scheduleWakeUp,
  type TransitionContext,
} from "./context.ts";
import { disarm } from "./fencing.ts";
import { reachableReports, reportOf, reportsOf } from "./reports.ts";
import { acceptReseed } from "./reseed.ts";
import { dueStandbyRestart } from "./restart.ts";

export function followPrimary(context: TransitionContext, draft: DataStoreDraft, lease: ObservedLease): void {
  const { local, member } = draft;
  const { inspection } = local;
  const { record } = lease;
  if (!member || !inspection || inspection.state === "unknown" || local.op || local.fencingOp) return;
  if (inspection.adoptable && inspection.follows) {
    draft.waitReason = `${member} was set up to take over the writes of ${inspection.follows.address}, but ${draft.dataStore.name} has a primary already: run "holdfast adopt ${draft.dataStore.name} --cancel --member ${member}" on its host, and remove that member's data directory`;
    return;
  }
  if (inspection.adoptable) {
    draft.waitReason = `${member} has a cluster that is to be adopted, but ${draft.dataStore.name} has a primary already: release the cluster (holdfast release ${draft.dataStore.name}), and give ${member} an empty directory`;
    return;
  }
  // The member's disk has a later epoch than the control store, so following would discard writes. A WAL copy is exempt: its
  // epoch may belong to another cluster, which it detects when it follows (WALCOPY-4).
  if (diskEpochOf(inspection) > record.epoch && member !== draft.dataStore.walCopy?.name) {
    const problem = `the control store is outdated: it records epoch ${record.epoch}, but ${member} was already primary of epoch ${diskEpochOf(inspection)}; restore a newer snapshot of the store`;
    draft.waitReason = problem;
    // As part of the member's report, the problem also appears in other agents' status.
    if (local.problem !== problem) patchLocal(draft, { problem });
    return;
  }
  // Every operation writes to the disk first.
  if (local.storage?.report.condition === "stalled") return;
  const reseed = acceptReseed(context, draft, record);
  // The usual case, ten times a second: the member streams from the right primary.
  const isStreaming =
    inspection.state === "standby" && inspection.streaming && sealRevisionOf(inspection) === 0;
  const followsCurrentEpoch = isStreaming && inspection.epoch === record.epoch && !local.mustRejoin;
  const restart = followsCurrentEpoch ? dueStandbyRestart(context, draft) : null;
  if (restart !== null) {
    const atLeast = minimumSettingsFor(member, reachableReports(context, draft));
    const op = { kind: "restart", as: "standby", request: restart, ...(atLeast && { atLeast }) } as const;
    return runOp(context, draft, op, context.state.timing.restartWithinMs);
  }
  if (followsCurrentEpoch && local.notStreamingSince === null && reseed === null) return;
  const upstream = upstreamOf(context, draft, record);
  if (!upstream) return;
  if (context.at < local.retryAt && !isNeededForCommits(context, draft, record))
    return scheduleWakeUp(draft, local.retryAt);
  if (reseed !== null) return rejoin(context, draft, upstream, reseed);
  if (isCutOffStandby(draft, record, inspection))
    return stayReadyForFailover(context, draft, record, inspection);
  const { timing } = context.state;

  switch (inspection.state) {
    case "stopped":
      if (shouldDelayRejoin(record, member)) return;
      return rejoin(context, draft, upstream);
    case "absent":
      return rejoin(context, draft, upstream);
    case "hung":
      return killIfHung(context, draft, timing.rejoinAfterMs);
    case "standby": {
      if (local.mustRejoin) return rejoin(context, draft, upstream);
      if (inspection.epoch !== record.epoch || sealRevisionOf(inspection) !== 0) {
        disarm(context, draft, record.epoch);
        const promotedAt = local.failures === 0 ? knownPrefix(draft, lease, inspection) : null;
        // A WAL copy verifies the fork itself (WALCOPY-5).
        const usesFork = promotedAt !== null || member === draft.dataStore.walCopy?.name;
        const fork = usesFork ? record.primary?.fork : undefined;
        const op = { kind: "follow", upstream, promotedAt, ...(fork && { fork }) } as const;
        return runOp(context, draft, op, timing.stopWithinMs);
      }
      if (inspection.streaming) {
        if (local.notStreamingSince !== null) patchLocal(draft, { notStreamingSince: null });
        return;
      }
      const since = local.notStreamingSince ?? context.at;
      if (local.notStreamingSince === null) patchLocal(draft, { notStreamingSince: since });
      // PostgreSQL connects to its upstream only when it has replayed its own WAL.
      const until = Math.max(since, replayAdvancedAt(local.replayRate)) + timing.rejoinAfterMs;
      if (context.at < until) return scheduleWakeUp(draft, until);
      return rejoin(context, draft, upstream);
    }
    case "rejoining":
    case "primary":
      return;
    default:
      return inspection.state satisfies never;
  }
}

/** Whether this host cannot reach the primary, while a failover may need this member. */
function isCutOffStandby(
  { member, reachability, local }: DataStoreDraft,
  { holder, epoch, durable }: LeaseRecord,
  { state, incarnation, floor }: MemberInspection,
): boolean {
  if (reachability?.epoch !== epoch) return false;
  // The replication port is not probed while other standbys confirm the commits. Rejoins alternate with starts, because only they repair data.
  const hasFailedToRejoin =
    state === "stopped" && local.failures % 2 === 1 && reachability.gate[holder] === "down";
  if (reachability.replication[holder] !== "down" && !hasFailedToRejoin) return false;
  const isPublished = durable.standbys.some(
    (one) => one.member === member && one.incarnation === incarnation,
  );
  return (isPublished || floor === epoch) && (state === "stopped" || state === "standby");
}

/** A rejoin would fail, and only a running standby counts as a successor (USABLE-3). */
function stayReadyForFailover(
  context: TransitionContext,
  draft: DataStoreDraft,
  { epoch }: LeaseRecord,
  { state }: MemberInspection,
): void {
  if (state !== "stopped") return;
  disarm(context, draft, epoch);
  runOp(context, draft, { kind: "start-sealed", basis: 0 }, context.state.timing.stopWithinMs * 10);
}

/** Kills a hung member after `afterMs`, so that it can restart and either stream or be sealed. */
export function killIfHung(context: TransitionContext, draft: DataStoreDraft, afterMs: SpanMs): void {
  const since = draft.local.notStreamingSince ?? context.at;
  const until = since + afterMs;
  patchLocal(draft, { notStreamingSince: context.at < until ? since : null });
  if (context.at < until) return scheduleWakeUp(draft, until);
  runOp(context, draft, { kind: "end" }, context.state.timing.endWithinMs);
}

/**
 * The first writes of a new primary need its standbys, which may share processors, disks and links with this member. If the writes do
 * not wait for this member, it joins after the first renewal that follows the commit.
 */
function shouldDelayRejoin({ renewal, durable }: LeaseRecord, member: MemberName): boolean {
  return renewal < 2 && !durable.standbys.some((standby) => standby.member === member);
}

/**
 * After a switchover the old primary delays its restart by one lease (`local-member.ts`). The delay is skipped if the new
 * primary's commits or its RPO need this member, as they do with two members.
 */
function isNeededForCommits(
  context: TransitionContext,
  draft: DataStoreDraft,
  { durable }: LeaseRecord,
): boolean {
  const reports = reportsOf(context, draft);
  const others = durable.standbys.filter(({ member }) => member !== draft.member);
  const runningStandbys = others.filter(({ member }) => reports.get(member)?.state === "standby").length;
  return (
    draft.local.failures === 0 &&
    others.length < durable.standbys.length &&
    runningStandbys < Math.max(1, durable.acknowledgements)
  );
}

/**
 * Returns the position of the promotion if this standby's WAL is certainly a prefix of the new primary's: the standby was
 * published by the old primary, ends no later than the claimant did, and was never promoted since. Its WAL cannot have grown,
 * because it was sealed against the same revision, or the old primary shut down cleanly.
 */
function knownPrefix(draft: DataStoreDraft, lease: ObservedLease, inspection: MemberInspection): Lsn | null {
  const { claim } = draft;
  if (!claim || claim.epoch !== lease.record.epoch || claim.position === null) return null;
  // Restored data may have a different history (RESTORE-5).
  if (lease.record.restored?.at === lease.record.epoch) return null;
  if (!claim.final && claim.basis !== sealRevisionOf(inspection)) return null;
  // The member may have fetched WAL after its seal (PROOF-8).
  if (Math.max(inspection.position, claim.final ? 0 : inspection.sealedPosition) > claim.position)
    return null;
  // A member that was promoted itself, and gave up before it committed, has a different history under the same seal, perhaps
  // even with the same timeline number.
  if (diskEpochOf(inspection) > claim.primaryEpoch) return null;
  const published = claim.standbys.some(
    (standby) => standby.member === draft.member && standby.incarnation === inspection.incarnation,
  );
  // A follower that was rolled back to an earlier epoch may have diverged (SURVIVE-2).
  if (hasMultiHostRegion(draft.dataStore) && diskEpochOf(inspection) < claim.primaryEpoch) return null;
  return published ? lease.record.durable.position : null;
}

function rejoin(
  context: TransitionContext,
  draft: DataStoreDraft,
  upstream: Upstream,
  reseed?: string,
): void {
  disarm(context, draft, upstream.epoch);
  patchLocal(draft, { mustRejoin: false, notStreamingSince: null });
  note(
    context,
    "info",
    draft.dataStore.name,
    `${draft.member} becomes a standby of ${upstream.member} (epoch ${upstream.epoch})${reseed === undefined ? "" : ", from a new clone"}`,
  );
  const seedSource = seedSourceOf(context, draft, upstream);
  const op = {
    kind: "rejoin",
    upstream,
    ...(seedSource && { neighbour: seedSource }),
    ...(reseed !== undefined && { reseed }),
  } as const;
  runOp(context, draft, op, context.state.timing.seedWithinMs);
}

/**
 * SURVIVE-6. A new standby outside the primary's region copies a healthy standby of its own region, if there is one.
 */
function seedSourceOf(
  context: TransitionContext,
  { dataStore, member }: DataStoreDraft,
  upstream: Upstream,
): Upstream | undefined {
  const localRegion = regionOf(dataStore, member ?? "");
  if (localRegion === regionOf(dataStore, upstream.member)) return undefined;
  const found = dataStore.members.find((one) => {
    if (one.name === member || one.region !== localRegion || !isAlive(context, hostOf(one))) return false;
    const report = reportOf(context, hostOf(one), one.name);
    return report?.streaming && report.epoch === upstream.epoch && !report.damaged && !isDelayed(report);
  });
  return found && { member: found.name, address: found.address, epoch: upstream.epoch };
}

/** Following the claimant now would break FOLLOWER-2, but the member can prepare for it. */
export function expectPrimary(context: TransitionContext, draft: DataStoreDraft, lease: ObservedLease): void {
  const upstream = upstreamOf(context, draft, lease.record);
  const { inspection } = draft.local;
  if (!draft.member || !upstream || inspection?.state !== "standby") return;
  context.commands.push({ kind: "expect", member: draft.member, upstream });
}

function upstreamOf(
  context: TransitionContext,
  { dataStore }: DataStoreDraft,
  { holder, epoch, lossAt }: LeaseRecord,
): Upstream | null {
  const primary = dataStore.members.find((candidate) => candidate.name === holder);
  if (!primary) return null;
  const { name, address } = primary;
  const minimumSettings = reportOf(context, hostOf(primary), name)?.coupled?.has;
  return {
    member: name,
    address,
    epoch,
    ...(minimumSettings && { coupled: minimumSettings }),
    ...(lossAt && { lossAt }),
  };
}
