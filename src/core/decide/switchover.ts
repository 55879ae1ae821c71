/** Decides whether a requested switchover or failback may start now, and chooses its target. */

import { type CopyHealth, copyOf } from "../model/database/following-state.ts";
import { describeBacklog, isReadyToServe } from "../model/database/time-to-serve.ts";
import { hostOf } from "../model/hosts.ts";
import type { HostName, MemberName, RegionName } from "../model/id.ts";
import { hasUnresponsiveGate, unresponsiveGateText } from "../model/member-diagnostic.ts";
import { type RankingFacts, rankSuccessors } from "../model/promotion.ts";
import type { LeaseRecord, MemberReport, RequestRecord } from "../model/record.ts";
import { isInScope } from "../model/scope.ts";
import { isTargetOf, standbysAndFollowers, targetName } from "../model/survival.ts";
import type { Member, Region } from "../model/topology.ts";

export interface SwitchoverFacts extends RankingFacts {
  /** Whether a majority of regions cannot reach a member's gate now. */
  readonly isGateBlocked?: (member: MemberName) => boolean;
  /** A `primary-only` service that does not respond beside the member. */
  readonly downServiceBeside?: (member: Member) => string | undefined;
  readonly request: RequestRecord;
  readonly lease: LeaseRecord;
  readonly regions: readonly Region[];
  /** Regions whose hosts may be shut down at any moment. */
  readonly inMaintenance: ReadonlySet<RegionName>;
  /** Excludes unreachable members. */
  readonly reports: ReadonlyMap<MemberName, MemberReport>;
  /** Hosts without a recent heartbeat. */
  readonly silent: ReadonlySet<HostName>;
  /** Position of the primary now. */
  readonly position: number;
  /** The largest replication lag that the target can catch up while writes are paused. */
  readonly lagMaxBytes: number;
}

export type SwitchoverDecision =
  | { readonly kind: "hand-over"; readonly to: MemberName; readonly because: string }
  /** The target is not ready, but usually will be within seconds. */
  | { readonly kind: "wait"; readonly because: string }
  | { readonly kind: "refuse"; readonly because: string };

export function decideSwitchover(facts: SwitchoverFacts): SwitchoverDecision {
  const { request, lease, dataStore } = facts;
  const refuse = (because: string): SwitchoverDecision => ({ kind: "refuse", because });
  const primary = dataStore.members.find((member) => member.name === lease.holder);
  const isRemote = ({ region }: Member) => region !== primary?.region;
  const isDrained = ({ region }: Member) => facts.drained.has(region);
  const isCandidate = (member: Member) =>
    request.toRegion
      ? isTargetOf(request, member)
      : member.name !== lease.holder && (isRemote(member) || !isDrained(member));
  const preferred = rankSuccessors(facts, dataStore.members.filter(isCandidate));
  if (preferred.length === 0)
    return refuse(`${dataStore.name} has no member in ${request.toRegion ?? "another region"}`);
  if (preferred.some((member) => member.name === primary?.name))
    return refuse(
      `the primary of ${dataStore.name} is already ${primary?.name} in ${primary?.region} (epoch ${lease.epoch})`,
    );

  if (request.ifEpoch !== 0 && request.ifEpoch !== lease.epoch)
    return refuse(
      `the request is for epoch ${request.ifEpoch}, but ${dataStore.name} is at epoch ${lease.epoch}; check "holdfast status" before you send it again`,
    );

  const refusals: string[] = [];
  const waitReasons: string[] = [];
  let awaitsSameRegion = false;
  for (const member of preferred) {
    // Do not move to another region just because a standby in this one needs a few more seconds.
    if (awaitsSameRegion && isRemote(member)) break;
    const host = hostOf(member);
    const region = facts.regions.find((candidate) => candidate.name === member.region);
    const report = facts.reports.get(member.name);
    const maintenanceScope = [...facts.inMaintenance].find((scope) => isInScope(scope, member));
    const allowed = dataStore.jurisdictions;
    const downService = request.acceptsStateLoss ? undefined : facts.downServiceBeside?.(member);
    const [unhealthyCopy] = copiesOf(facts, report, ["behind", "failing"]);
    const [startingCopy] = copiesOf(facts, report, ["starting"]);
    if (!member.promotable) refusals.push(`${member.name} is not promotable`);
    else if (region && allowed.length > 0 && !allowed.includes(region.jurisdiction))
      refusals.push(
        `${member.name} is in jurisdiction ${region.jurisdiction}, allowed: ${allowed.join(", ")}`,
      );
    else if (report?.damaged)
      refusals.push(
        `the data of ${member.name} is damaged; replace it first with "holdfast reseed ${dataStore.name} --region ${targetName(dataStore, member)}"`,
      );
    else if (hasUnresponsiveGate(report))
      refusals.push(`${unresponsiveGateText(member.name)}; start the edge of its host first`);
    else if (maintenanceScope !== undefined)
      refusals.push(
        `${maintenanceScope} is in maintenance; end that first with "holdfast maintenance ${maintenanceScope} --end"`,
      );
    else if (report === undefined && facts.silent.has(host))
      refusals.push(`${member.name} is out of reach, because the agent of ${host} is silent`);
    // The first heartbeat of a restarted agent precedes its first inspection.
    else if (report === undefined)
      waitReasons.push(`the agent of ${host} has not reported on ${member.name} yet`);
    else if (facts.silent.has(host)) waitReasons.push(`the agent of ${host} is silent`);
    else if (unhealthyCopy)
      refusals.push(
        `beside ${member.name}, ${unhealthyCopy}; repair it first, or accept the loss with "holdfast switchover --allow-state-loss"`,
      );
    else if (downService !== undefined)
      refusals.push(
        `${downService} fails its health check beside ${member.name}, and no other region could serve it; start it there first`,
      );
    else if (startingCopy) waitReasons.push(`beside ${member.name}, ${startingCopy}`);
    else if (facts.isGateBlocked?.(member.name))
      waitReasons.push(`most regions cannot reach the gate of ${member.name}`);
    else if (report.state === "hung") waitReasons.push(`the PostgreSQL of ${member.name} does not answer`);
    else if (report.storage?.condition === "stalled")
      waitReasons.push(`the storage of ${member.name} is stalled`);
    else if (!report.streaming || report.epoch !== lease.epoch)
      waitReasons.push(
        `${member.name} does not stream from the primary of epoch ${lease.epoch} (its state is ${report.state})`,
      );
    else if (facts.position - report.position > facts.lagMaxBytes)
      waitReasons.push(
        `${member.name} is ${facts.position - report.position} bytes behind, but can catch up only ${facts.lagMaxBytes} during the pause`,
      );
    else if (!isReadyToServe(report))
      waitReasons.push(
        `${member.name} has ${describeBacklog(report)} to replay, and writes would wait for that${report.replay?.heldBy ? `; the replay is blocked by ${report.replay.heldBy}` : ""}`,
      );
    else if (
      !standbysAndFollowers(lease.durable).some(
        (standby) => standby.member === member.name && standby.incarnation === report.incarnation,
      )
    )
      waitReasons.push(
        dataStore.replication === "asynchronous"
          ? `${member.name} has just joined or lags, and does not keep the RPO yet`
          : `${member.name} has just joined, and commits do not wait for it yet`,
      );
    else
      return {
        kind: "hand-over",
        to: member.name,
        because: `${request.kind} requested by ${request.by}: ${request.why || "no reason given"}`,
      };
    awaitsSameRegion = !isRemote(member) && waitReasons.length > 0;
  }
  if (waitReasons.length > 0) return { kind: "wait", because: waitReasons.join("; ") };
  return refuse(`cannot move the primary of ${dataStore.name}: ${refusals.join("; ")}`);
}

/** STATE-1. Describes the member's copies of following state that have one of these codes. */
function copiesOf(
  { dataStore, request }: SwitchoverFacts,
  report: MemberReport | undefined,
  codes: readonly CopyHealth[],
): readonly string[] {
  if (request.acceptsStateLoss) return [];
  return (dataStore.followingState ?? []).flatMap(({ name }) => {
    const { code = "starting", text = `the copy of ${name} has not been checked yet` } =
      copyOf(report, name) ?? {};
    return codes.includes(code as CopyHealth) ? [text] : [];
  });
}
